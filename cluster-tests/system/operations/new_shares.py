"""`tenure share add` makes a share's folder for each purpose, and `tenure share why` names what decides an access."""

import os
import stat
from pathlib import Path

from harness.client import CREATE
from harness.cluster import AS_ROOT, AS_USER, DENIED, EXPORTED, WORKS, Cluster, put
from harness.host import equal, has, run
from harness.raw_nfs import Nfs

STAFF = 2001


def check_each_purpose_gives_a_working_share() -> None:
    with Cluster(user=AS_ROOT) as cluster:
        cluster.form(3)
        cluster.do("group", "add", "staff", f"gid={STAFF}", "members=alice")
        cluster.do("group", "add", "without-gid")
        cluster.do("share", "add", "first", "--in", cluster.root)
        for purpose in ("office", "homes", "Time Machine", "linux", "virtual_machines"):
            added = cluster.do("share", "add", purpose, "--purpose", purpose, "--group", "staff", on=2)
            has(added, f"\\{purpose}", "smb://")
            has(cluster.smbclient(purpose, "mkdir own; ls", node=3), WORKS)
            has(cluster.smbclient(purpose, user="bob%secret"), DENIED)
        assert all((cluster.root / path / "own").is_dir() for path in ("office", "homes/alice", "Time Machine/alice", "linux"))
        folder = (cluster.root / "linux").stat()
        equal((folder.st_gid, stat.S_IMODE(folder.st_mode), (cluster.root / "linux/own").stat().st_gid), (STAFF, 0o2770, STAFF))
        equal(cluster.json("share", "show", "virtual_machines")["continuously_available"], True)
        cluster.do("share", "add", "short", "--purpose", "office", "recycle=1d")
        equal(cluster.json("share", "show", "short")["recycle"], "1d")

        cluster.do("share", "add", "no-bin", "--purpose", "office", "recycle=false")
        cluster.do("share", "remove", "no-bin")
        cluster.do("share", "add", "no-bin", "--mkdir")
        cluster.do("share", "add", "by-keys", "--group", "staff", "permissions=unix")
        has(cluster.smbclient("by-keys", "mkdir own; ls own"), "own ")
        closed = put(cluster.root / "closed", None, 0o700)
        has(cluster.do("share", "add", "closed", "--purpose", "linux", "--group", "staff"), "keeps its owner and mode")
        equal(stat.S_IMODE(closed.stat().st_mode), 0o700)
        cluster.do("share", "add", "inner", "--mkdir", "--path", cluster.root / "first/inner")
        for path in ("inner", "homes/own"):
            has(cluster.do("share", "why", path, "--user", "alice"), "write   yes")
        cluster.do("share", "add", "unused", "--purpose", "homes", "homes=own")
        has(cluster.do("share", "why", "//nas/bob", "--user", "bob"), "write   yes", "at the first connect")

        put(cluster.root / "old/secret")
        before = sorted(os.listdir(cluster.root))
        has(cluster.do("share", "add", "tried", "--purpose", "office", "--dry-run"), f"{cluster.root}/tried")
        for cause, *arguments in [
            ("has files already", "old", "--purpose", "office"),
            ("exists already", "office", "--purpose", "office", "read_only=true"),
            ("is no purpose", "new", "--purpose", "ofice"),
            ("--group is empty", "new", "--group", ""),
            ("names no group", "new", "--group", ","),
            ("user or group", "new", "--group", "stuff"),
            ("gid", "new", "--purpose", "linux", "--group", "without-gid"),
            ("cannot be the name", "..", "--mkdir"),
            ("share_roots", "new", "--in", "/var/tmp"),
            ("only the last folder", "new", "--mkdir", "--path", f"{cluster.root}/a/b"),
            ("--mkdir", "new", "--path", f"{cluster.root}/new"),
            # Only the members refuse this, after the node has made the folder.
            ("break_timeout", "new", "--mkdir", "break_timeout=1s"),
        ]:
            cluster.refused(cause, "share", "add", *arguments)
        equal(sorted(os.listdir(cluster.root)), before)


def check_a_script_can_run_twice() -> None:
    def document(*paths: str) -> str:
        return "partial = true\n" + "".join(f'[[share]]\nname = "{path.replace("/", "-")}"\npath = "{cluster.root / path}"\n' for path in paths)

    def changes(*command: str | Path) -> list[bool]:
        return [cluster.json(*command)["changed"] for _ in range(2)]

    with Cluster() as cluster:
        cluster.form(2)
        cluster.do("group", "add", "staff", "members=alice")
        equal(changes("share", "add", "office", "--purpose", "office", "--group", "Staff", "--in", cluster.root), [True, False])
        equal(changes("share", "add", "plain", "--path", put(cluster.root / "plain", None), "read_only=true"), [True, False])
        cluster.refused("exists already", "share", "add", "plain", "--path", cluster.root / "plain", "read_only=false")

        file = put(cluster.own / "catalog.toml", document("made", "made/inner"))
        has(cluster.do("apply", file, "--dry-run"), f"{cluster.root}/made")
        assert not (cluster.root / "made").exists()
        equal(changes("apply", file, "--yes"), [True, False])
        has(cluster.smbclient("made-inner", node=2), WORKS)

        file.write_text(document("refused", "far/below"))
        cluster.fails("far", "apply", file, "--yes")
        assert not (cluster.root / "refused").exists()


