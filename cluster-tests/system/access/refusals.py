"""Rules of access that hold for one kind of request, and what operators see of refusals."""

import json
import os
import pty
import pwd
import struct
import subprocess
from functools import partial

from harness.client import ALL, READ
from harness.cluster import EXPORTED, UIDS, Cluster, put
from harness.host import PATIENCE, equal, logged, run, until
from harness.raw import outcome
from harness.raw_nfs import Nfs
from harness.raw_smb import (
    DISPOSITION,
    LINK,
    MAY_DELETE,
    MAY_LOOK,
    MAY_READ,
    MAY_SET_LIST,
    MAY_WRITE,
    Smb,
    unix_user,
    version,
)

from access.ways import TAKEN

EXECUTE, WRITE_OWNER = 0x20, 0x80000
DENIED = "ACCESS_DENIED"


def check_a_second_logon_as_another_user_ends_the_session() -> None:
    with Cluster() as cluster:
        cluster.form()
        put(cluster.open_share("apps", "permissions=windows", "anonymous=true") / "ledger")
        for first, second in (("bob", None), (None, "bob"), ("bob", "alice")):
            client = Smb(first, "apps")
            client.log_on(first)
            equal(outcome(client.put, "ledger"), "OK")
            equal((outcome(client.log_on, second), outcome(client.put, "ledger")), (DENIED, "USER_SESSION_DELETED"))


def check_deny_write_binds_nfs_users_of_the_host_and_those_without_a_password() -> None:
    with Cluster() as cluster:
        cluster.form()
        cluster.do("user", "add", "daemon")
        cluster.do("group", "add", "interns", "members=bob")
        put(cluster.open_share("work", "permissions=unix", EXPORTED, "deny_write=interns,daemon") / "f")
        cluster.do("apply", "-", text='partial = true\n[[user]]\nname = "bob"\nuid = 1002\ngid = 1002\ngroups = ["interns"]\npassword_hash = ""\n')
        uids = (UIDS["alice"], UIDS["bob"], pwd.getpwnam("daemon").pw_uid)
        equal([outcome(Nfs(uid).write, "work/f") == "OK" for uid in uids], [True, False, False])


def check_a_hard_link_needs_rights_to_the_file() -> None:
    with Cluster() as cluster:
        cluster.form()
        top = cluster.open_share("data", "permissions=windows", EXPORTED)
        for path in ("own/f", "board/minutes", "hr/f"):
            put(top / path)
        alice, bob = Smb("alice", "data"), Smb("bob", "data")
        with alice.opened("hr", MAY_SET_LIST) as folder:
            alice.set_list(folder, (unix_user(UIDS["alice"]), ALL), (unix_user(UIDS["bob"]), READ))
        alice.put("hr/pay")
        for path, access, expected in (("hr/pay", MAY_LOOK, DENIED), ("board/minutes", MAY_READ, DENIED), ("own/f", MAY_WRITE, "OK")):
            with bob.opened(path, access) as file:
                equal(outcome(bob.name, file, "own/link", LINK), expected)
        equal(outcome(Nfs(UIDS["bob"]).link, "data/hr/pay", "data/own", "pay"), "ACCESS")


def check_a_pattern_skips_the_snapshots_of_another_share() -> None:
    with Cluster() as cluster:
        cluster.form()
        put(cluster.root / "snapshots/docs@hourly_20240131T120000Z/letter")
        put(cluster.root / "snapshots/docs_private@hourly_20240131T130000Z/salaries")
        cluster.open_share("docs", f"snapshots={cluster.root}/snapshots/docs*", "permissions=unix")
        bob = Smb("bob", "docs")
        equal((bob.get("letter", MAY_READ, version(TAKEN)), outcome(bob.get, "salaries", MAY_READ, version(TAKEN + 3600))), (b"old", "NAME_NOT_FOUND"))


def check_unix_permissions_bind_administrators_and_programs() -> None:
    with Cluster() as cluster:
        cluster.form()
        cluster.do("group", "add", "administrators", "members=bob")
        top = cluster.open_share("data", "permissions=unix")
        put(top / "private", mode=0o600)
        put(top / "program", mode=0o711)
        alice, bob = Smb("alice", "data"), Smb("bob", "data")
        with alice.opened("private", MAY_SET_LIST) as file:
            alice.set_list(file, (unix_user(UIDS["alice"]), ALL))
        equal((outcome(bob.open, "private", WRITE_OWNER), outcome(bob.get, "program", EXECUTE), alice.get("program", EXECUTE)), (DENIED, DENIED, b"old"))


