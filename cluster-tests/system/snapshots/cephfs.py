"""The snapshots and quotas of CephFS, with a mount for each node."""

import os
import struct
from functools import partial

from harness import mounts
from harness.client import CREATE, OK, READ, Client, status
from harness.cluster import NETWORK, WORKS
from harness.guest import booted
from harness.host import each, equal, has, until
from harness.kinds import mounted
from harness.machines import NODES

from snapshots.versions import cached_writes_are_in_it, labels, old, pass_smbtorture

DISK_FULL, MIB = 0xC000007F, 1 << 20


def size_and_free(client: Client, folder: str = "") -> tuple[int, int]:
    with client.open(folder, access=READ) as top:
        total, free, sectors, sector = struct.unpack("<QQII", top.query(3, kind=2))
    return total * sectors * sector, free * sectors * sector


def fill(client: Client, name: str, mebibytes: int) -> None:
    with client.open(name, CREATE) as file:
        for offset in range(0, mebibytes * MIB, 1 << 16):
            file.write(bytes(1 << 16), offset)


def fits(client: Client, name: str, mebibytes: int) -> bool:
    """Fills a new file or stream, and deletes it again if there is no room."""
    if status(fill, client, name, mebibytes) == OK:
        return True
    client.delete(name)
    return False


def check_snapshots_and_quotas() -> None:
    def share(name: str, *keys: str) -> Client:
        (points[0] / name).mkdir()
        cluster.do("share", "add", name, "--path", cluster.root / name, *keys)
        # The command only warns of a node that takes long to open the share.
        until("all nodes serve the share", lambda: all(WORKS in cluster.smbclient(name, node=node) for node in NODES))
        return cluster.connect(2, name)

    def they_need_no_setting() -> None:
        def take() -> str:
            cluster.do("share", "snapshot", "plain")
            return labels(client)[0]

        client = share("plain")
        pass_smbtorture(client, "plain", take)
        assert status(client.open, ".snap") != OK
        cached_writes_are_in_it(cluster, linux, "plain")

    def of_a_folder(name: str, folder: str) -> None:
        client = share(name, NETWORK)
        client.mkdir("sub")
        client.put(r"sub\file", b"old")
        (points[0] / folder / ".snap" / name).mkdir()
        client.put(r"sub\file", b"new")
        equal(old(client, r"sub\file", labels(client, r"sub\file")[0]), b"old")
        (points[0] / name / ".snap/by hand").mkdir()
        cluster.do("share", "delete-snapshot", name, "by hand", "--yes", on=2)
        until("the snapshot is gone", lambda: "by hand" not in cluster.do("share", "snapshots", name))
        point = linux.mount(f"10.0.0.1:/{name}")
        equal(linux.run(f"cat {point}/sub/.snapshot/*{name}*/file"), "old")

    def a_schedule_keeps_its_number() -> None:
        seen: set[str] = set()
        share("scheduled", "snapshot_every=10s", "snapshot_keep=1")

        def scheduled() -> list[str]:
            seen.update(names := [name for name in os.listdir(points[2] / "scheduled/.snap") if name.startswith("scheduled")])
            return names

        until("the second has replaced the first", lambda: len(scheduled()) == 1 and len(seen) > 1)

    def the_newest_one_with_a_list_for_the_mirror_stays() -> None:
        share("mirrored", "mirrored=true")
        top, number = points[0] / "mirrored", cluster.json("share", "show", "mirrored")["id"]
        listed, unlisted = (top / f".snap/scheduled-2020010{day}T000000Z-{number}" for day in (1, 2))
        listed.mkdir()
        unlisted.mkdir()
        # A list's name begins with its snapshot's time, so this one remains the newest.
        (lists := top / ".tenure/attribute-lists").mkdir(exist_ok=True)
        (lists / f"9999999999.{listed.name}.csv.gz").touch()
        cluster.do("share", "set", "mirrored", "snapshot_every=10s", "snapshot_keep=1")
        until("the other one is gone", lambda: unlisted.name not in os.listdir(top / ".snap"))
        cluster.do("share", "remove", "mirrored")
        assert listed.name in os.listdir(top / ".snap")

    def the_size_is_the_quota() -> None:
        client = share("limited")
        os.setxattr(points[0] / "limited", "ceph.quota.max_bytes", b"%d" % (64 << 20))
        (points[0] / "limited/file").write_bytes(bytes(8 << 20))
        until("the file counts", lambda: size_and_free(client)[0] == 64 << 20 and 55 << 20 < size_and_free(client)[1] <= 56 << 20)
        cluster.do("share", "set", "limited", "size=32M")
        assert size_and_free(client)[0] == 32 << 20 and 23 << 20 < size_and_free(client)[1] <= 24 << 20
        [usage] = cluster.json("share", "usage", "limited")["folders"]
        equal((usage["used_bytes"] // MIB, usage["quota_bytes"]), (8, 32 * MIB))
        cluster.do("share", "set", "limited", "size=8M")
        until("status sees the quota", lambda: "a share is full ('limited')" in cluster.do("status"))
        cluster.do("share", "set", "limited", "size=32M")

    def the_size_holds_for_each_user() -> None:
        (points[0] / "homes").mkdir()
        cluster.do("share", "add", "homes-of", "--path", cluster.root / "homes/%U", "size=4M", "recycle=30d")
        until("all nodes serve the share", lambda: all(WORKS in cluster.smbclient("homes-of", node=node) for node in NODES))
        home, client, other = points[0] / "homes/alice", cluster.connect(2, "homes-of"), cluster.connect(3, "homes-of")
        equal((os.getxattr(home, "ceph.quota.max_bytes"), size_and_free(client)[0]), (b"%d" % (4 * MIB), 4 * MIB))
        equal(status(fill, client, "large", 16), DISK_FULL)
        [usage] = cluster.json("share", "usage", "homes-of")["folders"]
        equal((usage["home"], usage["quota_bytes"]), ("alice", 4 * MIB))
        client.delete("large")
        if status(client.facts, r".recycle\alice\large") == OK:
            client.delete(r".recycle\alice\large")
        # Each mount learns a folder's size by itself, and late.
        until("the room is back", lambda: all(size_and_free(one)[1] > 3 * MIB for one in (client, other)))
        client.put("file", b"")
        # The size can rise once more, when Ceph counts the file's short stay in the recycle bin.
        until("the stream fits", partial(fits, client, "file:one", 3))
        assert size_and_free(other)[1] <= MIB
        equal((status(fill, other, "file:two", 3), status(fill, other, "beside", 3)), (DISK_FULL, DISK_FULL))
        for size, quota in (("", None), ("64M", 64 * MIB)):
            cluster.do("share", "set", "homes-of", f"size={size}")
            equal([one["quota_bytes"] for one in cluster.json("share", "usage", "homes-of")["folders"]], [quota])
        equal(size_and_free(cluster.connect(1, "homes-of"))[0], 64 * MIB)

    def a_client_sees_the_quota_of_the_folder() -> None:
        client = share("nested")
        client.mkdir("small")
        os.setxattr(points[1] / "nested/small", "ceph.quota.max_bytes", b"%d" % (8 * MIB))
        assert size_and_free(client, "small")[0] == 8 * MIB < size_and_free(client)[0]
        cluster.do("share", "set", "nested", "size=16M")
        equal(os.getxattr(points[0] / "nested", "ceph.quota.max_bytes"), b"%d" % (16 * MIB))
        cluster.do("share", "set", "nested", "size=")
        until("the quota has gone with the key", lambda: size_and_free(client)[0] > 64 * MIB)

    def a_subvolume_takes_them_at_its_top() -> None:
        (inner := points[0] / "subvolume/data").mkdir(parents=True)
        os.setxattr(inner.parent, "ceph.dir.subvolume", b"1")
        has(cluster.do("share", "add", "sub", "--path", cluster.root / "subvolume/data"), "tenure fence setup")
        until("all nodes serve the share", lambda: all(WORKS in cluster.smbclient("sub", node=node) for node in NODES))
        client = cluster.connect(2, "sub")
        seen: set[str] = set()
        client.put("file", b"old")
        cluster.do("share", "snapshot", "sub")
        client.put("file", b"new")
        equal(old(client, "file", labels(client, "file")[0]), b"old")
        [own] = [one["name"] for one in cluster.json("share", "snapshots", "sub")["snapshots"] if "manual" in one["name"]]
        (inner.parent / ".snap/foreign").mkdir()
        cluster.fails("a folder above", "share", "delete-snapshot", "sub", f"_foreign_{inner.parent.stat().st_ino}", "--yes")
        (inner.parent / ".snap/foreign").rmdir()
        cluster.do("share", "delete-snapshot", "sub", own, "--yes", on=3)
        until("the snapshot is gone", lambda: "manual" not in cluster.do("share", "snapshots", "sub"))
        cluster.do("share", "set", "sub", "snapshot_every=10s", "snapshot_keep=1")

        def scheduled() -> list[str]:
            seen.update(names := [name for name in os.listdir(inner.parent / ".snap") if name.startswith("scheduled")])
            return names

        until("the second has replaced the first", lambda: len(scheduled()) == 1 and len(seen) > 1)

    with mounted(mounts.ceph()) as cluster, booted() as linux:
        points = cluster.points
        of_folders = (partial(of_a_folder, "below", "below/sub"), partial(of_a_folder, "above", "."))
        of_quotas = (the_size_is_the_quota, the_size_holds_for_each_user, a_client_sees_the_quota_of_the_folder)
        of_schedules = (a_schedule_keeps_its_number, the_newest_one_with_a_list_for_the_mirror_stays)
        each(they_need_no_setting, *of_folders, *of_schedules, a_subvolume_takes_them_at_its_top, *of_quotas)
