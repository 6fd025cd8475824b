"""Checks that an NFS client can repeat a request whose answer was lost in a failover. The table has the effect of the first try by then."""

import asyncio
import itertools

from harness.host import equal
from harness.machines import NODES
from harness.runner import Checks

from history.events import History, Wrong
from history.lab import HOSTS, POOL, STORAGES, Lab
from history.nfs import Nfs
from history.nfs_wire import Reader
from history.smb import Smb

SHARE = "plain"


class Repeating(Nfs):
    """Ignores the first answer to each OPEN and LOCK, and asks again after its address has moved."""

    def __init__(self, lab: Lab) -> None:
        super().__init__("repeater", SHARE, POOL[0])
        self.lab, self.nodes = lab, itertools.cycle(NODES)
        lab.move(self.host, next(self.nodes))

    async def ask(self, request: str, path: str, *operations: bytes) -> Reader:
        if request in ("open", "lock"):
            await super().ask(request, path, *operations)
            await asyncio.to_thread(self.lab.move, self.host, next(self.nodes))
            self.reset()
        return await super().ask(request, path, *operations)


async def repeat_all(client: Repeating) -> None:
    history = History()
    other = Smb("other", SHARE, HOSTS[:1], history)
    for number, (new, alone) in enumerate(itertools.product((False, True), repeat=2)):
        path = f"file{number}"
        if not new:
            await other.put(path)
        async with await client.open(path, write=True, new=new, alone=alone) as file:
            await file.lock()
            await file.write(0, b"text")
        async with await other.open(path, write=True, alone=True) as file:
            await file.lock()
            equal(await file.read(0, 4), b"text")
    equal(history.of(Wrong), [])


def check() -> None:
    with Lab(STORAGES["local"]) as lab:
        lab.serve([SHARE])
        asyncio.run(repeat_all(Repeating(lab)))


def checks() -> Checks:
    yield "an NFS client repeats its requests on the next node, and leaves nothing open", check
