"""Programs, folders and waiting, for all checks."""

import contextlib
import functools
import os
import signal
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import TypeVar

# How long anything that should happen is waited for, in seconds.
PATIENCE = 60
Result = TypeVar("Result")


@contextlib.contextmanager
def warn_if_slow(what: object, limit: int) -> Iterator[None]:
    """Reports a wait that takes over half of its limit, because it may fail on a slower machine."""
    begun = time.monotonic()
    yield
    if (taken := time.monotonic() - begun) > limit / 2:
        print(f"slow    {taken:.0f} of {limit} s: {what!r:.200}", flush=True)


def run(*command: str | Path) -> str:
    """Runs a program that has to succeed, and returns its output."""
    with warn_if_slow(command, PATIENCE):
        ended = subprocess.run(command, capture_output=True, text=True, timeout=PATIENCE, check=False)
    assert ended.returncode == 0, f"{command}: {ended.stdout}{ended.stderr}"
    return ended.stdout


def output(*command: str | Path, typed: str = "", seconds: int = PATIENCE) -> str:
    """All that a program prints, however it ends."""
    with warn_if_slow(command, seconds):
        return subprocess.run(command, input=typed, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=seconds, check=False).stdout


def start(log: Path, *command: str | Path) -> subprocess.Popen[bytes]:
    """Starts a program. It ends with the PID namespace of the run at the latest."""
    with log.open("ab") as out:
        return subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=out, stderr=out)


def folder(name: str) -> Path:
    """A new folder, which goes with the folder of the run."""
    return Path(tempfile.mkdtemp(prefix=f"{name}-"))


@functools.cache
def isolate() -> None:
    """Gives the test its own folders where programs keep sockets and state, so that tests can run
    side by side.

    Samba's programs name their sockets after their process ids, which repeat in each PID namespace.
    """
    for shared in ("/run", "/var/lib/samba", "/var/cache/samba", "/var/log/samba"):
        run("mount", "--mkdir", "-t", "tmpfs", "-o", "mode=755", "none", shared)
    run("mkdir", "/run/samba", "/var/lib/samba/private")


def until(what: str, holds: Callable[[], Result | None], seconds: int = PATIENCE) -> Result:
    """Returns the first value of `holds` that is true."""
    deadline = time.monotonic() + seconds
    with warn_if_slow(what, seconds):
        while not (result := holds()):
            assert time.monotonic() < deadline, f"waited in vain until {what}"
            time.sleep(0.05)
    return result


def suspend(*pids: int) -> None:
    """Sends SIGSTOP, and waits until the processes have stopped or ended.

    Linux gives the signal to one thread. The other threads keep serving requests until that thread
    is scheduled. A system call that is under way can still finish afterwards.
    """
    for pid in pids:
        os.kill(pid, signal.SIGSTOP)
    deadline = time.monotonic() + PATIENCE
    # `until` polls too rarely for tests that race against a node's timers.
    while running := [pid for pid in pids if not is_stopped_or_ended(pid)]:
        assert time.monotonic() < deadline, f"the processes {running} still run after SIGSTOP"
        time.sleep(0.001)


def is_stopped_or_ended(pid: int) -> bool:
    """Checks only the main thread, because others may hang in a call to the storage."""
    try:
        status = Path(f"/proc/{pid}/status").read_text()
    except (FileNotFoundError, ProcessLookupError):
        return True
    return any(state in status for state in ("(stopped)", "(tracing stop)", "(zombie)"))


def pgrep(*arguments: str | Path) -> list[int]:
    """The ids of the matching processes. Fails if there is none."""
    return [int(pid) for pid in run("pgrep", *arguments).split()]


def logged(log: Callable[[], str], *parts: str) -> None:
    """Waits for lines of a log. A node writes them on a thread of its own, so they can come after its answer to the client."""
    deadline = time.monotonic() + PATIENCE
    while missing := [part for part in parts if part not in log()]:
        assert time.monotonic() < deadline, f"the log lacks {missing}, and ends with: {log()[-1500:]}"
        time.sleep(0.05)


def equal(got: object, expected: object) -> None:
    assert got == expected, f"got {got!r:.300}, expected {expected!r:.300}"


def has(text: str, *parts: str) -> None:
    assert all(part in text for part in parts), f"one of {parts} is not in: {text[-1500:]}"


def each(*steps: Callable[[], None]) -> None:
    """Runs steps that share a cluster and a guest, which take long to start. A step that fails does not hide the others."""
    failures = []
    for step in steps:
        try:
            step()
        except Exception as failure:  # noqa: BLE001 - raised below
            failures.append(failure)
    if failures:
        raise ExceptionGroup(f"{len(failures)} of {len(steps)} steps have failed", failures)
