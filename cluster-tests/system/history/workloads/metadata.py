"""Access lists of a file and of a folder, a creation time and a size. No node may show an older one than was answered."""

import random
import struct
from collections.abc import Awaitable, Callable

from history.client import Client, allowing
from history.events import now
from history.lab import ALICE
from history.loops import LONG, MEDIUM
from history.smb import Entry, Handle, Smb
from history.smb_wire import (
    FOLDER,
    MAY_LOOK,
    MAY_READ,
    MAY_READ_LIST,
    MAY_SET_LIST,
    MAY_TOUCH,
    MAY_WRITE,
)
from history.world import World

Change = Callable[[Handle, int], Awaitable[None]]
# A FILETIME, and its ticks in a second.
YEAR_2001, SECOND = 126_227_808_000_000_000, 10**7
# The SID of the entry that tells the version begins with these numbers.
MARK = (21, 9, 9, 9)
SECURITY, DACL = 3, 4


def access_list(version: int) -> bytes:
    """Alice may do everything. Everyone may read while the version is odd. A third entry tells the version."""

    def entry(mask: int, authority: int, *parts: int) -> bytes:
        sid = struct.pack(f"<BB5xB{len(parts)}I", 1, len(parts), authority, *parts)
        return struct.pack("<BBHI", 0, 3, 8 + len(sid), mask) + sid

    entries = [entry(0x1F01FF, 5, *ALICE), *[entry(0x1200A9, 1, 0)] * (version % 2), entry(0x80, 5, *MARK, version)]
    body = b"".join(entries)
    return struct.pack("<BBHIIII", 1, 0, 0x9004, 0, 0, 0, 20) + struct.pack("<BBHHH", 2, 0, 8 + len(body), len(entries), 0) + body


async def add_setter(world: World, kind: str, path: str, access: int, change: Change, poke: Callable[[], None]) -> None:
    client, version = world.smb("setter", random.randrange(3)), 0

    async def step() -> None:
        nonlocal version
        async with await client.create(path, access) as file:
            with world.writing(client, (world.key(kind, path), version)):
                await change(file, version)
            version += 1
        if version > 1:
            poke()

    await world.surely(step)
    world.loop(step, LONG)


async def guard(world: World, path: str, opened: str, strangers: list[Client]) -> None:
    """The list of `path` decides whether others than Alice may read `opened`."""
    key = world.key("access list", path)

    async def probe(client: Client) -> None:
        begun = now()
        if isinstance(client, Smb) and client.user == "alice":
            async with await client.create(path, MAY_READ_LIST) as file:
                version = (await file.query(SECURITY, 0, DACL)).partition(struct.pack("<4I", *MARK))[2][:4]
                return world.saw(client, key, begun, int.from_bytes(version, "little"))
        is_let_in = False
        with allowing("ACCESS_DENIED", "ACCESS"):
            async with await client.open(opened):
                is_let_in = True
        world.saw(client, key, begun, is_let_in)

    poke = world.observe(probe, MEDIUM, [*strangers, world.smb_watchers[1], world.nfs_watchers[2]])
    await add_setter(world, "access list", path, MAY_SET_LIST, lambda file, version: file.set("set list", SECURITY, 0, access_list(version), DACL), poke)


async def facts(world: World) -> None:
    async def probe(client: Client) -> None:
        begun, name = now(), random.choice(["time", "size"])
        if not isinstance(client, Smb):
            async with await client.open("meta/facts/size") as state:
                found = [Entry("size", 0, await state.length())]
        elif random.random() < 0.3:
            async with await client.create("meta/facts", options=FOLDER) as file:
                found = await file.entries()
        else:
            async with await client.create(f"meta/facts/{name}", random.choice([MAY_LOOK, MAY_READ])) as file:
                found = [Entry(name, file.created, file.size)]
        for name, created, size in found:
            world.saw(client, world.key(name, f"meta/facts/{name}"), begun, size if name == "size" else (created - YEAR_2001) // SECOND)

    async def set_time(file: Handle, version: int) -> None:
        await file.set("set time", 1, 4, struct.pack("<Q32x", YEAR_2001 + version * SECOND))

    async def set_size(file: Handle, version: int) -> None:
        await file.set("set size", 1, 20, struct.pack("<Q", version))

    poke = world.observe(probe, MEDIUM)
    await add_setter(world, "time", "meta/facts/time", MAY_TOUCH, set_time, poke)
    await add_setter(world, "size", "meta/facts/size", MAY_WRITE, set_size, poke)


async def metadata(world: World) -> None:
    await world.make_folders("meta", "meta/guarded", "meta/facts")
    for path in ("meta/file", "meta/guarded/below", "meta/facts/time", "meta/facts/size"):
        await world.make_file(path)
    strangers: list[Client] = [world.smb("bob", place, stays=True, user="bob") for place in range(3)]
    await guard(world, "meta/file", "meta/file", strangers)
    await guard(world, "meta/guarded", "meta/guarded/below", strangers)
    await facts(world)
