"""Editors write a new file and rename it over a document. A reader never misses the name, and nobody replaces a file that an SMB client has open."""

import asyncio
import contextlib
import itertools
import random
from collections.abc import Iterator
from functools import partial

from history import rules
from history.client import IN_USE, MISSING, TAKEN, Client, Refused, allowing
from history.events import KeptOpen, now
from history.loops import LONG, MEDIUM, SHORT, Pause
from history.smb import Smb
from history.smb_wire import SHARE_ALL, SHARE_READ, H, R
from history.world import SLOT, World, packed, unpacked

TRIES = 5


@contextlib.contextmanager
def expecting_the_name(world: World) -> Iterator[None]:
    """Any NFS server can answer STALE for a file that another client has replaced."""
    try:
        with allowing(*IN_USE, "STALE"):
            yield
    except Refused as refusal:
        if refusal.status in TAKEN:
            world.wrong(rules.SAVE_REFUSED, refusal)
        elif refusal.status in (*MISSING, "DELETE_PENDING"):
            world.wrong(rules.DOCUMENT_MISSING, refusal)
        else:
            raise


async def document(world: World, path: str, editor: Client, pause: Pause) -> None:
    """A document with one editor, whose versions count up."""
    key, count, rival = world.key("save", path), itertools.count(1), world.smb("reader", random.randrange(3))
    took, editor.owns_names = 0.02, True
    await world.make_file(path, packed(0))

    async def probe(reader: Client) -> None:
        begun = now()
        with expecting_the_name(world):
            async with await reader.open(path) as file:
                world.saw(reader, key, begun, unpacked(await file.read(0, SLOT)))

    async def open_meanwhile(reader: Smb, renamed: asyncio.Event) -> None:
        """Opens the document at some moment of the rename, and keeps it open until that has its answer."""
        await asyncio.sleep(random.uniform(0, took))
        begun = now()
        with expecting_the_name(world):
            async with await reader.create(path, share=random.choice([SHARE_READ, SHARE_ALL]), lease=random.choice([0, R | H])) as file:
                world.saw(reader, key, begun, value := unpacked(await file.read(0, SLOT)))
                await renamed.wait()
                sent = now()
                await file.read(0, SLOT)
                world.history.add(KeptOpen(key, value, str(reader), at=sent))

    poke = world.observe(probe, LONG)

    async def save() -> None:
        nonlocal took
        value, renamed = next(count), asyncio.Event()
        await editor.put(draft := f"{path}.{value}", packed(value))
        world.loops.begin(partial(open_meanwhile, rival, renamed))
        for _ in range(TRIES):
            begun = now()
            try:
                with expecting_the_name(world), world.writing(editor, (key, value)):
                    await editor.rename(draft, path)
                    took = min((took + now() - begun) / 2, 1)
                    return poke()
            finally:
                renamed.set()
            await asyncio.sleep(0.05)
        await editor.remove(draft)

    world.loop(save, pause)


async def contested(world: World, path: str) -> None:
    """Two editors save at the same moment, while a third client reads."""
    editors: list[Client] = [world.nfs("editor", 0), world.nfs("editor", 1), world.smb("editor", 2)]
    count, reader = itertools.count(), world.nfs("reader", 2)
    await world.make_file(path, packed(0))

    async def rename(editor: Client, draft: str) -> None:
        with expecting_the_name(world):
            return await editor.rename(draft, path)
        with allowing(*MISSING):
            await editor.remove(draft)

    async def read() -> None:
        for _ in range(3):
            with expecting_the_name(world):
                if await reader.get(path) != packed(0):
                    world.wrong("document incomplete during a save", f"{reader}: {path}")

    async def save_together() -> None:
        drafts = {editor: f"{path}.{next(count)}" for editor in random.sample(editors, 2)}
        for editor, draft in drafts.items():
            await editor.put(draft, packed(0))
        await asyncio.gather(world.loops.attempt(read), *(world.loops.attempt(partial(rename, *pair)) for pair in drafts.items()))

    world.loop(save_together, SHORT)


async def saves(world: World) -> None:
    await world.make_folders("docs", "docs/quiet", "docs/contested")
    await document(world, "docs/smb", world.smb("editor", 0), MEDIUM)
    await document(world, "docs/nfs", world.nfs("editor", 1), MEDIUM)
    await document(world, "docs/quiet/rare", world.smb("editor", 2), LONG)
    await contested(world, "docs/contested/file")
