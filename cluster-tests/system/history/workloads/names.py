"""Each owner makes, moves and deletes a file among three names. Others look the names up and list the folders. No name may be lost or doubled."""

import asyncio
import contextlib
import itertools
import random
from collections.abc import Callable, Iterator
from functools import partial

from harness.host import PATIENCE

from history.client import MISSING, TAKEN, Client, Refused, Unknown, allowing
from history.events import now
from history.loops import LONG, MEDIUM, Pause
from history.smb import Smb
from history.world import World


class Round:
    """Three names, and the number of changes of each. An odd number means that the name is there."""

    def __init__(self, paths: list[str]) -> None:
        self.versions = dict.fromkeys(paths, 0)
        # The name that the file has. After a change without a sure outcome there are two, and the empty one stands for none.
        self.possible = [""]
        # SMB clients look a name up by opening it, which delays a deletion. In the other rounds they only list the folder.
        self.is_opened = random.random() < 0.5


class Owner:
    def __init__(self, world: World, client: Client, stems: list[str]) -> None:
        self.world, self.client, self.stems = world, client, stems
        client.owns_names = True
        self.rounds: list[Round] = []
        self.begin()

    def begin(self) -> None:
        self.rounds.append(Round([f"{stem}-{len(self.rounds)}" for stem in self.stems]))

    @contextlib.contextmanager
    def moving(self, own: Round, old: str, new: str) -> Iterator[None]:
        paths, own.possible = [path for path in (old, new) if path], [old, new]
        with self.world.writing(self.client, *((self.world.key("name", path), own.versions[path] + 1) for path in paths), creates=not old):
            yield
        own.possible = [new]
        for path in paths:
            own.versions[path] += 1

    async def until_gone(self, path: str) -> None:
        """A file goes with its last open. Answered closes do not prove that end: a node may answer one before the table has it, and then be lost."""
        deadline = now() + PATIENCE
        while now() < deadline:
            with allowing("DELETE_PENDING"):
                if not await self.client.exists(path):
                    return
            await asyncio.sleep(0.05)
        self.world.wrong("deleted name stays", f"{self.client}: {path}")
        raise Unknown

    async def change(self, own: Round) -> None:
        (old,) = own.possible
        new = "" if old and random.random() < 0.4 else random.choice([path for path in own.versions if path != old])
        with self.moving(own, old, new):
            if not old:
                await self.client.put(new)
            elif new:
                await self.client.rename(old, new)
            else:
                await self.client.remove(old)
                if own.is_opened and isinstance(self.client, Smb):
                    await self.until_gone(old)
        if not new and random.random() < 0.3:
            self.begin()

    async def step(self, poke: Callable[[], None]) -> None:
        for _ in range(random.choice([1, 1, 3])):
            try:
                await self.change(self.rounds[-1])
            except (Unknown, Refused) as error:
                self.begin()
                if isinstance(error, Refused) and error.status in (*MISSING, *TAKEN):
                    return self.world.wrong(f"owner's name {'lost' if error.status in MISSING else 'still there'}", error)
                raise
            poke()


async def area(world: World, folders: list[str], clients: list[Client], pause: Pause) -> None:
    await world.make_folders(*folders)
    places = list(zip((folders[0], *folders), "abc", strict=True))
    owners = [Owner(world, client, [f"{folder}/{letter}{number}" for folder, letter in places]) for number, client in enumerate(clients)]

    async def look_up(client: Client, own: Round) -> None:
        for path in own.versions:
            begun = now()
            with allowing("DELETE_PENDING"):
                if isinstance(client, Smb) and random.random() < 0.5:
                    is_there = False
                    with allowing(*MISSING):
                        async with await client.open(random.choice([path, path.upper()])):
                            is_there = True
                else:
                    is_there = await client.exists(path)
                world.saw(client, world.key("name", path), begun, is_there)

    async def listed(client: Client, folder: str) -> list[str]:
        paths = [f"{folder}/{name}" for name in await client.listing(folder)]
        if len(set(paths)) < len(paths):
            world.wrong("name listed twice", f"{client}: {paths}")
        return paths

    async def probe(client: Client) -> None:
        own = random.choice(owners).rounds[-1]
        if random.random() < 0.6 and (own.is_opened or not isinstance(client, Smb)):
            return await look_up(client, own)
        folder, begun, paths = random.choice(folders), now(), [path for owner in owners for path in owner.rounds[-1].versions]
        there = await listed(client, folder)
        for path in paths:
            if path.rpartition("/")[0] == folder:
                world.saw(client, world.key("name", path), begun, path in there)

    async def count_names(client: Client) -> None:
        """A change happens whole or not at all, even if its client has had no answer."""
        there = {path for folder in folders for path in await listed(client, folder)}
        for own in itertools.chain.from_iterable(owner.rounds for owner in owners):
            found = sorted(there & set(own.versions)) or [""]
            if len(found) > 1 or found[0] not in own.possible:
                world.wrong("name lost or doubled", f"{client} finds {found}, and expects one of {own.possible}")

    poke = world.observe(probe, MEDIUM)
    for owner in owners:
        world.loop(partial(owner.step, poke), pause)
    world.endings += [partial(count_names, client) for client in world.watchers]


async def names(world: World) -> None:
    await area(world, ["hot", "hot2"], [world.smb("owner", 0), world.nfs("owner", 1), world.smb("owner", 2)], MEDIUM)
    await area(world, ["calm", "calm2"], [world.smb("owner", 2) if random.random() < 0.5 else world.nfs("owner", 2)], LONG)
