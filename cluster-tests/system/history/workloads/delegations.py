"""NFS clients that cache a file under a delegation, and that use the operations of NFS 4.2."""

import asyncio
import itertools
import random

from harness.options import OPTIONS

from history import nfs_wire as wire
from history.client import Client
from history.events import Write, now
from history.loops import LONG, MEDIUM, SHORT
from history.nfs import Nfs
from history.nfs_wire import hyper, opaque, operation, words
from history.world import SLOT, World, packed, unpacked

COPY, GETXATTR, SETXATTR = 60, 72, 73


async def delegations(world: World) -> None:
    """A holder reads or writes its own cache until the recall. A rival comes in between. The table disputes a file after a recall, so each is new."""
    holder, rivals, numbers, granted = world.nfs("holder", 0), [world.smb("rival", 1), world.nfs("rival", 2)], itertools.count(), list[str]()
    holder.takes_callbacks = True

    async def hold(path: str, key: str, writes: bool, opened: asyncio.Event) -> None:
        async with await holder.open(path, write=writes) as file:
            cached = unpacked(await file.read(0, SLOT))
        opened.set()
        if not file.delegation:
            return
        granted.append(path)
        dirty, end = list[Write](), now() + 10
        while not holder.delegations[file.delegation] and now() < end:
            if writes:
                dirty.append(world.history.add(Write(key, cached := cached + 1, str(holder))))
            else:
                world.saw(holder, key, now(), cached)
            await asyncio.sleep(0.1)
            # It renews its lease, and so finds its next node.
            await holder.ask("renew", path)
        if dirty:
            file.stateid, repeats = file.delegation, holder.repeats
            await file.write(0, packed(cached))
            for write in dirty:
                write.end, write.repeated = write.at, holder.repeats != repeats
        await file.return_delegation()

    async def disturb(rival: Client, path: str, key: str, writes: bool, opened: asyncio.Event) -> None:
        await opened.wait()
        # The rival dawdles before a fault, so that the delegation has to outlast a node.
        await asyncio.sleep(2 if world.loops.rushes else random.choice([0, 0.3]))
        begun = now()
        async with await rival.open(path, write=writes) as file:
            if not writes:
                return world.saw(rival, key, begun, unpacked(await file.read(0, SLOT)))
            with world.writing(rival, (key, 1)):
                await file.write(0, packed(1))

    async def contend() -> None:
        path, writes, opened = f"delegated/{next(numbers)}", random.random() < 0.5, asyncio.Event()
        await holder.put(path, packed(0))
        key = world.key("cached", path)
        holding = asyncio.ensure_future(hold(path, key, writes, opened))
        holding.add_done_callback(lambda _: opened.set())
        try:
            await disturb(random.choice(rivals), path, key, not writes, opened)
        finally:
            await holding

    async def some_were_granted() -> None:
        if bool(granted) == (world.share == "early") and not OPTIONS.old:
            world.wrong("delegations", f"the share {world.share} has given {len(granted)}")

    await world.make_folders("delegated")
    world.loop(contend, SHORT)
    world.endings.append(some_were_granted)


async def minor_version_2(world: World) -> None:
    """One client sets an extended attribute, and copies values into a file on the server. Others read both."""
    if OPTIONS.old:
        return
    path, count, clients = "modern/target", itertools.count(1), [world.nfs("modern", place) for place in range(3)]
    data, attribute = world.key("data", path), world.key("data", f"{path}#xattr")

    async def on_target(client: Nfs, request: str, number: int, *arguments: bytes) -> wire.Reader:
        folder, name = await client.place(path)
        return (await client.ask(request, path, folder, operation(wire.LOOKUP, name), operation(number, *arguments))).result(number)

    async def set_attribute(value: int) -> None:
        await on_target(clients[0], "set", SETXATTR, words(0), opaque("value"), opaque(packed(value)))

    async def change() -> None:
        client, value = clients[0], next(count)
        async with await client.open("modern/source", write=True) as source, await client.open(path, write=True) as target:
            await source.write(0, packed(value))
            copy = operation(COPY, source.stateid, target.stateid, hyper(0), hyper(0), hyper(SLOT), words(1, 1, 0))
            with world.writing(client, (data, value)):
                await client.ask("write", path, source.put, operation(wire.SAVEFH), target.put, copy)
        with world.writing(client, (attribute, value)):
            await set_attribute(value)

    async def probe(client: Client) -> None:
        begun = now()
        world.saw(client, data, begun, unpacked(await client.get(path)))
        if isinstance(client, Nfs):
            world.saw(client, attribute, begun, unpacked((await on_target(client, "query", GETXATTR, opaque("value"))).opaque()))

    for client in clients:
        client.minor_version = 2
    await world.make_folders("modern")
    await world.make_file("modern/source", packed(0))
    await world.make_file(path, packed(0))
    await set_attribute(0)
    world.loop(change, MEDIUM)
    world.observe(probe, LONG, [*clients[1:], world.smb_watchers[1]])
