"""The requests that SMB and NFS clients have in common, so that both can work on the same files."""

import abc
import asyncio
import contextlib
import socket
import struct
from collections.abc import Iterator
from typing import Self

# The statuses of SMB and of NFS that mean the same.
MISSING = ("NAME_NOT_FOUND", "NOENT")
TAKEN = ("NAME_COLLISION", "EXIST")
IN_USE = ("SHARING_VIOLATION", "ACCESS_DENIED", "SHARE_DENIED", "ACCESS")
LOCKED = ("LOCK_NOT_GRANTED", "DENIED")


class Unknown(Exception):
    """The request may or may not have been carried out, for a reason that the manual names."""


class Refused(Exception):
    """The server has answered with an error. If `is_repeated`, an earlier copy of the request may have been carried out."""

    def __init__(self, client: "Client", request: str, path: str, status: str, is_repeated: bool = False) -> None:
        super().__init__(f"{client}: {request} of {path}: {status}{', repeated' * is_repeated}")
        self.request, self.status, self.is_repeated = request, status, is_repeated


@contextlib.contextmanager
def allowing(*statuses: str) -> Iterator[None]:
    """Ends the block quietly if the server refuses a request with one of these statuses."""
    try:
        yield
    except Refused as refusal:
        if refusal.status not in statuses:
            raise


class Link(asyncio.Protocol, abc.ABC):
    """A TCP connection that carries numbered requests. SMB and ONC RPC both put the length of a message before it."""

    transport: asyncio.Transport

    def __init__(self) -> None:
        self.alive, self.buffer = True, b""
        self.waiting: dict[int, asyncio.Future[bytes]] = {}

    async def connect(self, host: str, port: int) -> None:
        try:
            self.transport, _ = await asyncio.wait_for(asyncio.get_running_loop().create_connection(lambda: self, host, port), 2)
        except OSError as error:
            raise Unknown from error

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        # Closing sends a reset.
        transport.get_extra_info("socket").setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))

    def connection_lost(self, _: Exception | None) -> None:
        self.end()

    def end(self) -> None:
        self.alive = False
        if hasattr(self, "transport"):
            self.transport.abort()
        for number in list(self.waiting):
            self.answer(number, b"")

    def data_received(self, data: bytes) -> None:
        self.buffer += data
        while len(self.buffer) >= 4 + (size := int.from_bytes(self.buffer[1:4])):
            message, self.buffer = self.buffer[4 : 4 + size], self.buffer[4 + size :]
            self.received(message)

    @abc.abstractmethod
    def received(self, message: bytes) -> None: ...

    def answer(self, number: int, message: bytes) -> None:
        if (waiter := self.waiting.pop(number, None)) and not waiter.done():
            waiter.set_result(message)

    async def exchange(self, number: int, framed: bytes, patience: float) -> bytes:
        """Sends a request and returns its answer. Gives the connection up after `patience` seconds."""
        if not self.alive:
            raise Unknown
        loop = asyncio.get_running_loop()
        waiter: asyncio.Future[bytes] = loop.create_future()
        self.waiting[number] = waiter
        self.transport.write(framed)
        timer = loop.call_later(patience, self.end)
        try:
            message = await waiter
        finally:
            timer.cancel()
        if not message:
            raise Unknown
        return message


class File(abc.ABC):
    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, kind: object, *_: object) -> None:
        # A run that is given up must not wait for a node.
        if kind is not asyncio.CancelledError:
            with contextlib.suppress(Unknown):
                await self.close()

    @property
    @abc.abstractmethod
    def is_usable(self) -> bool:
        """False once the open is closed, or has ended with its connection."""

    @abc.abstractmethod
    async def read(self, offset: int, length: int) -> bytes: ...

    @abc.abstractmethod
    async def write(self, offset: int, data: bytes) -> None: ...

    @abc.abstractmethod
    async def length(self) -> int: ...

    @abc.abstractmethod
    async def lock(self, wait: bool = False) -> None:
        """Locks the first 8 bytes. Only an SMB client can wait for them."""

    @abc.abstractmethod
    async def unlock(self) -> None: ...

    @abc.abstractmethod
    async def close(self) -> None: ...


class Client(abc.ABC):
    """One machine with one connection. It caches no data and no names."""

    def __init__(self, name: str, share: str, host: str) -> None:
        self.name, self.share, self.host = name, share, host
        # The number of requests that it has sent again.
        self.repeats = 0
        # No other client renames or deletes the files that this one does.
        self.owns_names = False
        self.files: set[File] = set()
        # The paths of files that it may have open without knowing the open, so that it cannot close them.
        self.unclosable: set[str] = set()

    def __str__(self) -> str:
        return f"{self.name} ({type(self).__name__.upper()} {self.host}/{self.share})"

    @abc.abstractmethod
    def reset(self) -> None:
        """Resets the connection. The next request makes a new one."""

    @abc.abstractmethod
    async def open(self, path: str, write: bool = False, new: bool = False, alone: bool = False, persistent: bool = False) -> File:
        """`new` creates a file that must not exist, and `alone` shares nothing. An NFS open is always persistent."""

    @abc.abstractmethod
    async def exists(self, path: str) -> bool: ...

    @abc.abstractmethod
    async def listing(self, folder: str) -> list[str]: ...

    @abc.abstractmethod
    async def make_folder(self, path: str) -> None: ...

    @abc.abstractmethod
    async def rename(self, old: str, new: str) -> None:
        """Replaces a file that has the new name."""

    @abc.abstractmethod
    async def remove(self, path: str) -> None: ...

    async def put(self, path: str, data: bytes = b"") -> None:
        """Makes a new file."""
        async with await self.open(path, write=True, new=True) as file:
            if data:
                await file.write(0, data)
            await file.close()

    async def get(self, path: str) -> bytes:
        async with await self.open(path) as file:
            data = b""
            while piece := await file.read(len(data), 1 << 16):
                data += piece
        return data
