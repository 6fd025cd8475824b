"""A node answers some closes, renames and deletions with fewer log entries, and no client of another node can tell."""

import asyncio
import itertools
import json
import os
import struct
import time
from collections.abc import Awaitable, Callable
from functools import partial

from harness import mounts
from harness.host import PATIENCE, equal, folder, start, until
from harness.nodes import Nodes
from harness.options import OPTIONS, require_known
from harness.runner import Checks, spoken
from history import smb_wire as wire

# How often a race is tried.
TRIES = 30
WRITE_ATTRIBUTES = 0x100


class Client:
    def __init__(self) -> None:
        self.breaks: asyncio.Queue[bytes] = asyncio.Queue()
        self.connection = wire.Connection(self.breaks.put_nowait)

    async def open(self, name: str, modes: tuple[int, int, int, int], lease: int = 0) -> bytes:
        """An open with a lease is durable too."""
        contexts = {b"DH2Q": bytes(16) + os.urandom(16), b"RqLs": struct.pack("<16sI32x", os.urandom(16), lease)} if lease else {}
        status, answer = await self.connection.ask(wire.CREATE, wire.create_request(name, modes, contexts), PATIENCE)
        equal(status, "OK")
        return answer[128:144]

    async def close(self, file: bytes) -> None:
        equal((await self.connection.ask(wire.CLOSE, struct.pack("<HHI", 24, 0, 0) + file, PATIENCE))[0], "OK")

    async def write(self, file: bytes) -> None:
        equal((await self.connection.ask(wire.WRITE, struct.pack("<HHIQ", 49, 112, 4, 0) + file + bytes(16) + b"text", PATIENCE))[0], "OK")

    async def set(self, file: bytes, info_class: int, data: bytes) -> None:
        equal((await self.connection.ask(wire.SET, struct.pack("<HBBIHHI", 33, 1, info_class, len(data), 96, 0, 0) + file + data, PATIENCE))[0], "OK")

    async def resize(self, file: bytes) -> None:
        await self.set(file, 20, struct.pack("<Q", 4))

    async def set_time(self, file: bytes) -> None:
        await self.set(file, 4, struct.pack("<16xQ16x", 1 << 57))

    async def save(self, name: str) -> None:
        """Explorer copies a file with these requests."""
        file = await self.open(name, (wire.MAY_WRITE | WRITE_ATTRIBUTES, 0, wire.OPEN_OR_NEW, 0), wire.R | wire.H | wire.W)
        for step in (self.resize, self.write, self.set_time):
            await step(file)
        await self.close(file)

    async def change_name(self, old: str, new: str | None = None) -> str:
        return await self.connection.change_name(old, new, PATIENCE)

    async def look(self, name: str) -> str:
        status, answer = await self.connection.ask(wire.CREATE, wire.create_request(name, (wire.MAY_LOOK, wire.SHARE_ALL, wire.OPEN, 0), {}), PATIENCE)
        if status == "OK":
            await self.close(answer[128:144])
        return status


async def each_takes_one_entry(nodes: Nodes, own: Client, _: Client) -> None:
    def entries() -> int:
        return int(max(member["applied_index"] or 0 for member in json.loads(nodes.ask("status", "-o", "json"))["members"]))

    steps: list[Callable[[int], Awaitable[object]]] = [
        lambda number: own.save(f"a{number}"),
        lambda number: own.change_name(f"a{number}", f"b{number}"),
        lambda number: own.change_name(f"b{number}"),
    ]
    # On a busy machine a deferred request leaves before the next one, so the best round counts. Without the shortcut, each step takes two or more.
    deadline, least = time.monotonic() + PATIENCE, [2.0] * len(steps)
    while max(least) >= 2:
        assert time.monotonic() < deadline, f"entries for a save, a rename and a deletion: {least}"
        for index, step in enumerate(steps):
            before = entries()
            for number in range(TRIES):
                assert await step(number) in (None, "OK")
            least[index] = min(least[index], (entries() - before) / TRIES)


async def a_closed_durable_open_is_in_nobodys_way(_: Nodes, own: Client, other: Client) -> None:
    for number in range(TRIES):
        await own.save(f"file{number}")
        await other.close(await other.open(f"file{number}", (wire.MAY_WRITE, 0, wire.OPEN, 0)))
    assert own.breaks.empty(), "a client was asked to give up a lease that it has closed"


async def a_written_close_breaks_the_lease_on_its_folder(_: Nodes, own: Client, other: Client) -> None:
    await own.close(await own.open("leased", (wire.MAY_LOOK, wire.SHARE_ALL, wire.NEW, wire.FOLDER)))
    for _try in range(5):
        await own.save("leased/file")
        file = await own.open("leased/file", (wire.MAY_WRITE, 0, wire.OPEN, 0), wire.R | wire.H | wire.W)
        listing = await other.open("leased", (wire.MAY_READ, wire.SHARE_ALL, wire.OPEN, wire.FOLDER), wire.R)
        await own.write(file)
        await own.close(file)
        await asyncio.wait_for(other.breaks.get(), PATIENCE)
        await other.close(listing)


