"""Recycle bins: a deleted file goes to its user's bin, which nobody else reads, and leaves it with age."""

import os
from functools import partial

from harness.client import ALL
from harness.cluster import AS_ROOT, AS_USER, EXPORTED, NODE_UID, UIDS, Cluster, put
from harness.host import PATIENCE, equal, has, run, until
from harness.raw import outcome
from harness.raw_nfs import Nfs
from harness.raw_smb import DISPOSITION, Smb
from harness.runner import Checks


def delete(client: Smb, path: str) -> None:
    with client.opened(path, 0x10000) as file:
        client.set(file, DISPOSITION, b"\1")


def bins(permissions: str) -> None:
    with Cluster(user=AS_ROOT if permissions == "unix" else AS_USER) as cluster:
        top = put(cluster.root / "data", None)
        os.chown(top, NODE_UID, NODE_UID)
        cluster.form(3)
        cluster.open_share("data", f"permissions={permissions}", "recycle=forever", "recycle_except=*.tmp", EXPORTED)
        alice, bob = Smb("alice", "data", cluster.host(1)), Smb("bob", "data", cluster.host(2))
        cluster.smbclient("data", "mkdir sub")
        for text in (b"first", b"second"):
            alice.put("sub/plan.txt", text)
            alice.put("sub/plan.txt:note", text.upper())
            delete(alice, "sub/plan.txt")
        other = Smb("alice", "data", cluster.host(3))
        equal([other.get(f".recycle/alice/sub/{name}") for name in ("plan.txt", "plan (2).txt", "plan.txt:note")], [b"first", b"second", b"FIRST"])
        equal({outcome(bob.get, path) for path in (".recycle/alice", ".recycle/alice/sub/plan.txt")}, {"ACCESS_DENIED"})
        assert outcome(Nfs(UIDS["bob"], cluster.host(2)).read, "data/.recycle/alice/sub/plan.txt") == "ACCESS"
        assert outcome(delete, bob, ".recycle/alice/sub/plan.txt") != "OK"

        # A user restores a file with a rename, and a deletion in the bin is final.
        with other.opened(".recycle/alice/sub/plan (2).txt", ALL) as file:
            other.name(file, "restored")
        delete(alice, ".recycle/alice/sub/plan.txt")
        alice.put("scratch.tmp")
        delete(alice, "scratch.tmp")
        equal((alice.get("restored"), [path for path in (top / ".recycle").rglob("*") if path.is_file()]), (b"second", []))

        # The last close is another user's on another node, after the first node has died.
        kept = bob.open("restored")
        delete(alice, "restored")
        cluster.kill(1)
        cluster.leader()
        bob.close(kept)
        until("the file is in the bin of the user who has deleted it", (top / ".recycle/alice/restored").exists)

        nfs = Nfs(UIDS["bob"], cluster.host(2))
        bob.put("by-nfs")
        nfs.remove("data", "by-nfs")
        equal(len(list((top / ".recycle").glob("*/by-nfs"))), 1)

        # A file that is open outlasts its age.
        held = other.open(".recycle/alice/restored")
        cluster.do("share", "set", "data", "recycle=2s", on=2)
        until("the old file has gone", lambda: not list((top / ".recycle").glob("*/by-nfs")))
        equal(other.read(held), b"second")
        other.close(held)
        until("the other has gone", lambda: not (top / ".recycle/alice/restored").exists())
        has(cluster.do("share", "show", "data", on=2), "2s")


def deep_folders() -> None:
    """Expiry handles folders so deep that a recursive walk would overflow the stack."""
    with Cluster() as cluster:
        cluster.form()
        top, folders = cluster.open_share("data", "permissions=windows", "recycle=2s"), "d/" * 600
        run("mkdir", "-p", top / folders)
        bob = Smb("bob", "data")
        bob.put(f"{folders}file")
        delete(bob, f"{folders}file")
        until("the file has left the bin", lambda: not (top / ".recycle/bob" / folders / "file").exists())
        until("its folders have left too", lambda: not os.listdir(top / ".recycle/bob"), 3 * PATIENCE)


def checks() -> Checks:
    yield from ((f"bins with {kind} permissions", partial(bins, kind)) for kind in ("unix", "windows"))
    yield "a file in deep folders leaves its bin", deep_folders