def check_a_private_mode_of_an_nfs_client_counts_beside_access_lists() -> None:
    with Cluster() as cluster:
        cluster.form()
        cluster.open_share("data", "permissions=windows", EXPORTED)
        owner, bob = Nfs(UIDS["alice"]), Smb("bob", "data")
        for name, mode in (("private", 0o600), ("public", 0o644), ("later", 0o644)):
            owner.write(f"data/{name}", owner.open("data", name, True, mode))
        owner.chmod("data/later", 0o600)
        equal([outcome(bob.get, name) for name in ("private", "public", "later")], [DENIED, "OK", DENIED])
        equal((outcome(Nfs(UIDS["bob"]).read, "data/private"), Smb("alice", "data").get("private")), ("ACCESS", b"new"))


def check_the_audit_log_has_each_refusal_and_names_the_home() -> None:
    with Cluster() as cluster:
        cluster.form()
        top = cluster.open_share("data", "permissions=unix", "audit=true", EXPORTED)
        put(put(top / "closed", None, 0o700) / "f")
        put(top / "private", mode=0o600)
        bob = Nfs(UIDS["bob"])
        for action, path, request in (
            ("open", "private", partial(bob.open, "data", "private")),
            ("read", "private", partial(bob.read, "data/private")),
            ("write", "private", partial(bob.write, "data/private")),
            ("list", "closed", partial(bob.listing, "data/closed")),
            ("lookup", r"closed\\f", partial(bob.handle, "data/closed/f")),
            ("delete", r"closed\\f", partial(bob.remove, "data/closed", "f")),
            ("rename", r"closed\\f", partial(bob.rename, "data/closed", "f", "g")),
        ):
            equal(outcome(request), "ACCESS")
            logged(cluster.log, f'action="{action}" user="uid 1002" address="127.0.0.20:{bob.socket.getsockname()[1]}" share="data" path="{path}"')
        put(cluster.root / "home/alice/thesis")
        cluster.open_share("homes", "permissions=windows", "homes=all", "audit=true", path="home/%U")
        visitor = Smb("bob", "alice")
        with visitor.opened("thesis", MAY_DELETE) as file:
            visitor.set(file, DISPOSITION, struct.pack("?", True))
        logged(cluster.log, 'share="homes" home="alice" path="thesis"')


def check_the_page_the_terminal_and_the_state_are_out_of_reach() -> None:
    with Cluster() as cluster:
        cluster.form()
        equal([cluster.web(1, "/", host=host)[0] for host in ("127.0.0.1:7102", "[::1]", "other.example:7102")], [200, 200, 421])
        # U+009B begins a terminal's escape sequence, and Windows allows it in a name.
        file = put(cluster.open_share("data", "permissions=unix") / "a\x9b2Jb")
        cluster.do("share", "add", "inner", "--path", put(file.parent / "inner", None), "permissions=unix")
        client = Smb("bob", "data")
        with client.opened(file.name):
            until("the table has the open", lambda: "bob" in cluster.do("file", "who", file))
            shown = cluster.do("file", "who", file)
            # Both shares have the file's volume.
            equal(len(json.loads(cluster.ask("file", "who", str(file), "-o", "json"))["files"]), 1)
        assert "bob" in shown and "\x9b" not in shown, shown
        run("mount", "--bind", cluster.state(1), door := put(cluster.root / "door", None))
        cluster.callback(run, "umount", "--lazy", door)
        cluster.fails("data folder", "share", "add", "door", "--path", door, "permissions=windows")


def check_apply_asks_on_a_terminal_before_it_removes() -> None:
    with Cluster() as cluster:
        cluster.form()
        (file := cluster.own / "users.toml").write_text('[[user]]\nname = "alice"\n')
        for answer, stays in ((b"n\n", True), (b"y\n", False)):
            person, terminal = pty.openpty()
            os.write(person, answer)
            subprocess.run([cluster.program, "apply", file], env=cluster.environment(1), stdin=terminal, stdout=terminal, stderr=terminal, timeout=PATIENCE, check=False)
            os.close(terminal)
            shown = b""
            while b"Go on?" not in shown:
                shown += os.read(person, 4096)
            os.close(person)
            equal((b"user 'bob' is removed" in shown, "bob" in cluster.do("user", "list")), (True, stays))
