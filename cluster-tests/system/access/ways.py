"""Each way to a file. A way prepares what a client may keep, and returns the request that a rule then has to judge."""

import struct
import uuid
from collections.abc import Callable
from functools import partial
from typing import NamedTuple

from harness import raw_nfs, raw_nfs3, raw_smb
from harness.raw_nfs import Nfs, opaque, words
from harness.raw_nfs3 import Lock, Nfs3, settings
from harness.raw_smb import (
    DELETE_ON_CLOSE,
    DISPOSITION,
    LINK,
    LINK_ITSELF,
    MAY_DELETE,
    MAY_READ,
    MAY_TOUCH,
    MAY_WRITE,
    NEW,
    NOTIFY,
    SET_REPARSE_POINT,
    Smb,
    symlink,
    version,
)

# The snapshot of each share, by its name and by its time.
SNAPSHOT, TAKEN = "2024-01-31T12:00:00Z", 1706702400
RESUME_KEY, COPY_CHUNKS, SET_ZERO_DATA, ENUMERATE_SNAPSHOTS = 0x140078, 0x1480F2, 0x980C8, 0x144064
# The address of the client that no rule keeps out.
TRUSTED = "127.0.0.30"
Request = Callable[[], object]


class Way(NamedTuple):
    name: str
    # The modules of the front end that carry it out.
    modules: str
    changes: bool
    # An open keeps the rights that the file's permissions have given it.
    is_open: bool
    # It gets a client of its own, and a folder that has the file `f`.
    prepare: Callable[..., Request]


def through(access: int, request: Callable[[Smb, bytes, str], object], name: str = "/f") -> Callable[[Smb, str], Request]:
    """A request through an open from before the rule."""
    return lambda client, folder: partial(request, client, client.open(folder + name, access), folder)


def anew(access: int, request: Callable[[Smb, bytes, str], object], name: str = "/f") -> Callable[[Smb, str], Request]:
    return lambda client, folder: lambda: request(client, client.open(folder + name, access), folder)


def read(client: Smb, file: bytes, _: str) -> None:
    assert client.read(file) == b"old"


def write(client: Smb, file: bytes, _: str) -> None:
    client.write(file)


def stream(client: Smb, folder: str) -> Request:
    client.put(f"{folder}/f:note")
    return partial(client.get, f"{folder}/f:note")


def copy(client: Smb, source: bytes, target: bytes) -> Request:
    return partial(client.control, target, COPY_CHUNKS, client.control(source, RESUME_KEY)[:24] + struct.pack("<I4xQQI4x", 1, 0, 3, 3))


def copy_out(client: Smb, folder: str) -> Request:
    key = client.control(client.open(f"{folder}/f"), RESUME_KEY)[:24]
    client.connect("other")
    target = client.open(uuid.uuid4().hex, MAY_WRITE, raw_smb.NEW)
    return partial(client.control, target, COPY_CHUNKS, key + struct.pack("<I4xQQI4x", 1, 0, 0, 3))


def notification(client: Smb, folder: str) -> Request:
    """The server has kept a change for the client's next request."""
    watched, other = client.open(folder), Smb("alice", client.share, source=TRUSTED)
    client.watch(watched)
    other.put(f"{folder}/first")
    client.receive()
    other.put(f"{folder}/second")
    return partial(client.call, NOTIFY, struct.pack("<HHI16sI4x", 32, 0, 4096, watched, 1))


def reconnect(access: int, request: Callable[[Smb, bytes, str], object], client: Smb, folder: str) -> Request:
    guid, lease = uuid.uuid4().bytes, {b"RqLs": struct.pack("<16sI32x", uuid.uuid4().bytes, 7)}
    file = client.open(f"{folder}/f", access, contexts=lease | {b"DH2Q": struct.pack("<I12x16s", 120_000, guid)})
    client.disconnect()

    def again() -> None:
        back = Smb(client.user, client.share, client.host, guid=client.guid)
        request(back, back.open(f"{folder}/f", access, contexts=lease | {b"DH2C": file + guid + bytes(4)}), folder)

    return again


def second_logon(access: int, request: Callable[[Smb, bytes, str], object], client: Smb, folder: str) -> Request:
    file = client.open(f"{folder}/f", access)
    client.log_on(client.user)
    return partial(request, client, file, folder)


def rename(client: Smb, file: bytes, folder: str) -> None:
    client.name(file, f"{folder}/g")


def link(client: Smb, file: bytes, folder: str) -> None:
    client.name(file, f"{folder}/g", LINK)


