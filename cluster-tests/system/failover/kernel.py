"""Checks that a node with the kernel's CephFS client serves a file again whose writes its fence has discarded (docs/inside-outages.md)."""

from harness.host import equal, logged
from harness.raw import outcome
from harness.raw_smb import MAY_WRITE, Returning, Smb
from history.kernel import GUEST, KernelLab
from history.lab import HOSTS

ALONE = "the guest's node is fenced if it starves"


def write_and_flush(client: Smb) -> None:
    with client.opened("file", MAY_WRITE) as file:
        client.write(file, b"second")
        client.flush(file)


def check_an_old_error_does_not_hit_a_new_handle() -> None:
    with KernelLab() as lab:
        lab.serve(["plain"])
        lab.await_fences("Ceph evicts client.")
        first = Smb("alice", "plain", HOSTS[GUEST - 1])
        first.put("file", b"")
        first.write(first.open("file", MAY_WRITE), b"first")
        with lab.without_storage_network(GUEST):
            # This request hangs, so the node asks for its fence.
            equal(outcome(first.make_folder, "folder"), "CLOSED")
            logged(lab.logs, f"the leader has fenced n{GUEST}")

        Returning("plain", HOSTS[GUEST - 1]).surely(write_and_flush)
        equal((lab.points[0] / "plain/file").read_bytes(), b"second")
