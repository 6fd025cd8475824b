"""No identity is given twice, and what restricts a user holds over NFS too."""

from pathlib import Path

from harness.cluster import EXPORTED, UIDS, Cluster, put
from harness.host import equal, run, until
from harness.raw import outcome
from harness.raw_nfs import Nfs
from harness.raw_smb import Smb

STRANGER = 4711


def check_a_namesake_gets_no_home_of_a_removed_user() -> None:
    with Cluster() as cluster:
        cluster.form()
        cluster.do("share", "add", "homes", "--in", cluster.root, "--purpose", "homes")
        cluster.do("user", "add", "kim")
        Smb("kim", "homes").put("letter")
        removal = str(cluster.json("user", "remove", "kim")["number"])
        equal(cluster.tenure("user", "add", "kim", agrees=False).returncode, 2)
        cluster.do("user", "add", "kim")
        equal(outcome(lambda: Smb("kim", "homes").get("letter")), "ACCESS_DENIED")
        cluster.do("user", "remove", "kim")
        cluster.do("change", "undo", removal)
        equal(Smb("kim", "homes").get("letter"), b"new")


def check_a_disabled_user_loses_nfs_with_its_locks() -> None:
    with Cluster() as cluster:
        cluster.form()
        put(cluster.open_share("data", "permissions=unix", EXPORTED) / "plan")
        bob = Nfs(UIDS["bob"])
        bob.lock("data/plan", bob.open("data", "plan", writes=True))
        alice = Smb("alice", "data")
        equal(outcome(alice.put, "plan"), "FILE_LOCK_CONFLICT")
        cluster.do("user", "disable", "bob")
        equal([outcome(Nfs(UIDS["bob"]).read, "data/plan"), outcome(alice.put, "plan")], ["ACCESS", "OK"])
        cluster.do("user", "enable", "bob")
        equal(Nfs(UIDS["bob"]).read("data/plan"), b"new")


def check_a_name_without_ids_binds_each_unknown_uid() -> None:
    with Cluster() as cluster:
        cluster.form()
        put(cluster.open_share("data", "permissions=unix", EXPORTED) / "plan")
        for key, expected in (("deny", ["ACCESS", "ACCESS"]), ("deny_write", ["OK", "ROFS"])):
            cluster.do("share", "set", "data", "deny=", f"{key}=S-1-5-21-1-2-3-1104")
            stranger = Nfs(STRANGER)
            equal([outcome(stranger.read, "data/plan"), outcome(stranger.write, "data/plan")], expected)
            Nfs(UIDS["alice"]).write("data/plan")


def check_a_denied_user_stays_out_when_the_host_forgets_the_name() -> None:
    with Cluster() as cluster:
        known = Path("/etc/passwd").read_text()
        (passwd := cluster.own / "passwd").write_text(f"{known}eve:x:4700:4700::/:/bin/false\n")
        run("mount", "--bind", passwd, "/etc/passwd")
        cluster.form()
        cluster.do("user", "add", "eve")
        cluster.do("user", "add", "carol")
        put(cluster.open_share("data", "permissions=unix", EXPORTED, "deny=eve") / "plan")
        cluster.refused("tenure user set 'carol' uid=N", "share", "set", "data", "deny+=carol")
        eve, stranger = Nfs(4700), Nfs(STRANGER)
        equal([outcome(client.read, "data/plan") for client in (eve, stranger)], ["ACCESS", "OK"])
        passwd.write_text(known)
        until("the node cannot tell a stranger from eve", lambda: outcome(stranger.read, "data/plan") == "ACCESS")
        equal([outcome(client.read, "data/plan") for client in (eve, Nfs(UIDS["alice"]))], ["ACCESS", "OK"])
