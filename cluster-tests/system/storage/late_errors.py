"""A write that the storage loses after its answer has to reach the client as an error, or as a new NFS verifier."""

import os
import uuid
from pathlib import Path

from harness.host import each, equal, folder, until
from harness.machines import NODES
from harness.mounts import view
from harness.raw import outcome
from harness.raw_nfs import CLOSE, SETATTR, WRITE, Nfs, opaque, words
from harness.raw_smb import MAY_WRITE, NEW, Smb
from history.lab import HOSTS, Lab

COMMIT, UNSTABLE, SIZE_BIT = 5, 0, 1 << 4
FULL = "DISK_FULL"


def fail_next(call: str, file: Path) -> None:
    os.setxattr(file, f"user.fail-{call}", b"")


def check_no_later_request_hides_a_loss() -> None:
    def write_unstable(name: str) -> tuple[bytes, bytes, bytes]:
        """Makes a file. Returns its handle, the stateid and the write verifier."""
        state, file = nfs.open("plain", name, writes=True, mode=0o666), nfs.handle(f"plain/{name}")
        return file, state, nfs.on(file, WRITE, state, words(0, 0, UNSTABLE), opaque(b"answered")).take(16)[8:]

    def commit(file: bytes) -> bytes:
        return nfs.on(file, COMMIT, words(0, 0, 0)).take(8)

    def fail_a_close() -> tuple[bytes, bytes] | None:
        """None if another descriptor has got the error: this file system gives it to any close of the file."""
        name = uuid.uuid4().hex
        file, state, verifier = write_unstable(name)
        fail_next("close", stored / name)
        return (file, verifier) if outcome(nfs.on, file, CLOSE, words(0), state) == "NOSPC" else None

    def a_failed_close_changes_the_verifier() -> None:
        file, _, verifier = write_unstable("kept")
        equal(commit(file), verifier)
        file, verifier = until("a CLOSE fails", fail_a_close)
        assert commit(file) != verifier

    def a_failed_sync_of_a_size_changes_the_verifier() -> None:
        file, state, verifier = write_unstable("resized")
        fail_next("fsync", stored / "resized")
        equal(outcome(nfs.on, file, SETATTR, state, words(1, SIZE_BIT), opaque(words(0, 99))), "NOSPC")
        nfs.on(file, CLOSE, words(0), state)
        assert commit(file) != verifier

    def after_a_failed_flush(name: str) -> bytes:
        file = smb.open(name, MAY_WRITE, NEW)
        smb.write(file)
        fail_next("fsync", stored / name)
        equal(outcome(smb.flush, file), FULL)
        return file

    def a_write_through_fails_too() -> None:
        file = after_a_failed_flush("through")
        equal(outcome(lambda: smb.write(file, through=True)), FULL)
        # This handle has no answered write that the failed sync could have lost.
        file = smb.open("always-through", MAY_WRITE, NEW)
        smb.write(file, through=True)
        fail_next("fsync", stored / "always-through")
        equal([outcome(lambda: smb.write(file, through=True)) for _ in range(2)], [FULL, "OK"])

    def a_share_that_becomes_available_remembers() -> None:
        file = after_a_failed_flush("switched")
        lab.insist("share", "set", "plain", "continuously_available=true")
        equal([outcome(smb.flush, file), outcome(smb.write, file)], [FULL] * 2)
        # A handle whose writes were all synced has lost no answered write, and goes on.
        equal(outcome(smb.flush, after_a_failed_flush("available")), "OK")

    backing = folder("backing")
    with Lab(lambda _: [view(backing) for _ in NODES]) as lab:
        lab.serve(["plain"])
        stored, smb, nfs = backing / lab.points[0].name / "plain", Smb("alice", "plain", HOSTS[0]), Nfs(1000, HOSTS[0])
        each(a_failed_close_changes_the_verifier, a_failed_sync_of_a_size_changes_the_verifier, a_write_through_fails_too, a_share_that_becomes_available_remembers)
