"""Counts the calls to the storage that an operation on a small file takes, so that none creeps back."""

import contextlib
import ctypes
import itertools
import os
import re
import select
import shutil
import struct
import time
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from functools import cache, partial
from pathlib import Path

from harness import mounts
from harness.cluster import EXPORTED, UIDS, Cluster, put
from harness.host import PATIENCE, equal, run, until
from harness.kinds import serving
from harness.options import OPTIONS, require_known
from harness.raw_nfs import (
    CLOSE,
    GETATTR,
    GETFH,
    OPEN,
    Nfs,
    opaque,
    operation,
    to,
    with_mode,
    words,
)
from harness.raw_smb import (
    FOLDER,
    MAY_LOOK,
    MAY_TOUCH,
    MAY_WRITE,
    OPEN_OR_NEW,
    H,
    R,
    Smb,
    W,
    durable_lease,
)
from harness.runner import Checks

FILES = 20
MAY_DELETE, DISPOSITION = 0x10080, 13
# The most calls for a creation, a read, a rename and a deletion. A node caches no folder of a local
# file system, so the files lie five folders deep only on the others.
CALLS_MAX = {"local": (45, 23, 71, 41), "gluster": (18, 9, 25, 29), "ceph": (10, 6, 9, 11)}
# A slow build renews its cached folders more often for each file, so these limits have a margin.
NFS_CALLS_MAX = {"local": (81, 35, 76, 48), "gluster": (53, 16, 35, 32), "ceph": (32, 12, 18, 16)}
# The attributes that Linux asks for: type, change, size, file id, mode, links, owners and times.
USUAL_ATTRIBUTES = words(2, 0x0010001A, 0x0030A23A)
BASIC, IN_CLOSE_WRITE = 4, 8

Operation = Callable[[str], None]


class Windows(Smb):
    """Sends each request on its own, as Windows does."""

    def create_file(self, path: str) -> None:
        with self.opened(path, MAY_WRITE, OPEN_OR_NEW, durable_lease(R | H | W) | {b"MxAc": b""}) as file:
            self.write(file, bytes(4096))

    def read_file(self, path: str) -> None:
        self.get(path, contexts=durable_lease(R | H | W) | {b"MxAc": b""})

    def rename_file(self, path: str) -> None:
        with self.opened(path, MAY_DELETE) as file:
            self.name(file, f"{path}.new")

    def delete_file(self, path: str) -> None:
        with self.opened(f"{path}.new", MAY_DELETE) as file:
            self.set(file, DISPOSITION, b"\1")


class LinuxOverNfs(Nfs):
    """Names each file by its folder's handle, and asks for its attributes after an open, as Linux does."""

    folder = b""

    def open_file(self, name: str, access: int, how: bytes) -> tuple[bytes, bytes]:
        """The handle and the stateid."""
        opening = operation(OPEN, words(0, access, 0), self.client, opaque("owner"), how, words(0), opaque(name))
        reply = self.call(*to(self.folder), opening, operation(GETATTR, USUAL_ATTRIBUTES), operation(GETFH))
        state = reply.result(OPEN).take(16)
        # The reply ends with the handle. A file's handle is as long as its folder's.
        padded = len(self.folder) + -len(self.folder) % 4
        return reply.data[-padded:][: len(self.folder)], state

    def create_file(self, name: str) -> None:
        file, state = self.open_file(name, 2, words(1, 0) + with_mode(0o644))
        self.write(file, state, bytes(4096))
        self.on(file, CLOSE, words(0), state)

    def read_file(self, name: str) -> None:
        file, state = self.open_file(name, 1, words(0))
        equal(self.read(file, state), bytes(4096))
        self.on(file, CLOSE, words(0), state)

    def rename_file(self, name: str) -> None:
        self.rename(self.folder, name, f"{name}.new")

    def delete_file(self, name: str) -> None:
        self.remove(self.folder, f"{name}.new")


def calls_so_far(nodes: Cluster) -> Counter[str]:
    found = re.findall(r'(?m)^tenure_storage_calls_total\{call="(\w+)"\} (\d+)', nodes.page(1, "/metrics"))
    assert found, "the node has no metric of its calls"
    return Counter({call: int(count) for call, count in found})


def calls_for(nodes: Cluster, work: Operation, prefix: str) -> Counter[str]:
    """The calls for one file. Rounding leaves out the few that the node makes in the background."""
    before = calls_so_far(nodes)
    for number in range(FILES):
        work(f"{prefix}{number}")
    return +Counter({call: round(count / FILES) for call, count in (calls_so_far(nodes) - before).items()})


def require_few_calls(nodes: Cluster, operations: Sequence[Operation], prefix: str, limits: Sequence[int]) -> None:
    """Caches end by the clock, so on a busy machine the best round counts."""
    deadline = time.monotonic() + PATIENCE
    least = [calls_for(nodes, work, prefix) for work in operations]
    while any(calls.total() > most for calls, most in zip(least, limits, strict=True)):
        assert time.monotonic() < deadline, f"the most calls are {limits}, and the node makes {[calls.total() for calls in least]}: {least}"
        least = [min(calls, calls_for(nodes, work, prefix), key=Counter.total) for calls, work in zip(least, operations, strict=True)]


@cache
def mounted(kind: str) -> list[Path]:
    """All checks of a run share one file system of each kind."""
    return mounts.KINDS[kind]()


