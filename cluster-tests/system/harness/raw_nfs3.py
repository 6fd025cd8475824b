"""The raw client of NFS 3, MOUNT (RFC 1813), NLM 4 and NSM, with AUTH_SYS."""

import itertools
import random
import socket
import struct
from dataclasses import dataclass

from harness.raw import Connection, Refused
from harness.raw_nfs import LAST_FRAGMENT, STATUS, Reader, opaque, words

PORTMAP, NFS, MOUNT, NLM, NSM, NFSACL = 100000, 100003, 100005, 100021, 100024, 100227
GETATTR, SETATTR, LOOKUP, ACCESS, READLINK, READ, WRITE, CREATE, MKDIR, SYMLINK, MKNOD = range(1, 12)
REMOVE, RMDIR, RENAME, LINK, READDIR, READDIRPLUS, FSSTAT, FSINFO, PATHCONF, COMMIT = range(12, 22)
TEST, LOCK, CANCEL, UNLOCK, SM_NOTIFY = 1, 2, 3, 4, 6
GRANTED, LOCK_MSG, LOCK_RES, SHARE, UNSHARE, FREE_ALL = 5, 7, 12, 20, 21, 23
UNCHECKED, GUARDED, EXCLUSIVE, FIFO = 0, 1, 2, 7
UNSTABLE, FILE_SYNC = 0, 2
ATTRIBUTE_BYTES = 84
NAMES = STATUS | {18: "XDEV", 20: "NOTDIR", 21: "ISDIR", 63: "NAMETOOLONG", 66: "NOTEMPTY", 10001: "BADHANDLE", 10002: "NOT_SYNC"}
VERDICTS = {0: "OK", 1: "DENIED", 2: "NOLOCKS", 3: "BLOCKED", 4: "GRACE", 6: "ROFS", 7: "STALE", 9: "FAILED"}
XIDS = itertools.count(random.getrandbits(31))


def hyper(number: int) -> bytes:
    return struct.pack(">Q", number)


def settings(mode: int | None = None, size: int | None = None) -> bytes:
    """An sattr3."""
    return (words(0) if mode is None else words(1, mode)) + words(0, 0) + (words(0) if size is None else words(1) + hyper(size)) + words(0, 0)


def call_of(program: int, version: int, procedure: int, arguments: bytes, uid: int = 0) -> bytes:
    """A call with a new XID, and without a record mark."""
    credential = words(1) + opaque(words(0) + opaque("guards") + words(uid, uid, 0))
    return words(next(XIDS), 0, 2, program, version, procedure) + credential + words(0, 0) + arguments


def datagram(host: str, port: int, call: bytes, source: str = "", seconds: float = 5) -> bytes | None:
    """The reply to a call over UDP, if one comes from the address that was asked."""
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as own:
        own.bind((source, 0))
        own.connect((host, port))
        own.settimeout(seconds)
        own.send(call)
        try:
            return own.recv(65536)
        except (TimeoutError, ConnectionRefusedError):
            return None


def skip_attributes(reply: Reader) -> Reader:
    reply.take(ATTRIBUTE_BYTES * reply.word())
    return reply


def skip_change(reply: Reader) -> Reader:
    """Skips a wcc_data."""
    reply.take(24 * reply.word())
    return skip_attributes(reply)


@dataclass
class Lock:
    """A lock of one process on one client."""

    file: bytes
    host: str = "client"
    svid: int = 1
    offset: int = 0
    length: int = 8
    exclusive: bool = True
    # The NSM state number of the client.
    boot: int = 1

    def encoded(self) -> bytes:
        return opaque(self.host) + opaque(self.file) + opaque(f"{self.svid}@{self.host}") + words(self.svid) + hyper(self.offset) + hyper(self.length)


