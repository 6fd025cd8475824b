"""Three machines with a mount each, which serve SMB and NFS on their own addresses and on a pool."""

import contextlib
import json
import os
import signal
import time
from collections.abc import Callable, Iterator
from pathlib import Path

from harness import mounts
from harness.cluster import SECRET, Cluster
from harness.host import PATIENCE, run, start, suspend, until
from harness.kinds import configure_machines
from harness.machines import NODES, ip, on

SHARES = {"plain": (), "available": ("continuously_available=true",), "early": ("early_answers=true",)}
HOSTS = [f"10.0.0.{node}" for node in NODES]
POOL = [f"10.0.0.{50 + node}" for node in NODES]
LOSSES = ("kill", "cable", "pause", "pause-mount")
ALICE = (21, 1, 2, 3, 1001)
# Returns a mount for each node. Its argument has the words that run a command on each machine.
Storage = Callable[[mounts.Machines], list[Path]]
STORAGES: dict[str, Storage] = {"local": lambda _: mounts.local(), "gluster": mounts.gluster, "ceph": mounts.ceph}


class Lab(Cluster):
    def __init__(self, storage: Storage, program: str | None = None) -> None:
        """The nodes start with `program`, if that is not the build under test."""
        pool = ", ".join(f'"{address}/24 on eth0"' for address in POOL)
        super().__init__('[nfs]\nlisten = "0.0.0.0:2049"\nprivileged_port = false', machines=True)
        configure_machines(self, f"addresses = [{pool}]", f'share_roots = ["{self.root}"]')
        self.programs = dict.fromkeys(NODES, program or self.program)
        (self.own / "users").write_text(f"alice:{SECRET}:S-1-5-{'-'.join(map(str, ALICE))}\nbob:{SECRET}\n")
        ip(*(f"-n m{node} route add {mounts.ADDRESS} via 10.0.0.100" for node in NODES))
        self.points = mounts.below(storage(self.machines))
        # The command that mounts the storage, for each machine that is off.
        self.mount_commands: dict[int, list[str]] = {}

    def serve(self, shares: list[str]) -> None:
        self.settle()
        for name in shares:
            (self.points[0] / name).mkdir()
            self.insist("share", "add", name, "--path", str(self.root / name), "permissions=windows", "nfs=10.0.0.0/24", *SHARES[name])
        self.settle()

    def loss(self, kind: str, node: int) -> contextlib.AbstractContextManager[None]:
        """One of `LOSSES`, which lasts for the block."""
        return self.paused_mount(node) if kind == "pause-mount" else self.fault({"cable": "network", "pause": "hang"}.get(kind, kind), node)

    def kill_with_watchers(self, *nodes: int) -> None:
        """No process is left to report the deaths."""
        processes = [process for node in nodes for process in (*self.watchers(node), self.running[node].pid)]
        for number in (signal.SIGSTOP, signal.SIGKILL):
            for process in processes:
                with contextlib.suppress(ProcessLookupError):
                    os.kill(process, number)
        for node in nodes:
            self.running.pop(node).wait(PATIENCE)

    def power_off(self, node: int) -> None:
        """The machine falls silent, and loses what its mount has not stored. The storage keeps that mount's session."""
        daemon = self.mount_daemon(node)
        self.mount_commands[node] = Path(f"/proc/{daemon}/cmdline").read_text().rstrip("\0").split("\0")
        ip(f"link set port{node} nomaster")
        os.kill(daemon, signal.SIGKILL)
        self.kill_with_watchers(node)
        ip(*(f"-n m{node} addr flush to {address}" for address in POOL))
        run("umount", "--lazy", self.points[node - 1].parent)
        # The sockets would still send what the node has answered without its mount.
        run(*on(node), "ss", "--kill", "--tcp", "state", "connected")

    def power_on(self, node: int) -> None:
        ip(f"link set port{node} master lan")
        start(self.own / "mounts.log", *on(node), *self.mount_commands.pop(node))
        until("the storage is mounted again", self.points[node - 1].parent.is_mount, 2 * PATIENCE)
        self.start(node)

    def reboot(self, *nodes: int, seconds: float = 0) -> None:
        """The machines lose their power at once, and get it back after so many seconds."""
        suspend(*(self.running[node].pid for node in nodes))
        for node in nodes:
            self.power_off(node)
        time.sleep(seconds)
        for node in nodes:
            self.power_on(node)

    @contextlib.contextmanager
    def without_storage_network(self, node: int) -> Iterator[None]:
        with self.dropping(node, ["output"], [mounts.ADDRESS]):
            yield
        self.settle()

    @contextlib.contextmanager
    def without_daemon(self, daemon: str) -> Iterator[None]:
        """A daemon of Ceph answers no machine during the block.

        The OSD is cut off and not paused, because a lone OSD may never take its requests up again after a pause.
        """
        if daemon != "ceph-osd":
            with mounts.paused(daemon):
                yield
            return
        addresses = json.loads(run("ceph", "osd", "dump", "--format", "json"))["osds"][0]["public_addrs"]["addrvec"]
        ports = tuple(one["addr"].rpartition(":")[2] for one in addresses)
        with contextlib.ExitStack() as cuts:
            for node in NODES:
                cuts.enter_context(self.dropping(node, ["output"], [mounts.ADDRESS], ports))
            yield

    def await_fences(self, how: str) -> None:
        """Waits until `doctor` says this of each node's fence."""
        until(f"doctor says '{how}'", lambda: self.tenure("doctor").stdout.count(how) == len(NODES))