def check_a_node_without_root_makes_a_share_for_linux() -> None:
    with Cluster(user=AS_USER) as cluster:
        cluster.form()
        cluster.do("group", "add", "staff", "members=alice")
        cluster.root.chmod(0o777)
        added = cluster.do("share", "add", "builds", "--purpose", "linux", "--group", "staff", "--in", cluster.root, EXPORTED)
        has(added, "does not run as root", "mount -t nfs")
        Nfs(1001).make_folder("builds", "out")
        assert (cluster.root / "builds/out").is_dir()
        put(cluster.root / "builds/copied", mode=0o644)
        has(cluster.do("share", "why", "builds/copied", "--user", "alice"), "read    yes", "write   no", "keeps out the node, which runs as uid 990")
        cluster.fails("cannot write to", "share", "add", "new", "--in", put(cluster.root / "closed", None, 0o755), "--dry-run")


def check_a_name_that_smb_forbids_is_found_as_the_host_has_it() -> None:
    with Cluster(user=AS_ROOT) as cluster:
        cluster.form()
        top = cluster.open_share("data", "permissions=unix", EXPORTED)
        put(top / "run 10:30/at 11:00.log")
        Nfs(1001).open("data/run 10:30", "at 11:00.log", writes=True)
        for command in (["list", "--find", "0:30/AT"], ["list", "data/run 10:30"]):
            has(cluster.do("file", *command), "data/run 10:30/at 11:00.log")
        has(cluster.do("file", "who", top / "run 10:30/at 11:00.log"), "OPEN")
        has(cluster.do("share", "why", "data/run 10:30/at 11:00.log", "--user", "bob"), "write   partly", "The mode of 'run 10:30'")


def check_each_cause_of_a_refusal_is_named() -> None:
    """`access/parity` compares the verdicts with those of real opens."""

    def why(path: str, action: str, *more: str, user: str = "bob") -> str:
        [found] = [one for one in cluster.json("share", "why", path, "--user", user, *more)["verdicts"] if one["action"] == action]
        return f"{found['verdict']} by {found['cause']}: {found['reason']}"

    with Cluster(user=AS_ROOT) as cluster:
        cluster.form()
        cluster.do("group", "add", "temps", "members=bob")
        unix = cluster.open_share("unix", "permissions=unix", "veto=*.bak", "hosts=127.0.0.0/8")
        for name, mode in [("private", 0o640), ("closed/file", 0o666), ("listed", 0o666), ("sticky/file", 0o666)]:
            put(unix / name, mode=mode)
        (unix / "closed").chmod(0o700)
        (unix / "sticky").chmod(0o1777)
        run("setfacl", "-m", "u:1002:r", unix / "listed")
        has(why("unix/private", "read"), "no by mode", "0640", "uid 1001", "--- as one of the others")
        has(why("unix/private", "write", "--from", "127.0.0.1", user="alice"), "yes by mode", "rw- as its owner")
        has(why("unix/closed/missing", "read"), "no by mode", "may not traverse 'closed'")
        has(why("unix/listed", "write"), "no by acl", "r-- by the entry user:1002")
        has(why("unix/sticky/file", "delete"), "no by mode", "only a file's owner may delete")
        has(why("unix/missing", "read"), "no by path")
        has(why("unix/old.bak", "read"), "no by key", "veto")
        has(why("unix", "read", "--from", "10.1.2.3"), "no by key", "hosts")

        cluster.open_share("acls", "permissions=windows")
        alice = cluster.connect(1, "acls")
        alice.mkdir("team")
        alice.put(r"team\plan", b"text")
        has(why("acls/team/plan", "write"), "yes by key", "no ACL is set")
        with alice.open("locked", CREATE) as file:
            file.lock(True)
            has(why("acls/locked", "read"), "partly by lock", "of alice has locked 8 bytes from offset 0")
            file.set_basic(attributes=1)
        has(why("acls/locked", "write"), "no by attribute")
        entries = r"REVISION:1,ACL:TENURE\temps:DENIED/OI|CI/0x2,ACL:TENURE\alice:ALLOWED/OI|CI/FULL"
        run("smbcacls", f"//{cluster.host(1)}/acls", "team", "-s", "/dev/null", "-U", "alice%secret", "--set", entries)
        has(why("acls/team/plan", "write"), "no by acl", "inherited from 'team'", "denies it in the entry for temps")
        has(why("acls/team/plan", "read"), "no by acl", "allows it only to alice")
        run("smbcacls", f"//{cluster.host(1)}/acls", r"team\plan", "-s", "/dev/null", "-U", "alice%secret", "--set", "REVISION:1,ACL:S-1-1-0:ALLOWED/0x0/0x1")
        has(why("acls/team/plan", "read"), "partly by acl", "Most programs also ask for")
        for key, action, words in [("deny_write=temps", "write", "deny_write has temps"), ("read_only=true", "write", "read_only"), ("deny=temps", "read", "deny has temps")]:
            cluster.do("share", "set", "acls", key)
            has(why("acls", action), "no by key", words)
        cluster.do("user", "disable", "bob")
        has(why("acls", "read"), "no by account")
        for cause, path, user in [("no user", "acls", "carol"), ("is a group", "acls", "temps"), ("SHARE/FOLDER", "nothing/here", "alice")]:
            cluster.fails(cause, "share", "why", path, "--user", user)
