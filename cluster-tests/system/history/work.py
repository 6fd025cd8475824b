"""The clients' part of a run: they prepare their files, work while something disturbs the cluster, and look at all files once more."""

import abc
import asyncio
import contextlib
from functools import partial

from harness.host import PATIENCE

from history.client import IN_USE, Unknown, allowing
from history.events import History, now
from history.loops import Loops
from history.workloads import WORKLOADS
from history.world import World


class Work(abc.ABC):
    def __init__(self, history: History, shares: list[str], workloads: list[str], pace: float) -> None:
        self.history, self.workloads, self.loops = history, workloads, Loops(history, pace)
        self.worlds = [World(share, self.loops) for share in shares]

    @abc.abstractmethod
    async def disturb(self) -> None:
        """Returns when the cluster works again."""

    @abc.abstractmethod
    def holders(self, path: str) -> str:
        """The output of `tenure file who`, for the report."""

    async def finish(self, world: World) -> None:
        async def open_alone(path: str) -> None:
            deadline = now() + PATIENCE
            while now() < deadline:
                with contextlib.suppress(Unknown), allowing(*IN_USE):
                    return await (await world.admin.open(path, write=True, alone=True)).close()
                await asyncio.sleep(0.5)
            world.wrong("file stays blocked", f"{world.share}/{path}: {self.holders(path)}")

        for file in [file for client in world.clients for file in client.files]:
            await self.loops.attempt(file.close)
        for path in world.files:
            if not any(path in client.unclosable for client in world.clients):
                await self.loops.attempt(partial(open_alone, path))
        for step in world.endings:
            await self.loops.attempt(partial(world.surely, step))

    async def run(self) -> None:
        async def prepare(world: World) -> None:
            for name in self.workloads:
                await WORKLOADS[name](world)

        await asyncio.gather(*map(prepare, self.worlds))
        print(f"        {len(self.loops.all)} loops begin", flush=True)
        async with asyncio.timeout(None) as limit, self.loops.tasks:
            self.loops.start()
            await self.loops.each_gets_through()
            await self.disturb()
            await self.loops.each_gets_through()
            self.loops.stops = True
            limit.reschedule(asyncio.get_running_loop().time() + 2 * PATIENCE)
        await asyncio.gather(*map(self.finish, self.worlds))
