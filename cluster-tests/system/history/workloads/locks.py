"""Clients append to one file under a byte-range lock, and to another under an open that shares nothing. No two may hold either at once."""

import asyncio
import itertools
import random
from functools import partial

from history.client import IN_USE, LOCKED, Client, File, Refused, allowing
from history.events import Append, Final, Hold, now
from history.loops import MEDIUM, Step
from history.world import World

RECORD = 32
LOCKED_LOG, ALONE_LOG = "logs/locked", "logs/alone"


async def appends(world: World) -> None:
    count = itertools.count()

    async def append(client: Client, file: File, key: str, release: Step) -> None:
        hold, record = world.history.add(Hold(key, str(client))), f"record {next(count)}"
        size = await file.length()
        # The holder dawdles before a fault, so that its lock has to outlast a node.
        await asyncio.sleep(0.7 if world.loops.rushes else random.choice([0, 0, 0.05]))
        sent = now()
        await file.write(size, record.ljust(RECORD).encode())
        hold.until = sent
        world.history.add(Append(key, size // RECORD, record))
        sent = now()
        await release()
        hold.until = sent

    async def under_lock(client: Client, persistent: bool) -> None:
        async with await client.open(LOCKED_LOG, write=True, persistent=persistent) as file:
            for _ in range(3):
                try:
                    await file.lock(wait=random.random() < 0.5)
                    await append(client, file, world.key("lock", LOCKED_LOG), file.unlock)
                except Refused as refusal:
                    if refusal.request == "unlock":
                        return world.wrong("lock lost", refusal)
                    if refusal.status not in LOCKED:
                        raise

    async def alone(client: Client, persistent: bool) -> None:
        with allowing(*IN_USE):
            async with await client.open(ALONE_LOG, write=True, alone=True, persistent=persistent) as file:
                await append(client, file, world.key("share mode", ALONE_LOG), file.close)

    async def read_all(client: Client, kind: str, path: str) -> None:
        data = await client.get(path)
        world.history.add(Final(world.key(kind, path), [data[at : at + RECORD].decode().strip() for at in range(0, len(data), RECORD)]))

    await world.make_folders("logs")
    for kind, path, step in (("lock", LOCKED_LOG, under_lock), ("share mode", ALONE_LOG, alone)):
        await world.make_file(path, b" " * RECORD)
        world.loop(partial(step, world.smb("appender", 0), world.is_available), MEDIUM)
        world.loop(partial(step, world.smb("appender", 1), False), MEDIUM)
        world.loop(partial(step, world.nfs("appender", 2), True), MEDIUM)
        world.endings += [partial(read_all, client, kind, path) for client in world.smb_watchers]
