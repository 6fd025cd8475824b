"""Clients that change one folder, and repeat an interrupted request as the real ones do.

Each public method is an operation of the sweep. The folder starts with the file `old`.
"""

import os
import socket
import struct
import time
import uuid
from collections.abc import Callable
from dataclasses import dataclass
from typing import TypeVar

from harness import raw_nfs, raw_nfs3, raw_smb
from harness.client import ALL
from harness.cluster import UIDS
from harness.host import PATIENCE, equal
from harness.raw import Refused, outcome
from harness.raw_nfs import HardMount, Nfs, opaque, operation, to, with_mode, words
from harness.raw_nfs3 import Nfs3, settings
from harness.raw_posix import LinuxSmb
from harness.raw_smb import (
    DELETE_ON_CLOSE,
    FOLDER,
    MAY_DELETE,
    MAY_LOOK,
    MAY_READ,
    MAY_WRITE,
    NEW,
    OPEN,
    OVERWRITE_OR_NEW,
    SAME_FILE,
    SHARE_ALL,
    H,
    R,
    Smb,
    W,
    create_request,
    new_name,
    setting,
)
from macs.requests import QUERY

Result = TypeVar("Result")
PERSISTENT, PROTECTED_DACL, READ_CONTROL = 2, 0x9004, 0x20000
UNCHECKED, EXCLUSIVE, DIRECTORY, SYMLINK = 0, 3, 2, 5
SIZE_ATTRIBUTE, ACL_ATTRIBUTE = 1 << 4, 1 << 12
# The mode is in the second word of the mask.
MODE_ATTRIBUTE = 1 << 1
EMPTY = words(1, SIZE_ATTRIBUTE) + opaque(bytes(8))
BASIC, STANDARD, END_OF_FILE = 4, 5, 20
READ_ONLY, HIDDEN = 1, 2
# The modes of the empty file that Windows turns into a link.
PLACEHOLDER = (MAY_WRITE | raw_smb.MAY_TOUCH | MAY_DELETE, SHARE_ALL, NEW, raw_smb.LINK_ITSELF)
CLOSING = (raw_smb.CLOSE, struct.pack("<HH4x", 24, 0) + SAME_FILE)


def turning_into_link(file: bytes) -> tuple[int, bytes]:
    """The request that makes an empty file a symbolic link to `old`."""
    link = raw_smb.symlink("old")
    return raw_smb.IOCTL, struct.pack("<H2xI16sII12xII4x", 57, raw_smb.SET_REPARSE_POINT, file, 120, len(link), 0, 1) + link


def with_attributes(attributes: int) -> tuple[int, bytes]:
    return raw_smb.SET, setting(SAME_FILE, BASIC, struct.pack("<32xI4x", attributes))


def nfs_port(node: int) -> int:
    """All nodes serve NFS at one IP address, so that a client finds its state at the next one."""
    return 2050 + node


def patiently(ask: Callable[[], Result], *passing: str) -> Result:
    """Asks again after a refusal with a `passing` status. Without one it waits for a node that is starting."""
    deadline = time.monotonic() + PATIENCE
    while True:
        try:
            return ask()
        except (ConnectionError, Refused) as error:
            if passing and str(error) not in passing or time.monotonic() > deadline:
                raise
        time.sleep(0.02)


@dataclass
class Place:
    user: str
    share: str
    folder: str
    node: int


class StaysAway(Exception):
    """The client gives its interrupted request up."""


