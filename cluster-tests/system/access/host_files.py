"""With Windows permissions, what the host or a copy has left unknown stays closed (docs/permissions.md)."""

import os
import shutil

from harness.client import ALL
from harness.cluster import AS_ROOT, EXPORTED, UIDS, Cluster, put
from harness.host import equal, has, run, until
from harness.raw import outcome
from harness.raw_nfs import Nfs
from harness.raw_smb import MAY_DELETE, MAY_SET_LIST, Smb, descriptor, unix_user

DENIED = "ACCESS_DENIED"
MAY_EXECUTE = 0x20


def samba_acl(uid: int) -> bytes:
    """Version 1 of Samba's attribute, whose offsets count from its own start."""
    plain = descriptor((unix_user(uid), ALL))
    offsets = [int.from_bytes(plain[at : at + 4], "little") for at in range(4, 20, 4)]
    moved = b"".join((offset and offset + 8).to_bytes(4, "little") for offset in offsets)
    return bytes([1, 0, 1, 0, 0, 0, 2, 0]) + plain[:4] + moved + plain[20:]


def check_a_file_of_another_host_user_is_no_more_open_than_its_mode() -> None:
    with Cluster(user=AS_ROOT) as cluster:
        cluster.form()
        top = cluster.add_share("data", EXPORTED)
        alice, bob, over_nfs = Smb("alice", "data"), Smb("bob", "data"), Nfs(UIDS["bob"])
        put(top / "private", mode=0o600)
        put(top / "public", mode=0o644)
        put(put(top / "closed", None, 0o700) / "inside", mode=0o644)
        run("setfacl", "-m", f"u:{UIDS['bob']}:-", put(top / "listed", mode=0o644))
        alice.put("given")
        os.chown(top / "given", UIDS["alice"], UIDS["alice"])
        (top / "given").chmod(0o600)
        (top / "of-samba").write_text("old")
        os.setxattr(top / "of-samba", "user.NTACL", samba_acl(UIDS["alice"]))
        for name in ("private", "closed/inside", "listed", "given", "of-samba"):
            equal((name, outcome(alice.get, name), outcome(bob.get, name), outcome(over_nfs.read, f"data/{name}")), (name, "OK", DENIED, "ACCESS"))
        equal([outcome(bob.get, "public"), outcome(bob.put, "public"), outcome(bob.open, "public", MAY_SET_LIST)], ["OK", DENIED, DENIED])
        has(cluster.do("share", "why", "data/private", "--user", "bob"), "belongs to uid 1001", "0600")
        Nfs(UIDS["alice"]).chmod("data/private", 0o644)
        equal(bob.get("private"), b"old")


def check_private_files_of_root_stay_closed_under_a_node_that_is_root() -> None:
    with Cluster(user=AS_ROOT) as cluster:
        cluster.form()
        top = cluster.add_share("data", EXPORTED)
        os.chown(put(top / "private", mode=0o600), 0, 0)
        os.chown(put(top / "of-group", mode=0o640), 0, 42)
        os.chown(put(top / "public", mode=0o644), 0, 0)
        os.chown(put(top / "closed", None, 0o700), 0, 0)
        os.chown(put(top / "closed/inside", mode=0o644), 0, 0)
        bob, over_nfs = Smb("bob", "data"), Nfs(UIDS["bob"])
        for name in ("private", "of-group", "closed/inside"):
            equal((name, outcome(bob.get, name), outcome(over_nfs.read, f"data/{name}")), (name, DENIED, "ACCESS"))
        equal(outcome(bob.put, "public"), "OK")


def check_only_an_administrator_changes_the_acl_of_a_new_top_folder() -> None:
    with Cluster(user=AS_ROOT) as cluster:
        cluster.form()
        cluster.do("group", "add", "administrators", "members=alice")
        (cluster.add_share("outer") / "inner").mkdir()
        cluster.open_share("inner", path="outer/inner")
        for share in ("outer", "inner"):
            equal([outcome(Smb(user, share).open, "", MAY_SET_LIST) for user in ("alice", "bob")], ["OK", DENIED])
            Smb("bob", share).put("file")


def check_a_closed_top_protects_what_is_in_a_folder_with_a_mode() -> None:
    with Cluster(user=AS_ROOT) as cluster:
        cluster.form()
        cluster.do("group", "add", "administrators", "members=alice")
        cluster.add_share("data", EXPORTED)
        over_nfs, alice = Nfs(UIDS["alice"]), Smb("alice", "data")
        over_nfs.make_folder("data", "made")
        over_nfs.chmod("data/made", 0o755)
        alice.put("made/plan")
        equal(outcome(Smb("bob", "data").get, "made/plan"), "OK")
        with alice.opened("", MAY_SET_LIST) as top:
            alice.set_list(top, (unix_user(UIDS["alice"]), ALL))
        until("bob is kept out", lambda: outcome(lambda: Smb("bob", "data").get("made/plan")) == DENIED)
        equal(alice.get("made/plan"), b"new")


def check_modes_bind_smb_clients_as_under_smbd() -> None:
    with Cluster(user=AS_ROOT) as cluster:
        cluster.form()
        cluster.add_share("data", EXPORTED)
        alice, bob, owner, stranger = Smb("alice", "data"), Smb("bob", "data"), Nfs(UIDS["alice"]), Nfs(UIDS["bob"])
        for name, mode, writing in (("sticky", 0o1777, "OK"), ("own", 0o755, DENIED)):
            owner.make_folder("data", name)
            owner.chmod(f"data/{name}", mode)
            alice.put(f"{name}/saved")
            equal((name, outcome(bob.get, f"{name}/saved"), outcome(bob.put, f"{name}/saved")), (name, "OK", writing))
            assert "OK" not in (outcome(stranger.chmod, f"data/{name}/saved", 0o600), outcome(stranger.remove, f"data/{name}", "saved"))
        alice.put("program")
        alice.put("program:fork")
        owner.chmod("data/program", 0o711)
        equal([outcome(bob.get, "program", MAY_EXECUTE), outcome(bob.open, "program:fork", MAY_DELETE)], [DENIED] * 2)


def check_a_copy_without_extended_attributes_is_not_served() -> None:
    with Cluster(user=AS_ROOT) as cluster:
        cluster.form()
        top = cluster.add_share("data")
        Smb("alice", "data").put("file")
        cluster.stop(1)
        run("cp", "-RP", "--preserve=mode,ownership", top, cluster.root / "copy")
        shutil.rmtree(top)
        (cluster.root / "copy").rename(top)
        cluster.start(1)
        cluster.until_problem(1, "has lost its extended attributes")
        assert outcome(Smb, "bob", "data") != "OK"
        run("sh", "-c", f"rm -r {top}/.tenure/generation-*")
        until("the share is served", lambda: outcome(Smb, "bob", "data") == "OK")
