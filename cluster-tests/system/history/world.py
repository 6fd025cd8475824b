"""The clients of one share, and the records of what they do."""

import asyncio
import contextlib
import itertools
import random
import struct
from collections.abc import Awaitable, Callable, Iterator
from functools import partial

from harness.host import PATIENCE

from history.client import Client, Refused, Unknown, allowing
from history.events import Read, Write, Wrong, now
from history.lab import HOSTS, POOL
from history.loops import Loop, Loops, Pause, Step
from history.nfs import Nfs
from history.smb import Smb

Probe = Callable[[Client], Awaitable[None]]
# The bytes of a value in a file.
SLOT = 16


def packed(value: int) -> bytes:
    return struct.pack("<QQ", value, value ^ (2**64 - 1))


def unpacked(data: bytes) -> int:
    """Returns -1 for bytes that nobody has written."""
    value = int.from_bytes(data[:8], "little")
    return value if data == packed(value) else -1


class World:
    def __init__(self, share: str, loops: Loops) -> None:
        self.share, self.loops, self.history = share, loops, loops.history
        self.is_available = share == "available"
        self.clients: list[Client] = []
        # The steps that run after the last fault, and the files that nobody may block then.
        self.endings: list[Step] = []
        self.files: list[str] = []
        self.admin = self.smb("admin", 0)
        # The watchers stay with their nodes, so each node's caches are read.
        self.smb_watchers = [self.smb("watcher", place, stays=True) for place in range(3)]
        self.nfs_watchers = [self.nfs("watcher", place) for place in range(3)]
        self.watchers: list[Client] = [*self.smb_watchers, *self.nfs_watchers]

    def smb(self, name: str, place: int, stays: bool = False, pooled: bool | None = None, user: str = "alice") -> Smb:
        """A client of the node at this place, from 0 to 2. Unless it stays, it uses the pool or moves on by itself, by default at random."""
        if stays or (random.random() < 0.5 if pooled is None else pooled):
            client = Smb(name, self.share, [(HOSTS if stays else POOL)[place]], self.history, user)
        else:
            client = Smb(name, self.share, HOSTS[place:] + HOSTS[:place], self.history, user, patience=random.choice([8, 40]))
        self.clients.append(client)
        return client

    def nfs(self, name: str, place: int) -> Nfs:
        self.clients.append(client := Nfs(name, self.share, POOL[place]))
        return client

    def key(self, kind: str, path: str) -> str:
        return f"{kind}:{self.share}/{path}"

    def wrong(self, rule: str, text: object) -> None:
        self.history.add(Wrong(rule, str(text)))

    def saw(self, client: Client, key: str, begun: float, value: int | bool) -> None:
        self.history.add(Read(key, int(value), str(client), begun, parity=isinstance(value, bool)))

    @contextlib.contextmanager
    def writing(self, client: Client, *changes: tuple[str, int], creates: bool = False) -> Iterator[None]:
        """Records the keys and values that the block changes."""
        repeats, writes = client.repeats, [self.history.add(Write(key, value, str(client), creates=creates)) for key, value in changes]
        try:
            yield
        except Refused as refusal:
            for write in writes:
                write.refused = not refusal.is_repeated and refusal.request != "close"
            raise
        for write in writes:
            write.end, write.repeated = now(), client.repeats != repeats

    def loop(self, step: Step, pause: Pause) -> None:
        function = step.func if isinstance(step, partial) else step
        self.loops.all.append(Loop(f"{self.share}: {function.__qualname__}", step, pause))

    def observe(self, probe: Probe, pause: Pause, watchers: list[Client] | None = None) -> Callable[[], None]:
        """Has the watchers take turns at a probe, so that their nodes cache. The result starts it at once on two of them, even on a node that hangs."""
        clients, busy = watchers or self.watchers, set[Client]()
        turns = itertools.cycle(random.sample(clients, len(clients)))

        async def once(client: Client) -> None:
            try:
                await probe(client)
            finally:
                busy.discard(client)

        async def step() -> None:
            if client := next((client for client in itertools.islice(turns, len(clients)) if client not in busy), None):
                busy.add(client)
                await once(client)

        def poke() -> None:
            for client in set(random.sample(clients, 2)) - busy:
                busy.add(client)
                self.loops.begin(partial(once, client))

        for _ in range(2):
            self.loop(partial(step), pause)
        self.endings += [partial(probe, client) for client in clients]
        return poke

    async def surely(self, step: Step) -> None:
        """Repeats a step until it has an outcome. On a busy machine a node can drop its clients without any fault."""
        async with asyncio.timeout(2 * PATIENCE):
            while True:
                with contextlib.suppress(Unknown):
                    return await step()
                await asyncio.sleep(0.2)

    async def make_folders(self, *paths: str) -> None:
        for path in paths:
            await self.surely(partial(self.admin.make_folder, path))

    async def make_file(self, path: str, data: bytes = b"") -> None:
        async def make() -> None:
            with allowing("NAME_COLLISION"):
                return await self.admin.put(path, data)
            async with await self.admin.open(path, write=True) as file:
                await file.write(0, data)

        await self.surely(make)
        self.files.append(path)
