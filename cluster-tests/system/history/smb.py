"""An SMB client that survives its nodes: it moves to the next one, reconnects its persistent handles and replays their requests."""

import asyncio
import contextlib
import os
import random
import struct
from collections.abc import Awaitable, Callable
from typing import NamedTuple

from history import smb_wire as wire
from history.client import Client, File, Refused, Unknown, allowing
from history.events import History, NotAvailable, Wrong
from history.smb_wire import (
    DELETE_ON_CLOSE,
    FOLDER,
    MAY_DELETE,
    MAY_LOOK,
    MAY_READ,
    MAY_WRITE,
    NEW,
    OPEN,
    OPEN_OR_NEW,
    SHARE_ALL,
    SHARE_DATA,
    Connection,
)

SESSION_GONE = ("USER_SESSION_DELETED", "NETWORK_NAME_DELETED")
PERSISTENT, KEPT_MILLISECONDS = 2, 120_000
# The flags of a lock element (MS-SMB2 2.2.26.1).
EXCLUSIVE, UNLOCK, AT_ONCE = 2, 4, 0x10


class Entry(NamedTuple):
    name: str
    created: int
    size: int


class Smb(Client):
    def __init__(self, name: str, share: str, hosts: list[str], history: History, user: str = "alice", patience: float = 40) -> None:
        """The client begins at the first host. It gives a connection up if a request takes `patience` seconds."""
        super().__init__(name, share, hosts[0])
        self.hosts, self.history, self.user, self.patience = hosts, history, user, patience
        self.guid, self.session, self.connecting = os.urandom(16), 0, asyncio.Lock()
        self.connection: Connection | None = None
        self.leases: dict[bytes, Handle] = {}
        self.acknowledging: set[asyncio.Task[None]] = set()

    def reset(self) -> None:
        if self.connection:
            self.connection.end()

    async def connect(self) -> Connection:
        connection = Connection(self.broken)
        try:
            await connection.connect(self.host, 445)
            await connection.log_on(self.guid, self.user, self.session)
            self.session = connection.session
            await connection.connect_tree(self.share)
            self.connection = connection
            self.files = {file for file in self.files if file.is_usable or isinstance(file, Handle) and file.is_kept}
            for file in list(self.files):
                if isinstance(file, Handle) and file.is_kept:
                    await file.reconnect(connection)
        except Unknown:
            connection.end()
            raise
        return connection

    async def connected(self) -> Connection:
        """After a loss the client tries the next host, so in the long run it uses all of them."""
        async with self.connecting:
            while not (self.connection and self.connection.alive):
                if self.session:
                    self.host = self.hosts[(self.hosts.index(self.host) + 1) % len(self.hosts)]
                try:
                    await self.connect()
                except Unknown:
                    await asyncio.sleep(0.2)
            return self.connection

    async def ask(self, connection: Connection, request: tuple[str, str], command: int, body: bytes, replay: bool = False) -> bytes:
        """`request` has the words for an error: the request's name and its path."""
        self.repeats += replay
        status, answer = await connection.ask(command, body, self.patience, replay)
        self.require_success(connection, request, status, replay)
        return answer

    def require_success(self, connection: Connection, request: tuple[str, str], status: str, replay: bool = False) -> None:
        if status in SESSION_GONE:
            connection.end()
        if status == "FILE_NOT_AVAILABLE":
            self.history.add(NotAvailable(self.host, " ".join(request)))
        if status in (*SESSION_GONE, "FILE_NOT_AVAILABLE", "CANCELLED"):
            raise Unknown(status)
        if status != "OK":
            raise Refused(self, *request, status, replay)

    def broken(self, body: bytes) -> None:
        flags, key, state = struct.unpack_from("<4xI16s4xI", body)
        if file := self.leases.get(key):
            file.left &= state
            file.was_broken.set()
            self.acknowledging.add(task := asyncio.create_task(file.acknowledge(state, bool(flags & 1))))
            task.add_done_callback(self.acknowledging.discard)

    async def create(
        self, path: str, access: int = MAY_READ, how: int = OPEN, share: int = SHARE_ALL, options: int = 0, lease: int = 0, persistent: bool = False
    ) -> "Handle":
        file, replay = Handle(self, path, lease), False
        contexts = {b"DH2Q": struct.pack("<II8x16s", KEPT_MILLISECONDS, PERSISTENT, file.guid)} if persistent else {}
        body = wire.create_request(path, (access, share, how, options), contexts | file.lease_context())
        if lease:
            self.leases[file.key] = file
        while True:
            try:
                connection = await self.connected()
                answer = await self.ask(connection, ("open", path), wire.CREATE, body, replay)
                break
            except (Unknown, Refused) as error:
                if isinstance(error, Refused) or not persistent:
                    self.leases.pop(file.key, None)
                    if replay and isinstance(error, Refused) and error.status == "NAME_COLLISION":
                        # The first node has died before it marked the new file as this request's (docs/names.md).
                        raise Unknown(error.status) from error
                    raise
                replay = True
                await asyncio.sleep(0.1)
        file.opened(connection, answer)
        file.is_kept = bool(wire.contexts_of(answer).get(b"DH2Q", bytes(8))[4] & PERSISTENT)
        self.files.add(file)
        return file

    async def open(self, path: str, write: bool = False, new: bool = False, alone: bool = False, persistent: bool = False) -> "Handle":
        return await self.create(path, MAY_WRITE if write else MAY_READ, NEW if new else OPEN, 0 if alone else SHARE_ALL, persistent=persistent)

    async def exists(self, path: str) -> bool:
        with allowing("NAME_NOT_FOUND"):
            async with await self.create(path, MAY_LOOK):
                return True
        return False

    async def listing(self, folder: str) -> list[str]:
        async with await self.create(folder, options=FOLDER) as file:
            return [entry.name for entry in await file.entries()]

    async def make_folder(self, path: str) -> None:
        await (await self.create(path, MAY_LOOK, OPEN_OR_NEW, options=FOLDER)).close()

    async def change_as_linux(self, old: str, new: str | None) -> bool:
        """Sends every second change as one compound. Its open shares deletion, so no other client may change that name."""
        if not self.owns_names or random.random() < 0.5:
            return False
        connection = await self.connected()
        self.require_success(connection, ("rename" if new else "delete", old), await connection.change_name(old, new, self.patience))
        return True

    async def rename(self, old: str, new: str) -> None:
        if await self.change_as_linux(old, new):
            return
        # A handle follows its file. This one does not share deletion, so the file keeps the old name until the rename.
        async with await self.create(old, MAY_DELETE, share=SHARE_DATA) as file:
            await file.rename(new, replace=True)
            await file.close()

    async def remove(self, path: str) -> None:
        """The file goes with its last open, which may be another client's."""
        if not await self.change_as_linux(path, None):
            await (await self.create(path, MAY_DELETE, share=SHARE_DATA, options=DELETE_ON_CLOSE)).close()


