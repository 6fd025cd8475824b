"""Clients that write without a pause while their node is lost. They time their waits, and check their files afterwards."""

import contextlib
import socket
import struct
import time
import uuid
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor, as_completed
from functools import partial

from harness import mounts
from harness.host import PATIENCE, run, until
from harness.machines import on
from harness.raw import Refused
from harness.raw_smb import (
    CREATE,
    MAY_WRITE,
    NEW,
    OPEN,
    OPEN_OR_NEW,
    REPLAY,
    Returning,
    Smb,
    create_request,
)

from history.lab import HOSTS

WRITERS = 8
PERSISTENT, KEPT_MILLISECONDS = 2, 120_000


class Writer(Returning):
    """Has one file to itself. A persistent handle must come back after each loss."""

    def __init__(self, share: str, host: str, path: str, persistent: bool) -> None:
        super().__init__(share, host)
        self.path, self.persistent, self.file = path, persistent, b""
        # The connections through which the file has been open.
        self.openers: list[Smb] = []

    def open(self, client: Smb, flags: int) -> bytes:
        if client in self.openers:
            return self.file
        if not self.persistent:
            self.file = client.open(self.path, MAY_WRITE, OPEN if self.file else OPEN_OR_NEW, shared=0)
        elif self.file:
            self.file = client.open(self.path, 0, contexts={b"DH2C": self.file + self.guid + struct.pack("<I", PERSISTENT)}, shared=0)
        else:
            contexts = {b"DH2Q": struct.pack("<II8x16s", KEPT_MILLISECONDS, PERSISTENT, self.guid)}
            self.file = client.call(CREATE, create_request(self.path, (MAY_WRITE, 0, NEW, 0), contexts), flags)[128:144]
        self.openers.append(client)
        return self.file

    def write(self, data: bytes) -> None:
        # The lost node's open stands in the way of a new one for a while.
        flags, in_use = 0, () if self.persistent else ("SHARING_VIOLATION", "ACCESS_DENIED")
        while not self.attempt(lambda client: client.write(self.open(client, flags), data, flags), *in_use):  # noqa: B023 - called at once
            assert not self.has_given_up, "the client has given up"
            flags = REPLAY * self.persistent
            time.sleep(0.1)

    def close(self) -> None:
        def close(client: Smb) -> None:
            client.close(self.open(client, 0))

        if not self.attempt(close):
            # The first try may have worked.
            with contextlib.suppress(Refused):
                self.surely(close)


class Writers(contextlib.AbstractContextManager["Writers"]):
    """Clients of one node that count up in a file each, and a bystander on another node that makes files in its own folder."""

    def __init__(self, share: str, address: str, node: int, persistent: bool = True) -> None:
        """`node` has the address. Without persistent handles, a client that has lost its connection opens its file again."""
        self.node, self.top = node, uuid.uuid4().hex
        self.writers = [Writer(share, address, f"{self.top}/{number}", persistent) for number in range(WRITERS)]
        self.bystander = Returning(share, HOSTS[node % 3])
        self.answered: dict[int, int] = {}
        # The longest wait of the writers, and of the bystander.
        self.longest = {"writer": 0.0, "bystander": 0.0}
        self.moved: set[int] = set()
        self.stops = False
        self.running = ThreadPoolExecutor(1).submit(self.run)
        self.until("all clients write", lambda: len(self.answered) == WRITERS and min(self.answered.values()) > 3)
        self.longest = dict.fromkeys(self.longest, 0.0)

    def __exit__(self, failed: object, *_: object) -> None:
        if failed:
            self.abandon()
        else:
            self.stop()

    def stop(self) -> None:
        self.stops = True
        self.running.result(PATIENCE)

    def give_up(self) -> None:
        self.stops = True
        for one in (*self.writers, self.bystander):
            one.has_given_up = True
            if client := one.client:
                # The connection may have ended already.
                with contextlib.suppress(OSError):
                    client.socket.shutdown(socket.SHUT_RD)

    def abandon(self) -> None:
        """Ends the clients in the middle of their requests."""
        self.give_up()
        self.running.exception(PATIENCE)

    def until(self, what: str, holds: Callable[[], object]) -> None:
        until(what, lambda: self.running.done() and self.running.result() or holds())

    def move_within(self, seconds: int) -> bool:
        """Waits until all have written through another node. False if they have not."""
        deadline = time.monotonic() + seconds
        until("the time is over", lambda: len(self.moved) == WRITERS or time.monotonic() > deadline, 2 * seconds)
        return len(self.moved) == WRITERS

    @contextlib.contextmanager
    def timed(self, who: str) -> Iterator[None]:
        begun = time.monotonic()
        try:
            yield
        finally:
            self.longest[who] = max(self.longest[who], time.monotonic() - begun)

    def write(self, number: int) -> None:
        writer, count = self.writers[number], 0
        while not self.stops:
            count += 1
            with self.timed("writer"):
                writer.write(b"%08d" % count)
            self.answered[number] = count
            if len(writer.openers) > 1:
                self.moved.add(number)
        writer.close()

    def stand_by(self) -> None:
        while not self.stops:
            with self.timed("bystander"):
                self.bystander.attempt(lambda client: client.put(f"{self.top}-own/{uuid.uuid4().hex}", b"data"))
            time.sleep(0.2)

    def run(self) -> None:
        for name in (self.top, f"{self.top}-own"):
            self.bystander.surely(partial(Smb.make_folder, path=name))
        with ThreadPoolExecutor(WRITERS + 1) as threads:
            for ended in as_completed([threads.submit(self.stand_by), *(threads.submit(self.write, number) for number in range(WRITERS))]):
                if error := ended.exception():
                    self.give_up()
                    raise error

    def go_on_elsewhere(self) -> None:
        """Waits until all have written through another node, and have closed their files."""
        self.until("all clients write through another node", lambda: len(self.moved) == WRITERS)
        counts = dict(self.answered)
        self.until("they write on", lambda: all(self.answered[number] > count for number, count in counts.items()))
        self.stop()

    def damaged(self) -> list[int]:
        """The files that do not hold their last answered write."""
        # A write that waits in the machine's send queue lands at the next retransmission.
        queued = partial(run, *on(self.node), "ss", "-Htn", "dst", mounts.ADDRESS)
        until("the machine has sent everything", lambda: all(line.split()[2] == "0" for line in queued().splitlines()))
        found: dict[int, int] = {}
        self.bystander.surely(lambda client: found.update({number: int(client.get(f"{self.top}/{number}")) for number in self.answered}))
        return [number for number, count in self.answered.items() if found[number] != count]
