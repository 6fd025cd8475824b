"""Plans, questions and undo, and rights that end with the change that takes them away."""

import contextlib
import os
import pty
import stat
import subprocess
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from harness.client import ALL
from harness.cluster import AS_ROOT, AS_USER, EXPORTED, NODE_UID, UIDS, Cluster, put
from harness.forms import Forms
from harness.host import PATIENCE, equal, has, logged, run, until
from harness.raw import outcome
from harness.raw_nfs import CREATE, NO_OPEN, SETATTR, Nfs, opaque, with_mode, words
from harness.raw_smb import (
    DISPOSITION,
    MAY_READ,
    MAY_SET_LIST,
    MAY_TOUCH,
    MAY_WRITE,
    H,
    R,
    Smb,
    W,
    durable_lease,
    unix_user,
)

GETATTR, SYMLINK, PIPE, BASIC_INFORMATION, READ_ONLY = 9, 5, 7, 4, 1
MODE_AND_OWNER = words(2, 0, 1 << 1 | 1 << 4)


@contextlib.contextmanager
def serving(*keys: str, nodes: int = 1, user: tuple[str, ...] = AS_ROOT) -> Iterator[tuple[Cluster, Path]]:
    """A cluster with the exported share `data`."""
    with Cluster(user=user) as cluster:
        top = put(cluster.root / "data", None)
        if user == AS_USER:
            os.chown(top, NODE_UID, NODE_UID)
        cluster.form(nodes)
        yield cluster, cluster.open_share("data", EXPORTED, *keys)


def at_terminal(cluster: Cluster, answer: str, *command: str) -> tuple[int, str]:
    """Runs a command whose operator types an answer. Returns its exit code, and what it has asked."""
    operator, terminal = pty.openpty()
    os.write(operator, f"{answer}\n".encode())
    ended = subprocess.run([cluster.program, *command], env=cluster.environment(1), stdin=terminal, stderr=terminal, stdout=subprocess.DEVNULL, timeout=PATIENCE, check=False)
    shown = os.read(operator, 1 << 16).decode()
    os.close(terminal)
    os.close(operator)
    return ended.returncode, shown


def check_a_risk_is_a_question_or_a_warning() -> None:
    with serving("allow=alice") as (cluster, _):
        code, shown = at_terminal(cluster, "n", "share", "set", "data", "allow=")
        has(shown, "allow: alice -> (not set)", "every other user can read and write", "Go on?")
        equal((code, outcome(Smb, "bob", "data")), (1, "ACCESS_DENIED"))
        assert "set share" not in cluster.log()
        code, shown = at_terminal(cluster, "n", "share", "set", "data", "allow+=bob")
        equal((code, "Go on?" in shown), (0, False))
        equal(at_terminal(cluster, "y", "share", "set", "data", "anonymous=true")[0], 0)
        equal(at_terminal(cluster, "n", "share", "set", "data", "allow=", "--yes")[0], 0)
        made = cluster.json("user", "set", "bob", "groups=administrators")
        equal(made["warnings"], [step["text"] for step in made["plan"] if step["risk"]])
        has(made["warnings"][0], "becomes an administrator")
        logged(cluster.log, "groups: (not set) -> administrators", "allow: alice, bob -> (not set)")


def check_a_script_exposes_and_deletes_only_with_yes() -> None:
    with serving("allow=alice", "deny_write=alice") as (cluster, top):
        before = cluster.do("export")
        omitting = f'partial = true\n[[share]]\nname = "data"\npath = "{top}"\n'
        for command in ("share set data allow=", "share set data deny_write=", "apply -"):
            refused = cluster.tenure(*command.split(), text=omitting, agrees=False)
            has(refused.stderr, "warning: ", "Pass --yes")
            equal((command, refused.returncode, cluster.do("export")), (command, 2, before))
        for command in ("share set data allow+=bob", "share set data allow-=bbo", "share set data allow= --yes"):
            equal((command, cluster.tenure(*command.split(), agrees=False).returncode), (command, 0))
        equal(cluster.json("share", "show", "data")["allow"], [])
        for command in ("user remove bob", "share remove data"):
            equal((command, cluster.tenure(*command.split(), agrees=False).returncode), (command, 0))


