"""A client of NFS 4.2 (RFC 8881, RFC 7862). A path begins with its share."""

import uuid

from history import nfs_wire as wire
from history.nfs_wire import Reader, opaque, operation, words

from access.connection import Connection, Refused

SETATTR, SLOTS = 34, 64
STATUS = {"1": "PERM", "30": "ROFS", "10017": "CLID_INUSE", "10033": "NO_GRACE"}
# The stateid of a request without an open.
NO_OPEN = bytes(16)
# A path, or a file handle.
Place = str | bytes


def with_mode(mode: int) -> bytes:
    return words(2, 0, 2) + opaque(words(mode))


def to(place: Place) -> list[bytes]:
    if isinstance(place, bytes):
        return [operation(wire.PUTFH, opaque(place))]
    return [operation(wire.PUTROOTFH), *(operation(wire.LOOKUP, opaque(name)) for name in place.split("/"))]


class Nfs(Connection):
    def __init__(self, uid: int, machine: int = 1, source: str = "127.0.0.20", name: str = "", reclaims: bool = False) -> None:
        super().__init__(machine, 2049, source)
        self.uid, self.sequences, self.session = uid, [0] * SLOTS, b""
        made = self.call(operation(wire.EXCHANGE_ID, bytes(8), opaque(name or uuid.uuid4().hex), words(0, 0, 0))).result(wire.EXCHANGE_ID)
        self.client, channel = made.take(8), words(0, 2 << 20, 2 << 20, 4096, 32, SLOTS, 0)
        created = self.call(operation(wire.CREATE_SESSION, self.client, made.take(4), words(0), channel, channel, words(0, 1, 0)))
        self.session = created.result(wire.CREATE_SESSION).take(16)
        if not reclaims:
            self.call(operation(wire.RECLAIM_COMPLETE, words(0)))

    def send(self, *operations: bytes, slot: int = 0) -> None:
        if self.session:
            self.sequences[slot] += 1
            operations = (operation(wire.SEQUENCE, self.session, words(self.sequences[slot], slot, SLOTS - 1, 0)), *operations)
        credential = words(1) + opaque(words(0) + opaque("guards") + words(self.uid, self.uid, 0))
        call = words(1, 0, 2, wire.PROGRAM, 4, 1) + credential + words(0, 0, 0, 2, len(operations)) + b"".join(operations)
        self.socket.sendall(words(wire.LAST_FRAGMENT | len(call)) + call)

    def receive(self) -> Reader:
        """The results, without that of SEQUENCE."""
        reply = Reader(self.message()[24:])
        if (status := reply.status()) != "OK":
            raise Refused(STATUS.get(status, status))
        reply.take(8 + 44 * bool(self.session))
        return reply

    def call(self, *operations: bytes) -> Reader:
        self.send(*operations)
        return self.receive()

    def on(self, place: Place, number: int, *arguments: bytes) -> Reader:
        return self.call(*to(place), operation(number, *arguments)).result(number)

    def handle(self, path: str) -> bytes:
        return self.on(path, wire.GETFH).opaque()

    def open(self, folder: Place, name: str, writes: bool = False, mode: int | None = None) -> bytes:
        """Returns the stateid. With a mode, the client creates the file."""
        how = words(0) if mode is None else words(1, 0) + with_mode(mode)
        return self.on(folder, wire.OPEN, words(0, 1 + writes, 0), self.client, opaque(uuid.uuid4().hex), how, words(0), opaque(name)).take(16)

    def read(self, file: Place, state: bytes = NO_OPEN) -> bytes:
        reply = self.on(file, wire.READ, state, words(0, 0, 4096))
        reply.word()
        return reply.opaque()

    def write(self, file: Place, state: bytes = NO_OPEN) -> None:
        self.on(file, wire.WRITE, state, words(0, 0, 2), opaque("new"))

    def chmod(self, file: Place, mode: int) -> None:
        self.on(file, SETATTR, NO_OPEN, with_mode(mode))

    def listing(self, folder: Place) -> None:
        self.on(folder, wire.READDIR, bytes(16), words(4096, 4096, 0))

    def remove(self, folder: Place, name: str) -> None:
        self.on(folder, wire.REMOVE, opaque(name))

    def rename(self, folder: Place, old: str, new: str) -> None:
        self.call(*to(folder), operation(wire.SAVEFH), operation(wire.RENAME, opaque(old), opaque(new)))

    def link(self, file: Place, folder: Place, name: str) -> None:
        self.call(*to(file), operation(wire.SAVEFH), *to(folder), operation(wire.LINK, opaque(name)))
