"""Persistent handles, which only a continuously available share grants. They keep their lock and their lease through every fault."""

import asyncio
import itertools
import random
from collections.abc import Iterator
from functools import partial

from history import rules
from history.client import Refused
from history.events import now
from history.loops import ALWAYS, MEDIUM
from history.smb import Smb
from history.smb_wire import MAY_DELETE, MAY_WRITE, NEW, H, R, W
from history.world import SLOT, World, packed, unpacked


async def dawdle(world: World) -> None:
    """Pauses between two requests, unless a fault is about to strike."""
    end = now() + random.uniform(*MEDIUM) * world.loops.pace
    while now() < end and not world.loops.rushes:
        await asyncio.sleep(min(0.1, end - now()))


async def handles(world: World) -> None:
    """Each client makes a file, locks it, renames it again and again, and deletes it. Now and then it resets its connection during a rename."""
    count = itertools.count()

    async def keep(client: Smb) -> None:
        path, lease = f"kept/{next(count)}", random.choice([0, R | W | H, R | W | H])
        async with await client.create(path, MAY_WRITE | MAY_DELETE, NEW, lease=lease, persistent=True) as file:
            if not file.is_kept:
                return world.wrong("no persistent handle granted", f"{client}: {path}")
            await file.lock()
            for turn in itertools.takewhile(lambda turn: turn < 4 or world.loops.rushes, itertools.count()):
                await dawdle(world)
                if random.random() < 0.1 and not world.loops.rushes:
                    asyncio.get_running_loop().call_later(random.uniform(0, 0.02), client.reset)
                await file.rename(f"{path}.{turn}")
            try:
                await file.unlock()
            except Refused as refusal:
                world.wrong("lock lost", refusal)
            await file.mark_for_deletion()

    if world.is_available:
        await world.make_folders("kept")
        for place in range(3):
            world.loop(partial(keep, world.smb("keeper", place)), ALWAYS)


async def leased_writes(world: World) -> None:
    """Each client writes a file that nobody else uses, so its lease has no reason to break."""

    async def write(client: Smb, path: str, count: Iterator[int]) -> None:
        key = world.key("leased", path)
        async with await client.create(path, MAY_WRITE, lease=R | W | H, persistent=True) as file:
            granted, end = file.lease, now() + 3
            while file.lease == granted and (now() < end or world.loops.rushes):
                with world.writing(client, (key, value := next(count))):
                    await file.write(0, packed(value) * 4096)
                await dawdle(world)
            begun = now()
            world.saw(client, key, begun, unpacked(await file.read(0, SLOT)))
            if file.lease != granted:
                world.wrong(rules.OWN_LEASE_BROKEN, f"{client}: {path}: {granted} became {file.lease}")

    if world.is_available:
        await world.make_folders("own")
        for number in range(6):
            await world.make_file(path := f"own/{number}", packed(0))
            # The pool moves a client between two requests. One that uses a node's own address loses its connection at any moment.
            client = world.smb("lease holder", number % 3, pooled=number == 0)
            world.loop(partial(write, client, path, itertools.count(1)), ALWAYS)
