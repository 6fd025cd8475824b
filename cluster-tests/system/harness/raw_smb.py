"""The raw client of SMB 3.0.2 (MS-SMB2 2.2).

It packs its requests itself, because smbprotocol has no replays and cannot leave answers unread.
"""

import contextlib
import struct
import time
import uuid
from collections.abc import Callable, Iterator

import spnego

from harness.client import ALL
from harness.host import PATIENCE, until
from harness.raw import Connection, Refused, outcome

NEGOTIATE, SESSION_SETUP, TREE_CONNECT, CREATE, CLOSE, FLUSH, READ, WRITE, LOCK, IOCTL, LIST, NOTIFY, QUERY, SET = 0, 1, 3, 5, 6, 7, 8, 9, 10, 11, 14, 15, 16, 17
BREAK = 18
# Access masks. Each of the first five includes the right to read attributes.
MAY_LOOK, MAY_READ, MAY_WRITE, MAY_TOUCH, MAY_DELETE, MAY_SET_LIST = 0x80, 0x81, 0x83, 0x180, 0x10080, 0x60000
# ShareAccess, CreateDisposition, CreateOptions and LeaseState.
SHARE_DATA, SHARE_ALL = 3, 7
OPEN, NEW, OPEN_OR_NEW, OVERWRITE, OVERWRITE_OR_NEW = 1, 2, 3, 4, 5
FOLDER, DELETE_ON_CLOSE, LINK_ITSELF = 1, 0x1000, 0x200000
SET_REPARSE_POINT, GET_REPARSE_POINT, DELETE_REPARSE_POINT, SYMLINK = 0x900A4, 0x900A8, 0x900AC, 0xA000000C
R, H, W = 1, 2, 4
MULTI_CHANNEL, RELATED, SAME_FILE = 8, 4, b"\xff" * 16
PENDING, REPLAY, UNSOLICITED = 0x103, 0x20000000, 2**64 - 1
STATUS = {
    0: "OK",
    0x80000006: "NO_MORE_FILES",
    0x8000002D: "STOPPED_ON_SYMLINK",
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
    0xC000007F: "DISK_FULL",
    0xC000009A: "INSUFFICIENT_RESOURCES",
    0xC00000A2: "WRITE_PROTECTED",
    0xC00000C9: "NETWORK_NAME_DELETED",
    0xC00000D0: "REQUEST_NOT_ACCEPTED",
    0xC00000E9: "UNEXPECTED_IO_ERROR",
    0xC0000120: "CANCELLED",
    0xC0000128: "FILE_CLOSED",
    0xC0000203: "USER_SESSION_DELETED",
    0xC000022A: "DUPLICATE_OBJECTID",
    0xC0000467: "FILE_NOT_AVAILABLE",
}
RENAME, LINK, DISPOSITION = 10, 11, 13
MORE_PROCESSING, CREDIT_BYTES = 0xC0000016, 1 << 16
# NEGOTIATE_MESSAGE and AUTHENTICATE_MESSAGE of an anonymous client (MS-NLMP 2.2.1).
ANONYMOUS = (struct.pack("<8sII16x", b"NTLMSSP", 1, 0x88205), struct.pack("<8sI" + "4xI" * 6 + "I", b"NTLMSSP", 3, *[64] * 6, 0x88A05))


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


def setting(file: bytes, info_class: int, data: bytes, kind: int = 1) -> bytes:
    """A SET_INFO request. Of a security descriptor it names only the DACL."""
    return struct.pack("<HBBIH2xI", 33, kind, info_class, len(data), 96, 4 * (kind == 3)) + file + data


def new_name(path: str, replace: bool) -> bytes:
    return struct.pack("<?15xI", replace, len(wide(path))) + wide(path) + bytes(4)


def symlink(target: str, relative: bool = True) -> bytes:
    """The reparse buffer of a symbolic link."""
    name = wide(target)
    return struct.pack("<IH2xHHHHI", SYMLINK, 12 + 2 * len(name), 0, len(name), len(name), len(name), relative) + 2 * name


def durable_lease(state: int) -> dict[bytes, bytes]:
    return {b"DH2Q": bytes(16) + uuid.uuid4().bytes, **lease_context(state)}


