"""The clients of one share, and the loops in which they work."""

import asyncio
import collections
import contextlib
import random
import struct
from collections.abc import Awaitable, Callable, Iterator
from functools import partial

from harness.host import PATIENCE

from history.client import Client, Refused, Unknown, allowing
from history.events import History, Read, Write, Wrong, now
from history.lab import HOSTS, POOL
from history.nfs import Nfs
from history.smb import Smb

Step = Callable[[], Awaitable[None]]
Probe = Callable[[Client], Awaitable[None]]
Pause = tuple[float, float]
# The pauses between two steps, in seconds. The long one outlasts a recall, so that the nodes cache again.
SHORT, MEDIUM, LONG = (0.05, 0.3), (0.3, 1.0), (2.3, 4.0)
# The bytes of a value in a file.
SLOT = 16
# The probes of one kind that a client has under way, at most.
PROBES_MAX = 2


def packed(value: int) -> bytes:
    return struct.pack("<QQ", value, value ^ (2**64 - 1))


def unpacked(data: bytes) -> int:
    """Returns -1 for bytes that nobody has written."""
    value = int.from_bytes(data[:8], "little")
    return value if data == packed(value) else -1


class Loops:
    """Repeats the steps of all shares."""

    def __init__(self, history: History, pace: float) -> None:
        self.history, self.pace = history, pace
        self.steps: list[tuple[str, Step, Pause]] = []
        self.tasks = asyncio.TaskGroup()
        # The loops that still have to finish a step for `each_gets_through`.
        self.owing: set[int] = set()
        self.stops = False
        # A fault is about to strike. Some clients then make no pause, so that it meets their requests.
        self.rush_until = 0.0

    @property
    def rushes(self) -> bool:
        return now() < self.rush_until

    async def attempt(self, step: Step) -> bool:
        """Returns false if a request had no sure outcome. An error that the step does not allow breaks a rule."""
        try:
            await step()
        except Unknown:
            return False
        except Refused as refusal:
            self.history.add(Wrong(f"error that the manual does not name ({refusal.request}: {refusal.status})", str(refusal)))
        return True

    async def repeat(self, number: int) -> None:
        _, step, pause = self.steps[number]
        while not self.stops:
            owed = number in self.owing
            if await self.attempt(step) and owed:
                self.owing.discard(number)
            end = now() + random.uniform(*pause) * (1 if pause == LONG else self.pace)
            await asyncio.sleep(0.01)
            while (left := end - now()) > 0 and not self.stops:
                await asyncio.sleep(min(left, 0.5))
                if number in self.owing:
                    break

    def start(self) -> None:
        self.owing = set(range(len(self.steps)))
        for number in self.owing:
            self.tasks.create_task(self.repeat(number))

    async def each_gets_through(self) -> None:
        """Waits until each loop has made a whole step. So no workload can pass by doing nothing."""
        self.owing, deadline = set(range(len(self.steps))), now() + 2 * PATIENCE
        while self.owing and now() < deadline:
            await asyncio.sleep(0.1)
        if self.owing:
            self.history.add(Wrong("clients make no progress without a fault", ", ".join(sorted({self.steps[number][0] for number in self.owing}))))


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

    def smb(self, name: str, place: int, stays: bool = False, user: str = "alice") -> Smb:
        """A client of the node at this place, from 0 to 2. Unless it stays, it uses the pool or moves on by itself."""
        hosts, patience = random.choice([(HOSTS[place:] + HOSTS[:place], random.choice([8, 40])), ([POOL[place]], 40)])
        client = Smb(name, self.share, [HOSTS[place]] if stays else hosts, self.history, user, 40 if stays else patience)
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
    def writing(self, client: Client, *changes: tuple[str, int]) -> Iterator[None]:
        """Records the keys and values that the block changes."""
        repeats, writes = client.repeats, [self.history.add(Write(key, value, str(client))) for key, value in changes]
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
        self.loops.steps.append((f"{self.share}: {function.__qualname__}", step, pause))

    def observe(self, probe: Probe, pause: Pause, watchers: list[Client] | None = None) -> Callable[[], None]:
        """Has each watcher repeat a probe, so that its node caches. The result starts the probe at once on half of them, even on a node that hangs."""
        clients, busy = watchers or self.watchers, collections.Counter[Client]()

        async def once(client: Client) -> None:
            await self.loops.attempt(partial(probe, client))
            busy[client] -= 1

        def poke() -> None:
            for client in random.sample(clients, (len(clients) + 1) // 2):
                if busy[client] < PROBES_MAX:
                    busy[client] += 1
                    self.loops.tasks.create_task(once(client))

        for client in clients:
            self.loop(partial(probe, client), pause)
            self.endings.append(partial(probe, client))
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