def lock(client: Smb, file: bytes, _: str) -> None:
    client.lock(file, exclusive=False)


def turn_into_link(client: Smb, folder: str) -> Request:
    return partial(client.control, client.open(f"{folder}/l", MAY_TOUCH, NEW), SET_REPARSE_POINT, symlink("f"))


def of_link(request: Callable[[Smb, str], object], client: Smb, folder: str) -> Request:
    client.make_link(f"{folder}/l", symlink("f"))
    return partial(request, client, f"{folder}/l")


def delete_link(client: Smb, path: str) -> None:
    client.close(client.open(path, MAY_DELETE, options=LINK_ITSELF | DELETE_ON_CLOSE))


SMB = [
    Way("connect", "tree", False, True, lambda client, _: partial(client.connect, client.share)),
    Way("open to read", "create names", False, False, anew(MAY_READ, read)),
    Way("open to write", "create", True, False, anew(MAY_WRITE, write)),
    Way("create", "create", True, False, lambda client, folder: partial(client.put, f"{folder}/g")),
    Way("read", "read", False, True, through(MAY_READ, read)),
    Way("write", "write", True, True, through(MAY_WRITE, write)),
    Way("query", "query_info", False, True, through(MAY_READ, lambda client, file, _: client.query(file, 4))),
    Way("set times", "set_info", True, True, through(MAY_TOUCH, lambda client, file, _: client.set(file, 4, struct.pack("<32xI4x", 0x20)))),
    Way("truncate", "set_info", True, True, through(MAY_WRITE, lambda client, file, _: client.set(file, 20, bytes(8)))),
    Way("set an attribute", "extended", True, True, through(0x10, lambda client, file, _: client.set(file, 15, struct.pack("<5xBH3s", 1, 1, b"A\0b")))),
    Way("delete", "set_info", True, True, through(MAY_DELETE, lambda client, file, _: client.set(file, DISPOSITION, b"\1"))),
    Way("lock", "lock", False, True, through(MAY_READ, lock)),
    Way("read a stream", "create", False, False, stream),
    Way("make a stream", "create", True, False, lambda client, folder: partial(client.put, f"{folder}/f:note")),
    Way("open a version", "create", False, False, lambda client, folder: partial(client.get, f"{folder}/f", MAY_READ, version(TAKEN))),
    Way("read a version", "read", False, True, lambda client, folder: partial(client.read, client.open(f"{folder}/f", contexts=version(TAKEN)))),
    Way("list versions", "ioctl", False, True, through(MAY_READ, lambda client, file, _: client.control(file, ENUMERATE_SNAPSHOTS))),
    Way("copy in", "ioctl", True, True, lambda client, folder: copy(client, client.open(f"{folder}/f"), client.open(f"{folder}/f", MAY_WRITE))),
    Way("copy to another share", "ioctl", False, True, copy_out),
    Way("zero a range", "ioctl", True, True, through(MAY_WRITE, lambda client, file, _: client.control(file, SET_ZERO_DATA, struct.pack("<QQ", 0, 2)))),
    Way("rename", "set_info", True, False, through(MAY_DELETE, rename)),
    Way("link", "set_info", True, False, through(MAY_WRITE, link)),
    Way("make a symlink", "reparse", True, False, turn_into_link),
    Way("read a symlink", "reparse", False, True, partial(of_link, Smb.read_link)),
    Way("delete a symlink", "create", True, False, partial(of_link, delete_link)),
    Way("open and list", "query_directory", False, False, anew(MAY_READ, lambda client, file, _: client.listing(file), "")),
    Way("list", "query_directory", False, True, through(MAY_READ, lambda client, file, _: client.listing(file), "")),
    Way("notification", "change_notify", False, True, notification),
    Way("reconnect and read", "create", False, True, partial(reconnect, MAY_READ, read)),
    Way("reconnect and write", "create", True, True, partial(reconnect, MAY_WRITE, write)),
    Way("second logon and read", "session_setup", False, True, partial(second_logon, MAY_READ, read)),
    Way("second logon and write", "session_setup", True, True, partial(second_logon, MAY_WRITE, write)),
]


def by_handle(request: Callable[[Nfs, bytes, bytes], object]) -> Callable[[Nfs, str], Request]:
    """A request with the handles of the folder and of the file, from before the rule."""
    return lambda client, folder: partial(request, client, client.handle(folder), client.handle(f"{folder}/f"))


