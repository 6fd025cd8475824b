"""The raw client of NFS 4.2 (RFC 8881, RFC 7862) over ONC RPC (RFC 5531), with AUTH_SYS.

A path begins with its share.
"""

import contextlib
import os
import struct
import time
import uuid
from collections.abc import Iterator

from harness.host import PATIENCE
from harness.raw import Connection, Refused, outcome

CLOSE, CREATE, GETFH, LINK, LOCK, LOOKUP, OPEN, PUTFH, PUTROOTFH = 4, 6, 10, 11, 12, 15, 18, 22, 24
READ, READDIR, REMOVE, RENAME, SAVEFH, WRITE, EXCHANGE_ID, CREATE_SESSION, SEQUENCE, RECLAIM_COMPLETE = 25, 26, 28, 29, 32, 38, 42, 43, 53, 58
GETATTR, LOCKU, SETATTR, ALLOCATE, SLOTS = 9, 14, 34, 59, 64
STATUS = {
    0: "OK",
    1: "PERM",
    2: "NOENT",
    5: "IO",
    13: "ACCESS",
    17: "EXIST",
    22: "INVAL",
    28: "NOSPC",
    30: "ROFS",
    70: "STALE",
    10006: "SERVERFAULT",
    10008: "DELAY",
    10010: "DENIED",
    10039: "BADOWNER",
    10013: "GRACE",
    10015: "SHARE_DENIED",
    10016: "WRONGSEC",
    10017: "CLID_INUSE",
    10022: "STALE_CLIENTID",
    10025: "BAD_STATEID",
    10033: "NO_GRACE",
    10052: "BADSESSION",
    10063: "SEQ_MISORDERED",
    10068: "RETRY_UNCACHED_REP",
}
PROGRAM, LAST_FRAGMENT = 100003, 1 << 31
# The flags of SEQUENCE that say that the server has revoked something.
REVOKED = 0x78
# The stateid of a request without an open.
NO_OPEN = bytes(16)
# A path, or a file handle.
Place = str | bytes


def words(*numbers: int) -> bytes:
    return struct.pack(f">{len(numbers)}I", *numbers)


def opaque(data: bytes | str) -> bytes:
    data = data.encode() if isinstance(data, str) else data
    return words(len(data)) + data + bytes(-len(data) % 4)


def operation(number: int, *arguments: bytes) -> bytes:
    return words(number) + b"".join(arguments)


class Reader:
    def __init__(self, data: bytes) -> None:
        self.data, self.at = data, 0

    def take(self, size: int) -> bytes:
        assert self.at + size <= len(self.data), f"the reply ends early: {self.data.hex()}"
        self.at += size
        return self.data[self.at - size : self.at]

    def word(self) -> int:
        return int.from_bytes(self.take(4))

    def status(self) -> str:
        number = self.word()
        return STATUS.get(number) or str(number)

    def opaque(self) -> bytes:
        size = self.word()
        return self.take(size + -size % 4)[:size]

    def result(self, number: int) -> "Reader":
        """Moves on to the result of an operation. Those before it must have returned only their status."""
        while int.from_bytes(self.take(8)[:4]) != number:
            pass
        return self


def with_mode(mode: int) -> bytes:
    return words(2, 0, 2) + opaque(words(mode))


def to(place: Place) -> list[bytes]:
    if isinstance(place, bytes):
        return [operation(PUTFH, opaque(place))]
    return [operation(PUTROOTFH), *(operation(LOOKUP, opaque(name)) for name in place.split("/"))]


