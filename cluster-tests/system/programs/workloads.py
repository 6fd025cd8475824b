"""Programs that run in a guest. Each returns the errors that it has met."""

import itertools
import os
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import NamedTuple

READS_MAX, READ_BYTES = 3, 1 << 16


def create(path: Path, data: bytes = b"") -> None:
    """Makes a file exclusively, and returns when the server has its data."""
    with path.open("xb", buffering=0) as file:
        file.write(data)
        os.fsync(file.fileno())


def deliver_and_read(sender: Path, reader: Path, count: int) -> list[str]:
    """Delivers mail to a Maildir by link and unlink, while a reader moves what it lists."""

    def deliver() -> None:
        for name in map(str, range(count)):
            create(sender / "tmp" / name, b"text")
            os.link(sender / "tmp" / name, sender / "new" / name)
            os.unlink(sender / "tmp" / name)

    for folder in ("tmp", "new", "cur"):
        (sender / folder).mkdir()
    errors, read = [], set[str]()
    with ThreadPoolExecutor() as threads:
        delivery = threads.submit(deliver)
        while len(read) < count and not (delivery.done() and delivery.exception()):
            for name in set(os.listdir(reader / "new")) - read:
                read.add(name)
                try:
                    os.rename(reader / "new" / name, reader / "cur" / name)
                except OSError as error:
                    errors.append(str(error))
        delivery.result()
    return errors


LISTINGS: dict[Path, Iterator[os.DirEntry[str]]] = {}


def begin_listing(folder: Path) -> None:
    """Reads the first entry of a folder, and leaves the folder open."""
    LISTINGS[folder] = os.scandir(folder)
    next(LISTINGS[folder])


def finish_listing(folder: Path) -> int:
    """The number of all entries."""
    return 1 + sum(1 for _ in LISTINGS.pop(folder))


class Tally(NamedTuple):
    calls: int
    longest_seconds: float
    errors: list[str]


def read_at(descriptor: int, offset: int) -> bytes:
    for _ in range(READS_MAX):
        # Linux fails a read that was under way when its connection ended (docs/clients.md).
        with suppress(BlockingIOError):
            return os.pread(descriptor, READ_BYTES, offset)
    raise BlockingIOError(f"{READS_MAX} reads have failed")


def expect(path: Path, data: bytes) -> None:
    """Reads to the end of the file, because a read that fails after its first page returns only that page."""
    found = b""
    with path.open("rb", buffering=0) as file:
        while part := read_at(file.fileno(), len(found)):
            found += part
    assert found == data, f"{len(found)} wrong bytes"


def one_round(folder: Path, document: Path) -> Iterator[Callable[[], object]]:
    data = os.urandom(20_000)
    yield folder.mkdir
    yield partial(create, folder / "draft", data)
    yield partial(os.rename, folder / "draft", document)
    yield partial(create, folder / "lock")
    yield partial(os.link, folder / "lock", folder / "second")
    yield partial(os.symlink, f"../{document.name}", folder / "link")
    yield partial(expect, folder / "link", data)
    yield partial(os.listdir, folder)
    yield from (partial(os.unlink, folder / name) for name in ("lock", "second", "link"))
    yield folder.rmdir


def mixed(top: Path, name: str, stop: Path) -> Tally:
    """Saves a document by rename, and makes and deletes each kind of name, until `stop`."""
    calls, longest, errors = 0, 0.0, []
    for number in itertools.takewhile(lambda _: not stop.exists(), itertools.count()):
        for call in one_round(top / f"{name}-{number}", top / name):
            begun = time.monotonic()
            try:
                call()
            except (OSError, AssertionError) as error:
                errors.append(f"{call!r:.110}: {error!r}")
                break
            finally:
                calls, longest = calls + 1, max(longest, time.monotonic() - begun)
    return Tally(calls, longest, errors)
