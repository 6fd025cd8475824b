"""Checks that an NFS client can repeat a request whose answer was lost in a failover. The table has the effect of the first try by then."""

import asyncio
import itertools
import re
from collections.abc import Awaitable

from harness.host import equal
from harness.machines import NODES
from harness.runner import Checks

from history.client import Refused
from history.events import History, Wrong
from history.lab import HOSTS, POOL, STORAGES, Lab
from history.nfs import Nfs
from history.nfs_wire import Reader
from history.smb import Smb

SHARE = "plain"


class Repeating(Nfs):
    """Ignores the first answer to each request in `repeated`, and asks again after its address has moved."""

    def __init__(self, lab: Lab) -> None:
        super().__init__("repeater", SHARE, POOL[0])
        self.lab, self.nodes = lab, itertools.cycle(NODES)
        self.repeated, self.renews_verifiers = ["open", "lock"], False
        lab.move(self.host, next(self.nodes))

    async def ask(self, request: str, path: str, *operations: bytes) -> Reader:
        if request in self.repeated:
            await super().ask(request, path, *operations)
            await asyncio.to_thread(self.lab.move, self.host, next(self.nodes))
            self.reset()
            if request == "open" and self.renews_verifiers:
                # Linux chooses another verifier for the second try of an exclusive creation.
                operations = tuple(re.sub(rb"(?s)(?<=\0\0\0\x01\0\0\0\x03).{8}(?=\0{12})", b"verifier", one) for one in operations)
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


async def refusal(change: Awaitable[object]) -> str:
    try:
        await change
    except Refused as refused:
        return refused.status
    return "OK"


async def repeat_changes_of_names(client: Repeating) -> None:
    client.repeated, client.renews_verifiers = ["open", "make folder", "link", "rename", "remove"], True
    await client.make_folder("folder")
    await client.put("folder/first", b"text")
    await client.link("folder/first", "folder/second")
    await client.rename("folder/second", "folder/third")
    await client.remove("folder/first")
    client.repeated = []
    equal((await client.listing("folder"), await client.get("folder/third")), (["third"], b"text"))
    # The client has shown that it has the replies, so the same requests are new ones now, even at the next node.
    await asyncio.to_thread(client.lab.move, client.host, next(client.nodes))
    client.reset()
    changes = (client.make_folder("folder"), client.rename("folder/second", "folder/third"), client.remove("folder/first"))
    equal([await refusal(change) for change in changes], ["EXIST", "NOENT", "NOENT"])


async def repeat_both(client: Repeating) -> None:
    await repeat_all(client)
    await repeat_changes_of_names(client)


def check() -> None:
    with Lab(STORAGES["local"]) as lab:
        lab.serve([SHARE])
        asyncio.run(repeat_both(Repeating(lab)))


def checks() -> Checks:
    yield "an NFS client repeats its requests on the next node, and leaves nothing open", check
