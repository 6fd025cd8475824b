"""One client cannot take a node's memory or descriptors, and a share's rate limits delay requests (docs/limits.md)."""

import os
import re
import shutil
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from harness import mounts, raw_nfs
from harness.cluster import EXPORTED, UIDS, Cluster, put
from harness.host import equal, run, until
from harness.raw import Connection, outcome
from harness.raw_nfs import NO_OPEN, SLOTS, Nfs, operation, to, words
from harness.raw_smb import MAY_LOOK, MAY_READ, MAY_WRITE, OVERWRITE, Smb

from access.ways import TRUSTED

MIB = 1 << 20


def peak_memory(cluster: Cluster) -> int:
    return int(re.findall(r"VmHWM:\s*(\d+)", Path(f"/proc/{cluster.running[1].pid}/status").read_text())[0]) << 10


def unread_smb() -> Connection:
    guest = Smb(None, "data")
    file = guest.open("big")
    for _ in range(8):
        guest.ask_to_read(file, 8 * MIB)
    return guest


def unread_nfs() -> Connection:
    client = Nfs(UIDS["bob"])
    file = client.handle("data/big")
    for slot in range(SLOTS):
        client.send(*to(file), operation(raw_nfs.READ, NO_OPEN, words(0, 0, MIB)), slot=slot)
    return client


def check_unread_answers_leave_memory_to_others() -> None:
    with Cluster(through=("prlimit", f"--data={1024 * MIB}", "--core=0")) as cluster:
        cluster.form()
        put(cluster.open_share("data", "permissions=windows", "anonymous=true", EXPORTED) / "big", "x" * 8 * MIB)
        for connect in (unread_smb, unread_nfs):
            before, greedy = cluster.metric(1, "memory_waits_total"), [connect() for _ in range(24)]
            until("each connection waits for memory", lambda: cluster.metric(1, "memory_waits_total") >= before + 20)  # noqa: B023
            other = Smb("bob", "data", source=TRUSTED)
            equal(len(other.read(other.open("big"), 8 * MIB)), 8 * MIB)
            assert cluster.metric(1, "client_memory_bytes") <= cluster.metric(1, "client_memory_budget_bytes") == 256 * MIB
            for client in greedy:
                client.disconnect()
            until("the memory is free again", lambda: cluster.metric(1, "client_memory_bytes") == 0)
        assert peak_memory(cluster) < 512 * MIB, peak_memory(cluster)


def check_the_opens_of_one_client_leave_descriptors_to_others() -> None:
    with Cluster(through=("prlimit", "--nofile=1024:1024")) as cluster:
        cluster.form()
        share = cluster.open_share("data", "permissions=windows", "anonymous=true")
        for name in ("f", *range(512)):
            put(share / str(name))
        guest, opens = Smb(None, "data"), list[bytes]()
        while (result := outcome(lambda: opens.append(guest.open(str(len(opens)), MAY_LOOK)))) == "OK":
            pass
        equal((result, 400 < len(opens) < 512), ("INSUFFICIENT_RESOURCES", True))
        other = Smb("bob", "data", source=TRUSTED)
        equal({other.read(other.open("f")) for _ in range(50)}, {b"old"})
        for file in opens[:100]:
            guest.close(file)
        equal(guest.get("f"), b"old")


def check_the_readers_of_one_file_share_a_descriptor() -> None:
    with Cluster(through=("prlimit", "--nofile=1024:1024")) as cluster:
        cluster.form()
        file = cluster.open_share("data", "permissions=windows", "anonymous=true") / "f"
        put(file)
        guest = Smb(None, "data")
        opens = [guest.open("f", MAY_READ) for _ in range(1100)]
        file.write_text("new")
        for closed in opens[:-1]:
            guest.close(closed)
        equal(guest.read(opens[-1]), b"new")
        guest.close(opens[-1])
        descriptors = Path(f"/proc/{cluster.running[1].pid}/fd")
        until("the node has closed the file", lambda: all(link.resolve() != file.resolve() for link in descriptors.iterdir()))


