"""A node survives a busy client at the lowest memory limit that it accepts, and refuses a lower one."""

import itertools
import re
import struct
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path

from harness import raw_nfs, raw_smb
from harness.cluster import EXPORTED, UIDS, Cluster, put
from harness.host import PATIENCE, equal
from harness.raw import outcome
from harness.raw_nfs import NO_OPEN, SLOTS, Nfs, opaque, operation, to, words
from harness.raw_smb import CREDIT_BYTES, MAY_WRITE, Smb
from harness.runner import Checks

from access.floods import MIB, memory_cgroup

# The allocator keeps separate memory for each class of sizes.
SIZES = [kib << 10 for kib in (4, 20, 50, 90, 120, 150, 200, 250, 300, 400, 500, 1024, 1024, 1024, 1024)]
ROUNDS = 10


def copy_by_nfs() -> None:
    client = Nfs(UIDS["bob"])
    file = to(client.handle("data/nfs"))
    writes = [operation(raw_nfs.WRITE, NO_OPEN, words(0, 0, 2), opaque(bytes(size))) for size in SIZES]
    reads = [operation(raw_nfs.READ, NO_OPEN, words(0, 0, size)) for size in SIZES]
    for requests in (writes, reads) * ROUNDS:
        for slot, request in zip(range(SLOTS), itertools.cycle(requests)):
            client.send(*file, request, slot=slot)
        equal({outcome(client.receive) for _ in range(SLOTS)} - {"DELAY"}, {"OK"})


def copy_by_smb() -> None:
    client = Smb("bob", "data")
    file = client.open("smb", MAY_WRITE)
    sizes = [*SIZES, 4 * MIB, 8 * MIB] * 3
    for _ in range(ROUNDS):
        for size in sizes:
            client.send(raw_smb.WRITE, struct.pack("<HHIQ16s16x", 49, 112, size, 0, file) + bytes(size), -(-size // CREDIT_BYTES))
        for _ in sizes:
            client.receive()
        for size in sizes:
            client.ask_to_read(file, size)
        equal(sum(len(client.receive()) - 80 for _ in sizes), sum(sizes))


def survives(*limited: str) -> None:
    with Cluster(through=limited) as cluster, ThreadPoolExecutor() as threads:
        cluster.form()
        share = cluster.open_share("data", "permissions=windows", EXPORTED)
        for name in ("nfs", "smb"):
            put(share / name)
        for copy in [threads.submit(copy_by_nfs), threads.submit(copy_by_smb)]:
            copy.result()
        status = Path(f"/proc/{cluster.running[1].pid}/status").read_text()
        print("       ", *(f"{name} {int(kib) >> 10} MiB" for name, kib in re.findall(r"(VmPeak|VmData|RssAnon):\s*(\d+)", status)))


def survives_in_cgroup() -> None:
    with memory_cgroup(128 * MIB) as limited:
        survives(*limited)


def refuses_less() -> None:
    with memory_cgroup(64 * MIB) as cgroup, Cluster() as cluster:
        cluster.form()
        cluster.stop(1)
        for limited, advice in ((cgroup, "MemoryMax"), (("prlimit", f"--data={160 * MIB}"), "ulimit -d"), (("prlimit", f"--as={900 * MIB}"), "ulimit -v")):
            cluster.start(1, *limited)
            assert cluster.running.pop(1).wait(PATIENCE) > 0
            said = cluster.log().splitlines()[-1]
            assert "memory limit" in said and advice in said, said


def checks() -> Checks:
    yield "a node lives in a cgroup of 128 MiB", survives_in_cgroup
    yield "a node lives with ulimit -d of 192 MiB", partial(survives, "prlimit", f"--data={192 * MIB}")
    yield "a node lives with ulimit -v of 1 GiB", partial(survives, "prlimit", f"--as={1024 * MIB}")
    yield "a node refuses a lower memory limit", refuses_less