def folders_for(kind: str) -> list[str]:
    return list(itertools.accumulate("a" if kind == "local" else "abcde", lambda above, name: f"{above}/{name}"))


def over_smb(kind: str) -> None:
    with serving(mounts.below(mounted(kind), "calls"), top="[fence]\nceph = []") as nodes:
        nodes.settle()
        until("the nodes have probed their mounts", lambda: "still probing" not in nodes.ask("doctor"), seconds=180)
        client = Windows("alice", "share", nodes.hosts[0])
        for folder in folders_for(kind):
            client.make_folder(folder)
        client.open(folder, contexts=durable_lease(R), options=FOLDER)
        require_few_calls(nodes, (client.create_file, client.read_file, client.rename_file, client.delete_file), f"{folder}/", CALLS_MAX[kind])


@contextlib.contextmanager
def exporting(kind: str) -> Iterator[Cluster]:
    """Three nodes with a mount each, which serve the share `nodes` over both protocols."""
    with Cluster("[fence]\nceph = []", points=mounts.below(mounted(kind))) as nodes:
        nodes.form(3)
        put(nodes.points[0] / "nodes", None)
        # The audit log makes three calls for each batch of events, so their number depends on the machine's speed.
        nodes.do("share", "add", "nodes", "--path", nodes.root / "nodes", EXPORTED, "permissions=unix", "audit_keep=false")
        until("the nodes have probed their mounts", lambda: "still probing" not in nodes.ask("doctor"), seconds=180)
        yield nodes


def over_nfs(kind: str) -> None:
    with exporting(kind) as nodes:
        client = LinuxOverNfs(UIDS["alice"], nodes.host(1))
        for folder in folders_for(kind):
            above, _, name = f"nodes/{folder}".rpartition("/")
            client.make_folder(above, name)
        client.folder = client.handle(f"nodes/{folder}")
        require_few_calls(nodes, (client.create_file, client.read_file, client.rename_file, client.delete_file), "", NFS_CALLS_MAX[kind])


def names_closed_after_writing(folder: Path, work: Callable[[], None], last: str) -> set[str]:
    """The files of a folder that had a descriptor for writing, up to the close of the file `last`."""
    libc = ctypes.CDLL(None)
    names: set[str] = set()
    with open(libc.inotify_init1(os.O_CLOEXEC), "rb", buffering=0) as watch:
        assert libc.inotify_add_watch(watch.fileno(), bytes(folder), IN_CLOSE_WRITE) >= 0
        work()
        while last not in names:
            assert select.select([watch], [], [], PATIENCE)[0], f"nobody has closed {last}"
            events = watch.read(1 << 16)
            while events:
                end = 16 + struct.unpack_from("I", events, 12)[0]
                names.add(events[16:end].rstrip(b"\0").decode())
                events = events[end:]
    return names


def only_writers_open_for_writing(kind: str) -> None:
    with exporting(kind) as nodes:
        top = nodes.points[0] / "nodes"
        shutil.copy("/bin/true", top)
        for name in ("smb", "nfs"):
            put(top / name, "\0" * 4096)
        smb, nfs = Windows("alice", "nodes", nodes.host(1)), LinuxOverNfs(UIDS["alice"], nodes.host(1))
        nfs.folder = nfs.handle("nodes")

        def use_the_files() -> None:
            smb.listing(smb.open("", options=FOLDER))
            smb.close(smb.open("smb", MAY_LOOK))
            nfs.listing(nfs.folder)
            nfs.chmod("nodes/nfs", 0o666)
            for client, name in ((smb, "smb"), (nfs, "nfs")):
                for work in (client.read_file, client.rename_file, client.delete_file):
                    work(name)
            with smb.opened("true") as file:
                equal(smb.read(file, 4), b"\x7fELF")
                # The kernel refuses to run a file that any process has open for writing.
                run(top / "true")
            smb.put("written")

        equal(names_closed_after_writing(top, use_the_files, "written"), {"written"})


def change_time_of_linux() -> None:
    """Linux sends a change time with each time of the last write. The node stores it only if the client is not Linux."""
    with serving(mounts.below(mounts.local(), "times")) as nodes:
        nodes.settle()
        new_year_2020 = 132223104000000000
        for contexts, is_stored in (({b"QFid": b""}, False), ({b"QFid": b"", b"MxAc": b""}, True)):
            client = Smb("alice", "share", nodes.hosts[0])
            with client.opened(f"{is_stored}", MAY_TOUCH, OPEN_OR_NEW, contexts) as file:
                client.set(file, BASIC, struct.pack("<16xQQ8x", new_year_2020, new_year_2020))
                written, changed = struct.unpack_from("<16xQQ", client.query(file, BASIC))
            equal(written, new_year_2020)
            assert changed == new_year_2020 if is_stored else changed > new_year_2020


def validate() -> None:
    require_known("--storage", OPTIONS.storage, CALLS_MAX)


def checks() -> Checks:
    yield "Linux' change time is not stored", change_time_of_linux
    for kind in OPTIONS.storage:
        yield f"a small file takes few calls over SMB, on {kind}", partial(over_smb, kind)
        yield f"a small file takes few calls over NFS, on {kind}", partial(over_nfs, kind)
        # A node refreshes a file of GlusterFS through a descriptor that may write.
        if kind != "gluster":
            yield f"only a client that may write opens a file for writing, on {kind}", partial(only_writers_open_for_writing, kind)
