"""Linux copies and restores trees with many extended attributes, hard links and an own `.snapshot`."""

import os
import struct
from functools import partial, update_wrapper

from harness.cluster import Cluster
from harness.guest import Linux, booted
from harness.host import each, equal, has, run, until
from harness.kinds import exporting
from harness.raw import outcome
from harness.raw_smb import Smb

SMB = "user=alice,pass=secret,actimeo=0"
NFS = "vers=4.2,actimeo=0"
TAKEN = "@GMT-2024.01.31-12.00.00"
FULL_EA, WRITE_EA = 15, 0x10


def a_file_has_64_kib_of_attributes(cluster: Cluster, linux: Linux) -> None:
    host = cluster.export("tagged")
    smb = linux.mount("//10.0.0.1/tagged", SMB, "cifs")
    nfs = linux.mount("10.0.0.2:/tagged", NFS)
    linux.run(f"touch {smb}/file")
    names = [f"user.attribute_{number:03}" for number in range(200)]
    for name in names:
        linux.call(os.setxattr, smb / "file", name, name.encode())
    for point in (smb, nfs):
        equal(sorted(name for name in linux.call(os.listxattr, point / "file") if name.startswith("user.")), names)
    linux.call(os.setxattr, nfs / "file", "user.large", bytes(50000))
    equal(linux.error(os.setxattr, nfs / "file", "user.more", bytes(10000)), "E2BIG")
    client = Smb("alice", "tagged", "10.0.0.1")
    with client.opened("file", WRITE_EA) as file:
        equal(outcome(client.set, file, FULL_EA, struct.pack("<IBBH", 0, 0, 1, 10000) + b"a" + bytes(10001)), "DISK_FULL")
    equal(cluster.smbclient("tagged", "allinfo file").count("stream:"), 1)

    linux.run(f"touch {smb}/full")
    equal({linux.error(os.setxattr, smb / "full", name, bytes(1000)) for name in names[:20]}, {"", "ENOSPC"})

    run("cp", "-a", host / "file", host / "copy")
    equal(linux.call(os.getxattr, nfs / "copy", "user.large"), bytes(50000))
    run("cp", "-a", host, backup := cluster.root / "backup")
    for name in ["user.large", *names[1:]]:
        linux.call(os.removexattr, nfs / "copy", name)
    equal(linux.call(os.getxattr, smb / "copy", names[0]), names[0].encode())
    linux.run(f"rm {smb}/file {smb}/full")
    until("no attributes are left beside the streams", lambda: not list(host.glob(".tenure/streams/*/*")))
    run("cp", "-a", backup / "file", host / "restored")
    cluster.do("file", "restore-streams", host / "restored", "--from", backup / "file")
    equal(linux.call(os.getxattr, nfs / "restored", "user.large"), bytes(50000))


def a_restore_keeps_hard_links(cluster: Cluster, linux: Linux) -> None:
    (copies := cluster.root / "copies").mkdir()
    host = cluster.export("linked", f"snapshots={copies}")
    nfs = linux.mount("10.0.0.2:/linked", NFS)
    linux.run(f"cd {nfs}; mkdir -p work/sub; echo text >work/one; ln work/one work/sub/two; ln -s one link; ln -P link second")
    # This copy has the stored id, the size and the time of its original.
    run("cp", "-a", host / "work/one", host / "work/other")
    os.link(host / "work/other", host / "work/sub/another")
    run("cp", "-a", host, copies / TAKEN)
    for number, then in enumerate((nfs / ".snapshot" / TAKEN, linux.mount("//10.0.0.1/linked", f"{SMB},snapshot={TAKEN}", "cifs"))):
        linux.run(f"cp -r --preserve=links {then}/work /run/restored{number}")
        equal(linux.run(f"cd /run/restored{number}; find . -samefile one | sort").split(), ["./one", "./sub/two"])
        equal(linux.run(f"cd /run/restored{number}; find . -samefile other | sort").split(), ["./other", "./sub/another"])
    equal(linux.run(f"cd {nfs}/.snapshot/{TAKEN}; find . -samefile link | sort").split(), ["./link", "./second"])


def a_tree_brings_its_own_snapshot_folder(cluster: Cluster, linux: Linux) -> None:
    (copies := cluster.root / "dated").mkdir()
    host = cluster.export("own", "permissions=unix", f"snapshots={copies}")
    nfs = linux.mount("10.0.0.2:/own", NFS)
    linux.run(f"mkdir -p /run/tree/.snapshot {nfs}/old; echo text >/run/tree/.snapshot/file")
    has(linux.fails(f"ls {nfs}/old/.snapshot"), "No such file")
    run("cp", "-a", host, copies / "one")
    equal(linux.run(f"ls {nfs}/old/.snapshot"), "one")
    linux.run(f"cd {nfs}; rsync -a /run/tree .; mkdir -p made/.snapshot file moved/x; echo text >file/.snapshot; mv moved/x moved/.snapshot")
    cluster.do("share", "set", "own", "nfs_snapshots=false")
    linux.run(f"rsync -a /run/tree/ {nfs}/old")
    equal(sorted(path.parent.name for path in host.glob("*/.snapshot")), ["file", "made", "moved", "old", "tree"])
    equal([(host / name / ".snapshot/file").read_text() for name in ("tree", "old")], ["text\n"] * 2)


def check_trees_stay_whole() -> None:
    with exporting() as cluster, booted() as linux:
        steps = (a_file_has_64_kib_of_attributes, a_restore_keeps_hard_links, a_tree_brings_its_own_snapshot_folder)
        each(*(update_wrapper(partial(step, cluster, linux), step) for step in steps))
