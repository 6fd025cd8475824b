"""The snapshots and quotas of CephFS, with a mount for each node."""

import os
import struct
from functools import partial

from harness import mounts
from harness.catalog_cluster import WORKS, connect, logon, smbclient
from harness.client import OK, READ, Client, status
from harness.host import equal, until
from harness.machines import NODES
from harness.nfs_cluster import Mounted, booted, each

from snapshots.versions import cached_writes_are_in_it, labels, old, pass_smbtorture


def size_and_free(client: Client) -> tuple[int, int]:
    with client.open("", access=READ) as top:
        total, free, sectors, sector = struct.unpack("<QQII", top.query(3, kind=2))
    return total * sectors * sector, free * sectors * sector


def check_snapshots_and_quotas() -> None:
    def share(name: str, *keys: str) -> Client:
        (points[0] / name).mkdir()
        cluster.do("share", "add", name, "--path", cluster.root / name, *keys)
        # The command only warns of a node that takes long to open the share.
        until("all nodes serve the share", lambda: all(WORKS in smbclient(name, node=node) for node in NODES))
        return connect(logon(2), name)

    def they_need_no_setting() -> None:
        def take() -> str:
            cluster.do("share", "snapshot", "plain")
            return labels(client)[0]

        client = share("plain")
        pass_smbtorture(client, "plain", take)
        assert status(client.open, ".snap") != OK
        cached_writes_are_in_it(cluster, linux, "plain")

    def of_a_folder(name: str, folder: str) -> None:
        client = share(name)
        client.mkdir("sub")
        client.put(r"sub\file", b"old")
        (points[0] / folder / ".snap" / name).mkdir()
        client.put(r"sub\file", b"new")
        equal(old(client, r"sub\file", labels(client, r"sub\file")[0]), b"old")

    def a_schedule_keeps_its_number() -> None:
        seen: set[str] = set()
        share("scheduled", "snapshot_every=10s", "snapshot_keep=1")

        def scheduled() -> list[str]:
            seen.update(names := [name for name in os.listdir(points[2] / "scheduled/.snap") if name.startswith("scheduled")])
            return names

        until("the second has replaced the first", lambda: len(scheduled()) == 1 and len(seen) > 1)

    def the_size_is_the_quota() -> None:
        client = share("limited")
        os.setxattr(points[0] / "limited", "ceph.quota.max_bytes", b"%d" % (64 << 20))
        (points[0] / "limited/file").write_bytes(bytes(8 << 20))
        until("the file counts", lambda: size_and_free(client)[0] == 64 << 20 and 55 << 20 < size_and_free(client)[1] <= 56 << 20)
        cluster.do("share", "set", "limited", "size=32M")
        assert size_and_free(client)[0] == 32 << 20 and 23 << 20 < size_and_free(client)[1] <= 24 << 20

    with Mounted(mounts.ceph()) as cluster, booted() as linux:
        points = cluster.points
        of_folders = (partial(of_a_folder, "below", "below/sub"), partial(of_a_folder, "above", "."))
        each(they_need_no_setting, *of_folders, a_schedule_keeps_its_number, the_size_is_the_quota)