class Nfs3(Connection):
    def __init__(self, uid: int, host: str = "127.0.0.1", source: str = "", port: int = 2049) -> None:
        super().__init__(host, port, source)
        self.uid = uid

    def exchange(self, call: bytes) -> Reader:
        """The results of a call. A repeat is the same bytes again."""
        self.socket.sendall(words(LAST_FRAGMENT | len(call)) + call)
        reply = self.message()
        if reply[:24] != call[:4] + words(1, 0, 0, 0, 0):
            raise Refused(f"RPC {reply[8:].hex()}")
        return Reader(reply[24:])

    def checked(self, call: bytes) -> Reader:
        reply = self.exchange(call)
        if status := reply.word():
            raise Refused(NAMES.get(status) or str(status))
        return reply

    def request(self, procedure: int, file: bytes, *arguments: bytes) -> bytes:
        return call_of(NFS, 3, procedure, opaque(file) + b"".join(arguments), self.uid)

    def on(self, file: bytes, procedure: int, *arguments: bytes) -> Reader:
        return self.checked(self.request(procedure, file, *arguments))

    def mount(self, path: str) -> bytes:
        return self.checked(call_of(MOUNT, 3, 1, opaque(path), self.uid)).opaque()

    def look_up(self, folder: bytes, name: str) -> bytes:
        return self.on(folder, LOOKUP, opaque(name)).opaque()

    def handle(self, path: str) -> bytes:
        """The path begins with its share."""
        share, *names = path.split("/")
        file = self.mount(f"/{share}")
        for name in names:
            file = self.look_up(file, name)
        return file

    def size(self, file: bytes) -> int:
        return int.from_bytes(self.on(file, GETATTR).take(28)[20:])

    def get_acl(self, file: bytes) -> Reader:
        return self.checked(call_of(NFSACL, 3, 1, opaque(file) + words(0xF), self.uid))

    def create(self, folder: bytes, name: str, mode: int = 0o666) -> bytes:
        reply = self.on(folder, CREATE, opaque(name), words(GUARDED), settings(mode))
        reply.word()
        return reply.opaque()

    def read(self, file: bytes) -> bytes:
        reply = skip_attributes(self.on(file, READ, hyper(0), words(4096)))
        reply.take(8)
        return reply.opaque()

    def write(self, file: bytes, data: bytes = b"new", stable: int = FILE_SYNC) -> bytes:
        """Returns the write verifier."""
        reply = skip_change(self.on(file, WRITE, hyper(0), words(len(data), stable), opaque(data)))
        assert reply.word() == len(data), "the server has written only a part"
        return reply.take(12)[4:]

    def commit(self, file: bytes) -> bytes:
        """Returns the write verifier."""
        return skip_change(self.on(file, COMMIT, bytes(12))).take(8)

    def listing(self, folder: bytes, page_bytes: int = 65536) -> list[str]:
        names, cookie, has_ended = [], bytes(8), 0
        while not has_ended:
            reply = skip_attributes(self.on(folder, READDIR, cookie, bytes(8), words(page_bytes)))
            reply.take(8)
            while reply.word():
                reply.take(8)
                names.append(reply.opaque().decode())
                cookie = reply.take(8)
            has_ended = reply.word()
        return names

    def lock_call(self, procedure: int, arguments: bytes) -> None:
        reply = self.exchange(call_of(NLM, 4, procedure, opaque("cookie") + arguments, self.uid))
        reply.opaque()
        if verdict := reply.word():
            raise Refused(VERDICTS[verdict])

    def lock(self, lock: Lock, blocks: bool = False) -> None:
        self.lock_call(LOCK, words(blocks, lock.exclusive) + lock.encoded() + words(0, lock.boot))

    def test(self, lock: Lock) -> None:
        self.lock_call(TEST, words(lock.exclusive) + lock.encoded())

    def cancel(self, lock: Lock) -> None:
        self.lock_call(CANCEL, words(True, lock.exclusive) + lock.encoded())

    def unlock(self, lock: Lock) -> None:
        self.lock_call(UNLOCK, lock.encoded())

    def share(self, file: bytes, access: int, denied: int, procedure: int = SHARE) -> None:
        self.lock_call(procedure, opaque("client") + opaque(file) + opaque("program") + words(denied, access, 0))

    def unshare(self, file: bytes) -> None:
        self.share(file, 0, 0, UNSHARE)