def lease_context(state: int, key: bytes | None = None) -> dict[bytes, bytes]:
    """Asks for a lease without durability. Linux 6.12 sends the state 0 with the rename or removal of a file that it has had open."""
    return {b"RqLs": struct.pack("<16sI32x", key or uuid.uuid4().bytes, state)}


def unix_user(uid: int) -> bytes:
    """The SID S-1-22-1-UID."""
    return struct.pack("<BB5xBII", 1, 2, 22, 1, uid)


def descriptor(*entries: tuple[bytes, int], control: int = 0x8004) -> bytes:
    """A security descriptor with only a DACL. Each entry has a SID and its rights."""
    aces = b"".join(struct.pack("<BBHI", 0, 3 * (mask == ALL), 8 + len(sid), mask) + sid for sid, mask in entries)
    return struct.pack("<BxH12xIBxHH2x", 1, control, 20, 2, 8 + len(aces), len(entries)) + aces


def version(seconds: int) -> dict[bytes, bytes]:
    return {b"TWrp": struct.pack("<Q", (seconds + 11644473600) * 10**7)}


def successful(response: bytes) -> bytes:
    if (status := struct.unpack_from("<I", response, 8)[0]) not in (0, MORE_PROCESSING):
        raise Refused(STATUS.get(status) or hex(status))
    return response