async def a_new_size_or_time_breaks_the_lease_on_its_folder_at_once(_: Nodes, own: Client, other: Client) -> None:
    await own.close(await own.open("listed", (wire.MAY_LOOK, wire.SHARE_ALL, wire.NEW, wire.FOLDER)))
    for lister, step in itertools.product((own, other), (own.resize, own.set_time)):
        await own.save("listed/file")
        file = await own.open("listed/file", (wire.MAY_WRITE | WRITE_ATTRIBUTES, 0, wire.OPEN, 0), wire.R | wire.H | wire.W)
        listing = await lister.open("listed", (wire.MAY_READ, wire.SHARE_ALL, wire.OPEN, wire.FOLDER), wire.R)
        await step(file)
        await asyncio.wait_for(lister.breaks.get(), PATIENCE)
        await lister.close(listing)
        await own.close(file)


async def a_compound_respects_the_opens_of_others(_: Nodes, own: Client, other: Client) -> None:
    for number in range(TRIES):
        name, source = f"held{number}", f"source{number}"
        for new in (name, source):
            await own.save(new)
        held = await other.open(name, (wire.MAY_READ, wire.SHARE_DATA, wire.OPEN, 0))
        equal(await own.change_name(name, None if number % 2 else "moved"), "SHARING_VIOLATION")
        equal(await own.change_name(source, name), "ACCESS_DENIED")
        await other.close(held)
        held = await other.open(name, (wire.MAY_READ, wire.SHARE_ALL, wire.OPEN, 0))
        equal([await own.change_name(name), await own.look(name)], ["OK", "DELETE_PENDING"])
        await other.close(held)
        equal([await own.look(name), await own.change_name(source, name), await other.look(source)], ["NAME_NOT_FOUND", "OK", "NAME_NOT_FOUND"])
        equal([await other.look(name), await own.change_name(name), await other.look(name)], ["OK", "OK", "NAME_NOT_FOUND"])


async def a_watch_costs_no_call_while_nothing_changes(nodes: Nodes, own: Client, other: Client) -> None:
    root = await other.open("", (wire.MAY_READ, wire.SHARE_ALL, wire.OPEN, wire.FOLDER))
    watch = asyncio.ensure_future(other.connection.ask(wire.NOTIFY, struct.pack("<HHI16sI4x", 32, 0, 4096, root, 1), 2 * PATIENCE))
    await other.look("")
    trace = folder("trace") / "calls"

    def is_quiet() -> bool:
        trace.write_text("")
        pids = [f"--attach={process.pid}" for process in nodes.running.values()]
        start(trace, "timeout", "1.5", "strace", "--follow-forks", "--decode-fds=path", "--trace=%desc", *pids).wait()
        return "attached" in trace.read_text(errors="replace") and "/journal" not in trace.read_text(errors="replace")

    until("no node reads a journal", is_quiet)
    await own.save("news")
    status, answer = await watch
    while wire.wide("news") not in answer:
        # The watch has heard of an earlier check's file.
        status, answer = await other.connection.ask(wire.NOTIFY, struct.pack("<HHI16sI4x", 32, 0, 4096, root, 1), PATIENCE)
    equal(status, "OK")


async def a_node_dies_after_a_durable_close(nodes: Nodes, own: Client, other: Client) -> None:
    for _try in range(5):
        await own.save("last")
    nodes.kill(0)
    await other.close(await other.open("last", (wire.MAY_WRITE, 0, wire.OPEN, 0)))
    equal([await other.change_name("last"), await other.look("last")], ["OK", "NAME_NOT_FOUND"])


CHECKS = (
    each_takes_one_entry,
    a_closed_durable_open_is_in_nobodys_way,
    a_written_close_breaks_the_lease_on_its_folder,
    a_new_size_or_time_breaks_the_lease_on_its_folder_at_once,
    a_compound_respects_the_opens_of_others,
    a_watch_costs_no_call_while_nothing_changes,
    a_node_dies_after_a_durable_close,
)


def with_clients(nodes: Nodes, check: Callable[[Nodes, Client, Client], Awaitable[None]]) -> None:
    async def run() -> None:
        clients = [Client(), Client()]
        for client, host in zip(clients, nodes.hosts, strict=False):
            await client.connection.connect(host, 445)
            await client.connection.log_on(os.urandom(16), "alice", 0)
            await client.connection.connect_tree("share")
        await check(nodes, *clients)
        for client in clients:
            client.connection.end()

    asyncio.run(run())


def validate() -> None:
    require_known("--storage", OPTIONS.storage, mounts.KINDS)


def checks() -> Checks:
    for kind in OPTIONS.storage:
        points = mounts.KINDS[kind]()
        (points[0] / "shortcuts").mkdir()
        with Nodes([point / "shortcuts" for point in points]) as nodes:
            until("all nodes serve the share", lambda: all(nodes.share(node)["served"] for node in nodes.running))
            for check in CHECKS:
                yield f"{spoken(check.__name__)}, on {kind}", partial(with_clients, nodes, check)
