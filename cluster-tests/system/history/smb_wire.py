"""The messages of SMB 3.0.2 (MS-SMB2 2.2). The check packs them itself, because smbprotocol has no replays and needs a thread for each connection."""

import asyncio
import struct
from collections.abc import Callable

import spnego

from history.client import Link, Unknown

NEGOTIATE, SESSION_SETUP, TREE_CONNECT, CREATE, CLOSE, READ, WRITE, LOCK, LIST, NOTIFY, QUERY, SET, BREAK = 0, 1, 3, 5, 6, 8, 9, 10, 14, 15, 16, 17, 18
# Access masks. Each of the first five includes the right to read attributes.
MAY_LOOK, MAY_READ, MAY_WRITE, MAY_TOUCH, MAY_DELETE, MAY_READ_LIST, MAY_SET_LIST = 0x80, 0x81, 0x83, 0x180, 0x10080, 0x20000, 0x60000
# ShareAccess, CreateDisposition, CreateOptions and LeaseState.
SHARE_READ, SHARE_DATA, SHARE_ALL = 1, 3, 7
OPEN, NEW, OPEN_OR_NEW = 1, 2, 3
FOLDER, DELETE_ON_CLOSE = 1, 0x1000
R, H, W = 1, 2, 4
MULTI_CHANNEL, RELATED, SAME_FILE = 8, 4, b"\xff" * 16
PENDING, REPLAY, UNSOLICITED = 0x103, 0x20000000, 2**64 - 1
STATUS = {
    0: "OK",
    0x80000006: "NO_MORE_FILES",
    0xC0000001: "UNSUCCESSFUL",
    0xC000000D: "INVALID_PARAMETER",
    0xC0000011: "END_OF_FILE",
    0xC0000022: "ACCESS_DENIED",
    0xC0000034: "NAME_NOT_FOUND",
    0xC0000035: "NAME_COLLISION",
    0xC000003A: "PATH_NOT_FOUND",
    0xC0000043: "SHARING_VIOLATION",
    0xC0000054: "FILE_LOCK_CONFLICT",
    0xC0000055: "LOCK_NOT_GRANTED",
    0xC0000056: "DELETE_PENDING",
    0xC000007E: "RANGE_NOT_LOCKED",
    0xC00000C9: "NETWORK_NAME_DELETED",
    0xC00000D0: "REQUEST_NOT_ACCEPTED",
    0xC00000E9: "UNEXPECTED_IO_ERROR",
    0xC0000120: "CANCELLED",
    0xC0000128: "FILE_CLOSED",
    0xC0000203: "USER_SESSION_DELETED",
    0xC000022A: "DUPLICATE_OBJECTID",
    0xC0000467: "FILE_NOT_AVAILABLE",
}
# The seconds that a client waits for each step of a logon.
LOGON_PATIENCE = 6