class Client:
    def __init__(self, place: Place) -> None:
        self.place = place
        # The sweep sets these. `before` gets the connection that carries the request of the
        # operation, and `after` returns the node to go on with if that request got no reply.
        self.before: Callable[[socket.socket], None] = lambda _: None
        self.after: Callable[[], int | None] = lambda: None

    def exchange(self, ask: Callable[[], Result], repeat: Callable[[], Result], prepare_repeat: Callable[[], None] = lambda: None) -> Result:
        """Sends the request that the sweep interrupts."""
        self.before(self.connection())
        try:
            answer = ask()
        except (OSError, Refused):
            if (node := self.after()) is None:
                raise
            self.go_on_at(node)
            prepare_repeat()
            return self.exchange(repeat, repeat, prepare_repeat)
        # The node has sent its whole reply, so a kill has come too late to matter.
        if (node := self.after()) is not None:
            self.go_on_at(node)
        return answer

    def go_on_at(self, node: int) -> None:
        """The sweep may kill this node too, while the client connects."""
        try:
            self.move_to(node)
        except (OSError, Refused):
            if (other_node := self.after()) is None:
                raise
            self.move_to(other_node)

    def connection(self) -> socket.socket:
        raise NotImplementedError

    def add_line(self) -> None:
        """Writes to `old`, and leaves a file with the text that it has found there. A second truncation then shows."""
        smb = Smb(self.place.user, self.place.share, f"127.0.0.{self.place.node}")
        with smb.opened(f"{self.place.folder}/old", MAY_WRITE) as file:
            found = smb.read(file) if struct.unpack_from("<8xQ", smb.query(file, STANDARD))[0] else b""
            smb.write(file, b"+", offset=len(found))
        smb.put(f"{self.place.folder}/found", found + b".")
        smb.disconnect()

    def use_folder(self) -> None:
        """Has the client's node borrow the folder, so that it answers early where it may."""

    def move_to(self, node: int) -> None:
        raise NotImplementedError

    def leave(self) -> None:
        raise NotImplementedError


class SmbClient(Client):
    kind = Smb
    # The flags of a repeated request.
    repeat_flags = 0

    def __init__(self, place: Place) -> None:
        super().__init__(place)
        self.guid = uuid.uuid4().bytes
        self.smb = self.connect(place.node, None)

    def use_folder(self) -> None:
        for _ in range(2):
            outcome(self.smb.get, self.path("old"))
            time.sleep(0.03)

    def connect(self, node: int, previous: int | None) -> Smb:
        return patiently(lambda: self.kind(self.place.user, self.place.share, f"127.0.0.{node}", guid=self.guid, previous=previous))

    def move_to(self, node: int) -> None:
        self.smb.reset()
        self.smb = self.connect(node, self.smb.session)

    def leave(self) -> None:
        self.smb.disconnect()

    def connection(self) -> socket.socket:
        return self.smb.socket

    def path(self, name: str) -> str:
        return f"{self.place.folder}/{name}"

    def durable(self) -> dict[bytes, bytes]:
        contexts = raw_smb.durable_lease(R | W | H)
        if self.place.share == "available":
            contexts[b"DH2Q"] = struct.pack("<4xI8x", PERSISTENT) + uuid.uuid4().bytes
        return contexts

    def request(self, requests: Callable[[], list[tuple[int, bytes]]]) -> bytes:
        def send(flags: int) -> bytes:
            return patiently(lambda: self.smb.compound(requests(), flags), "FILE_NOT_AVAILABLE")

        return self.exchange(lambda: send(0), lambda: send(self.repeat_flags))

    def through(self, name: str, modes: tuple[int, int, int, int], *between: tuple[int, bytes]) -> None:
        """Opens an entry, uses it and closes it in one compound."""
        self.request(lambda: [(raw_smb.CREATE, create_request(self.path(name), modes, {})), *between, CLOSING])

    def contexts_of_tries(self) -> Callable[[], dict[bytes, bytes]]:
        contexts = self.durable()
        return lambda: contexts

    def write_file(self, name: str, how: int, more: dict[bytes, bytes] | None = None) -> None:
        contexts = self.contexts_of_tries()
        modes = (MAY_WRITE, SHARE_ALL, how, 0)
        file = self.request(lambda: [(raw_smb.CREATE, create_request(self.path(name), modes, contexts() | (more or {})))])[128:144]
        self.smb.write(file, self.place.user.encode())
        self.smb.close(file)

    def create(self) -> None:
        self.write_file("new", NEW)

    def save(self) -> None:
        self.write_file("new", OVERWRITE_OR_NEW)

    def overwrite(self) -> None:
        self.write_file("old", OVERWRITE_OR_NEW)

    def refill(self) -> None:
        """Makes the old name anew, as a program does whose log was rotated."""
        # Without any fault, too, the request can come between another client's mark for deletion and its close.
        patiently(lambda: self.write_file("old", NEW), "DELETE_PENDING")

    def rename(self) -> None:
        raise NotImplementedError

    def rotate(self) -> None:
        self.rename()
        self.refill()

    def enter(self) -> None:
        """Makes a file in another client's new folder."""
        self.write_file("new/inside", NEW)


