"""The memory of the nodes levels off while ever new NFS 3 clients rename, lock and vanish (docs/budgets.md)."""

import itertools
import re
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from harness.cluster import EXPORTED, UIDS, Cluster, put
from harness.options import OPTIONS
from harness.raw import Refused
from harness.raw_nfs import Reader, opaque
from harness.raw_nfs3 import REMOVE, RENAME, Lock, Nfs3

MEMORY_BYTES = 256 << 20
DEEP = ["d" * 200] * 15
WORKERS = 8
RENAMES = 200
# A node forgets a vanished client after five minutes, so a shorter run cannot level off.
LEVELS_OFF_WITHIN = 1200
PERIODS = 12
# While the table is at its budget, a change waits until older records expire.
LONGEST_WAIT = 330


class PatientClient(Nfs3):
    """Waits for a full table as a hard mount does."""

    def on(self, file: bytes, procedure: int, *arguments: bytes) -> Reader:
        self.socket.settimeout(LONGEST_WAIT)
        deadline = time.monotonic() + LONGEST_WAIT
        while True:
            try:
                return super().on(file, procedure, *arguments)
            except Refused as refusal:
                if str(refusal) != "DELAY" or time.monotonic() > deadline:
                    raise
            time.sleep(1)


def visit(cluster: Cluster, number: int) -> None:
    """One new machine does its work, and is never seen again."""
    client = PatientClient(UIDS["alice"], cluster.host(1 + number % 3), f"127.1.{number // 250 % 250}.{1 + number % 250}")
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


def peak_mib(cluster: Cluster, seconds: float) -> int:
    """Watches the nodes for a period."""
    peak, end = 0, time.monotonic() + seconds
    while time.monotonic() < end:
        time.sleep(1)
        peak = max(peak, largest_node_mib(cluster))
    assert cluster.metric(1, "table_bytes") <= 1.1 * cluster.metric(1, "table_budget_bytes")
    return peak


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
        sizes = [peak_mib(cluster, seconds / PERIODS) for _ in range(PERIODS)]
        for worker in workers:
            worker.result()
        print(f"        {next(numbers)} clients; MiB of the largest node:", *sizes)
        if seconds >= LEVELS_OFF_WITHIN:
            assert max(sizes[PERIODS // 2 :]) <= 1.1 * max(sizes[: PERIODS // 2]), sizes
