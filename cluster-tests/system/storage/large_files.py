"""A file can be as large as the largest virtual disk."""

import struct

from harness import raw_nfs
from harness.cluster import EXPORTED, UIDS, Cluster
from harness.host import equal, run
from harness.raw import outcome
from harness.raw_smb import MAY_WRITE, OPEN_OR_NEW, Smb

SET_SPARSE, END_OF_FILE, TIB = 0x900C4, 20, 1 << 40


def check_both_protocols_reach_the_end_of_64_tib() -> None:
    with Cluster() as cluster:
        # Unlike ext4, tmpfs can address so much.
        run("mount", "-t", "tmpfs", "none", cluster.root)
        cluster.form()
        top, smb = cluster.open_share("data", EXPORTED), Smb("alice", "data")
        with smb.opened("disk", MAY_WRITE, OPEN_OR_NEW) as file:
            equal([outcome(smb.write, file, b"x", 0, size * TIB) for size in (15, 16)], ["DISK_FULL", "INVALID_PARAMETER"])
            smb.control(file, SET_SPARSE)
            smb.set(file, END_OF_FILE, struct.pack("<Q", 64 * TIB))
            smb.write(file, b"smb.", offset=64 * TIB)
            equal(outcome(smb.write, file, b"x", 0, 256 * TIB), "INVALID_PARAMETER")
        nfs = raw_nfs.Nfs(UIDS["alice"])
        nfs.on("data/disk", raw_nfs.WRITE, raw_nfs.NO_OPEN, struct.pack(">QI", 64 * TIB + 4, 2), raw_nfs.opaque("nfs."))
        read = nfs.on("data/disk", raw_nfs.READ, raw_nfs.NO_OPEN, struct.pack(">QI", 64 * TIB, 100))
        equal((read.word(), read.opaque(), (top / "disk").stat().st_size), (1, b"smb.nfs.", 64 * TIB + 8))