class Windows(SmbClient):
    """Windows sets the replay flag, and reconnects its handles before it repeats a request."""

    repeat_flags = raw_smb.REPLAY
    # The open through which a request goes, and the request that reconnects it.
    file = reconnect = b""

    def move_to(self, node: int) -> None:
        super().move_to(node)
        if self.reconnect:
            self.file = patiently(lambda: self.smb.call(raw_smb.CREATE, self.reconnect), "FILE_NOT_AVAILABLE")[128:144]

    def create_private(self) -> None:
        """Only the file's owner gets rights."""
        owner_rights = struct.pack("<BB5xBI", 1, 1, 3, 4)
        self.write_file("new", OVERWRITE_OR_NEW, {b"SecD": raw_smb.descriptor((owner_rights, ALL), control=PROTECTED_DACL)})

    def mkdir(self) -> None:
        contexts = {b"DH2Q": self.durable()[b"DH2Q"]}
        request = create_request(self.path("new"), (MAY_READ, SHARE_ALL, NEW, FOLDER), contexts)
        folder = self.request(lambda: [(raw_smb.CREATE, request)])[128:144]
        self.smb.close(folder)

    def keep_open(self, name: str, modes: tuple[int, int, int, int]) -> None:
        """Makes `file` a durable open, which the client reconnects when it moves."""
        contexts = self.durable()
        self.file = self.smb.call(raw_smb.CREATE, create_request(self.path(name), modes, contexts))[128:144]
        again = {b"DH2C": self.file + contexts[b"DH2Q"][16:] + contexts[b"DH2Q"][4:8], b"RqLs": contexts[b"RqLs"]}
        self.reconnect = create_request(self.path(name), modes, again)

    def through_handle(self, name: str, modes: tuple[int, int, int, int], change: Callable[[bytes], tuple[int, bytes]]) -> None:
        """Sends one request through a durable open."""
        self.keep_open(name, modes)
        self.request(lambda: [change(self.file)])
        self.smb.close(self.file)
        self.reconnect = b""

    def rename(self) -> None:
        name = new_name(self.path("new"), True)
        self.through_handle("old", (MAY_READ | MAY_DELETE, SHARE_ALL, OPEN, 0), lambda file: (raw_smb.SET, setting(file, raw_smb.RENAME, name)))

    def symlink(self) -> None:
        try:
            self.through_handle("new", PLACEHOLDER, turning_into_link)
        except Refused:
            # Windows deletes the empty file that it could not turn into a link.
            self.smb.set(self.file, raw_smb.DISPOSITION, b"\1")
            self.smb.close(self.file)
            raise


class ByPath(SmbClient):
    """Linux and macOS change a name in one compound. They repeat a request without the replay flag."""

    def mkdir(self) -> None:
        self.through("new", (raw_smb.MAY_TOUCH, SHARE_ALL, NEW, FOLDER))

    def symlink(self) -> None:
        self.through("new", (raw_smb.MAY_TOUCH | MAY_DELETE, SHARE_ALL, NEW, raw_smb.LINK_ITSELF), turning_into_link(SAME_FILE))

    def rename(self) -> None:
        self.through("old", (MAY_DELETE, SHARE_ALL, OPEN, 0), (raw_smb.SET, setting(SAME_FILE, raw_smb.RENAME, new_name(self.path("new"), True))))

    def truncate(self) -> None:
        self.through("old", (MAY_WRITE, SHARE_ALL, OPEN, 0), (raw_smb.SET, setting(SAME_FILE, END_OF_FILE, bytes(8))))

    def protect(self) -> None:
        self.through("old", (raw_smb.MAY_TOUCH, SHARE_ALL, OPEN, 0), with_attributes(READ_ONLY))


