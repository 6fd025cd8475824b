"""Programs lose no count, line, lock or file while each node is drained, restarted and killed in turn.

It runs whole rounds until `--seconds` are over. With `--old`, the nodes start as that build, and
the first round upgrades them.
"""

import time
from collections.abc import Callable
from concurrent.futures import Future, ThreadPoolExecutor, wait
from functools import partial
from pathlib import Path

from harness.guest import Linux, booted
from harness.host import PATIENCE, equal
from harness.machines import NODES
from harness.options import OPTIONS, require_known
from harness.runner import Checks
from history.lab import POOL, SHARES, STORAGES, Lab

from rolling import programs

# `nosharesock` makes each mount a client of its own.
SMB = "user=alice,pass=secret,hard,nosharesock"
# Linux' SMB client needs a few seconds to reconnect, and has to get work done between two faults.
BETWEEN_FAULTS_SECONDS = 4
COUNTERS = ("kept-counter", "opened-counter")
# The programs on one share, which each mount starts.
Running = dict[str, Future[int]]


def mount(linux: Linux, share: str) -> dict[str, Path]:
    return {
        "smb1": linux.mount(f"//{POOL[0]}/{share}", f"{SMB},vers=3.1.1", "cifs"),
        "smb2": linux.mount(f"//{POOL[1]}/{share}", f"{SMB},vers=3.1.1", "cifs"),
        "older": linux.mount(f"//{POOL[2]}/{share}", f"{SMB},vers=3.0", "cifs"),
        "nfs": linux.mount(f"{POOL[2]}:/{share}"),
        "nfs3": linux.mount(f"{POOL[1]}:/{share}", "vers=3"),
    }


def start_programs(linux: Linux, calls: ThreadPoolExecutor, points: dict[str, Path]) -> Running:
    for counter in COUNTERS:
        linux.call((points["nfs"] / counter).write_bytes, bytes(programs.COUNTER_BYTES))
    for name, point in points.items():
        # Nobody else uses an `untried` file before the end, so Linux keeps its lock to itself.
        for kind in ("tried", "untried"):
            linux.call(programs.keep_idle, point / f"{name}-{kind}")

    def start(program: Callable[[Path], int], path: Path) -> Future[int]:
        return calls.submit(lambda: linux.call(program, path, seconds=OPTIONS.seconds + 600))

    running = {f"count {name}": start(programs.count, point) for name, point in points.items()}
    # With `vers=3.0` a failover can fail a rename that it interrupts (docs/clients.md).
    return running | {f"log {name}": start(programs.log, point / f"{name}.log") for name, point in points.items() if name != "older"}


def require_locks(linux: Linux, points: dict[str, Path], kind: str) -> None:
    for name in points:
        rival = points["smb2" if name == "smb1" else "smb1"]
        assert linux.call(programs.is_locked, rival / f"{name}-{kind}"), f"another client gets the lock on {name}-{kind}"


def upgrade(lab: Lab, node: int) -> None:
    lab.insist("node", "drain", f"n{node}")
    time.sleep(BETWEEN_FAULTS_SECONDS)
    with lab.fault("stop", node):
        lab.programs[node] = lab.program
    time.sleep(BETWEEN_FAULTS_SECONDS)
    with lab.fault("kill", node):
        pass
    time.sleep(BETWEEN_FAULTS_SECONDS)


def describe_counters(lab: Lab, shares: list[str]) -> str:
    return "\n".join(lab.tenure("file", "who", f"{share}/{counter}").stdout for share in shares for counter in COUNTERS)


def finish_idle_files(linux: Linux, points: dict[str, Path]) -> None:
    """Another file gets the name of each idle file, before its program goes on."""
    nfs = points["nfs"]
    require_locks(linux, points, "untried")
    for name, point in points.items():
        linux.call((nfs / f"{name}-tried").rename, nfs / f"{name}-renamed")
        linux.call((nfs / f"{name}-tried").write_text, "another file")
        for kind in ("tried", "untried"):
            linux.call(programs.end_idle, point / f"{name}-{kind}")


def verify(folder: Path, names: list[str], done: dict[str, int]) -> None:
    """Reads the results from the storage itself."""
    assert all(done.values()), f"a program has done nothing: {done}"
    for counter in COUNTERS:
        equal(int.from_bytes((folder / counter).read_bytes(), "big"), sum(done[f"count {name}"] for name in names))
    for name in names:
        equal([(folder / f"{name}-{kind}").read_text() for kind in ("renamed", "untried", "tried")], ["first,second", "first,second", "another file"])
        equal((folder / f"{name}-untried.copy").read_text(), "first,")
        lines = range(done.get(f"log {name}", 0))
        for generation, first in enumerate(lines[:: programs.LINES_PER_LOG]):
            rotated = folder / f"{name}.{generation}"
            found = (rotated if rotated.exists() else folder / f"{name}.log").read_text().split()
            equal(found, [str(number) for number in lines[first : first + programs.LINES_PER_LOG]])


def programs_lose_nothing(storage: str) -> None:
    shares = OPTIONS.shares or ["plain", "available"]
    with Lab(STORAGES[storage], str(OPTIONS.old) if OPTIONS.old else None) as lab:
        lab.serve(shares)
        for share in shares:
            lab.insist("share", "set", share, "nfs3=true")
        with ThreadPoolExecutor(10 * len(shares)) as calls, booted() as linux:
            linux.start_lock_services()
            # The guest's console then has each SMB status that is an error, which explains an errno.
            linux.run("echo 2 >/proc/fs/cifs/cifsFYI")
            points = {share: mount(linux, share) for share in shares}
            running = {share: start_programs(linux, calls, points[share]) for share in shares}
            end = time.monotonic() + OPTIONS.seconds
            rounds = 0
            try:
                while time.monotonic() < end and not any(program.done() for share in shares for program in running[share].values()):
                    for node in NODES:
                        for share in shares:
                            require_locks(linux, points[share], "tried")
                        upgrade(lab, node)
                    rounds += 1
            finally:
                linux.call(programs.STOP.touch)
            ended, waiting = wait([program for share in shares for program in running[share].values()], PATIENCE)
            # A program that has failed keeps its lock, so its error explains why the others wait.
            for share in shares:
                for name, program in running[share].items():
                    if program in ended and program.exception():
                        print(f"        '{name}' on {share} has failed: {program.exception()!r}", flush=True)
            assert not waiting, f"{len(waiting)} programs still wait:\n{describe_counters(lab, shares)}"
            done = {share: {name: program.result() for name, program in running[share].items()} for share in shares}
            for share in shares:
                require_locks(linux, points[share], "tried")
                finish_idle_files(linux, points[share])
        for share in shares:
            print(f"        {share}, {rounds} rounds: {done[share]}", flush=True)
            verify(lab.points[0] / share, list(points[share]), done[share])


def validate() -> None:
    require_known("--storage", OPTIONS.storage, STORAGES)
    require_known("--shares", OPTIONS.shares, SHARES)


def checks() -> Checks:
    for storage in OPTIONS.storage:
        yield f"{storage}: programs lose nothing", partial(programs_lose_nothing, storage)
