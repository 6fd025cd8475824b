"""Each node reads the last change of extended attributes that are too large to stay with their file."""

import struct

from harness import mounts
from harness.cluster import Cluster
from harness.host import equal
from harness.raw_smb import OPEN_OR_NEW, Smb

FULL_EA, READ_AND_WRITE_EA = 15, 0x18


def check_nodes_take_turns_on_gluster() -> None:
    with Cluster(points=mounts.below(mounts.gluster())) as cluster:
        cluster.form(2)
        cluster.do("share", "add", "data", "--path", cluster.root)
        clients = [Smb("alice", "data", cluster.host(node)) for node in (1, 2)]
        files = [client.open("file", READ_AND_WRITE_EA, OPEN_OR_NEW) for client in clients]
        for turn, size in enumerate((10, 3500, 3500, 3900, 10, 3600, 3600, 20, 3700)):
            value = bytes([turn + 1]) * size
            clients[turn % 2].set(files[turn % 2], FULL_EA, struct.pack("<IBBH", 0, 0, 1, size) + b"A\0" + value)
            for client, file in zip(clients, files, strict=True):
                equal(client.query(file, FULL_EA)[10:].rstrip(b"\0"), value)
