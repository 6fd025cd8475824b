"""A file can be as large as the largest virtual disk."""

import struct

from harness import raw_nfs
from harness.cluster import EXPORTED, UIDS, Cluster
from harness.host import equal, run
from harness.raw import outcome
from harness.raw_smb import MAY_WRITE, OPEN_OR_NEW, Smb

SET_SPARSE, END_OF_FILE, TIB = 0x900C4, 20, 1 << 40
ALLOCATION, RESUME_KEY, COPY_CHUNKS, SET_ZERO_DATA = 19, 0x140078, 0x1480F2, 0x980C8


def check_both_protocols_reach_the_end_of_64_tib() -> None:
    with Cluster() as cluster:
        # Unlike ext4, tmpfs can address so much.
        run("mount", "-t", "tmpfs", "none", cluster.root)
        cluster.form()
        top, smb = cluster.open_share("data", EXPORTED), Smb("alice", "data")
        with smb.opened("disk", MAY_WRITE, OPEN_OR_NEW) as file:
            equal(outcome(smb.write, file, b"x", 0, 16 * TIB), "INVALID_PARAMETER")
            smb.control(file, SET_SPARSE)
            smb.set(file, END_OF_FILE, struct.pack("<Q", 64 * TIB))
            smb.write(file, b"smb.", offset=64 * TIB)
            equal(outcome(smb.write, file, b"x", 0, 256 * TIB), "INVALID_PARAMETER")
        nfs = raw_nfs.Nfs(UIDS["alice"])
        nfs.on("data/disk", raw_nfs.WRITE, raw_nfs.NO_OPEN, struct.pack(">QI", 64 * TIB + 4, 2), raw_nfs.opaque("nfs."))
        read = nfs.on("data/disk", raw_nfs.READ, raw_nfs.NO_OPEN, struct.pack(">QI", 64 * TIB, 100))
        equal((read.word(), read.opaque(), (top / "disk").stat().st_size), (1, b"smb.nfs.", 64 * TIB + 8))


def check_a_hole_needs_no_free_space() -> None:
    with Cluster() as cluster:
        run("mount", "-t", "tmpfs", "-o", "size=64m", "none", cluster.root)
        cluster.form()
        image = cluster.open_share("data") / "image"
        smb = Smb("alice", "data")
        smb.put("source", b"tail")
        with smb.opened("image", MAY_WRITE, OPEN_OR_NEW) as file, smb.opened("source") as source:
            smb.write(file, b"data", offset=TIB)
            smb.set(file, END_OF_FILE, struct.pack("<Q", 2 * TIB))
            key = smb.control(source, RESUME_KEY)[:24]
            smb.control(file, COPY_CHUNKS, key + struct.pack("<I4xQQI4x", 1, 0, 3 * TIB, 4))
            smb.control(file, SET_ZERO_DATA, struct.pack("<QQ", 0, 2 * TIB))
            equal(outcome(smb.set, file, ALLOCATION, struct.pack("<Q", 4 * TIB)), "DISK_FULL")
        equal(image.stat().st_size, 3 * TIB + 4)
        equal(run("tail", "-c", "4", image), "tail")
