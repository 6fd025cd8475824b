"""An NFS client that behaves like a hard mount of Linux: it keeps its address, makes a new session when that moves, and repeats its requests."""

import asyncio
import contextlib
import itertools
import os
from dataclasses import dataclass, field

from harness.options import OPTIONS

from history import nfs_wire as wire
from history.client import Client, File, Refused, Unknown, allowing
from history.nfs_wire import Connection, Reader, hyper, opaque, operation, words

SLOTS, PATIENCE = 16, 15
# share_access and share_deny, nfs_ftype4, createmode4, stable_how4 and nfs_lock_type4.
READS, BOTH, DIRECTORY, EXCLUSIVE4_1, FILE_SYNC, WRITE_LOCK = 1, 3, 2, 3, 2, 2
# A bitmap4 with the size, and a fattr4 without attributes.
SIZE, NO_ATTRIBUTES = words(1, 1 << 4), words(0, 0)
# The next node lacks the replies of a lost one, so a repeated request can fail because it has worked. Clients ignore these errors.
FAILS_IF_DONE = {"close": "BAD_STATEID", "unlock": "BAD_STATEID", "return": "BAD_STATEID"}
# Below rule level 18 that holds for changes of names too.
FAILED_IF_DONE = {"make folder": "EXIST", "link": "EXIST", "rename": "NOENT", "remove": "NOENT", "open": "EXIST"}
# The flags of SEQUENCE that say that the back channel is down, and that the server has revoked something.
PATH_DOWN, REVOKED = 0x201, 0x78


@dataclass
class Session:
    id: bytes
    # The sequence number of the next request in each slot.
    numbers: list[int] = field(default_factory=lambda: [1] * SLOTS)


def latest(stateid: bytes) -> bytes:
    """The sequence number 0 stands for the latest (RFC 8881, 8.2.2)."""
    return words(0) + stateid[4:]