class Smb(Connection):
    dialect = 0x302

    def __init__(self, user: str | None, share: str, host: str = "127.0.0.1", source: str = "", guid: bytes = b"", offers: int = 0, previous: int | None = None) -> None:
        """Without a user, the client is anonymous. It offers leases, also of folders, large
        requests, persistent handles, and `offers`.

        A client that comes back ends its `previous` session, and soon gives a silent node up.
        """
        super().__init__(host, 445, source, PATIENCE if previous is None else 2)
        self.user, self.share, self.guid, self.number, self.session, self.tree = user, share, guid or uuid.uuid4().bytes, 0, 0, 0
        # The responses that nobody has asked for yet, by their message ids, and the break
        # notifications.
        self.answers: dict[int, bytes] = {}
        self.breaks: list[bytes] = []
        self.socket.settimeout(PATIENCE if previous is None else 6)
        negotiated = self.call(NEGOTIATE, self.negotiation(0x36 | offers))
        self.capabilities: int = struct.unpack_from("<I", negotiated, 88)[0]
        self.log_on(user, previous or 0)
        self.connect(share)
        self.socket.settimeout(PATIENCE)

    def negotiation(self, capabilities: int) -> bytes:
        return struct.pack("<HHHHI16s8xH", 36, 1, 1, 0, capabilities, self.guid, self.dialect)

    def header(self, command: int, charge: int = 1, flags: int = 0, following: int = 0) -> bytes:
        """`following` is the distance to the next request of a compound."""
        self.number += charge
        return struct.pack("<4sHHIHHIIQIIQ16x", b"\xfeSMB", 64, charge, 0, command, 512, flags, following, self.number - charge, 0, self.tree, self.session)

    def send(self, command: int, body: bytes, charge: int = 1, flags: int = 0) -> int:
        """Returns the message id."""
        self.transmit([self.header(command, charge, flags) + body])
        return self.number - charge

    def transmit(self, requests: list[bytes]) -> None:
        frame = b"".join(requests)
        self.socket.sendall(struct.pack(">I", len(frame)) + frame)

    def compound(self, requests: list[tuple[int, bytes]], flags: int = 0) -> bytes:
        """Sends related requests, each a command with its body. Returns the first response, or raises the first refusal."""
        first = self.number
        messages = []
        for place, (command, body) in enumerate(requests, 1):
            padded = body + bytes(-len(body) % 8)
            following = (64 + len(padded)) * (place < len(requests))
            messages.append(self.header(command, 1, flags | RELATED * (place > 1), following) + padded)
        self.transmit(messages)
        numbers = range(first, self.number)
        while any(number not in self.answers for number in numbers):
            self.take_message()
        answers = [self.answers.pop(number) for number in numbers]
        for answer in answers:
            successful(answer)
        return answers[0]

    def take_message(self) -> None:
        message = self.message()
        while message:
            status, following, number = struct.unpack_from("<I8xIQ", message, 8)
            if number == UNSOLICITED:
                self.breaks.append(message[64:])
            elif status != PENDING:
                self.answers[number] = message
            message = message[following:] if following else b""

    def receive(self, number: int | None = None) -> bytes:
        """The final response with this message id, or the next one."""
        while not (self.answers if number is None else number in self.answers):
            self.take_message()
        return successful(self.answers.pop(next(iter(self.answers)) if number is None else number))

    def next_break(self) -> bytes:
        while not self.breaks:
            self.take_message()
        return self.breaks.pop(0)

    def call(self, command: int, body: bytes, flags: int = 0) -> bytes:
        return self.receive(self.send(command, body, flags=flags))

    def log_on(self, user: str | None, previous: int = 0) -> None:
        """In a session that exists, this is a second logon."""
        logon, challenge = spnego.client(user or "nobody", "secret", protocol="ntlm"), None
        for anonymous in ANONYMOUS:
            token = logon.step(challenge) or b"" if user else anonymous
            answer = self.call(SESSION_SETUP, struct.pack("<HBBIIHHQ", 25, 0, 1, 0, 0, 88, len(token), previous) + token)
            self.session, challenge = struct.unpack_from("<Q", answer, 40)[0], answer[72:]
        self.session_key: bytes = logon.session_key if user else b""

    def connect(self, share: str) -> None:
        path = wide(f"//nas/{share}")
        (self.tree,) = struct.unpack_from("<I", self.call(TREE_CONNECT, struct.pack("<HHHH", 9, 0, 72, len(path)) + path), 36)

    def open(self, path: str, access: int = MAY_READ, how: int = OPEN, contexts: dict[bytes, bytes] | None = None, shared: int = SHARE_ALL, options: int = 0) -> bytes:
        return self.call(CREATE, create_request(path, (access, shared, how, options), contexts or {}))[128:144]

    def close(self, file: bytes) -> None:
        self.call(CLOSE, struct.pack("<HH4x", 24, 0) + file)

    @contextlib.contextmanager
    def opened(self, path: str, access: int = MAY_READ, how: int = OPEN, contexts: dict[bytes, bytes] | None = None) -> Iterator[bytes]:
        file = self.open(path, access, how, contexts)
        try:
            yield file
        finally:
            self.close(file)

    def ask_to_read(self, file: bytes, length: int = 4096) -> None:
        self.send(READ, struct.pack("<HBxIQ", 49, 80, length, 0) + file + bytes(17), -(-length // CREDIT_BYTES))

    def read(self, file: bytes, length: int = 4096) -> bytes:
        self.ask_to_read(file, length)
        return self.receive()[80:]

    def write(self, file: bytes, data: bytes = b"new", flags: int = 0, offset: int = 0, through: bool = False) -> None:
        request = struct.pack("<HHIQ", 49, 112, len(data), offset) + file + struct.pack("<12xI", through) + data
        self.receive(self.send(WRITE, request, max(1, -(-len(data) // CREDIT_BYTES)), flags))

    def flush(self, file: bytes) -> None:
        self.call(FLUSH, struct.pack("<H6x", 24) + file)

    def lock(self, file: bytes, exclusive: bool = True) -> None:
        """Locks the first 8 bytes, or fails at once."""
        self.call(LOCK, struct.pack("<HH4x16sQQI4x", 48, 1, file, 0, 8, 0x11 + exclusive))

    def get(self, path: str, access: int = MAY_READ, contexts: dict[bytes, bytes] | None = None) -> bytes:
        with self.opened(path, access, OPEN, contexts) as file:
            return self.read(file)

    def put(self, path: str, data: bytes = b"new") -> None:
        with self.opened(path, MAY_WRITE, OPEN_OR_NEW) as file:
            self.write(file, data)

    def set(self, file: bytes, info_class: int, data: bytes, kind: int = 1) -> None:
        self.call(SET, setting(file, info_class, data, kind))

    def query(self, file: bytes, info_class: int) -> bytes:
        return self.call(QUERY, struct.pack("<HBBI16x", 41, 1, info_class, 4096) + file + b"\0")[72:]

    def name(self, file: bytes, path: str, info_class: int = RENAME, replace: bool = False) -> None:
        self.set(file, info_class, new_name(path, replace))

    def make_folder(self, path: str) -> None:
        self.close(self.open(path, MAY_LOOK, OPEN_OR_NEW, options=FOLDER))

    def make_link(self, path: str, buffer: bytes, options: int = 0) -> None:
        """Makes an empty entry and turns it into a reparse point, as Windows does."""
        file = self.open(path, MAY_TOUCH | MAY_DELETE, NEW, options=options | LINK_ITSELF)
        try:
            self.control(file, SET_REPARSE_POINT, buffer)
        finally:
            self.close(file)

    def read_link(self, path: str) -> bytes:
        file = self.open(path, MAY_LOOK, options=LINK_ITSELF)
        try:
            return self.control(file, GET_REPARSE_POINT)
        finally:
            self.close(file)

    def change_name(self, old: str, new: str | None = None, contexts: dict[bytes, bytes] | None = None) -> str:
        """Renames a file, or deletes it without a new name, in one compound as Linux does. Returns the first status that is no success."""
        requests = [(CREATE, create_request(old, (MAY_DELETE, SHARE_ALL, OPEN, 0 if new else DELETE_ON_CLOSE), contexts or {}))]
        requests += [(SET, setting(SAME_FILE, RENAME, new_name(new, True)))] if new else []
        requests.append((CLOSE, struct.pack("<HH4x", 24, 0) + SAME_FILE))
        return outcome(self.compound, requests)

    def set_list(self, file: bytes, *entries: tuple[bytes, int]) -> None:
        """Each entry has a SID and its rights. A folder hands those with all rights down."""
        self.set(file, 0, descriptor(*entries), kind=3)

    def control(self, file: bytes, code: int, data: bytes = b"") -> bytes:
        answer = self.call(IOCTL, struct.pack("<H2xI16sII12xII4x", 57, code, file, 120, len(data), 4096, 1) + (data or b"\0"))
        return answer[struct.unpack_from("<I", answer, 96)[0] :]

    def ask_to_list(self, folder: bytes) -> None:
        """Each listing begins anew."""
        self.send(LIST, struct.pack("<HBB4x16sHHI", 33, 37, 1, folder, 96, 2, CREDIT_BYTES) + wide("*"))

    def listing(self, folder: bytes) -> bytes:
        self.ask_to_list(folder)
        return self.receive()

    def watch(self, folder: bytes) -> None:
        """Asks for changes of names, and waits until the server has the request."""
        self.send(NOTIFY, struct.pack("<HHI16sI4x", 32, 0, 4096, folder, 1))
        assert struct.unpack_from("<I", self.message(), 8) == (PENDING,)


class Returning:
    """Alice on one address, who connects again after each loss."""

    def __init__(self, share: str, host: str) -> None:
        self.share, self.host, self.guid, self.session = share, host, uuid.uuid4().bytes, 0
        self.client: Smb | None = None
        self.has_given_up = False

    def connected(self) -> Smb:
        deadline = time.monotonic() + 3 * PATIENCE
        while not self.client:
            assert not self.has_given_up, "the client has given up"
            try:
                self.client = Smb("alice", self.share, self.host, guid=self.guid, previous=self.session)
                self.session = self.client.session
            except (OSError, Refused):
                if time.monotonic() > deadline:
                    raise
                time.sleep(0.2)
        return self.client

    def attempt(self, work: Callable[[Smb], object], *passing: str) -> bool:
        """False if the work has no sure outcome, or is refused with a status of `passing`."""
        client = self.connected()
        try:
            work(client)
        except (OSError, Refused) as error:
            if isinstance(error, OSError) or str(error) in ("CLOSED", "USER_SESSION_DELETED", "NETWORK_NAME_DELETED"):
                client.reset()
                self.client = None
            elif str(error) not in ("FILE_NOT_AVAILABLE", "CANCELLED", *passing):
                raise
            return False
        return True

    def surely(self, work: Callable[[Smb], object]) -> None:
        """Repeats work until it has an outcome.

        On a busy machine a node can drop its clients without any fault.
        """
        until("the client gets an answer", lambda: self.attempt(work), 2 * PATIENCE)
