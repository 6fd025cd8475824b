"""Times a large write to a continuously available share beside one to a plain share."""

import statistics
import time
from collections.abc import Callable
from functools import partial
from pathlib import Path

from harness.host import run, until
from harness.options import OPTIONS, require_known
from harness.runner import Checks
from history.lab import HOSTS, STORAGES, Lab

from benchmarks.loads import LARGE_MIB, large_file


def seconds_of(work: Callable[[], object]) -> float:
    begun = time.monotonic()
    work()
    return time.monotonic() - begun


def timed(copy: Callable[[], object], target: Path) -> tuple[float, float]:
    """The seconds until the copy has ended, and until the storage has it."""
    copied = seconds_of(copy)
    stored = copied + seconds_of(partial(run, "sync", target))
    target.unlink()
    return copied, stored


def compare(storage: str) -> None:
    with Lab(STORAGES[storage]) as lab:
        lab.serve(["plain", "available"])
        until("the probes are through", lambda: "probing" not in lab.ask("doctor"), seconds=300)
        top, source = lab.points[0], large_file()

        def put(share: str, name: str) -> tuple[float, float]:
            command = ("smbclient", f"//{HOSTS[0]}/{share}", "-s", "/dev/null", "-U", "alice%secret", "-c", f"put {source} {name}")
            return timed(partial(run, *command), top / share / name)

        def write(name: str) -> tuple[float, float]:
            return timed(partial(run, "dd", f"if={source}", f"of={top / name}", "bs=1M"), top / name)

        loads = {"plain share": partial(put, "plain"), "continuously available share": partial(put, "available"), "dd on the mount": partial(write)}
        # The first round only warms the caches.
        rounds = [[load(f"large{number}") for load in loads.values()] for number in range(OPTIONS.rounds + 1)][1:]
    medians = [[statistics.median(times) for times in zip(*own, strict=True)] for own in zip(*rounds, strict=True)]
    for name, (copied, stored) in zip(loads, medians, strict=True):
        print(f"        {LARGE_MIB} MiB, {name}: copied in {copied:.2f} s ({copied / medians[0][0]:.2f} times), stored in {stored:.2f} s", flush=True)


def validate() -> None:
    require_known("--storage", OPTIONS.storage, STORAGES)


def checks() -> Checks:
    for storage in OPTIONS.storage:
        yield storage, partial(compare, storage)