class Nfs(Client):
    def __init__(self, name: str, share: str, host: str) -> None:
        super().__init__(name, share, host)
        self.verifier, self.id, self.creations = os.urandom(8), b"", 0
        self.connection: Connection | None = None
        self.session: Session | None = None
        self.connecting, self.owners = asyncio.Lock(), itertools.count()
        self.folders: dict[str, bytes] = {}
        self.minor_version, self.takes_callbacks = 1, False
        # Its delegations. Each is true once the server has recalled it.
        self.delegations: dict[bytes, bool] = {}
        # Linux takes the lowest free slot.
        self.slots: asyncio.Queue[int] = asyncio.PriorityQueue()
        for slot in range(SLOTS):
            self.slots.put_nowait(slot)

    def reset(self) -> None:
        if self.connection:
            self.connection.end()

    def recalled(self, stateid: bytes) -> bool:
        if stateid in self.delegations:
            self.delegations[stateid] = True
        return stateid in self.delegations

    async def make_session(self, connection: Connection) -> Session:
        """The client first tries the id that it has, under which the next node finds its opens and locks."""
        if not self.id:
            owner = self.verifier + opaque(f"{self.name} {self.verifier.hex()}")
            status, reply = await connection.compound([operation(wire.EXCHANGE_ID, owner, words(0x10000, 0, 0))], PATIENCE)
            if status != "OK":
                raise Unknown(status)
            self.id, self.creations = reply.result(wire.EXCHANGE_ID).take(8), reply.word()
        channel = words(0, 1 << 20, 1 << 20, 8192, 16, SLOTS, 0)
        create = operation(wire.CREATE_SESSION, self.id, words(self.creations, 2 * self.takes_callbacks), channel * 2, words(0x40000000, 1, 0))
        status, reply = await connection.compound([create], PATIENCE)
        if status in ("STALE_CLIENTID", "SEQ_MISORDERED"):
            self.id = b""
        if status != "OK":
            raise Unknown(status)
        self.creations += 1
        session = Session(reply.result(wire.CREATE_SESSION).take(16))
        # If the client has said this before, the server refuses it, which does no harm.
        await self.in_sequence(connection, session, 0, [operation(wire.RECLAIM_COMPLETE, words(0))])
        return session

    async def connected(self) -> tuple[Connection, Session]:
        async with self.connecting:
            while not (self.connection and self.connection.alive and self.session):
                try:
                    if not (self.connection and self.connection.alive):
                        await (connection := Connection(self.minor_version, self.recalled)).connect(self.host, 2049)
                        self.connection = connection
                    self.session = self.session or await self.make_session(self.connection)
                except Unknown:
                    await asyncio.sleep(0.2)
            return self.connection, self.session

    async def in_sequence(self, connection: Connection, session: Session, slot: int, operations: list[bytes]) -> tuple[str, Reader]:
        """Raises `Unknown` unless the server has run the operations, or has their reply from an earlier try."""
        sequence = operation(wire.SEQUENCE, session.id, words(session.numbers[slot], slot, SLOTS - 1, 0))
        status, reply = await connection.compound([sequence, *operations], PATIENCE)
        reply.word()
        if (own := reply.status()) == "BADSESSION" and self.session is session:
            self.session = None
        if own in ("BADSESSION", "DELAY"):
            raise Unknown(own)
        if own == "OK":
            session.numbers[slot] += 1
            flags = int.from_bytes(reply.take(36)[32:])
            assert not flags & REVOKED, f"{self} has lost a delegation or an open"
            if flags & PATH_DOWN:
                with contextlib.suppress(Unknown):
                    await connection.compound([operation(wire.BIND_CONN_TO_SESSION, session.id, words(3, 0))], PATIENCE)
        return status, reply

    async def ask(self, request: str, path: str, *operations: bytes) -> Reader:
        slot, is_repeated = await self.slots.get(), False
        try:
            while True:
                with contextlib.suppress(Unknown):
                    status, reply = await self.in_sequence(*await self.connected(), slot, list(operations))
                    if status not in ("DELAY", "GRACE", "RETRY_UNCACHED_REP"):
                        break
                is_repeated, self.repeats = True, self.repeats + 1
                await asyncio.sleep(0.1)
        finally:
            self.slots.put_nowait(slot)
        if is_repeated and status == (FAILS_IF_DONE | (FAILED_IF_DONE if OPTIONS.old else {})).get(request):
            raise Unknown(status)
        if is_repeated and (request, status) == ("open", "ACCESS"):
            # The ACL may have changed after the first try had succeeded. That open stays (docs/nfs.md).
            self.unclosable.add(path)
        if status != "OK":
            raise Refused(self, request, path, status, is_repeated)
        return reply

    async def enter(self, folder: str) -> bytes:
        """The PUTFH of a folder. The client keeps the handles of folders, which no workload moves."""
        if folder not in self.folders:
            lookups = [operation(wire.LOOKUP, opaque(name)) for name in (self.share, *folder.split("/")) if name]
            reply = await self.ask("look up", folder, operation(wire.PUTROOTFH), *lookups, operation(wire.GETFH))
            self.folders[folder] = operation(wire.PUTFH, opaque(reply.result(wire.GETFH).opaque()))
        return self.folders[folder]

    async def place(self, path: str) -> tuple[bytes, bytes]:
        """The PUTFH of a path's folder, and its last name as an argument."""
        folder, _, name = path.rpartition("/")
        return await self.enter(folder), opaque(name)

    async def open(self, path: str, write: bool = False, new: bool = False, alone: bool = False, persistent: bool = False) -> "State":
        (folder, name), owner = await self.place(path), hyper(0) + opaque(f"owner {next(self.owners)}")
        # The verifier lets the server recognise a repeated creation.
        how = words(1, EXCLUSIVE4_1) + os.urandom(8) + NO_ATTRIBUTES if new else words(0)
        opening = operation(wire.OPEN, words(0, BOTH if write else READS, BOTH * alone), owner, how, words(0), name)
        reply = (await self.ask("open", path, folder, opening, operation(wire.GETFH))).result(wire.OPEN)
        stateid = latest(reply.take(16))
        # The folder's change, the flags, the attributes that were set, and the kind of delegation.
        reply.take(24)
        reply.skip_bitmap()
        delegation = reply.take(16) if (kind := reply.word()) else b""
        if delegation:
            self.delegations[delegation] = False
            # The flag for a recall, the limit of a writer's cache, and an ACE.
            reply.take(20 + 12 * (kind == 2))
        self.files.add(file := State(self, path, reply.result(wire.GETFH).opaque(), stateid, owner))
        file.delegation = delegation
        return file

    async def exists(self, path: str) -> bool:
        folder, name = await self.place(path)
        with allowing("NOENT"):
            await self.ask("look up", path, folder, operation(wire.LOOKUP, name))
            return True
        return False

    async def listing(self, folder: str) -> list[str]:
        names, cookie, has_ended = [], hyper(0), 0
        while not has_ended:
            listing = operation(wire.READDIR, cookie, bytes(8), words(1 << 15, 1 << 15), SIZE)
            reply = (await self.ask("list", folder, await self.enter(folder), listing)).result(wire.READDIR)
            reply.take(8)
            while reply.word():
                cookie = reply.take(8)
                names.append(reply.opaque().decode())
                reply.skip_bitmap()
                reply.opaque()
            has_ended = reply.word()
        return names

    async def make_folder(self, path: str) -> None:
        folder, name = await self.place(path)
        await self.ask("make folder", path, folder, operation(wire.CREATE, words(DIRECTORY), name, NO_ATTRIBUTES))

    async def rename(self, old: str, new: str) -> None:
        (source, name), (target, new_name) = await self.place(old), await self.place(new)
        await self.ask("rename", old, source, operation(wire.SAVEFH), target, operation(wire.RENAME, name, new_name))

    async def link(self, old: str, new: str) -> None:
        (source, name), (target, new_name) = await self.place(old), await self.place(new)
        await self.ask("link", old, source, operation(wire.LOOKUP, name), operation(wire.SAVEFH), target, operation(wire.LINK, new_name))

    async def remove(self, path: str) -> None:
        folder, name = await self.place(path)
        await self.ask("remove", path, folder, operation(wire.REMOVE, name))


