"""The messages of NFSv4.1 (RFC 8881) over ONC RPC (RFC 5531), with AUTH_SYS."""

import struct
from collections.abc import Callable

from history.client import Link

CLOSE, CREATE, GETATTR, GETFH, LINK, LOCK, LOCKU, LOOKUP, OPEN, PUTFH, PUTROOTFH = 4, 6, 9, 10, 11, 12, 14, 15, 18, 22, 24
READ, READDIR, REMOVE, RENAME, SAVEFH, WRITE, EXCHANGE_ID, CREATE_SESSION, SEQUENCE, RECLAIM_COMPLETE = 25, 26, 28, 29, 32, 38, 42, 43, 53, 58
BIND_CONN_TO_SESSION, CB_RECALL, CB_SEQUENCE, DELEGRETURN = 41, 4, 11, 8
STATUS = {
    0: "OK",
    2: "NOENT",
    5: "IO",
    13: "ACCESS",
    17: "EXIST",
    22: "INVAL",
    70: "STALE",
    10006: "SERVERFAULT",
    10008: "DELAY",
    10010: "DENIED",
    10013: "GRACE",
    10015: "SHARE_DENIED",
    10022: "STALE_CLIENTID",
    10025: "BAD_STATEID",
    10052: "BADSESSION",
    10063: "SEQ_MISORDERED",
    10068: "RETRY_UNCACHED_REP",
}
PROGRAM, LAST_FRAGMENT, UID = 100003, 1 << 31, 1000


def words(*numbers: int) -> bytes:
    return struct.pack(f">{len(numbers)}I", *numbers)


def hyper(number: int) -> bytes:
    return number.to_bytes(8)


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

    def skip_bitmap(self) -> None:
        self.take(4 * self.word())

    def result(self, number: int) -> "Reader":
        """Moves on to the result of an operation. Those before it must have returned only their status."""
        while int.from_bytes(self.take(8)[:4]) != number:
            pass
        return self


class Connection(Link):
    def __init__(self, minor_version: int, recalled: Callable[[bytes], bool]) -> None:
        """`recalled` gets the stateid of each CB_RECALL, and returns whether the client has that delegation."""
        super().__init__()
        self.xid, self.minor_version, self.recalled = 0, minor_version, recalled

    def received(self, message: bytes) -> None:
        if message[4:8] == words(1):
            return self.answer(int.from_bytes(message[:4]), message)
        # A CB_COMPOUND without credentials or a tag. Its CB_SEQUENCE has the session, the sequence number and the slot.
        call = Reader(message[56:])
        assert call.word() == CB_SEQUENCE
        sequence = words(CB_SEQUENCE, 0) + call.take(36)[:24] + words(0, 0)
        assert call.word() == CB_RECALL
        status = 0 if self.recalled(call.take(16)) else 10025
        reply = message[:4] + words(1, 0, 0, 0, 0, status, 0, 2) + sequence + words(CB_RECALL, status)
        self.transport.write(words(LAST_FRAGMENT | len(reply)) + reply)

    async def compound(self, operations: list[bytes], patience: float) -> tuple[str, Reader]:
        """Returns the status of the last operation that ran, and the results."""
        self.xid += 1
        credential = words(1) + opaque(words(0) + opaque("history") + words(UID, UID, 0))
        call = words(self.xid, 0, 2, PROGRAM, 4, 1) + credential + words(0, 0) + opaque("") + words(self.minor_version, len(operations)) + b"".join(operations)
        reply = Reader(await self.exchange(self.xid, words(LAST_FRAGMENT | len(call)) + call, patience))
        assert reply.take(24)[4:] == words(1, 0, 0, 0, 0), f"the server has not accepted the call: {reply.data.hex()}"
        status = reply.status()
        # The tag, and the number of results.
        reply.opaque()
        reply.word()
        return status, reply
