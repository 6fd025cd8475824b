"""A power cut on CephFS must not change the owner of a new file, nor the permissions of a synced one (docs/outages.md)."""

import os
import signal
import stat
import struct
from functools import partial
from pathlib import Path

from harness import raw_nfs, raw_smb
from harness.client import ALL
from harness.cluster import EXPORTED, UIDS, put
from harness.host import PATIENCE, equal
from harness.raw_nfs import opaque, words
from harness.raw_smb import MAY_WRITE, NEW, Smb
from harness.runner import Checks

from once.clients import PROTECTED_DACL, UNCHECKED, nfs_port, patiently
from once.sweep import NEXT, SHARES, VICTIM, Sweep

ALONE = "the power has to fail before the mount stores its changes"
ALICE, TEAM = UIDS["alice"], 3000
WRITE_THROUGH = 2
OWNER_RIGHTS = struct.pack("<BB5xBI", 1, 1, 3, 4)
# These are bits in the second word of an NFS 4 attribute mask.
MODE, OWNER_GROUP = 1 << 1, 1 << 5


def make_files_by_smb(cluster: Sweep) -> None:
    client = patiently(lambda: Smb("alice", "plain", cluster.host(VICTIM)))
    client.close(client.open("through-open", MAY_WRITE, NEW, options=WRITE_THROUGH))
    with client.opened("through-write", MAY_WRITE, NEW) as file:
        client.write(file, through=True)
    for path in ("own/unsynced", "team/unsynced"):
        client.put(path, b"first")
    only_owner = raw_smb.descriptor((OWNER_RIGHTS, ALL), control=PROTECTED_DACL)
    with client.opened("private", MAY_WRITE, NEW, {b"SecD": only_owner}) as file:
        client.write(file)


def make_file_with_group_by_nfs() -> None:
    client = patiently(lambda: raw_nfs.HardMount(ALICE, port=nfs_port(VICTIM)))
    client.groups = (TEAM,)
    creation = words(1, UNCHECKED, 2, 0, MODE | OWNER_GROUP) + opaque(words(0o640) + opaque(str(TEAM)))
    client.on(client.handle("plain"), raw_nfs.OPEN, words(0, 3, 0), client.client, opaque("program"), creation, words(0), opaque("with-group"))


def make_files_and_cut_power(cluster: Sweep) -> None:
    cluster.await_fences()
    machine = [*cluster.machine_of(VICTIM), cluster.running[VICTIM].pid]
    make_file_with_group_by_nfs()
    make_files_by_smb(cluster)
    for process in machine:
        os.kill(process, signal.SIGKILL)
    cluster.running.pop(VICTIM).wait(PATIENCE)


def permissions(file: Path) -> tuple[str, int, int]:
    facts = file.stat()
    return stat.filemode(facts.st_mode), facts.st_uid, facts.st_gid


def unsynced_files_keep_their_owner(cluster: Sweep, top: Path) -> None:
    client = Smb("alice", "plain", cluster.host(NEXT))
    for path in ("own/unsynced", "team/unsynced"):
        patiently(partial(client.put, path, b"second"), "FILE_NOT_AVAILABLE")
        equal(((top / path).stat().st_uid, (top / path).read_text()), (ALICE, "second"))


def write_through_files_keep_their_mode(top: Path) -> None:
    for name in ("through-open", "through-write"):
        equal((name, permissions(top / name)), (name, ("-rwxr--r--", ALICE, ALICE)))


def a_file_with_an_acl_of_its_own_keeps_it(top: Path) -> None:
    equal((top / "private").stat().st_mode & (stat.S_ISVTX | stat.S_IRWXG | stat.S_IRWXO), 0)


def an_nfs_file_keeps_the_group_of_its_creation(top: Path) -> None:
    equal(permissions(top / "with-group"), ("-rw-r-----", ALICE, TEAM))


def checks() -> Checks:
    """The checks share one power cut, because Ceph is slow to start."""
    with Sweep("ceph") as cluster:
        cluster.form(3)
        cluster.do("group", "add", "team", f"gid={TEAM}", "members=alice")
        top = cluster.open_share("plain", EXPORTED, *SHARES["plain"])
        put(top / "own", None, 0o700)
        # alice may write here only through a supplementary group.
        os.chown(put(top / "team", None, 0o770), 0, TEAM)
        make_files_and_cut_power(cluster)
        yield "unsynced files keep their owner", partial(unsynced_files_keep_their_owner, cluster, top)
        for check in (write_through_files_keep_their_mode, a_file_with_an_acl_of_its_own_keeps_it, an_nfs_file_keeps_the_group_of_its_creation):
            yield check.__name__, partial(check, top)
