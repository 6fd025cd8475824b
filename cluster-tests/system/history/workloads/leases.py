"""A client caches a file or a folder under a read lease, while another makes one change. If the client then sees anything new, its lease has to break."""

import asyncio
import itertools
import random
from collections.abc import Awaitable, Callable
from functools import partial

from history import rules
from history.client import IN_USE, MISSING, Client, allowing
from history.loops import SHORT, Step
from history.smb import Handle, Smb
from history.smb_wire import FOLDER, H, R
from history.world import SLOT, World, packed

# Nobody waits for the break of a read lease. It counts as missing after so many seconds, which is longer than a fault delays it.
BREAK_WITHIN = 15


async def stays(file: Handle, seconds: float) -> bool:
    """True if the lease and its connection are still there after this time."""
    for _ in range(int(seconds / 0.05)):
        if not (file.lease & R and file.is_usable):
            return False
        await asyncio.sleep(0.05)
    return True


async def watch(world: World, cache: Smb, path: str, options: int, look: Callable[[Handle], Awaitable[object]], change: Step) -> None:
    """The change begins before the lease is granted, or after the first look. No other change follows that could break the lease in its place."""
    changing = world.loops.begin(change) if random.random() < 0.4 else None
    try:
        await asyncio.sleep(random.uniform(0, 0.02))
        async with await cache.create(path, options=options, lease=R | H) as file:
            first = await look(file)
            if not await (changing or world.loops.attempt(change)):
                # The node may still be working for the client that has gone.
                await stays(file, 0.3)
            if file.lease & R and (second := await look(file)) != first and await stays(file, BREAK_WITHIN):
                await look(file)
                if await stays(file, 1):
                    world.wrong(rules.FOLDER_LEASE_STAYS if options else "no break of a file's lease", f"{cache}: {path}: {first!r} became {second!r}")
    finally:
        if changing:
            await changing


async def of_file(world: World) -> None:
    cache, count = world.smb("cache", 0, stays=True), itertools.count(1)
    writers: list[Client] = [world.smb("changer", 1), world.nfs("changer", 2)]
    await world.make_file("leased-file", packed(0))

    async def write() -> None:
        async with await random.choice(writers).open("leased-file", write=True) as file:
            await file.write(0, packed(next(count)))

    world.loop(partial(watch, world, cache, "leased-file", 0, lambda file: file.read(0, SLOT), write), SHORT)


async def of_folder(world: World) -> None:
    cache, count, hasty = world.smb("cache", 1, stays=True), itertools.count(), world.smb("hasty creator", 2)
    changers: list[Client] = [world.smb("changer", 0), world.nfs("changer", 2)]
    names: list[str] = []
    await world.make_folders("leased")

    async def look(file: Handle) -> list[str]:
        names[:] = found = sorted(f"leased/{entry.name}" for entry in await file.entries())
        return found

    async def create_and_vanish(path: str) -> None:
        """Resets the connection while the node works on the CREATE."""
        connection = await hasty.connected()
        asyncio.get_running_loop().call_later(random.choice([0, 0.0005, 0.002, 0.005]) * random.random(), connection.end)
        await hasty.put(path)

    async def change() -> None:
        client, new = random.choice(changers), f"leased/{next(count)}"
        if random.randrange(6) >= len(names):
            return await (create_and_vanish(new) if random.random() < 0.8 else client.put(new))
        # The list of names may be out of date, and the open of a vanished client may still be there.
        with allowing(*MISSING, *IN_USE, "DELETE_PENDING"):
            await (client.remove(names.pop()) if random.random() < 0.7 else client.rename(names.pop(), new))

    world.loop(partial(watch, world, cache, "leased", FOLDER, look, change), SHORT)


async def leases(world: World) -> None:
    await of_file(world)
    # A share with early answers grants no leases on folders.
    if world.share != "early":
        await of_folder(world)
