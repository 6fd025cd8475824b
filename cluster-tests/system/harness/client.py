"""A client that caches nothing, on Python's smbprotocol."""

import struct
import uuid
from collections.abc import Callable
from typing import Any, NamedTuple, Self

from smbprotocol.connection import Connection
from smbprotocol.exceptions import SMBException, SMBResponseException
from smbprotocol.open import (
    Open,
    SMB2LockElement,
    SMB2QueryInfoRequest,
    SMB2QueryInfoResponse,
    SMB2SetInfoRequest,
)
from smbprotocol.session import Session
from smbprotocol.tree import TreeConnect

from harness.host import PATIENCE

# CreateDisposition, CreateOptions and access masks (MS-SMB2 2.2.13).
OPEN, CREATE, OVERWRITE_IF = 1, 2, 5
FOLDER = 0x1
ALL, READ, LOOK = 0x1F01FF, 0x120089, 0x80
# All but the rights to change the ACL and the owner, which no mode gives to other users.
USE = 0x1301FF
# NTSTATUS.
OK, NO_MORE_FILES, END_OF_FILE, DENIED, NOT_FOUND, COLLISION = 0, 0x80000006, 0xC0000011, 0xC0000022, 0xC0000034, 0xC0000035
PATH_NOT_FOUND, SHARING_VIOLATION, LOCK_CONFLICT, NOT_EMPTY, TOO_LONG = 0xC000003A, 0xC0000043, 0xC0000054, 0xC0000101, 0xC0000106


def status(action: Callable[..., object], *arguments: object) -> int:
    try:
        action(*arguments)
    except SMBResponseException as refused:
        return int(refused.status)
    return OK


class Facts(NamedTuple):
    created: int
    written: int
    size: int
    attributes: int
    id: int


class File:
    def __init__(self, opened: Open) -> None:
        self.open = opened

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.open.close()

    def read(self) -> bytes:
        try:
            return bytes(self.open.read(0, 1 << 16))
        except SMBResponseException as refused:
            if refused.status != END_OF_FILE:
                raise
            return b""

    def write(self, data: bytes, offset: int = 0) -> None:
        self.open.write(data, offset)

    def ask(self, request: Any, kind: int, info_class: int, **fields: object) -> Any:
        # Of a security descriptor, the access list is meant.
        fields |= {"info_type": kind, "file_info_class": info_class, "file_id": self.open.file_id, "additional_information": 4 * (kind == 3)}
        for name, value in fields.items():
            request[name] = value
        tree, connection = self.open.tree_connect, self.open.connection
        return connection.receive(connection.send(request, tree.session.session_id, tree.tree_connect_id), timeout=PATIENCE)

    def set(self, info_class: int, data: bytes, kind: int = 1) -> None:
        self.ask(SMB2SetInfoRequest(), kind, info_class, buffer=data)

    def query(self, info_class: int, kind: int = 1) -> bytes:
        response = SMB2QueryInfoResponse()
        response.unpack(self.ask(SMB2QueryInfoRequest(), kind, info_class, output_buffer_length=1 << 16)["data"].get_value())
        return bytes(response["buffer"].get_value())

    def facts(self) -> Facts:
        created, written, attributes, size, index = struct.unpack_from("<Q8xQ8xI12xQ8xQ", self.query(18))
        return Facts(created, written, size, attributes, index)

    def set_basic(self, created: int = 0, written: int = 0, attributes: int = 0) -> None:
        self.set(4, struct.pack("<Q8xQ8xI4x", created, written, attributes))

    def rename(self, name: str, replace: bool = False, link: bool = False) -> None:
        text = name.encode("utf-16le")
        self.set(11 if link else 10, struct.pack("<?15xI", replace, len(text)) + text + bytes(4))

    def lock(self, locked: bool) -> None:
        element = SMB2LockElement()
        element["offset"], element["length"], element["flags"] = 0, 8, 0x12 if locked else 0x4
        self.open.lock([element])

    def set_access_list(self, entries: int) -> None:
        """Lets everyone in, and names so many other users. Files in a folder inherit all of it."""
        sids = [bytes.fromhex("010100000000000100000000")]
        sids += [bytes.fromhex("0105000000000005") + struct.pack("<5I", 21, 7, 8, 9, user) for user in range(entries)]
        aces = b"".join(struct.pack("<BBHI", 0, 3, 8 + len(sid), ALL) + sid for sid in sids)
        self.set(0, struct.pack("<BxH12xIBxHH2x", 1, 0x8004, 20, 2, 8 + len(aces), len(sids)) + aces, kind=3)

    def access_list(self) -> int:
        """The number that `set_access_list` was given."""
        descriptor = self.query(0, kind=3)
        return int(struct.unpack_from("<H", descriptor, struct.unpack_from("<I", descriptor, 16)[0] + 4)[0]) - 1


class Client:
    tree: TreeConnect

    def connect(self, host: str, share: str = "share") -> bool:
        try:
            self.tree = connect(logon(host), share).tree
        except (OSError, ValueError, SMBException):
            return False
        return True

    def open(self, name: str, how: int = OPEN, options: int = 0, access: int | None = None, shared: int = 7) -> File:
        if access is None:
            access = ALL if how == CREATE else USE
        opened = Open(self.tree, name)
        opened.create(2, access, 0, shared, how, options)
        return File(opened)

    def put(self, name: str, data: bytes, how: int = OVERWRITE_IF) -> None:
        with self.open(name, how) as file:
            file.write(data)

    def get(self, name: str) -> bytes:
        with self.open(name, access=READ) as file:
            return file.read()

    def facts(self, name: str) -> Facts:
        with self.open(name, access=LOOK) as file:
            return file.facts()

    def mkdir(self, name: str) -> None:
        self.open(name, CREATE, FOLDER).open.close()

    def rename(self, old: str, new: str, replace: bool = False) -> None:
        with self.open(old) as file:
            file.rename(new, replace)

    def delete(self, name: str) -> None:
        with self.open(name) as file:
            file.set(13, b"\1")

    def listing(self, name: str, pattern: str = "*") -> dict[str, int]:
        """Names and sizes."""
        entries: list[Any] = []
        with self.open(name, access=READ) as folder:
            while (ended := status(lambda: entries.extend(folder.open.query_directory(pattern, 1)))) == OK:
                pass
        assert ended == NO_MORE_FILES, hex(ended)
        sizes = {entry["file_name"].get_value().decode("utf-16le"): entry["end_of_file"].get_value() for entry in entries}
        return {name: size for name, size in sizes.items() if name not in (".", "..")}


def logon(host: str, user: str = "alice", password: str = "secret") -> Session:
    connection = Connection(uuid.uuid4(), host, 445)
    connection.connect(timeout=PATIENCE)
    session = Session(connection, user, password, require_encryption=False, auth_protocol="ntlm")
    session.connect()
    return session


def connect(session: Session, share: str, kind: type[Client] = Client) -> Client:
    client = kind()
    client.tree = TreeConnect(session, rf"\\{session.connection.server_name}\{share}")
    client.tree.connect()
    return client