def check_rate_limits_delay_both_protocols_on_all_nodes_together() -> None:
    """The test asks only for the least time, which a slow machine cannot break. Two nodes that each took the whole limit would need 3.75 s."""
    with Cluster() as cluster, ThreadPoolExecutor() as threads:
        cluster.form(2)
        put(cluster.open_share("data", "permissions=windows", EXPORTED) / "f", "x" * 4096)
        smb, nfs = Smb("bob", "data", cluster.host(1)), Nfs(UIDS["bob"], cluster.host(2))
        file, handle = smb.open("f"), nfs.handle("data/f")
        for keys in (["max_iops=50"], ["max_iops=", "max_bandwidth=200 KiB/s"]):
            cluster.do("share", "set", "data", *keys)
            begun = time.monotonic()
            by_nfs = threads.submit(lambda: {nfs.read(handle) for _ in range(200)})
            equal({smb.read(file) for _ in range(200)} | by_nfs.result(), {b"x" * 4096})
            assert (took := time.monotonic() - begun) > 4.5, f"{keys}: {took:.1f} s"
        cluster.fails("100MiB", "share", "set", "data", "max_bandwidth=fast")


def check_an_nfs_client_gets_its_turn_beside_large_reads() -> None:
    with Cluster() as cluster:
        cluster.form()
        put(cluster.open_share("data", "permissions=windows", EXPORTED, "max_bandwidth=1MiB") / "big", "x" * MIB)
        nfs, readers = Nfs(UIDS["bob"], source=TRUSTED), [Smb("bob", "data") for _ in range(12)]
        for reader, file in [(reader, reader.open("big")) for reader in readers]:
            for _ in range(4):
                reader.ask_to_read(file, MIB)
        equal([outcome(nfs.read, "data/big") for _ in range(3)], ["OK"] * 3)


def check_a_refused_reservation_leaves_its_space_free() -> None:
    """The file's blocks outside the range must not count as already reserved."""
    with Cluster() as cluster:
        run("mount", "--bind", mounts.ext4(), put(cluster.root / "data", None))
        cluster.form()
        top = cluster.open_share("data", "permissions=windows", EXPORTED)
        file, data = put(top / "f", ""), os.urandom(8 * MIB)
        file.write_bytes(data)
        nfs, size = Nfs(UIDS["bob"]), 16 * MIB
        os.truncate(file, size)
        os.sync()
        before, free = file.stat(), shutil.disk_usage(top).free
        equal(outcome(nfs.on, "data/f", raw_nfs.ALLOCATE, NO_OPEN, words(0, len(data), 0, free + 6 * MIB)), "NOSPC")
        equal(outcome(Smb("bob", "data").open, "f", MAY_WRITE, OVERWRITE, {b"AlSi": (free + size).to_bytes(8, "little")}), "DISK_FULL")
        equal((file.read_bytes(), file.stat().st_mtime_ns), (data.ljust(size, b"\0"), before.st_mtime_ns))
        assert file.stat().st_blocks <= before.st_blocks + 16, (file.stat(), before)
        nfs.on("data/f", raw_nfs.ALLOCATE, NO_OPEN, words(0, size, 0, MIB))
        equal(file.stat().st_size, size + MIB)


def check_a_large_file_for_apply_takes_little_memory() -> None:
    with Cluster() as cluster:
        cluster.form()
        users = "".join(f'[[user]]\nname = "user{number}"\nuid = {10_000 + number}\n' for number in range(20_000))
        members = (", ".join(f'"user{number}"' for number in range(first, first + 10)) for first in range(0, 20_000, 10))
        groups = "".join(f'[[group]]\nname = "group{number}"\nmembers = [{names}]\n' for number, names in enumerate(members))
        before = peak_memory(cluster)
        cluster.do("apply", "-", "--dry-run", text=users + groups)
        assert (taken := peak_memory(cluster) - before) < 64 * MIB, taken