class Mac(ByPath):
    def connect(self, node: int, previous: int | None) -> Smb:
        smb = super().connect(node, previous)
        smb.close(smb.open("", MAY_LOOK, contexts=QUERY))
        return smb

    def remove(self) -> None:
        self.through("old", (MAY_DELETE, SHARE_ALL, OPEN, 0), (raw_smb.SET, setting(SAME_FILE, raw_smb.DISPOSITION, b"\1")))


class Linux(ByPath):
    kind = LinuxSmb

    def contexts_of_tries(self) -> Callable[[], dict[bytes, bytes]]:
        """Each try has a new CreateGuid and a new lease key."""
        return self.durable

    def remove(self) -> None:
        self.through("old", (MAY_DELETE, SHARE_ALL, OPEN, DELETE_ON_CLOSE))

    def truncate_open(self) -> None:
        """Linux truncates an open file through its handle, and repeats that by path."""
        first_smb = self.smb
        file = self.smb.open(self.path("old"), MAY_WRITE)
        through_handle = [(raw_smb.SET, setting(file, END_OF_FILE, bytes(8)))]
        opening = (raw_smb.CREATE, create_request(self.path("old"), (MAY_WRITE, SHARE_ALL, OPEN, 0), {}))
        by_path = [opening, (raw_smb.SET, setting(SAME_FILE, END_OF_FILE, bytes(8))), CLOSING]
        self.request(lambda: through_handle if self.smb is first_smb else by_path)

    def remove_open(self) -> None:
        """Linux 7 deletes a file that one of its programs has open in three steps."""
        renaming = (raw_smb.SET, setting(SAME_FILE, raw_smb.RENAME, new_name(self.path(".__smb0001"), True)))
        marking = (raw_smb.SET, setting(SAME_FILE, raw_smb.DISPOSITION, b"\1"))
        self.through("old", (MAY_DELETE | raw_smb.MAY_TOUCH, SHARE_ALL, OPEN, 0), with_attributes(HIDDEN), renaming, marking)

    def link(self) -> None:
        self.through("old", (MAY_LOOK, SHARE_ALL, OPEN, 0), (raw_smb.SET, setting(SAME_FILE, raw_smb.LINK, new_name(self.path("new"), False))))


