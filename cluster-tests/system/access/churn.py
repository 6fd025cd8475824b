"""The memory of the nodes levels off while ever new NFS 3 clients rename, lock and vanish (docs/budgets.md)."""

import itertools
import re
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from harness.cluster import EXPORTED, UIDS, Cluster, put
from harness.options import OPTIONS
from harness.raw_nfs import opaque
from harness.raw_nfs3 import REMOVE, RENAME, Lock, Nfs3

MEMORY_BYTES = 256 << 20
DEEP = ["d" * 200] * 15
WORKERS = 8
RENAMES = 200
# A node forgets a vanished client after five minutes, so a shorter run cannot level off.
LEVELS_OFF_WITHIN = 1200
SAMPLES = 12


def visit(cluster: Cluster, number: int) -> None:
    """One new machine does its work, and is never seen again."""
    client = Nfs3(UIDS["alice"], cluster.host(1 + number % 3), f"127.1.{number // 250 % 250}.{1 + number % 250}")
    folder = client.handle("/".join(["data", *DEEP]))
    lock = Lock(client.create(folder, f"{number}-0"), host=f"host{number}")
    client.lock(lock)
    for turn in range(RENAMES):
        client.on(folder, RENAME, opaque(f"{number}-{turn}"), opaque(folder), opaque(f"{number}-{turn + 1}"))
    client.unlock(lock)
    client.on(folder, REMOVE, opaque(f"{number}-{RENAMES}"))
    client.disconnect()


def largest_node_mib(cluster: Cluster) -> int:
    statuses = "".join(Path(f"/proc/{process.pid}/status").read_text() for process in cluster.running.values())
    return max(int(kib) for kib in re.findall(r"RssAnon:\s*(\d+)", statuses)) >> 10


def check_memory_levels_off() -> None:
    def work() -> None:
        while time.monotonic() < end:
            visit(cluster, next(numbers))

    seconds = OPTIONS.seconds
    with Cluster(through=("prlimit", f"--data={MEMORY_BYTES}")) as cluster, ThreadPoolExecutor(WORKERS) as threads:
        cluster.form(3)
        put(cluster.open_share("data", EXPORTED, "nfs3=true").joinpath(*DEEP), None)
        numbers, end = itertools.count(), time.monotonic() + seconds
        workers = [threads.submit(work) for _ in range(WORKERS)]
        sizes = []
        for _ in range(SAMPLES):
            time.sleep(seconds / SAMPLES)
            sizes.append(largest_node_mib(cluster))
            assert cluster.metric(1, "table_bytes") <= 1.1 * cluster.metric(1, "table_budget_bytes")
        for worker in workers:
            worker.result()
        print(f"        {next(numbers)} clients; MiB of the largest node:", *sizes)
        if seconds >= LEVELS_OFF_WITHIN:
            assert max(sizes[SAMPLES // 2 :]) <= 1.1 * max(sizes[: SAMPLES // 2]), sizes