def nfs_lock(client: Nfs, folder: str) -> Request:
    owner = words(1, 0) + client.open(folder, "f") + words(0) + client.client + opaque("owner")
    return partial(client.on, client.handle(f"{folder}/f"), raw_nfs.LOCK, words(1, 0, 0, 0, 0, 1), owner)


def nfs_copy(client: Nfs, folder: str) -> Request:
    client.open(folder, "g", True, 0o666)
    source, target = (raw_nfs.to(client.handle(f"{folder}/{name}")) for name in "fg")
    return partial(client.call, *source, words(raw_nfs.SAVEFH), *target, words(60) + bytes(56) + words(1, 1, 0))


def on_xattr(number: int, client: Nfs, folder: str) -> Request:
    client.on(f"{folder}/f", 73, words(0), opaque("a"), opaque("b"))
    return partial(client.on, client.handle(f"{folder}/f"), number, opaque("a"))


def on_own_file(request: Callable[[Nfs, bytes], object], client: Nfs, folder: str) -> Request:
    client.open(folder, "g", True, 0o666)
    return partial(request, client, client.handle(f"{folder}/g"))


def set_acl(client: Nfs, file: bytes) -> None:
    client.on(file, raw_nfs.SETATTR, bytes(16), words(1, 1 << 12), opaque(words(1, 0, 0, 1) + opaque("EVERYONE@")))


def make_symlink(client: Nfs, folder: raw_nfs.Place) -> None:
    client.on(folder, raw_nfs.CREATE, words(5), opaque("f"), opaque("g"), words(0, 0))


def read_symlink(client: Nfs, folder: str) -> Request:
    make_symlink(client, folder)
    return partial(client.on, client.handle(f"{folder}/g"), 27)


# A way that counts as open needs no right to its file, or is about a file that its user owns.
NFS = [
    Way("get attributes", "places", False, True, by_handle(lambda client, _, file: client.on(file, 9, words(1, 1 << 4)))),
    Way("verify", "places", False, True, by_handle(lambda client, _, file: client.on(file, 37, words(1, 1 << 4), opaque(words(0, 3))))),
    Way("get the ACL", "places", False, False, by_handle(lambda client, _, file: client.on(file, 9, words(1, 1 << 12)))),
    Way("look up the parent", "places", False, False, by_handle(lambda client, folder, _: client.on(folder, 16))),
    Way("chmod", "data", True, True, partial(on_own_file, lambda client, file: client.chmod(file, 0o600))),
    Way("set the ACL", "data", True, True, partial(on_own_file, set_acl)),
    Way("touch", "data", True, False, by_handle(lambda client, _, file: client.on(file, 34, bytes(16), words(2, 0, 1 << 22), opaque(words(0))))),
    Way("commit", "data", False, False, by_handle(lambda client, _, file: client.on(file, 5, bytes(12)))),
    Way("test a lock", "locks", False, True, by_handle(lambda client, _, file: client.on(file, 13, words(1, 0, 0, 0, 1), client.client, opaque("o")))),
    Way("copy", "ranges", True, False, nfs_copy),
    Way("get an xattr", "xattrs", False, False, partial(on_xattr, 72)),
    Way("remove an xattr", "xattrs", True, False, partial(on_xattr, 75)),
    Way("make a symlink", "names", True, False, by_handle(lambda client, folder, _: make_symlink(client, folder))),
    Way("read a symlink", "names", False, True, read_symlink),
    Way("look up", "places", False, False, lambda client, folder: partial(client.handle, f"{folder}/f")),
    Way("look up by handle", "places", False, False, by_handle(lambda client, folder, _: client.on(folder, raw_nfs.LOOKUP, opaque("f")))),
    Way("open to read", "opens", False, False, by_handle(lambda client, folder, _: client.open(folder, "f"))),
    Way("open to write", "opens", True, False, by_handle(lambda client, folder, _: client.open(folder, "f", True))),
    Way("create", "opens", True, False, by_handle(lambda client, folder, _: client.open(folder, "g", True, 0o644))),
    Way("read by handle", "data", False, False, by_handle(lambda client, _, file: client.read(file))),
    Way("write by handle", "data", True, False, by_handle(lambda client, _, file: client.write(file))),
    Way("read", "data", False, True, lambda client, folder: partial(client.read, client.handle(f"{folder}/f"), client.open(folder, "f"))),
    Way("write", "data", True, True, lambda client, folder: partial(client.write, client.handle(f"{folder}/f"), client.open(folder, "f", True))),
    Way("truncate", "data", True, False, by_handle(lambda client, _, file: client.on(file, 34, bytes(16), words(1, 1 << 4), opaque(bytes(8))))),
    Way("seek", "ranges", False, False, by_handle(lambda client, _, file: client.on(file, 69, bytes(24), words(0)))),
    Way("allocate", "ranges", True, False, by_handle(lambda client, _, file: client.on(file, 59, bytes(24), words(0, 9)))),
    Way("deallocate", "ranges", True, False, by_handle(lambda client, _, file: client.on(file, 62, bytes(24), words(0, 2)))),
    Way("list xattrs", "xattrs", False, False, by_handle(lambda client, _, file: client.on(file, 74, words(0, 0, 4096)))),
    Way("set an xattr", "xattrs", True, False, by_handle(lambda client, _, file: client.on(file, 73, words(0), opaque("a"), opaque("b")))),
    Way("lock", "locks", False, True, nfs_lock),
    Way("list", "listing", False, False, by_handle(lambda client, folder, _: client.listing(folder))),
    Way("make a folder", "names", True, False, by_handle(lambda client, folder, _: client.make_folder(folder, "g"))),
    Way("delete", "names", True, False, by_handle(lambda client, folder, _: client.remove(folder, "f"))),
    Way("rename", "names", True, False, by_handle(lambda client, folder, _: client.rename(folder, "f", "g"))),
    Way("link", "names", True, False, by_handle(lambda client, folder, file: client.link(file, folder, "g"))),
]