class State(File):
    """An open. Its owner is also the owner of its lock."""

    def __init__(self, client: Nfs, path: str, handle: bytes, stateid: bytes, owner: bytes) -> None:
        self.client, self.path, self.put, self.stateid, self.owner = client, path, operation(wire.PUTFH, opaque(handle)), stateid, owner
        self.of_lock = self.delegation = b""

    @property
    def is_usable(self) -> bool:
        return self in self.client.files

    async def ask(self, request: str, number: int, *arguments: bytes) -> Reader:
        return (await self.client.ask(request, self.path, self.put, operation(number, *arguments))).result(number)

    async def read(self, offset: int, length: int) -> bytes:
        reply = await self.ask("read", wire.READ, self.stateid, hyper(offset), words(length))
        reply.word()
        return reply.opaque()

    async def write(self, offset: int, data: bytes) -> None:
        reply = await self.ask("write", wire.WRITE, self.stateid, hyper(offset), words(FILE_SYNC), opaque(data))
        assert reply.word() == len(data), "the server has written only a part"

    async def length(self) -> int:
        reply = await self.ask("query", wire.GETATTR, SIZE)
        reply.skip_bitmap()
        return int.from_bytes(reply.opaque())

    async def lock(self, wait: bool = False) -> None:
        new_owner = words(1, 0) + self.stateid + words(0) + self.owner
        self.of_lock = latest((await self.ask("lock", wire.LOCK, words(WRITE_LOCK, 0), hyper(0), hyper(8), new_owner)).take(16))

    async def unlock(self) -> None:
        await self.ask("unlock", wire.LOCKU, words(WRITE_LOCK, 0), self.of_lock, hyper(0), hyper(8))

    async def return_delegation(self) -> None:
        with contextlib.suppress(Unknown):
            await self.ask("return", wire.DELEGRETURN, self.delegation)
        del self.client.delegations[self.delegation]

    async def close(self) -> None:
        if self.is_usable:
            self.client.files.discard(self)
            await self.ask("close", wire.CLOSE, words(0), self.stateid)
