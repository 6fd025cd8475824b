"""The program in a guest that calls functions for a check, and the functions that Python's library lacks."""

import fcntl
import itertools
import os
import struct
import subprocess
import threading
import time
import traceback
from multiprocessing.connection import Connection, Listener
from pathlib import Path

PORT = 7000
BLOCK = 4096


def shell(command: str, uid: int) -> tuple[int, str]:
    """The exit code, and all that the command has printed."""
    ended = subprocess.run(
        ["bash", "-ec", command], user=uid, group=uid, extra_groups=[], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False
    )
    return ended.returncode, ended.stdout.strip()


def timed(command: str) -> float:
    """The seconds that a command takes."""
    begun = time.monotonic()
    subprocess.run(["bash", "-ec", command], check=True)
    return time.monotonic() - begun


def stat_each(descriptors: list[int]) -> list[float]:
    """The seconds that fstat takes for each."""
    times = [time.monotonic()]
    for descriptor in descriptors:
        os.fstat(descriptor)
        times.append(time.monotonic())
    return [ended - begun for begun, ended in itertools.pairwise(times)]


def write(descriptor: int, data: bytes, offset: int = 0) -> None:
    """Returns when the server has the data."""
    os.pwrite(descriptor, data, offset)
    os.fsync(descriptor)


def lock(descriptor: int, start: int = 0, length: int = 8) -> None:
    fcntl.lockf(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB, length, start)


def unlock(descriptor: int) -> None:
    fcntl.lockf(descriptor, fcntl.LOCK_UN)


def take_turns(path: Path, count: int) -> list[float]:
    """Waits for a file's lock, and asks for it again right after each unlock. Returns the times at which it has got the lock."""
    times = []
    with path.open("r+") as file:
        for _ in range(count):
            fcntl.lockf(file, fcntl.LOCK_EX)
            times.append(time.monotonic())
            time.sleep(0.05)
            fcntl.lockf(file, fcntl.LOCK_UN)
    return times


def lock_in_the_way(descriptor: int) -> tuple[int, int] | None:
    """The start and the length of a lock that somebody else has on the file."""
    layout = struct.Struct("hhqqi4x")
    kind, _, start, length, _ = layout.unpack(fcntl.fcntl(descriptor, fcntl.F_GETLK, layout.pack(fcntl.F_WRLCK, os.SEEK_SET, 0, 0, 0)))
    return None if kind == fcntl.F_UNLCK else (start, length)


def block(number: int) -> bytes:
    return b"%0*d" % (BLOCK, number)


def append_blocks(descriptor: int, stop: Path) -> int:
    """Writes numbered blocks until the file `stop` exists, and returns their number."""
    for number in itertools.count():
        if stop.exists():
            break
        write(descriptor, block(number), number * BLOCK)
        time.sleep(0.02)
    return number


def read_write_and_stat(descriptor: int) -> None:
    for number in range(5):
        write(descriptor, block(number))
        os.posix_fadvise(descriptor, 0, 0, os.POSIX_FADV_DONTNEED)
        assert os.pread(descriptor, BLOCK, 0) == block(number)
        os.fstat(descriptor)


def read_and_write_steadily(descriptor: int, count: int) -> None:
    for number in range(count):
        write(descriptor, block(number))
        os.posix_fadvise(descriptor, 0, 0, os.POSIX_FADV_DONTNEED)
        assert os.pread(descriptor, BLOCK, 0) == block(number)


def write_and_set_attributes(descriptor: int) -> None:
    write(descriptor, b"data")
    os.utime(descriptor, (1, 1))
    os.fchmod(descriptor, 0o666)


def make_files(folder: Path, count: int) -> None:
    for _ in range(count):
        (folder / str(time.monotonic_ns())).write_bytes(b"data")


def answer(link: Connection) -> None:
    with link:
        function, arguments = link.recv()
        try:
            link.send((function(*arguments), None))
        except Exception as error:  # noqa: BLE001 - the check raises it again
            error.add_note("".join(traceback.format_tb(error.__traceback__)))
            link.send((None, error))


def serve() -> None:
    """Each call has a connection and a thread, so one that waits holds up no other. All share the descriptors and the locks of this process."""
    # Most checks use the guest's files as another user too. A check of modes sets its own umask.
    os.umask(0)
    with Listener(("0.0.0.0", PORT), backlog=16) as listener:
        print("listening", flush=True)
        while True:
            threading.Thread(target=answer, args=[listener.accept()], daemon=True).start()
