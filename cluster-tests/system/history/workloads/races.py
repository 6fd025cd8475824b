"""Clients of different nodes send requests at the same moment, of which only one may succeed."""

import asyncio
import collections
import itertools
import random
from functools import partial

from history import rules
from history.client import IN_USE, MISSING, TAKEN, Client, allowing
from history.events import Claim
from history.loops import MEDIUM
from history.smb_wire import MAY_WRITE, NEW, SHARE_DATA
from history.world import World

# The rounds whose names share a folder.
ROUNDS_PER_FOLDER = 50


def rivals(world: World) -> list[list[Client]]:
    """The clients of each node. NFS has the larger share, because its requests act on names."""
    return [[nfs := world.nfs("rival", place), nfs, world.smb("rival", place)] for place in range(3)]


async def claims(world: World) -> None:
    """Three clients make one name. In every third round they are SMB clients, and each has its own spelling."""
    clients, count, won = rivals(world), itertools.count(), collections.defaultdict[str, set[str]](set)

    async def claim(client: Client, folder: str, name: str) -> None:
        with allowing(*TAKEN):
            async with await client.open(f"{folder}/{name}", write=True, new=True):
                world.history.add(Claim(world.key("new name", f"{folder}/{name.lower()}"), str(client)))
                won[folder].add(name)

    async def race() -> None:
        number = next(count)
        await world.admin.make_folder(folder := f"claims{number // ROUNDS_PER_FOLDER}")
        makers = [(random.choice(own), "name") if number % 3 else (own[-1], word) for own, word in zip(clients, ("name", "Name", "NAME"), strict=True)]
        steps = [partial(claim, client, folder, f"{word}{number}") for client, word in makers]
        await asyncio.gather(*map(world.loops.attempt, steps))

    async def count_names() -> None:
        for folder, names in won.items():
            listed = await world.admin.listing(folder)
            if doubled := [name for name, times in collections.Counter(map(str.lower, listed)).items() if times > 1]:
                world.wrong("name exists in two spellings", f"{world.share}/{folder}: {doubled}")
            if lost := names - set(listed):
                world.wrong("answered name lost", f"{world.share}/{folder}: {lost}")

    world.loop(race, MEDIUM)
    world.endings.append(count_names)


async def jobs(world: World) -> None:
    """Two clients take one job from a spool, as the readers of a maildir do. The first renames it, and the second renames or deletes it."""
    clients, count = rivals(world), itertools.count()
    await world.make_folders("spool", "taken")

    async def take(client: Client, job: str, to: str | None, moved: list[str]) -> None:
        with allowing(*MISSING, *IN_USE, "DELETE_PENDING"):
            await (client.rename(job, to) if to else client.remove(job))
            world.history.add(Claim(world.key("job", job), f"{client} {'renames' if to else 'deletes'}"))
            moved.append(to or "")

    async def race() -> None:
        number, moved = next(count), list[str]()
        first, second = map(random.choice, random.sample(clients, 2))
        await first.put(job := f"spool/{number}")
        steps = [partial(take, first, job, f"taken/{number}a", moved), partial(take, second, job, random.choice([f"taken/{number}b", None]), moved)]
        are_sure = await asyncio.gather(*map(world.loops.attempt, steps))
        for path in filter(None, moved):
            if await second.exists(path):
                await first.remove(path)
            elif len(moved) == 1 and all(are_sure):
                world.wrong("renamed file lost", f"{second}: {path}")

    world.loop(race, MEDIUM)


async def streams(world: World) -> None:
    """One client opens a named stream and does not share deletion. Another deletes its file, then or at the same moment (MS-FSA 2.1.5.1.2.1)."""
    holder, count = world.smb("stream holder", 0), itertools.count()
    deleters: list[Client] = [world.smb("deleter", 1), world.nfs("deleter", 2)]
    await world.make_folders("streams")

    async def race() -> None:
        path, deleter, is_tried, is_deleted = f"streams/{next(count)}", random.choice(deleters), asyncio.Event(), False
        await (await holder.create(f"{path}:notes", MAY_WRITE, NEW)).close()

        async def delete() -> bool:
            with allowing(*IN_USE):
                await deleter.remove(path)
                return True
            return False

        async def delete_soon() -> None:
            nonlocal is_deleted
            await (is_tried.wait() if random.random() < 0.5 else asyncio.sleep(0))
            is_deleted = await delete()

        deletion = world.loops.begin(delete_soon)
        try:
            with allowing(*MISSING, "SHARING_VIOLATION", "DELETE_PENDING"):
                async with await holder.create(f"{path}:notes", MAY_WRITE, share=SHARE_DATA) as stream:
                    is_tried.set()
                    if await deletion and is_deleted:
                        # The lock goes through the table, so it proves that the open has lasted.
                        await stream.lock()
                        world.wrong(rules.STREAM_DELETED, f"{deleter} has deleted {path}")
        finally:
            is_tried.set()
        if await deletion and not is_deleted:
            await delete()

    world.loop(race, MEDIUM)
