"""Programs that run in a guest while its servers come and go. Any call that fails ends its program."""

import errno
import fcntl
import itertools
import os
import time
from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path
from typing import TypeVar

Result = TypeVar("Result")

STOP = Path("/run/stop")
# Linux' SMB client fails a call with one of these around a reconnect (docs/clients.md).
KERNEL_FAULTS = (errno.EAGAIN, errno.EHOSTDOWN, errno.ECONNABORTED)
# Each failover can fail a call once. A node's turn moves its address four times, and on a busy
# machine one call can last through several of them.
TRIES_MAX = 10
COUNTER_BYTES = 8
LINES_PER_LOG = 20
PAUSE_SECONDS = 0.1
# The files that idle programs keep open, by their paths.
IDLE: dict[Path, int] = {}


def patiently(call: Callable[[], Result], *further_faults: int) -> Result:
    """Repeats a call after a fault of the kernel."""
    for number in range(1, TRIES_MAX):
        try:
            return call()
        except OSError as error:
            if error.errno not in (*KERNEL_FAULTS, *further_faults):
                raise
            print(f"repeating {call!r:.100} after {error!r} in try {number}", flush=True)
            time.sleep(1)
    return call()


def rounds() -> Iterator[int]:
    for number in itertools.count():
        if STOP.exists():
            return
        yield number
        time.sleep(PAUSE_SECONDS)


def open_file(path: Path, flags: int = 0) -> int:
    return patiently(partial(os.open, path, os.O_RDWR | flags))


def increment(file: int) -> None:
    patiently(partial(fcntl.lockf, file, fcntl.LOCK_EX))
    value = int.from_bytes(patiently(partial(os.pread, file, COUNTER_BYTES, 0)), "big")
    # The pause lets most failovers meet a held lock.
    time.sleep(PAUSE_SECONDS / 4)
    os.pwrite(file, (value + 1).to_bytes(COUNTER_BYTES, "big"), 0)
    patiently(partial(os.fsync, file))
    patiently(partial(fcntl.lockf, file, fcntl.LOCK_UN), errno.EINVAL)


def count(folder: Path) -> int:
    """Increments two counters: one that stays open, and one that it opens each time. Returns how often."""
    kept = open_file(folder / "kept-counter")
    done = 0
    for _ in rounds():
        increment(kept)
        file = open_file(folder / "opened-counter")
        increment(file)
        os.close(file)
        done += 1
    os.close(kept)
    return done


def log(path: Path) -> int:
    """Appends numbered lines, and rotates the log. Half of the lines follow the rotation, and belong in the old file. Returns their number."""
    file = open_file(path, os.O_CREAT | os.O_APPEND)
    following = None
    lines = 0
    for number in rounds():
        generation, line = divmod(number, LINES_PER_LOG)
        if line == LINES_PER_LOG // 2:
            patiently(partial(os.rename, path, path.with_suffix(f".{generation}")))
            following = open_file(path, os.O_CREAT | os.O_APPEND)
        elif line == 0 and following is not None:
            os.close(file)
            file, following = following, None
        os.write(file, f"{number}\n".encode())
        if number % 3 == 0:
            patiently(partial(os.fsync, file))
        lines += 1
    os.close(file)
    if following is not None:
        os.close(following)
    return lines


def keep_idle(path: Path) -> None:
    IDLE[path] = open_file(path, os.O_CREAT)
    os.write(IDLE[path], b"first,")
    os.fsync(IDLE[path])
    fcntl.flock(IDLE[path], fcntl.LOCK_EX)


def end_idle(path: Path) -> None:
    """Uses an idle file in the ways for which Linux does not reconnect it, and then writes to it."""
    file = IDLE.pop(path)
    os.fsync(file)
    with path.with_suffix(".copy").open("wb") as copy:
        os.copy_file_range(file, copy.fileno(), len(b"first,"), 0, 0)
    fcntl.flock(file, fcntl.LOCK_UN)
    fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
    os.write(file, b"second")
    os.fsync(file)
    os.close(file)


def is_locked(path: Path) -> bool:
    file = open_file(path)
    try:
        fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except (BlockingIOError, PermissionError):
        return True
    finally:
        os.close(file)
    return False