class Nfs(Connection):
    minor_version = 2
    groups: tuple[int, ...] = ()
    verifier = bytes(8)

    def __init__(self, uid: int, host: str = "127.0.0.1", source: str = "", name: str = "", reclaims: bool = False, port: int = 2049) -> None:
        super().__init__(host, port, source)
        self.uid, self.sequences, self.session, self.results = uid, [0] * SLOTS, b"", 0
        self.name = name or uuid.uuid4().hex
        self.exchange_id()
        self.make_session()
        if not reclaims:
            self.call(operation(RECLAIM_COMPLETE, words(0)))

    def exchange_id(self) -> None:
        made = self.call(operation(EXCHANGE_ID, self.verifier, opaque(self.name), words(0, 0, 0))).result(EXCHANGE_ID)
        self.client, self.creations = made.take(8), made.word()

    def make_session(self) -> None:
        self.session, channel = b"", words(0, 2 << 20, 2 << 20, 4096, 32, SLOTS, 0)
        created = self.call(operation(CREATE_SESSION, self.client, words(self.creations, 0), channel, channel, words(0, 1, 0)))
        self.session, self.sequences, self.creations = created.result(CREATE_SESSION).take(16), [0] * SLOTS, self.creations + 1

    def send(self, *operations: bytes, slot: int = 0) -> None:
        if self.session:
            self.sequences[slot] += 1
            operations = (operation(SEQUENCE, self.session, words(self.sequences[slot], slot, SLOTS - 1, 0)), *operations)
        credential = words(1) + opaque(words(0) + opaque("guards") + words(self.uid, self.uid, len(self.groups), *self.groups))
        call = words(1, 0, 2, PROGRAM, 4, 1) + credential + words(0, 0, 0, self.minor_version, len(operations)) + b"".join(operations)
        self.socket.sendall(words(LAST_FRAGMENT | len(call)) + call)

    def receive(self) -> Reader:
        """The results, without that of SEQUENCE."""
        reply = Reader(self.message()[24:])
        status, _tag, self.results = reply.status(), reply.opaque(), reply.word()
        if status != "OK":
            raise Refused(status)
        if self.session:
            assert not int.from_bytes(reply.take(44)[40:]) & REVOKED, "the client has lost an open or a lock"
        return reply

    def call(self, *operations: bytes) -> Reader:
        self.send(*operations)
        return self.receive()

    def on(self, place: Place, number: int, *arguments: bytes) -> Reader:
        return self.call(*to(place), operation(number, *arguments)).result(number)

    def handle(self, path: str) -> bytes:
        return self.on(path, GETFH).opaque()

    def open(self, folder: Place, name: str, writes: bool = False, mode: int | None = None) -> bytes:
        """Returns the stateid. With a mode, the client creates the file."""
        how = words(0) if mode is None else words(1, 0) + with_mode(mode)
        return self.on(folder, OPEN, words(0, 1 + writes, 0), self.client, opaque(uuid.uuid4().hex), how, words(0), opaque(name)).take(16)

    def read(self, file: Place, state: bytes = NO_OPEN) -> bytes:
        reply = self.on(file, READ, state, words(0, 0, 4096))
        reply.word()
        return reply.opaque()

    def write(self, file: Place, state: bytes = NO_OPEN, data: bytes = b"new") -> None:
        written = self.on(file, WRITE, state, words(0, 0, 2), opaque(data)).word()
        assert written == len(data), "the server has written only a part"

    def chmod(self, file: Place, mode: int) -> None:
        self.on(file, SETATTR, NO_OPEN, with_mode(mode))

    def lock(self, file: Place, state: bytes) -> None:
        """Locks the first 8 bytes for writing."""
        self.on(file, LOCK, words(2, 0, 0, 0, 0, 8, 1, 0), state, words(0), self.client, opaque(uuid.uuid4().hex))

    def listing(self, folder: Place) -> list[str]:
        names, cookie, has_ended = [], bytes(8), 0
        while not has_ended:
            reply = self.on(folder, READDIR, cookie, bytes(8), words(65536, 65536, 0))
            reply.take(8)
            while reply.word():
                cookie = reply.take(8)
                names.append(reply.opaque().decode())
                # The bitmap and the values of the attributes.
                reply.take(4 * reply.word())
                reply.opaque()
            has_ended = reply.word()
        return names

    def make_folder(self, folder: Place, name: str) -> None:
        self.on(folder, CREATE, words(2), opaque(name), with_mode(0o755))

    def remove(self, folder: Place, name: str) -> None:
        self.on(folder, REMOVE, opaque(name))

    def rename(self, folder: Place, old: str, new: str) -> None:
        self.call(*to(folder), operation(SAVEFH), operation(RENAME, opaque(old), opaque(new)))

    def link(self, file: Place, folder: Place, name: str) -> None:
        self.call(*to(file), operation(SAVEFH), *to(folder), operation(LINK, opaque(name)))


class HardMount(Nfs):
    """Like Linux, this client keeps its address, makes a new session when the address moves, and
    repeats its requests.
    """

    minor_version = 1

    def call(self, *operations: bytes) -> Reader:
        deadline = time.monotonic() + 2 * PATIENCE
        while True:
            try:
                return super().call(*operations)
            except (OSError, Refused) as error:
                status = "CLOSED" if isinstance(error, OSError) else str(error)
                if status not in ("CLOSED", "BADSESSION", "DELAY", "GRACE", "RETRY_UNCACHED_REP") or time.monotonic() > deadline:
                    raise
            # The slot keeps its number unless the server has got past SEQUENCE.
            self.sequences[0] -= bool(self.session) and (status == "CLOSED" or status == "DELAY" and self.results == 1)
            time.sleep(0.1)
            if status == "CLOSED":
                self.reset()
                with contextlib.suppress(OSError):
                    self.dial(2)
            elif status == "BADSESSION":
                self.renew_session()

    def renew_session(self) -> None:
        """The client first tries the id that it has, under which the next node finds its opens and locks."""
        if (status := outcome(self.make_session)) != "OK":
            assert status in ("STALE_CLIENTID", "SEQ_MISORDERED"), status
            self.exchange_id()
            self.make_session()
        # If the client has said this before, the server refuses it, which does no harm.
        outcome(self.call, operation(RECLAIM_COMPLETE, words(0)))

    @contextlib.contextmanager
    def opened(self, folder: bytes, name: str, new: bool = False, alone: bool = False) -> Iterator[tuple[bytes, bytes]]:
        """The handle and the stateid of an open for reading and writing.

        `new` is an exclusive creation, and `alone` shares nothing.
        """
        how = words(1, 3) + os.urandom(8) + words(0, 0) if new else words(0)
        reply = self.on(folder, OPEN, words(0, 3, 3 * alone), self.client, opaque(uuid.uuid4().hex), how, words(0), opaque(name))
        # The sequence number 0 stands for the latest (RFC 8881, 8.2.2).
        state = words(0) + reply.take(16)[4:]
        file = self.call(*to(folder), operation(LOOKUP, opaque(name)), operation(GETFH)).result(GETFH).opaque()
        yield file, state
        self.on(file, CLOSE, words(0), state)

    def put(self, folder: bytes, name: str, data: bytes = b"") -> None:
        """Makes a new file."""
        with self.opened(folder, name, new=True) as (file, state):
            if data:
                self.write(file, state, data)