def check_a_removed_user_comes_back_through_another_node() -> None:
    with serving("allow=bob", nodes=3) as (cluster, _):
        number = cluster.json("user", "remove", "bob")["number"]
        cluster.kill(1)
        cluster.leader()
        [last] = cluster.json("change", "list", "--last", "1", on=2)["changes"]
        equal((last["number"], last["who"], last["what"]), (number, "admin", "remove user 'bob'"))
        cluster.do("change", "undo", str(number), on=2)
        Smb("bob", "data", cluster.host(3)).put("back")
        cluster.fails("has a user 'bob' again", "change", "undo", str(number), on=2)
        assert "878d8014" not in cluster.logs() + cluster.do("change", "list", on=2)


def check_the_pages_ask_before_a_risk() -> None:
    with serving("allow=alice") as (cluster, _):
        (web,) = logged_on(cluster, 1)
        form = {"action": "set", "kind": "share", "name": "data", "was.allow": "alice", "key.allow": "", "asks": "1"}
        equal(web.send("/shares?name=data", form), 200)
        has(web.text, "Confirm this change", "every other user can read and write")
        consent = web.text.split('name="consent" value="')[1].split('"')[0]
        # The consent is for the risks that the page has shown.
        web.send("/shares?name=data", form | {"consent": consent, "was.anonymous": "false", "key.anonymous": "true"})
        equal(("Confirm this change" in web.text, outcome(Smb, "bob", "data")), (True, "ACCESS_DENIED"))
        web.send("/shares?name=data", form | {"consent": consent})
        equal(outcome(Smb, "bob", "data"), "OK")
        web.send("/changes")
        has(web.text, "user alice", "allow: alice -&gt; (not set)")
        web.send("/changes", {"action": "undo", "number": str(cluster.json("change", "list")["changes"][-1]["number"]), "asks": "1"})
        equal(outcome(Smb, "bob", "data"), "ACCESS_DENIED")


def logged_on(cluster: Cluster, count: int) -> list[Forms]:
    """An administrator's browser at each of so many nodes."""
    cluster.do("user", "set", "alice", "groups=administrators")
    cluster.do("web", "enable")
    browsers = [Forms(cluster.host(node)) for node in range(1, count + 1)]
    for web in browsers:
        until("the administrator logs on", web.log_on)
    return browsers


def confirmation(web: Forms, form: dict[str, str]) -> dict[str, str]:
    """The form that the button under its plan sends."""
    web.send("/shares", form)
    return form | {"consent": web.text.split('name="consent" value="')[1].split('"')[0]}


def check_an_old_confirmation_spares_a_new_share() -> None:
    with serving() as (cluster, top):
        (web,) = logged_on(cluster, 1)
        removal = confirmation(web, {"action": "remove", "kind": "share", "name": "data", "asks": "1"})
        cluster.do("share", "remove", "data")
        cluster.do("share", "add", "data", "--path", top)
        web.send("/shares", removal)
        has(web.text, "The catalog has changed since", "Nothing has changed yet")
        cluster.do("share", "show", "data")


def check_only_one_of_two_administrators_changes_a_key() -> None:
    with serving("comment=0", nodes=2) as (cluster, _), ThreadPoolExecutor() as pool:
        browsers = logged_on(cluster, 2)
        for turn in range(6):
            form = {"action": "set", "kind": "share", "name": "data", "was.comment": cluster.json("share", "show", "data")["comment"], "asks": "1"}
            forms = [form | {"key.comment": f"{turn} at {web.host}"} for web in browsers]
            if turn % 2:
                forms = [confirmation(web, own | {"asks": "always"}) for web, own in zip(browsers, forms, strict=True)]
            list(pool.map(lambda web, own: web.send("/shares", own), browsers, forms))
            told = [own["key.comment"] for web, own in zip(browsers, forms, strict=True) if "Changed the share" in web.text]
            equal(told, [cluster.json("share", "show", "data")["comment"]])


