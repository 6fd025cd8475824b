"""A cluster that serves NFS, and a guest whose Linux mounts it."""

import contextlib
import errno
import itertools
import re
import sys
import uuid
from collections.abc import Callable, Iterator
from multiprocessing.connection import Client
from pathlib import Path
from typing import TypeVar

from harness import guest_calls
from harness.catalog_cluster import Administered
from harness.guest import guest
from harness.host import PATIENCE, equal, until
from harness.machines import V4, page

GUEST, NETWORK = 120, "nfs=10.0.0.0/24"
LEASE_SECONDS = 10
# With these options Linux asks the server each time.
UNCACHED = "vers=4.1,actimeo=0,lookupcache=none"
SCRIPT = f"""
modprobe -qa -d /run nfsv4
hostname guest
cd {Path(__file__).resolve().parents[1]}
{sys.executable} -B -c 'from harness import guest_calls; guest_calls.serve()'
"""
Result = TypeVar("Result")


class Exporting(Administered):
    def __init__(self, smb: str = "", more: str = "", lease: int = LEASE_SECONDS) -> None:
        super().__init__(smb, f'[nfs]\nlisten = "[::]:2049"\nlease_time = "{lease}s"\n{more}')

    def export(self, name: str, *keys: str) -> Path:
        """Adds a share on which the guest's root is root."""
        return self.add_share(name, NETWORK, "nfs_root_squash=false", *keys)


class Mounted(Exporting):
    """Each node has a mount of its own, under the same path. It shows a new folder, which has the share `nodes`."""

    def __init__(self, points: list[Path]) -> None:
        own = uuid.uuid4().hex
        self.points = [point / own for point in points]
        (self.points[0] / "nodes").mkdir(parents=True)
        # Linux returns the delegations that it has not used within a lease, so this is the default.
        # The nodes have no key for a fence, and would start Ceph's program every 15 s to try one.
        super().__init__(f'addresses = ["{V4}/24 on eth0"]', "[fence]\nceph = []", lease=90)
        self.do("share", "add", "nodes", "--path", self.root / "nodes", NETWORK, "nfs_root_squash=false", "permissions=unix")
        until("the nodes have probed their mounts", lambda: "still probing" not in self.ask("doctor").stdout, seconds=180)

    def start(self, node: int, *through: str) -> None:
        super().start(node, *through, "unshare", "--mount", "sh", "-c", f'mount --bind {self.points[node - 1]} {self.root} && exec "$@"', "sh")


def applied() -> int:
    """The number of entries in the log."""
    return int(re.findall(r"^tenure_applied_index (\d+)", page(1, "/metrics"), re.MULTILINE)[0])


class Linux:
    """The check's end of `guest_calls.serve`."""

    def __init__(self) -> None:
        self.points = (Path(f"/run/mount{number}") for number in itertools.count())

    def call(self, function: Callable[..., Result], *arguments: object, seconds: int = PATIENCE // 2) -> Result:
        """Calls a function in the guest, and returns or raises what it does."""
        with Client((f"10.0.0.{GUEST}", guest_calls.PORT)) as link:
            link.send((function, arguments))
            assert link.poll(seconds), f"the guest still waits in {function.__name__}{arguments!r:.300}"
            outcome: tuple[Result, Exception | None] = link.recv()
        result, error = outcome
        if error:
            raise error
        return result

    def error(self, function: Callable[..., object], *arguments: object) -> str:
        """The name of the error of a call, such as EEXIST. Empty if the call succeeds."""
        try:
            self.call(function, *arguments)
        except OSError as refused:
            return errno.errorcode[refused.errno or 0]
        return ""

    def run(self, command: str, uid: int = 0) -> str:
        code, printed = self.call(guest_calls.shell, command, uid)
        assert code == 0, f"{command}: {printed}"
        return printed

    def fails(self, command: str, uid: int = 0) -> str:
        code, printed = self.call(guest_calls.shell, command, uid)
        assert code != 0, f"{command} succeeds: {printed}"
        return printed

    def mount(self, source: str, options: str = "vers=4.1", kind: str = "nfs") -> Path:
        point = next(self.points)
        self.run(f"mkdir {point}; mount -t {kind} -o {options} {source} {point}")
        return point

    def cannot_mount(self, source: str, options: str = "vers=4.1") -> None:
        point = next(self.points)
        self.fails(f"mkdir {point}; mount -t nfs -o retry=0,{options} {source} {point}")
        equal(self.call(point.is_mount), False)


@contextlib.contextmanager
def booted() -> Iterator[Linux]:
    """The guest ends as if it had lost its power."""
    with guest(GUEST, SCRIPT) as own:
        until("the guest takes calls", lambda: "listening" in (own / "output").read_text())
        yield Linux()


def each(*steps: Callable[[], None]) -> None:
    """Runs steps that share a cluster and a guest, which take long to start. A step that fails does not hide the others."""
    failures = []
    for step in steps:
        try:
            step()
        except Exception as failure:  # noqa: BLE001 - raised below
            failures.append(failure)
    if failures:
        raise ExceptionGroup(f"{len(failures)} of {len(steps)} steps have failed", failures)
