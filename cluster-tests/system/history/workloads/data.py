"""Values in files. No read may be stale, and no answered write may be lost."""

import asyncio
import itertools
import random

from history.client import Client, File
from history.events import Write, now
from history.loops import LONG, MEDIUM, SHORT, Pause
from history.smb import Smb
from history.smb_wire import MAY_WRITE, H, R, W
from history.world import SLOT, World, packed, unpacked


async def register(world: World, path: str, writers: list[Client], pause: Pause) -> None:
    """Each writer has a slot of the file, behind a first one that stays. A writer that comes rarely closes the file in between."""
    await world.make_file(path, packed(0) * 512)
    kept: dict[Client, File] = {}

    async def probe(client: Client) -> None:
        begun = now()
        if random.random() < 0.25:
            async with await client.open(path) as fresh:
                data = await fresh.read(SLOT, len(writers) * SLOT)
        else:
            if not (file := kept.get(client)) or not file.is_usable:
                file = kept[client] = await client.open(path)
            # Small reads in a row make the node read ahead.
            if random.random() < 0.5:
                await file.read(0, SLOT)
            begun = now()
            data = await file.read(SLOT, len(writers) * SLOT)
        for slot in range(len(writers)):
            world.saw(client, world.key("data", f"{path}#{slot}"), begun, unpacked(data[slot * SLOT :][:SLOT]))

    poke = world.observe(probe, MEDIUM)

    def add_writer(slot: int, client: Client) -> None:
        count = itertools.count(1)

        async def write() -> None:
            if not (file := kept.get(client)) or not file.is_usable:
                if world.is_available and isinstance(client, Smb):
                    file = kept[client] = await client.create(path, MAY_WRITE, lease=R | H, persistent=True)
                else:
                    file = kept[client] = await client.open(path, write=True)
            for value in itertools.islice(count, random.choice([1, 1, 3])):
                with world.writing(client, (world.key("data", f"{path}#{slot}"), value)):
                    await file.write(SLOT + slot * SLOT, packed(value))
                poke()
            if pause == LONG:
                await file.close()

        world.loop(write, pause)

    for slot, client in enumerate(writers):
        add_writer(slot, client)


async def registers(world: World) -> None:
    await world.make_folders("data")
    await register(world, "data/all", [world.smb("writer", 0), world.smb("writer", 1), world.nfs("writer", 2)], MEDIUM)
    await register(world, "data/rare-smb", [world.smb("writer", 2)], LONG)
    await register(world, "data/rare-nfs", [world.nfs("writer", 0)], LONG)


async def cached_writes(world: World) -> None:
    """A client writes into its own cache under a write lease, and writes back at the break. Others have to read that."""
    path, count, client = "cached/file", itertools.count(1), world.smb("caching writer", 1)
    key = world.key("cached", path)
    await world.make_folders("cached")
    await world.make_file(path, packed(0))

    async def cache() -> None:
        dirty, turn = list[Write](), asyncio.Lock()

        async def write_back() -> None:
            async with turn:
                if dirty:
                    repeats = client.repeats
                    await file.write(0, packed(dirty[-1].value))
                    # The program had its answer when the write went into the cache. It counts only if the handle has lasted until now.
                    for write in dirty:
                        write.end, write.repeated = write.at, client.repeats != repeats
                    dirty.clear()

        async with await client.create(path, MAY_WRITE, lease=R | W | H, persistent=world.is_available) as file:
            file.write_back, end = write_back, now() + 3
            while file.lease & W and file.is_usable and now() < end:
                dirty.append(world.history.add(Write(key, next(count), str(client))))
                await asyncio.sleep(0.2)
                if file.is_kept:
                    await client.connected()
            await write_back()

    async def probe(reader: Client) -> None:
        begun = now()
        async with await reader.open(path) as file:
            world.saw(reader, key, begun, unpacked(await file.read(0, SLOT)))

    world.loop(cache, SHORT)
    world.observe(probe, LONG)
