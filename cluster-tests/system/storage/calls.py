"""Counts the calls to the storage that an operation on a small file takes, so that none creeps back."""

import itertools
import re
import shutil
import time
from collections import Counter
from collections.abc import Callable
from functools import partial

from harness import mounts
from harness.cluster import Cluster
from harness.host import PATIENCE, equal, run, until
from harness.kinds import serving
from harness.options import OPTIONS, require_known
from harness.raw_smb import FOLDER, MAY_WRITE, OPEN_OR_NEW, H, R, Smb, W, durable_lease
from harness.runner import Checks

FILES = 20
MAY_DELETE, DISPOSITION = 0x10080, 13
# The most calls for a creation, a read, a rename and a deletion. A node caches no folder of a local
# file system, so the files lie five folders deep only on the others.
CALLS_MAX = {"local": (41, 23, 71, 41), "gluster": (17, 9, 25, 29), "ceph": (10, 6, 9, 11)}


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


def calls_so_far(nodes: Cluster) -> Counter[str]:
    found = re.findall(r'(?m)^tenure_storage_calls_total\{call="(\w+)"\} (\d+)', nodes.page(1, "/metrics"))
    assert found, "the node has no metric of its calls"
    return Counter({call: int(count) for call, count in found})


def calls_for(nodes: Cluster, operation: Callable[[str], None], folder: str) -> Counter[str]:
    """The calls for one file. Rounding leaves out the few that the node makes in the background."""
    before = calls_so_far(nodes)
    for number in range(FILES):
        operation(f"{folder}/{number}")
    return +Counter({call: round(count / FILES) for call, count in (calls_so_far(nodes) - before).items()})


def check(kind: str) -> None:
    with serving(mounts.below(mounts.KINDS[kind](), "calls"), top="[fence]\nceph = []") as nodes:
        nodes.settle()
        until("the nodes have probed their mounts", lambda: "still probing" not in nodes.ask("doctor"), seconds=180)
        client = Windows("alice", "share", nodes.hosts[0])
        for folder in itertools.accumulate("a" if kind == "local" else "abcde", lambda above, name: f"{above}/{name}"):
            client.make_folder(folder)
        client.open(folder, contexts=durable_lease(R), options=FOLDER)
        operations = (client.create_file, client.read_file, client.rename_file, client.delete_file)
        # Caches end by the clock, so on a busy machine the best round counts.
        deadline, least = time.monotonic() + PATIENCE, [calls_for(nodes, operation, folder) for operation in operations]
        while any(calls.total() > most for calls, most in zip(least, CALLS_MAX[kind], strict=True)):
            assert time.monotonic() < deadline, f"the most calls are {CALLS_MAX[kind]}, and the node makes {least}"
            least = [min(calls, calls_for(nodes, operation, folder), key=Counter.total) for calls, operation in zip(least, operations, strict=True)]


def reads_are_no_writes(kind: str) -> None:
    paths = mounts.below(mounts.KINDS[kind](), "reads")
    with serving(paths, top="[fence]\nceph = []") as nodes:
        nodes.settle()
        program = shutil.copy("/bin/true", paths[0])
        client = Smb("alice", "share", nodes.hosts[0])
        with client.opened("true") as file:
            equal(client.read(file, 4), b"\x7fELF")
            # The kernel refuses to run a file that any process has open for writing.
            run(program)


def validate() -> None:
    require_known("--storage", OPTIONS.storage, CALLS_MAX)


def checks() -> Checks:
    for kind in OPTIONS.storage:
        yield f"a small file takes few calls, on {kind}", partial(check, kind)
        # A node refreshes a file of GlusterFS through a descriptor that may write.
        if kind != "gluster":
            yield f"the host runs a program that a client reads, on {kind}", partial(reads_are_no_writes, kind)