def by_handle_3(request: Callable[[Nfs3, bytes, bytes], object]) -> Callable[[Nfs3, str], Request]:
    """A request with the handles of the folder and of its file."""
    return lambda client, folder: partial(request, client, client.handle(folder), client.handle(f"{folder}/f"))


def once_more(request: Callable[[Nfs3, bytes], object], client: Nfs3, folder: str) -> Request:
    """The node may still have the file open from the first request."""
    request(client, file := client.handle(f"{folder}/f"))
    return partial(request, client, file)


NFS3 = [
    Way("get attributes", "queries", False, True, by_handle_3(lambda client, _, file: client.size(file))),
    Way("look up", "queries", False, False, lambda client, folder: partial(client.handle, f"{folder}/f")),
    Way("look up by handle", "queries", False, False, by_handle_3(lambda client, folder, _: client.look_up(folder, "f"))),
    Way("look up by a mount", "", False, True, lambda client, folder: partial(client.mount, f"/{folder}")),
    Way("read", "data", False, False, partial(once_more, Nfs3.read)),
    Way("read without an open", "data", False, False, by_handle_3(lambda client, _, file: client.read(file))),
    Way("get the ACL", "acls", False, True, by_handle_3(lambda client, _, file: client.get_acl(file))),
    Way("write", "data", True, False, partial(once_more, Nfs3.write)),
    Way("commit", "data", False, False, by_handle_3(lambda client, _, file: client.commit(file))),
    Way("truncate", "data", True, False, by_handle_3(lambda client, _, file: client.on(file, raw_nfs3.SETATTR, settings(size=0), words(0)))),
    Way("list", "listing", False, False, by_handle_3(lambda client, folder, _: client.listing(folder))),
    Way("create", "names", True, False, by_handle_3(lambda client, folder, _: client.create(folder, "g"))),
    Way("make a folder", "names", True, False, by_handle_3(lambda client, folder, _: client.on(folder, raw_nfs3.MKDIR, opaque("g"), settings()))),
    Way("delete", "names", True, False, by_handle_3(lambda client, folder, _: client.on(folder, raw_nfs3.REMOVE, opaque("f")))),
    Way("rename", "names", True, False, by_handle_3(lambda client, folder, _: client.on(folder, raw_nfs3.RENAME, opaque("f"), opaque(folder), opaque("g")))),
    Way("link", "names", True, False, by_handle_3(lambda client, folder, file: client.on(file, raw_nfs3.LINK, opaque(folder), opaque("g")))),
    Way("lock", "", True, False, by_handle_3(lambda client, _, file: client.lock(Lock(file)))),
    Way("test a lock", "", False, False, by_handle_3(lambda client, _, file: client.test(Lock(file)))),
]

# For each front end: its ways, and the modules that give a client nothing of a file.
FRONT_ENDS = {
    "smb/src/handler": (SMB, "acknowledge close cut_listing negotiate old_handle pipe posix repeats transfer"),
    "nfs/src/compound": (NFS, "audit delegations host_changes memory removed_share security setup versions waiter"),
    "nfs/src/v3/files": (NFS3, "decode"),
}