class NfsClient(Client):
    """Linux first repeats a request in its old slot, and then in a new session."""

    def __init__(self, place: Place) -> None:
        super().__init__(place)
        self.nfs = patiently(lambda: HardMount(UIDS[place.user], port=nfs_port(place.node)))
        self.folder = self.nfs.handle(f"{place.share}/{place.folder}")

    def move_to(self, node: int) -> None:
        self.nfs.reset()
        self.nfs.port = nfs_port(node)
        self.nfs.dial(PATIENCE)

    def leave(self) -> None:
        self.nfs.disconnect()

    def request(self, *operations: bytes) -> raw_nfs.Reader:
        def send() -> raw_nfs.Reader:
            return patiently(lambda: Nfs.call(self.nfs, *operations), "DELAY", "GRACE")

        def lose_session() -> None:
            self.nfs.sequences[0] -= 1
            equal(outcome(send), "BADSESSION")
            self.nfs.renew_session()

        return self.exchange(send, send, lose_session)

    def connection(self) -> socket.socket:
        return self.nfs.socket

    def write_file(self, name: str, how: bytes, attributes: bytes = with_mode(0o644)) -> None:
        claim = words(0, 3, 0) + self.nfs.client + opaque("owner") + words(1) + how + attributes + words(0) + opaque(name)
        opened = self.request(*to(self.folder), operation(raw_nfs.OPEN, claim)).result(raw_nfs.OPEN)
        # The sequence number 0 stands for the latest (RFC 8881, 8.2.2).
        state = words(0) + opened.take(16)[4:]
        file = self.nfs.handle(f"{self.place.share}/{self.place.folder}/{name}")
        self.nfs.write(file, state, self.place.user.encode())
        self.nfs.on(file, raw_nfs.CLOSE, words(0), state)

    def create(self) -> None:
        self.write_file("new", words(EXCLUSIVE) + os.urandom(8))

    def save(self) -> None:
        self.write_file("new", words(UNCHECKED))

    def truncate(self) -> None:
        self.set_attributes_of("old", EMPTY)

    def empty_by_open(self) -> None:
        claim = words(0, 3, 0) + self.nfs.client + opaque("owner") + words(1, UNCHECKED) + EMPTY + words(0) + opaque("old")
        state = words(0) + self.request(*to(self.folder), operation(raw_nfs.OPEN, claim)).result(raw_nfs.OPEN).take(16)[4:]
        self.nfs.on(self.nfs.handle(f"{self.place.share}/{self.place.folder}/old"), raw_nfs.CLOSE, words(0), state)

    def set_attributes(self) -> None:
        self.nfs.put(self.folder, "new", b"new")
        self.set_attributes_of("new", words(2, SIZE_ATTRIBUTE, MODE_ATTRIBUTE) + opaque(words(0, 2, 0o640)))

    def set_attributes_of(self, name: str, attributes: bytes) -> None:
        file = self.nfs.handle(f"{self.place.share}/{self.place.folder}/{name}")
        self.request(*to(file), operation(raw_nfs.SETATTR, raw_nfs.NO_OPEN, attributes))

    def save_with_acl(self) -> None:
        """The owner gets all rights, and bob may read."""
        acl = words(2, 0, 0, ALL) + opaque("OWNER@") + words(0, 0, MAY_READ) + opaque(str(UIDS["bob"]))
        self.write_file("new", words(UNCHECKED), words(1, ACL_ATTRIBUTE) + opaque(acl))

    def refill(self) -> None:
        self.write_file("old", words(EXCLUSIVE) + os.urandom(8))

    def mkdir(self) -> None:
        self.request(*to(self.folder), operation(raw_nfs.CREATE, words(DIRECTORY), opaque("new"), with_mode(0o755)))

    def symlink(self) -> None:
        self.request(*to(self.folder), operation(raw_nfs.CREATE, words(SYMLINK), opaque("old"), opaque("new"), words(0, 0)))

    def remove(self) -> None:
        self.request(*to(self.folder), operation(raw_nfs.REMOVE, opaque("old")))

    def rename(self) -> None:
        self.request(*to(self.folder), operation(raw_nfs.SAVEFH), operation(raw_nfs.RENAME, opaque("old"), opaque("new")))

    def link(self) -> None:
        file = self.nfs.handle(f"{self.place.share}/{self.place.folder}/old")
        self.request(*to(file), operation(raw_nfs.SAVEFH), *to(self.folder), operation(raw_nfs.LINK, opaque("new")))


