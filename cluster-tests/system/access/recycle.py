"""Recycle bins: a deleted file goes to its user's bin, which nobody else reads, and leaves it with age."""

import os
from functools import partial

from harness.client import ALL
from harness.cluster import AS_ROOT, AS_USER, EXPORTED, NODE_UID, UIDS, Cluster, put
from harness.host import PATIENCE, each, equal, has, run, until
from harness.raw import outcome
from harness.raw_nfs import Nfs, words
from harness.raw_smb import DISPOSITION, MAY_LOOK, MAY_SET_LIST, Smb, unix_user, wide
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
        cluster.do("share", "set", "data", "recycle=2s", "retention_grace=10s", on=2)
        until("the old file has gone", lambda: not list((top / ".recycle").glob("*/by-nfs")))
        equal(other.read(held), b"second")
        other.close(held)
        until("the other has gone", lambda: not (top / ".recycle/alice/restored").exists())
        has(cluster.do("share", "show", "data", on=2), "2s")


def no_ordinary_folder(permissions: str) -> None:
    def a_restored_folder_works_as_before() -> None:
        for name, mode in (("plans", 0o777), ("closed", 0o700)):
            nfs.make_folder("data", name)
            alice.put(f"{name}/early")
            delete(alice, f"{name}/early")
            nfs.chmod(f"data/{name}", mode)
            alice.put(f"{name}/budget")
            equal([alice.change_name(f"{name}/budget"), alice.change_name(name), alice.change_name(f".recycle/alice/{name}", name)], ["OK"] * 3)
        equal([outcome(bob.get, "plans/budget"), outcome(bob.put, "plans/more"), outcome(bob.get, "closed/budget")], ["OK", "OK", "ACCESS_DENIED"])

    def a_user_can_empty_the_bin() -> None:
        put(top / "projects/own/f")
        os.chown(top / "projects", 0, 0)
        (top / "projects").chmod(0o755)
        delete(alice, "projects/own/f")
        equal({alice.change_name(f".recycle/alice/projects{path}") for path in ("/own/f", "/own", "")}, {"OK"})

    def a_replaced_file_is_kept() -> None:
        for name in ("doc", "doc:note", "second", "third"):
            alice.put(name, name.encode())
        equal(alice.change_name("second", "DOC"), "OK")
        nfs.rename("data", "third", "DOC")
        kept = [alice.get(path) for path in (".recycle/alice/doc", ".recycle/alice/doc:note", ".recycle/uid-1001/DOC", "doc")]
        equal(kept, [b"doc", b"doc:note", b"second", b"third"])

    def an_open_file_keeps_its_name() -> None:
        for name in ("film.mkv", "scratch.tmp"):
            alice.put(name)
            nfs.rename("data", name, ".nfs00000000000a1b2c00000001")
            nfs.remove("data", ".nfs00000000000a1b2c00000001")
        equal(set(os.listdir(top / ".recycle/uid-1001")) - {"DOC"}, {"film.mkv"})

    def others_learn_nothing() -> None:
        alice.put("secret")
        handle = stranger.handle("data/secret")
        delete(alice, "secret")
        bob.put("own")
        paths = [f".recycle/alice/{name}" for name in ("secret", "missing", "missing/below")]
        equal({outcome(bob.open, path, MAY_LOOK) for path in [".recycle/alice", *paths]} | {bob.change_name("own", path) for path in paths}, {"ACCESS_DENIED"})
        equal({outcome(stranger.handle, f"data/{path}") for path in paths}, {"ACCESS"})
        equal((outcome(stranger.on, handle, 9, words(1, 1 << 4)), stranger.listing("data/.recycle")), ("STALE", []))
        for client, sees in ((alice, True), (bob, False)):
            with client.opened(".recycle") as folder:
                equal(wide("alice") in client.listing(folder), sees)

    def the_bins_stay() -> None:
        equal({alice.change_name(path, "moved") for path in (".recycle", ".recycle/alice")}, {"ACCESS_DENIED"})
        alice.make_folder("team")
        equal(alice.change_name("team", ".recycle/alice/team"), "ACCESS_DENIED")
        for client in (nfs, Nfs(0)):
            equal({outcome(client.rename, "data", ".recycle", "moved"), outcome(client.chmod, "data/.recycle/alice", 0o777)}, {"ACCESS"})
        with alice.opened(".recycle/alice", MAY_SET_LIST) as folder:
            equal(outcome(alice.set_list, folder, (unix_user(UIDS["bob"]), ALL)), "ACCESS_DENIED")

    def the_bins_of_an_inner_share_stay() -> None:
        cluster.open_share("inner", f"permissions={permissions}", "recycle=30d", path="data/middle/inner")
        Nfs(UIDS["alice"]).make_folder("data/middle/inner", ".recycle")
        inside = Smb("bob", "inner")
        inside.put("f")
        delete(inside, "f")
        equal({outcome(nfs.rename, "data", "middle", "moved"), outcome(nfs.chmod, "data/middle/inner/.recycle", 0o700)}, {"ACCESS"})

    with Cluster(user=AS_ROOT if permissions == "unix" else AS_USER) as cluster:
        cluster.form(2)
        top = cluster.open_share("data", f"permissions={permissions}", "recycle=30d", "recycle_except=*.tmp", f"{EXPORTED}(no_root_squash)")
        alice, bob, nfs, stranger = Smb("alice", "data"), Smb("bob", "data", cluster.host(2)), Nfs(UIDS["alice"], cluster.host(2)), Nfs(UIDS["bob"])
        each(a_restored_folder_works_as_before, a_user_can_empty_the_bin, a_replaced_file_is_kept, an_open_file_keeps_its_name, others_learn_nothing, the_bins_stay)
        the_bins_of_an_inner_share_stay()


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
    yield from ((f"a bin is no ordinary folder, with {kind} permissions", partial(no_ordinary_folder, kind)) for kind in ("unix", "windows"))
    yield "a file in deep folders leaves its bin", deep_folders
