"""Loads in which clients share files, or only look at them. The clients send the requests of Windows."""

import os
import statistics
import struct
import time
from collections import Counter
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from harness.host import PATIENCE, equal
from harness.raw import outcome
from harness.raw_smb import (
    CREDIT_BYTES,
    FOLDER,
    LIST,
    MAY_LOOK,
    MAY_READ,
    MAY_WRITE,
    OPEN,
    OVERWRITE_OR_NEW,
    READ,
    H,
    R,
    Smb,
    W,
    durable_lease,
    wide,
)

from benchmarks.real_clients import Times

PHOTOS, THUMBNAILS = 5000, 100
TREE_FOLDERS, FILES_PER_FOLDER = 40, 25
PROGRAM_FILES, LOG_LINES, MISSING_NAMES = 200, 100, 300
LOOKING = {b"MxAc": b"", b"QFid": b""}
ID_BOTH_DIRECTORY_INFORMATION, NO_MORE_FILES = 37, "NO_MORE_FILES"

# The reads that have missed an answered write, by the address of their server.
STALE_READS: Counter[str] = Counter()

# A load takes one client of each node.
Load = Callable[[list[Smb]], None]


def prepare(top: Path) -> None:
    """Makes the files that the loads expect in a share."""
    sizes = {f"photos/IMG_{number:04}.jpg": CREDIT_BYTES if number < THUMBNAILS else 0 for number in range(PHOTOS)}
    sizes |= {f"tree/{folder}/{file}": 0 for folder in range(TREE_FOLDERS) for file in range(FILES_PER_FOLDER)}
    sizes |= {f"program/{number}.dll": 20 << 10 for number in range(PROGRAM_FILES)}
    for name, size in sizes.items():
        (top / name).parent.mkdir(parents=True, exist_ok=True)
        (top / name).write_bytes(os.urandom(size))


def names_in(reply: bytes) -> Iterator[str]:
    """The names in a reply with FileIdBothDirectoryInformation (MS-FSCC 2.4.21)."""
    at, step = 72, 1
    while step:
        step, length = struct.unpack_from("<I56xI", reply, at)
        yield reply[at + 104 : at + 104 + length].decode("utf-16le")
        at += step


def list_folder(client: Smb, path: str) -> list[str]:
    folder = client.open(path, contexts=LOOKING, options=FOLDER)
    request = struct.pack("<HBB4x16sHHI", 33, ID_BOTH_DIRECTORY_INFORMATION, 0, folder, 96, 2, CREDIT_BYTES) + wide("*")
    names: list[str] = []
    while (status := outcome(lambda: names.extend(names_in(client.call(LIST, request))))) == "OK":
        pass
    assert status == NO_MORE_FILES, status
    client.close(folder)
    return [name for name in names if name not in (".", "..")]


def read_start(client: Smb, path: str) -> None:
    with client.opened(path, MAY_READ, OPEN, LOOKING | durable_lease(R | H | W)) as file:
        assert client.read(file, CREDIT_BYTES)


def browse_photos(clients: list[Smb]) -> None:
    names = sorted(list_folder(clients[0], "photos"))
    assert len(names) == PHOTOS
    for name in names[:THUMBNAILS]:
        read_start(clients[0], f"photos/{name}")


def scan_tree(clients: list[Smb]) -> None:
    """A backup lists each folder, and looks at each file."""
    for folder in list_folder(clients[0], "tree"):
        for name in list_folder(clients[0], f"tree/{folder}"):
            clients[0].close(clients[0].open(f"tree/{folder}/{name}", MAY_LOOK, contexts=LOOKING))


def look_for_missing_names(clients: list[Smb]) -> None:
    for number in range(MISSING_NAMES):
        assert outcome(clients[0].open, f"program/missing{number}.dll", MAY_LOOK) == "NAME_NOT_FOUND"


def await_data(reader: Smb, file: bytes, offset: int) -> bytes:
    """Reads again while the server reports the end of the file, as `tail -f` does."""
    replies: list[bytes] = []
    request = struct.pack("<HBxIQ", 49, 80, 4096, offset) + file + bytes(17)
    deadline = time.monotonic() + PATIENCE
    while (status := outcome(lambda: replies.append(reader.call(READ, request)))) != "OK":
        assert status == "END_OF_FILE" and time.monotonic() < deadline, status
        STALE_READS[reader.socket.getpeername()[0]] += 1
    return replies[0][80:]


def follow_log(clients: list[Smb]) -> None:
    """One client appends lines, and the clients of the other nodes read each. Nobody caches the file."""
    writer, *readers = clients
    line = b"x" * 99 + b"\n"
    with writer.opened("log", MAY_WRITE, OVERWRITE_OR_NEW) as written:
        followed = [reader.open("log") for reader in readers]
        for offset in range(0, LOG_LINES * len(line), len(line)):
            writer.write(written, line, offset=offset)
            for reader, file in zip(readers, followed, strict=True):
                equal(await_data(reader, file, offset), line)
        for reader, file in zip(readers, followed, strict=True):
            reader.close(file)


def read_program(clients: list[Smb]) -> None:
    def read_all(client: Smb) -> None:
        for number in range(PROGRAM_FILES):
            client.get(f"program/{number}.dll")

    with ThreadPoolExecutor(len(clients)) as threads:
        list(threads.map(read_all, clients))


LOADS: dict[str, Load] = {
    f"list {PHOTOS:,} photos, read {THUMBNAILS}": browse_photos,
    f"scan {TREE_FOLDERS * FILES_PER_FOLDER:,} unchanged files": scan_tree,
    f"look for {MISSING_NAMES} missing names": look_for_missing_names,
    "two nodes follow a writer": follow_log,
    f"three nodes read {PROGRAM_FILES} files": read_program,
}


def seconds_of(load: Load, hosts: list[str]) -> float:
    clients = [Smb("alice", "share", host) for host in hosts]
    begun = time.perf_counter()
    load(clients)
    seconds = time.perf_counter() - begun
    for client in clients:
        client.disconnect()
    return seconds


def measure(clusters: list[list[str]], rounds: int) -> Times:
    """The clusters take turns. The first round does not count, because a node stores each file's id when it first sees the file."""
    times = {}
    for row, load in LOADS.items():
        first, *later = ([seconds_of(load, hosts) for hosts in clusters] for _ in range(1 + rounds))
        print(f"        {row}, for the first time: {first[0]:.2f} s beside {first[1]:.2f} s", flush=True)
        times[row] = [statistics.median(turns) for turns in zip(*later, strict=True)]
    ours, theirs = (sum(STALE_READS.pop(host, 0) for host in hosts) for hosts in clusters)
    print(f"        reads that have missed an answered write: {ours} beside {theirs}", flush=True)
    equal(ours, 0)
    return times
