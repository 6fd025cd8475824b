"""Programs, folders and waiting, for all checks."""

import functools
import subprocess
import tempfile
import time
from collections.abc import Callable
from pathlib import Path

# How long anything that should happen is waited for, in seconds.
PATIENCE = 60


def run(*command: str | Path) -> str:
    """Runs a program that has to succeed, and returns its output."""
    ended = subprocess.run(command, capture_output=True, text=True, timeout=PATIENCE, check=False)
    assert ended.returncode == 0, f"{command}: {ended.stdout}{ended.stderr}"
    return ended.stdout


def start(log: Path, *command: str | Path) -> subprocess.Popen[bytes]:
    """Starts a program. It ends with the PID namespace of the run at the latest."""
    with log.open("ab") as out:
        return subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=out, stderr=out)


def folder(name: str) -> Path:
    """A new folder, which goes with the folder of the run."""
    return Path(tempfile.mkdtemp(prefix=f"{name}-"))


@functools.cache
def hide_run() -> None:
    """Gives the run an empty /run. It does so once, because glusterd's socket and the machines' namespaces both lie there."""
    run("mount", "-t", "tmpfs", "none", "/run")


def until(what: str, holds: Callable[[], object], seconds: int = PATIENCE) -> None:
    deadline = time.monotonic() + seconds
    while not holds():
        assert time.monotonic() < deadline, f"waited in vain until {what}"
        time.sleep(0.05)


def logged(log: Callable[[], str], *parts: str) -> None:
    """Waits for lines of a log. A node writes them on a thread of its own, so they can come after its answer to the client."""
    deadline = time.monotonic() + PATIENCE
    while missing := [part for part in parts if part not in log()]:
        assert time.monotonic() < deadline, f"the log lacks {missing}, and ends with: {log()[-1500:]}"
        time.sleep(0.05)


def equal(got: object, expected: object) -> None:
    assert got == expected, f"got {got!r:.300}, expected {expected!r:.300}"