class Handle(File):
    connection: Connection

    def __init__(self, client: Smb, path: str, lease: int) -> None:
        self.client, self.path, self.asked, self.guid, self.key = client, path, lease, os.urandom(16), os.urandom(16)
        # A break can overtake the answer to the open, so the lease is what was granted and what the breaks have left.
        self.granted, self.left, self.epoch = 0, 7, 0
        self.id, self.created, self.size, self.locks, self.doing = b"", 0, 0, 0, "nothing"
        self.is_kept = self.is_closed = False
        self.was_broken, self.is_open = asyncio.Event(), asyncio.Event()
        # Runs before the client acknowledges a break.
        self.write_back: Callable[[], Awaitable[None]] | None = None

    @property
    def lease(self) -> int:
        return self.granted & self.left

    @property
    def is_usable(self) -> bool:
        return not self.is_closed and (self.is_kept or self.connection.alive)

    def lease_context(self) -> dict[bytes, bytes]:
        return {b"RqLs": struct.pack("<16sI28xHH", self.key, self.asked, self.epoch, 0)} if self.asked else {}

    def opened(self, connection: Connection, answer: bytes) -> None:
        self.connection = connection
        self.created, self.size, self.id = struct.unpack_from("<8xQ32xQ8x16s", answer, 64)
        self.granted, self.epoch = struct.unpack_from("<16xI28xH", wire.contexts_of(answer).get(b"RqLs", bytes(52)))
        self.is_open.set()

    async def reconnect(self, connection: Connection) -> None:
        contexts = {b"DH2C": self.id + self.guid + struct.pack("<I", PERSISTENT)} | self.lease_context()
        had, body = self.lease, wire.create_request(self.path, (0, 0, OPEN, 0), contexts)
        try:
            self.opened(connection, await self.client.ask(connection, ("reconnect", self.path), wire.CREATE, body))
        except Refused as refusal:
            self.is_kept = False
            if not self.is_closed:
                self.client.history.add(Wrong(f"persistent handle lost (during {self.doing})", str(refusal)))
        else:
            if had & ~self.granted & wire.W and not self.is_closed:
                self.client.history.add(Wrong("write lease lost at a reconnect", f"{self.client}: {self.path}"))

    async def ask(self, request: str, command: int, before: bytes, after: bytes = b"") -> bytes:
        """Sends a request whose body has the file's id between two parts."""
        replay, self.doing = False, request
        try:
            while True:
                if self.is_kept:
                    await self.client.connected()
                try:
                    return await self.client.ask(self.connection, (request, self.path), command, before + self.id + after, replay)
                except Unknown:
                    if not self.is_kept:
                        raise
                replay = True
                await asyncio.sleep(0.1)
        finally:
            self.doing = "nothing"

    async def acknowledge(self, state: int, is_due: bool) -> None:
        # The break may have ended meanwhile, by a close or with the connection.
        with contextlib.suppress(Unknown, Refused):
            await self.is_open.wait()
            if self.write_back:
                await self.write_back()
            if is_due and not self.is_closed:
                await self.client.ask(self.connection, ("acknowledge", self.path), wire.BREAK, struct.pack("<HHI16sI8x", 36, 0, 0, self.key, state))

    async def close(self) -> None:
        if self.is_closed:
            return
        self.is_closed = True
        try:
            await self.ask("close", wire.CLOSE, struct.pack("<HHI", 24, 0, 0))
        except Unknown:
            # Only the end of the session is sure to end the open.
            self.connection.end()
            raise
        except Refused as refusal:
            if not (refusal.is_repeated and refusal.status == "FILE_CLOSED"):
                raise
        finally:
            self.is_kept = False
            self.client.files.discard(self)
            self.client.leases.pop(self.key, None)

    async def read(self, offset: int, length: int) -> bytes:
        with allowing("END_OF_FILE"):
            answer = await self.ask("read", wire.READ, struct.pack("<HBBIQ", 49, 80, 0, length, offset), bytes(17))
            at, size = struct.unpack_from("<2xBxI", answer, 64)
            return answer[at : at + size]
        return b""

    async def write(self, offset: int, data: bytes) -> None:
        await self.ask("write", wire.WRITE, struct.pack("<HHIQ", 49, 112, len(data), offset), bytes(16) + data)

    async def change_lock(self, request: str, flags: int) -> None:
        # The server recognises a replayed lock by this number (MS-SMB2 3.3.5.14).
        self.locks += 1
        sequence = 16 + self.locks % 16 if self.is_kept else 0
        await self.ask(request, wire.LOCK, struct.pack("<HHI", 48, 1, sequence), struct.pack("<QQI4x", 0, 8, flags))

    async def lock(self, wait: bool = False) -> None:
        await self.change_lock("lock", EXCLUSIVE if wait else EXCLUSIVE | AT_ONCE)

    async def unlock(self) -> None:
        await self.change_lock("unlock", UNLOCK)

    async def query(self, kind: int, info_class: int, parts: int = 0) -> bytes:
        answer = await self.ask("query", wire.QUERY, struct.pack("<HBBI8xII", 41, kind, info_class, 4096, parts, 0), b"\0")
        at, size = struct.unpack_from("<2xHI", answer, 64)
        return answer[at : at + size]

    async def length(self) -> int:
        return int.from_bytes((await self.query(1, 5))[8:16], "little")

    async def set(self, request: str, kind: int, info_class: int, data: bytes, parts: int = 0) -> None:
        await self.ask(request, wire.SET, struct.pack("<HBBIHHI", 33, kind, info_class, len(data), 96, 0, parts), data)

    async def rename(self, path: str, replace: bool = False) -> None:
        name = wire.wide(path)
        await self.set("rename", 1, 10, struct.pack("<?15xI", replace, len(name)) + name)
        self.path = path

    async def mark_for_deletion(self) -> None:
        await self.set("delete", 1, 13, b"\1")

    async def entries(self) -> list[Entry]:
        found: list[Entry] = []
        with allowing("NO_MORE_FILES"):
            while True:
                # The first request restarts the listing.
                answer = await self.ask("list", wire.LIST, struct.pack("<HB?I", 33, 1, not found, 0), struct.pack("<HHI", 96, 2, 1 << 16) + b"*\0")
                at, step = struct.unpack_from("<2xH", answer, 64)[0], 1
                while step:
                    step, created, size, length = struct.unpack_from("<I4xQ24xQ12xI", answer, at)
                    found.append(Entry(answer[at + 64 : at + 64 + length].decode("utf-16le"), created, size))
                    at += step
        return [entry for entry in found if entry.name not in (".", "..")]