class Nfs3Client(Client):
    """An NFS 3 client sends the same bytes again. After JUKEBOX it takes a new XID."""

    def __init__(self, place: Place) -> None:
        super().__init__(place)
        # The node knows a client by its address, so the two users need one each.
        source = f"127.0.0.{UIDS[place.user] % 100 + 20}"
        self.nfs = patiently(lambda: Nfs3(UIDS[place.user], source=source, port=nfs_port(place.node)))
        self.folder = patiently(self.find_folder)

    def find_folder(self) -> bytes:
        self.nfs.reset()
        self.nfs.dial(PATIENCE)
        return self.nfs.handle(f"{self.place.share}/{self.place.folder}")

    def move_to(self, node: int) -> None:
        self.nfs.reset()
        self.nfs.port = nfs_port(node)
        self.nfs.dial(PATIENCE)

    def leave(self) -> None:
        self.nfs.disconnect()

    def connection(self) -> socket.socket:
        return self.nfs.socket

    def request(self, procedure: int, file: bytes, *arguments: bytes) -> raw_nfs.Reader:
        calls = [self.nfs.request(procedure, file, *arguments)]

        def send() -> raw_nfs.Reader:
            try:
                return self.nfs.checked(calls[-1])
            except Refused as refusal:
                if str(refusal) == "DELAY":
                    calls.append(self.nfs.request(procedure, file, *arguments))
                raise

        def repeat() -> raw_nfs.Reader:
            try:
                return send()
            except Refused as refusal:
                # A living node closes the connection to get the same XID again.
                if str(refusal) == "CLOSED":
                    self.nfs.reset()
                    self.nfs.dial(PATIENCE)
                raise

        return self.exchange(lambda: patiently(send, "DELAY"), lambda: patiently(repeat, "DELAY", "CLOSED"))

    def write_file(self, name: str, how: bytes) -> None:
        created = self.request(raw_nfs3.CREATE, self.folder, opaque(name), how)
        created.word()
        file = created.opaque()
        patiently(lambda: self.nfs.write(file, self.place.user.encode()), "DELAY")

    def create(self) -> None:
        self.write_file("new", words(raw_nfs3.EXCLUSIVE) + os.urandom(8))

    def create_guarded(self) -> None:
        self.write_file("new", words(raw_nfs3.GUARDED) + settings(0o644))

    def save(self) -> None:
        self.write_file("new", words(raw_nfs3.UNCHECKED) + settings(0o644, 0))

    def refill(self) -> None:
        self.write_file("old", words(raw_nfs3.EXCLUSIVE) + os.urandom(8))

    def mkdir(self) -> None:
        self.request(raw_nfs3.MKDIR, self.folder, opaque("new"), settings(0o755))

    def symlink(self) -> None:
        self.request(raw_nfs3.SYMLINK, self.folder, opaque("new"), settings(), opaque("old"))

    def mknod(self) -> None:
        self.request(raw_nfs3.MKNOD, self.folder, opaque("new"), words(raw_nfs3.FIFO), settings(0o640))

    def remove(self) -> None:
        self.request(raw_nfs3.REMOVE, self.folder, opaque("old"))

    def rmdir(self) -> None:
        self.nfs.on(self.folder, raw_nfs3.MKDIR, opaque("new"), settings(0o755))
        self.request(raw_nfs3.RMDIR, self.folder, opaque("new"))

    def rename(self) -> None:
        self.request(raw_nfs3.RENAME, self.folder, opaque("old"), opaque(self.folder), opaque("new"))

    def link(self) -> None:
        self.request(raw_nfs3.LINK, self.nfs.look_up(self.folder, "old"), opaque(self.folder), opaque("new"))

    def set_attributes(self) -> None:
        """The client owns the file, because the repeat would fail if the new mode kept the client out (docs/inside-nfs3.md)."""
        file = self.nfs.create(self.folder, "new")
        self.nfs.write(file)
        self.request(raw_nfs3.SETATTR, file, settings(0o640, 2), words(0))

    def truncate(self) -> None:
        self.request(raw_nfs3.SETATTR, self.nfs.look_up(self.folder, "old"), settings(size=0), words(0))

    def empty_by_open(self) -> None:
        self.request(raw_nfs3.CREATE, self.folder, opaque("old"), words(raw_nfs3.UNCHECKED) + settings(size=0))

    def write(self) -> None:
        self.request(raw_nfs3.WRITE, self.nfs.look_up(self.folder, "old"), bytes(8), words(3, raw_nfs3.FILE_SYNC), opaque("new"))
