"""A client of SMB 3.0.2 (MS-SMB2 2.2)."""

import contextlib
import struct
import uuid
from collections.abc import Iterator

import spnego
from harness.client import ALL
from history import smb_wire as wire
from history.smb_wire import MAY_READ, MAY_WRITE, OPEN, PENDING, UNSOLICITED, wide

from access.connection import Connection, Refused

IOCTL, NOTIFY = 11, 15
RENAME, LINK, DISPOSITION = 10, 11, 13
MORE_PROCESSING, CREDIT_BYTES = 0xC0000016, 1 << 16
STATUS = wire.STATUS | {0xC000009A: "INSUFFICIENT_RESOURCES", 0xC00000A2: "WRITE_PROTECTED"}
# NEGOTIATE_MESSAGE and AUTHENTICATE_MESSAGE of an anonymous client (MS-NLMP 2.2.1).
ANONYMOUS = (struct.pack("<8sII16x", b"NTLMSSP", 1, 0x88205), struct.pack("<8sI" + "4xI" * 6 + "I", b"NTLMSSP", 3, *[64] * 6, 0x88A05))


def unix_user(uid: int) -> bytes:
    """The SID S-1-22-1-UID."""
    return struct.pack("<BB5xBII", 1, 2, 22, 1, uid)


def version(seconds: int) -> dict[bytes, bytes]:
    return {b"TWrp": struct.pack("<Q", (seconds + 11644473600) * 10**7)}


class Smb(Connection):
    def __init__(self, user: str | None, share: str, machine: int = 1, source: str = "127.0.0.20", guid: bytes = b"") -> None:
        """Without a user, the client is anonymous."""
        super().__init__(machine, 445, source)
        self.user, self.share, self.guid, self.number, self.session, self.tree = user, share, guid or uuid.uuid4().bytes, 0, 0, 0
        self.call(wire.NEGOTIATE, struct.pack("<HHHHI16s8xH", 36, 1, 1, 0, 0x6, self.guid, 0x302))
        self.log_on(user)
        self.connect(share)

    def send(self, command: int, body: bytes, charge: int = 1) -> None:
        header = struct.pack("<4sHHIHHIIQIIQ16x", b"\xfeSMB", 64, charge, 0, command, 512, 0, 0, self.number, 0, self.tree, self.session)
        self.number += charge
        self.socket.sendall(struct.pack(">I", 64 + len(body)) + header + body)

    def receive(self) -> bytes:
        """The next final response."""
        while True:
            status, number = struct.unpack_from("<I12xQ", answer := self.message(), 8)
            if status not in (0, PENDING, MORE_PROCESSING):
                raise Refused(STATUS.get(status) or hex(status))
            if status != PENDING and number != UNSOLICITED:
                return answer

    def call(self, command: int, body: bytes) -> bytes:
        self.send(command, body)
        return self.receive()

    def log_on(self, user: str | None) -> None:
        """In a session that exists, this is a second logon."""
        logon, challenge = spnego.client(user or "nobody", "secret", protocol="ntlm"), None
        for anonymous in ANONYMOUS:
            token = logon.step(challenge) or b"" if user else anonymous
            answer = self.call(wire.SESSION_SETUP, struct.pack("<HBBIIHHQ", 25, 0, 1, 0, 0, 88, len(token), 0) + token)
            self.session, challenge = struct.unpack_from("<Q", answer, 40)[0], answer[72:]

    def connect(self, share: str) -> None:
        path = wide(f"//nas/{share}")
        (self.tree,) = struct.unpack_from("<I", self.call(wire.TREE_CONNECT, struct.pack("<HHHH", 9, 0, 72, len(path)) + path), 36)

    def open(self, path: str, access: int = MAY_READ, how: int = OPEN, contexts: dict[bytes, bytes] | None = None) -> bytes:
        return self.call(wire.CREATE, wire.create_request(path, (access, wire.SHARE_ALL, how, 0), contexts or {}))[128:144]

    def close(self, file: bytes) -> None:
        self.call(wire.CLOSE, struct.pack("<HH4x", 24, 0) + file)

    @contextlib.contextmanager
    def opened(self, path: str, access: int = MAY_READ, how: int = OPEN, contexts: dict[bytes, bytes] | None = None) -> Iterator[bytes]:
        file = self.open(path, access, how, contexts)
        try:
            yield file
        finally:
            self.close(file)

    def ask_to_read(self, file: bytes, length: int = 4096) -> None:
        self.send(wire.READ, struct.pack("<HBxIQ", 49, 80, length, 0) + file + bytes(17), -(-length // CREDIT_BYTES))

    def read(self, file: bytes, length: int = 4096) -> bytes:
        self.ask_to_read(file, length)
        return self.receive()[80:]

    def write(self, file: bytes, data: bytes = b"new") -> None:
        self.call(wire.WRITE, struct.pack("<HHIQ", 49, 112, len(data), 0) + file + bytes(16) + data)

    def get(self, path: str, access: int = MAY_READ, contexts: dict[bytes, bytes] | None = None) -> bytes:
        with self.opened(path, access, OPEN, contexts) as file:
            return self.read(file)

    def put(self, path: str, data: bytes = b"new") -> None:
        with self.opened(path, MAY_WRITE, wire.OPEN_OR_NEW) as file:
            self.write(file, data)

    def set(self, file: bytes, info_class: int, data: bytes, kind: int = 1) -> None:
        """For a security descriptor, the request names only the DACL."""
        self.call(wire.SET, struct.pack("<HBBIH2xI", 33, kind, info_class, len(data), 96, 4 * (kind == 3)) + file + data)

    def query(self, file: bytes, info_class: int) -> bytes:
        return self.call(wire.QUERY, struct.pack("<HBBI16x", 41, 1, info_class, 4096) + file + b"\0")[72:]

    def name(self, file: bytes, path: str, info_class: int = RENAME) -> None:
        self.set(file, info_class, struct.pack("<16xI", len(wide(path))) + wide(path) + bytes(4))

    def set_list(self, file: bytes, *entries: tuple[bytes, int]) -> None:
        """Each entry has a SID and its rights. A folder hands those with all rights down."""
        aces = b"".join(struct.pack("<BBHI", 0, 3 * (mask == ALL), 8 + len(sid), mask) + sid for sid, mask in entries)
        self.set(file, 0, struct.pack("<BxH12xIBxHH2x", 1, 0x8004, 20, 2, 8 + len(aces), len(entries)) + aces, kind=3)

    def control(self, file: bytes, code: int, data: bytes = b"") -> bytes:
        answer = self.call(IOCTL, struct.pack("<H2xI16sII12xII4x", 57, code, file, 120, len(data), 4096, 1) + (data or b"\0"))
        return answer[struct.unpack_from("<I", answer, 96)[0] :]

    def ask_to_list(self, folder: bytes) -> None:
        """Each listing begins anew."""
        self.send(wire.LIST, struct.pack("<HBB4x16sHHI", 33, 37, 1, folder, 96, 2, CREDIT_BYTES) + wide("*"))

    def listing(self, folder: bytes) -> bytes:
        self.ask_to_list(folder)
        return self.receive()

    def watch(self, folder: bytes) -> None:
        """Asks for changes of names, and waits until the server has the request."""
        self.send(NOTIFY, struct.pack("<HHI16sI4x", 32, 0, 4096, folder, 1))
        assert struct.unpack_from("<I", self.message(), 8) == (PENDING,)
