"""Clients that write without a pause while their node is lost. They time their waits, and check their files afterwards."""

import asyncio
import contextlib
import time
import uuid
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from functools import partial

from harness import mounts
from harness.host import PATIENCE, equal, run, until
from harness.machines import on

from history.client import IN_USE, Unknown, allowing
from history.events import History, Wrong
from history.lab import HOSTS
from history.smb import Smb

WRITERS = 8


class Writers(contextlib.AbstractContextManager["Writers"]):
    """Clients of one node that count up in a file each, and a bystander on another node that makes files in its own folder."""

    def __init__(self, share: str, address: str, node: int, persistent: bool = True) -> None:
        """`node` has the address. Without persistent handles, a client that has lost its connection opens its file again."""
        self.share, self.address, self.node, self.persistent = share, address, node, persistent
        self.top, self.history = uuid.uuid4().hex, History()
        self.answered: dict[int, int] = {}
        # The longest wait of the writers, and of the bystander.
        self.longest = {"writer": 0.0, "bystander": 0.0}
        self.moved: set[int] = set()
        self.stops = False
        self.running = ThreadPoolExecutor(1).submit(asyncio.run, self.run())
        self.until("all clients write", lambda: len(self.answered) == WRITERS and min(self.answered.values()) > 3)
        self.longest = dict.fromkeys(self.longest, 0.0)

    def __exit__(self, *_: object) -> None:
        self.stops = True
        self.running.result(PATIENCE)

    def abandon(self) -> None:
        """Ends the clients in the middle of their requests."""
        assert self.task
        self.task.get_loop().call_soon_threadsafe(self.task.cancel)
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

    async def write(self, number: int) -> None:
        client, count = Smb("writer", self.share, [self.address], self.history, patience=PATIENCE), 0
        opening = partial(client.open, f"{self.top}/{number}", write=True, alone=True, persistent=self.persistent)
        file = await opening(new=True)
        first = client.connection
        while not self.stops:
            count += 1
            with self.timed("writer"):
                while True:
                    with contextlib.suppress(Unknown), allowing(*IN_USE):
                        file = file if file.is_usable else await opening()
                        await file.write(0, b"%08d" % count)
                        self.answered[number] = count
                        break
                    await asyncio.sleep(0.1)
            if client.connection is not first:
                self.moved.add(number)
        await file.close()

    async def stand_by(self, client: Smb) -> None:
        while not self.stops:
            with self.timed("bystander"), contextlib.suppress(Unknown):
                await client.put(f"{self.top}-own/{uuid.uuid4().hex}", b"data")
            await asyncio.sleep(0.2)

    async def run(self) -> None:
        self.task = asyncio.current_task()
        bystander = Smb("bystander", self.share, [HOSTS[self.node % 3]], self.history, patience=PATIENCE)
        for name in (self.top, f"{self.top}-own"):
            await bystander.make_folder(name)
        await asyncio.gather(self.stand_by(bystander), *map(self.write, range(WRITERS)))

    def go_on_elsewhere(self) -> None:
        """Waits until all have written through another node, and have closed their files."""
        self.until("all clients write through another node", lambda: len(self.moved) == WRITERS)
        counts = dict(self.answered)
        self.until("they write on", lambda: all(self.answered[number] > count for number, count in counts.items()))
        self.__exit__()

    def damaged(self) -> list[int]:
        """The files that do not hold their last answered write."""

        async def read() -> list[int]:
            reader = Smb("reader", self.share, [HOSTS[self.node % 3]], self.history)
            return [number for number, count in self.answered.items() if int(await reader.get(f"{self.top}/{number}")) != count]

        # A write that waits in the machine's send queue lands at the next retransmission.
        queued = partial(run, *on(self.node), "ss", "-Htn", "dst", mounts.ADDRESS)
        until("the machine has sent everything", lambda: all(line.split()[2] == "0" for line in queued().splitlines()))
        equal(self.history.of(Wrong), [])
        return asyncio.run(read())
