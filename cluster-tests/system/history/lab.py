"""Three machines with a mount each, which serve SMB and NFS on their own addresses and on a pool."""

import contextlib
import os
import signal
import uuid
from collections.abc import Callable, Iterator
from pathlib import Path

from harness import mounts
from harness.host import folder, run, until
from harness.machines import NODES, Cluster, ip, on

SHARES = {"plain": (), "available": ("continuously_available=true",), "early": ("early_answers=true",)}
HOSTS = [f"10.0.0.{node}" for node in NODES]
POOL = [f"10.0.0.{50 + node}" for node in NODES]
LOSSES = ("kill", "cable", "pause", "pause-mount")
ALICE = (21, 1, 2, 3, 1001)
# The NT hash of "secret".
SECRET = "878d8014606cda29677a44efa1353fc7"
# Returns a mount for each node. Its argument has the words that run a command on each machine.
Storage = Callable[[mounts.Machines], list[Path]]
STORAGES: dict[str, Storage] = {"local": lambda _: mounts.local(), "gluster": mounts.gluster, "ceph": mounts.ceph}


class Lab(Cluster):
    def __init__(self, storage: Storage, program: str | None = None) -> None:
        """The nodes start with `program`, if that is not the build under test."""
        pool = ", ".join(f'"{address}/24 on eth0"' for address in POOL)
        super().__init__(f"addresses = [{pool}]", '[nfs]\nlisten = "0.0.0.0:2049"\nprivileged_port = false')
        self.root, self.programs = folder("root"), dict.fromkeys(NODES, program or self.program)
        (self.own / "users").write_text(f"alice:{SECRET}:S-1-5-{'-'.join(map(str, ALICE))}\nbob:{SECRET}\n")
        for node in NODES:
            self.edit(node, "members =", f'share_roots = ["{self.root}"]\nmembers =')
            ip(f"-n m{node} route add {mounts.ADDRESS} via 10.0.0.100")
        own = uuid.uuid4().hex
        self.points = [point / own for point in storage(tuple(map(on, NODES)))]
        self.points[0].mkdir()

    def start(self, node: int, *through: str) -> None:
        """Each node sees its own mount under the same path. Like a service it has its own session, and so its own share of the processors."""
        bind = f'mount --bind {self.points[node - 1]} {self.root} && shift && exec {self.programs[node]} "$@"'
        super().start(node, *through, "setsid", "unshare", "--mount", "sh", "-c", bind, "sh")

    def insist(self, *command: str) -> None:
        """Repeats an operator's command until it succeeds. A try whose answer was lost may have done the work."""

        def succeeds() -> bool:
            ended = self.tenure(*command)
            return ended.returncode == 0 or command[1] == "add" and "already" in ended.stderr

        until(f"`tenure {' '.join(command)}` succeeds", succeeds)

    def serve(self, shares: list[str]) -> None:
        self.settle()
        for name in shares:
            (self.points[0] / name).mkdir()
            self.insist("share", "add", name, "--path", str(self.root / name), "permissions=windows", "nfs=10.0.0.0/24", *SHARES[name])
        self.settle()

    @contextlib.contextmanager
    def partition(self, node: int, hooks: list[str]) -> Iterator[None]:
        """Drops the packets from the other nodes (`input`) or to them (`output`). Clients and the storage still reach the node."""
        peers = ", ".join(host for host in HOSTS if host != HOSTS[node - 1])
        side = {"input": "saddr", "output": "daddr"}
        chains = "".join(f"chain {hook} {{ type filter hook {hook} priority 0; ip {side[hook]} {{ {peers} }} drop; }}; " for hook in hooks)
        run(*on(node), "nft", f"table ip cut {{ {chains}}}")
        yield
        run(*on(node), "nft", "delete table ip cut")
        self.settle()

    def loss(self, kind: str, node: int) -> contextlib.AbstractContextManager[None]:
        """One of `LOSSES`, which lasts for the block."""
        return self.paused_mount(node) if kind == "pause-mount" else self.fault({"cable": "network", "pause": "hang"}.get(kind, kind), node)

    def await_fences(self, how: str) -> None:
        """Waits until `doctor` says this of each node's fence."""
        until(f"doctor says '{how}'", lambda: self.tenure("doctor").stdout.count(how) == len(NODES))

    def mount_daemon(self, node: int) -> int:
        processes = map(int, ip(f"netns pids m{node}").split())
        (daemon,) = [process for process in processes if Path(f"/proc/{process}/exe").resolve().name in ("glusterfsd", "ceph-fuse")]
        return daemon

    @contextlib.contextmanager
    def paused_mount(self, node: int) -> Iterator[None]:
        os.kill(daemon := self.mount_daemon(node), signal.SIGSTOP)
        yield
        os.kill(daemon, signal.SIGCONT)
        self.settle()