def check_private_files_stay_private_without_unix_permissions() -> None:
    with serving("permissions=unix") as (cluster, top):
        put(top / "pay", "private", 0o600)
        has(cluster.do("share", "set", "data", "permissions=windows"), "warning: share 'data': owners and modes no longer protect")
        until("the share is served again", lambda: outcome(lambda: Smb("alice", "data").get("pay")) == "OK")
        equal(outcome(Smb("bob", "data").get, "pay"), "ACCESS_DENIED")


def check_a_bin_keeps_its_files_during_the_grace() -> None:
    with serving("recycle=14d") as (cluster, top):
        cluster.open_share("clock", "recycle=2s")
        for share in ("data", "clock"):
            client = Smb("alice", share)
            client.put("budget")
            with client.opened("budget", 0x10000) as file:
                client.set(file, DISPOSITION, b"\1")
            if share == "data":
                has(cluster.do("share", "set", "data", "recycle=1s"), "after a grace of 24h")
        until("a younger file has left another bin", lambda: not (cluster.root / "clock/.recycle/alice/budget").exists())
        assert (top / ".recycle/alice/budget").exists()
        cluster.do("share", "set", "data", "retention_grace=10s")
        until("the grace is over", lambda: not (top / ".recycle/alice/budget").exists())


def check_opens_and_locks_end_with_the_right() -> None:
    with serving("permissions=unix", nodes=2) as (cluster, top):
        cluster.do("group", "add", "staff", "gid=2001")
        for name, uid, give, take in (
            ("denied", 1002, "share set data admins=bob", "share set data deny=bob"),
            ("reader", 1002, "share set data deny=", "share set data read=bob"),
            ("admin", 1002, "share set data read=", "share set data admins="),
            ("root", 0, f"share set data {EXPORTED}(no_root_squash)", f"share set data {EXPORTED}"),
            ("member", None, "group set staff members=bob", "group set staff members="),
        ):
            cluster.do(*give.split())
            for protocol in ("smb", "nfs", "kept"):
                os.chown(put(top / f"{name}-{protocol}", "text", 0o666 if protocol == "kept" else 0o660), 1001, 2001)
            alice = Smb("alice", "data", cluster.host(2))
            locked = []
            if uid is not None:
                nfs = Nfs(UIDS["alice"])
                # Another user of that machine has the file open too, and keeps it.
                nfs.open("data", f"{name}-nfs")
                nfs.uid = uid
                nfs.lock(f"data/{name}-nfs", nfs.open("data", f"{name}-nfs", writes=True))
                locked.append(f"{name}-nfs")
            bob = Smb("bob", "data")
            kept = bob.open(f"{name}-kept", MAY_READ)
            if name != "root":
                bob.lock(bob.open(f"{name}-smb", MAY_WRITE))
                locked.append(f"{name}-smb")
            equal({outcome(alice.put, path) for path in locked}, {"FILE_LOCK_CONFLICT"})
            cluster.do(*take.split(), on=2)
            equal((name, {outcome(alice.put, path) for path in locked}), (name, {"OK"}))
            equal(outcome(bob.read, kept), "NETWORK_NAME_DELETED" if name == "denied" else "OK")


def check_a_disconnected_handle_ends_with_its_right() -> None:
    with serving("permissions=unix", "admins=bob") as (cluster, top):
        bob = Smb("bob", "data")
        for name, mode in (("private", 0o600), ("public", 0o666)):
            put(top / name, "text", mode)
            bob.open(name, MAY_WRITE, contexts=durable_lease(R | W | H))
        bob.reset()
        until("the client is gone", lambda: not cluster.json("session", "list")["sessions"])
        has(cluster.do("file", "list"), "private", "public")
        cluster.do("share", "set", "data", "admins=")
        listed = cluster.do("file", "list")
        equal(["private" in listed, "public" in listed], [False, True])