class Connection(Link):
    def __init__(self, on_break: Callable[[bytes], None]) -> None:
        super().__init__()
        self.on_break, self.message, self.session, self.tree = on_break, 0, 0, 0

    def received(self, message: bytes) -> None:
        status, length, number = struct.unpack_from("<I8xIQ", message, 8)
        if length:
            self.received(message[length:])
        if number == UNSOLICITED:
            self.on_break(message[64:])
        elif status != PENDING:
            self.answer(number, message)

    async def ask(self, command: int, body: bytes, patience: float = LOGON_PATIENCE, replay: bool = False) -> tuple[str, bytes]:
        """Returns the status and the whole answer."""
        number, message = self.message, self.header(command, REPLAY * replay, 0) + body
        answer = await self.exchange(number, struct.pack(">I", len(message)) + message, patience)
        return status_of(answer), answer

    def header(self, command: int, flags: int, length: int) -> bytes:
        """`length` is the distance to the next request of a compound."""
        self.message += 1
        return struct.pack("<4sHHIHHIIQIIQ16x", b"\xfeSMB", 64, 1, 0, command, 8, flags, length, self.message - 1, 0, self.tree, self.session)

    async def change_name(self, old: str, new: str | None, patience: float = LOGON_PATIENCE) -> str:
        """Renames a file, or deletes it without a new name, in one compound as Linux does. Returns the first status that is no success."""
        requests = [(CREATE, create_request(old, (MAY_DELETE, SHARE_ALL, OPEN, 0 if new else DELETE_ON_CLOSE), {}))]
        if new:
            data = struct.pack("<?15xI", True, len(wide(new))) + wide(new)
            requests.append((SET, struct.pack("<HBBIHHI16s", 33, 1, 10, len(data), 96, 0, 0, SAME_FILE) + data))
        requests.append((CLOSE, struct.pack("<HHI16s", 24, 0, 0, SAME_FILE)))
        first, frame = self.message, b""
        for number, (command, body) in enumerate(requests, 1):
            padded = body + bytes(-len(body) % 8)
            frame += self.header(command, RELATED * (number > 1), (64 + len(padded)) * (number < len(requests))) + padded
        exchanges = [self.exchange(number, b"", patience) for number in range(first + 1, self.message)]
        answers = await asyncio.gather(self.exchange(first, struct.pack(">I", len(frame)) + frame, patience), *exchanges)
        return next((status for status in map(status_of, answers) if status != "OK"), "OK")

    async def log_on(self, guid: bytes, user: str, previous: int, more: int = 0) -> None:
        """Makes a session, which ends the client's previous one. The client offers leases, also of folders, persistent handles, and `more`."""
        await self.ask(NEGOTIATE, struct.pack("<HHHHI16s8xH", 36, 1, 1, 0, 0x36 | more, guid, 0x302))
        logon, challenge = spnego.client(user, "secret", protocol="ntlm"), None
        for _ in range(2):
            token = logon.step(challenge) or b""
            status, answer = await self.ask(SESSION_SETUP, struct.pack("<HBBIIHHQ", 25, 0, 1, 0, 0, 88, len(token), previous) + token)
            self.session, challenge = struct.unpack_from("<Q", answer, 40)[0], answer[72:]
            if not challenge.startswith(b"NTLMSSP"):
                break
        if status != "OK":
            raise Unknown(status)

    async def connect_tree(self, share: str) -> None:
        path = rf"\\nas\{share}".encode("utf-16le")
        status, answer = await self.ask(TREE_CONNECT, struct.pack("<HHHH", 9, 0, 72, len(path)) + path)
        if status != "OK":
            raise Unknown(status)
        (self.tree,) = struct.unpack_from("<I", answer, 36)


def status_of(answer: bytes) -> str:
    (status,) = struct.unpack_from("<I", answer, 8)
    return STATUS.get(status) or hex(status)


def wide(path: str) -> bytes:
    return path.replace("/", "\\").encode("utf-16le")


def create_request(path: str, modes: tuple[int, int, int, int], contexts: dict[bytes, bytes]) -> bytes:
    """`modes` are the access, the sharing, the disposition and the options."""
    name, chain = wide(path), b""
    for number, (tag, data) in enumerate(contexts.items(), 1):
        padded = data + bytes(-len(data) % 8)
        chain += struct.pack("<IHHHHI4s4x", 0 if number == len(contexts) else 24 + len(padded), 16, 4, 0, 24, len(data), tag) + padded
    padded, oplock = name + bytes(-len(name) % 8 if name else 8), 0xFF * (b"RqLs" in contexts)
    places = (120, len(name), (120 + len(padded)) * bool(chain), len(chain))
    return struct.pack("<HBBI16xIIIIIHHII", 57, 0, oplock, 2, modes[0], 0x80, *modes[1:], *places) + padded + chain


def contexts_of(answer: bytes) -> dict[bytes, bytes]:
    (at, step), found = struct.unpack_from("<II", answer, 144), {}
    while step:
        step, tag, data, size = struct.unpack_from("<IH4xHI", answer, at)
        found[answer[at + tag : at + tag + 4]] = answer[at + data : at + data + size]
        at += step
    return found
