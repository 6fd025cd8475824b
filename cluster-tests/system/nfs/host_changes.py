"""Linux' NFS client sees each change of a file that it caches, also one by a program on another node's host (docs/inside-delegations.md)."""

import os
from collections.abc import Callable
from functools import partial
from pathlib import Path

from harness import mounts
from harness.guest import booted
from harness.host import each, equal, until
from harness.kinds import mounted
from harness.options import OPTIONS
from harness.runner import Checks

from nfs.delegations import CACHED, requests

# The node needs up to 5 s. The rest is for a busy machine, and is far below the client's own limits.
SEEN_WITHIN = 15


def overwrite_with_the_old_time(path: Path) -> None:
    before = path.stat()
    path.write_bytes(b"new")
    os.utime(path, ns=(before.st_atime_ns, before.st_mtime_ns))


def replace(path: Path) -> None:
    path.with_suffix(".draft").write_bytes(b"new")
    path.with_suffix(".draft").rename(path)


def clients_see_each_change(storage: str) -> None:
    def opens() -> int:
        return requests(linux, point, "OPEN", "OPEN_NOATTR")

    def a_new_open_sees(change: Callable[[Path], None], writes: bool) -> None:
        name = f"{change.__name__}-{writes}"
        (host / name).write_bytes(b"old")
        if writes:
            linux.call((point / name).write_bytes, b"own")
        linux.call((point / name).read_bytes)
        before = opens()
        equal((linux.call((point / name).read_bytes), opens()), (b"own" if writes else b"old", before))
        change(host / name)
        until("the client reads the new text", lambda: linux.call((point / name).read_bytes) == b"new", seconds=SEEN_WITHIN)

    def a_holders_own_write_keeps_its_delegation() -> None:
        (host / "own").touch()
        for text in (b"first", b"second"):
            linux.call((point / "own").write_bytes, text)
        # The node checks all delegations of a share together.
        a_new_open_sees(replace, True)
        before = opens()
        equal((linux.call((point / "own").read_bytes), opens()), (b"second", before))

    def each_change_moves_the_change_time() -> None:
        def change_time(name: str) -> str:
            return linux.run(f"stat --cached=never -c %z {point}/{name}")

        linux.run(f"cd {other}; mkdir folder; head -c 8192 /dev/urandom >file")
        for name, command in (
            ("file", "fallocate --punch-hole --length 4096 file"),
            ("file", "fallocate --length 16384 file"),
            ("file", "python3 -c \"import os; os.setxattr('file', 'user.tag', b'red')\""),
            ("folder", "python3 -c \"import os; os.setxattr('folder', 'user.tag', b'red')\""),
            *(("folder", f"touch folder/{number}") for number in range(8)),
            ("folder", "rm folder/0"),
        ):
            before = change_time(name)
            linux.run(f"cd {other}; {command}")
            assert change_time(name) != before, command

    with mounted(mounts.KINDS[storage]()) as cluster, booted() as linux:
        host = cluster.points[2] / "nodes"
        point, other = (linux.mount(f"10.0.0.{node}:/nodes", CACHED) for node in (1, 2))
        each(
            *(partial(a_new_open_sees, overwrite_with_the_old_time, writes) for writes in (False, True)),
            partial(a_new_open_sees, replace, False),
            a_holders_own_write_keeps_its_delegation,
            each_change_moves_the_change_time,
        )


def checks() -> Checks:
    for storage in OPTIONS.storage:
        yield f"{storage}: clients see each change", partial(clients_see_each_change, storage)