def check_lists_bind_squashed_and_removed_users() -> None:
    with serving("permissions=windows") as (cluster, top):
        put(top / "plan")
        alice, bob = (Nfs(uid) for uid in UIDS.values())
        cluster.do("share", "set", "data", f"{EXPORTED}(all_squash)", "deny=bob", "deny_write=alice")
        for of_alice in (["OK", "ROFS"], ["ACCESS", "ACCESS"]):
            equal([outcome(bob.read, "data/plan"), outcome(alice.read, "data/plan"), outcome(alice.write, "data/plan")], ["ACCESS", *of_alice])
            Nfs(1003).write("data/plan")
            cluster.do("apply", "-", text='complete = ["user"]')


def check_nfs_makes_no_program_of_a_forced_user() -> None:
    with serving("permissions=unix", "force_user=bob") as (_, top):
        nfs = Nfs(UIDS["alice"])
        nfs.open("data", "made", mode=0o6755)
        nfs.open("data", "changed", mode=0o755)
        nfs.chmod("data/changed", 0o6755)
        equal({path.stat().st_mode & 0o7777 for path in (top / "made", top / "changed")}, {0o755})


def check_the_read_only_attribute_binds_nfs_without_an_open() -> None:
    with serving("permissions=windows") as _:
        alice, nfs = Smb("alice", "data"), Nfs(UIDS["alice"])
        alice.put("final")
        with alice.opened("final", MAY_TOUCH) as file:
            alice.set(file, BASIC_INFORMATION, bytes(32) + READ_ONLY.to_bytes(8, "little"))
        truncation = words(1, 1 << 4) + opaque(bytes(8))
        equal([outcome(nfs.write, "data/final"), outcome(nfs.on, "data/final", SETATTR, NO_OPEN, truncation)], ["ACCESS"] * 2)


def mode_and_owner(nfs: Nfs, path: str) -> tuple[int, int]:
    reply = nfs.on(path, GETATTR, MODE_AND_OWNER)
    reply.take(4 * reply.word() + 4)
    return reply.word(), int(reply.opaque())


def check_special_files_have_owners_with_windows_permissions() -> None:
    for user in (AS_ROOT, AS_USER):
        with serving("permissions=windows", user=user) as (_, top):
            alice, bob = (Nfs(uid) for uid in UIDS.values())
            alice.make_folder("data", "own")
            alice.on("data/own", CREATE, words(SYMLINK), opaque("target"), opaque("link"), words(0, 0))
            alice.on("data/own", CREATE, words(PIPE), opaque("pipe"), with_mode(0o600))
            equal([mode_and_owner(bob, f"data/own/{name}") for name in ("link", "pipe")], [(0o777, 1001), (0o600, 1001)])
            os.mknod(device := top / "device", stat.S_IFCHR | 0o600, os.makedev(1, 3))
            outcome(bob.chmod, "data/device", 0o666)
            equal(outcome(bob.chmod, "data/own/pipe", 0o666), "PERM")
            equal({path.stat().st_mode & 0o777 for path in (device, top / "own/pipe")}, {0o600})
            smb = Smb("alice", "data")
            with smb.opened("own", MAY_SET_LIST) as folder:
                # bob may list the folder, and add files to it.
                smb.set_list(folder, (unix_user(1001), ALL), (unix_user(1002), MAY_WRITE))
            equal([outcome(client.remove, "data/own", "link") for client in (bob, alice)], ["ACCESS", "OK"])


def check_nfs_keys_need_no_address() -> None:
    with serving() as (cluster, _):
        cluster.stop(1)
        cluster.edit(1, f'listen = "{cluster.host(1)}:2049"', "")
        cluster.settle(1)
        until("NFS listens on the address of SMB", lambda: run("ss", "-Hltn", "sport = :2049"))
        Nfs(UIDS["alice"]).handle("data")
