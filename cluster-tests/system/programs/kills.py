"""Programs get no error from the server and wait under 10 s, through `--rounds` kills."""

import random
import time
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path

from harness.guest import booted
from harness.host import equal
from harness.machines import holders
from harness.options import OPTIONS
from harness.runner import Checks
from history.lab import POOL, STORAGES, Lab

from programs import workloads

MOUNT = "user=alice,pass=secret,vers=3.1.1,hard,nosharesock"
# With `modefromsid`, Linux itself fails an open that a failover interrupts (docs/clients.md).
MOUNTS = {"plain": ("plain", MOUNT), "posix": ("plain", f"{MOUNT},posix"), "persistent": ("available", MOUNT)}
BETWEEN_KILLS, WAIT_SECONDS_MAX, STOP = (4, 6), 10, Path("/run/stop")


def programs_notice_nothing(storage: str) -> None:
    dice = random.Random(OPTIONS.seed)
    with Lab(STORAGES[storage]) as lab:
        lab.serve(["plain", "available"])
        with ThreadPoolExecutor(2 * len(MOUNTS)) as calls, booted() as linux:
            points = {name: linux.mount(f"//{POOL[0]}/{share}", options, "cifs") for name, (share, options) in MOUNTS.items()}
            work = partial(linux.call, workloads.mixed, seconds=300 + 60 * OPTIONS.rounds)
            programs = {f"{name}{copy}": calls.submit(work, point, f"{name}{copy}", STOP) for name, point in points.items() for copy in (1, 2)}
            for _ in range(OPTIONS.rounds):
                time.sleep(dice.uniform(*BETWEEN_KILLS))
                with lab.fault("kill", holders(POOL[0])[0]):
                    pass
            linux.call(STOP.touch)
            tallies = {name: program.result() for name, program in programs.items()}
    for name, tally in tallies.items():
        print(f"        {name}: {tally.calls} calls, the longest {tally.longest_seconds:.1f} s", *tally.errors, sep="\n            ", flush=True)
    equal([name for name, tally in tallies.items() if tally.errors or tally.longest_seconds > WAIT_SECONDS_MAX], [])


def checks() -> Checks:
    for storage in OPTIONS.storage:
        yield f"{storage}: programs notice nothing", partial(programs_notice_nothing, storage)
