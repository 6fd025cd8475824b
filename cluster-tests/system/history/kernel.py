"""A lab whose second machine is a guest, and mounts CephFS with the kernel's own client."""

import contextlib
import json
import os
import signal
import sys
from collections.abc import Iterator

from harness import guest, mounts, remote
from harness.host import folder, run, start, suspend, until
from harness.machines import NODES, ip, on

from history.lab import Lab

GUEST = 2
# The test reaches the guest over a link of its own, which no fault touches.
CONTROL = "10.1.0.2"
# A guest is too slow for the default times of an election.
TIMINGS = '[timings]\nheartbeat = "200ms"\nelection_min = "700ms"\nelection_max = "1000ms"\n'
REMOTE = (sys.executable, "-I", "-S", "-B", remote.__file__)
# Ceph's program needs over ten seconds in a guest. So the host runs it, behind the storage's address.
FENCE = f"[fence]\nceph = {json.dumps([*REMOTE, mounts.ADDRESS, 'ceph'])}\n"
SCRIPT = """
modprobe -qa -d /run crc32c ceph iptable_filter xt_multiport
ip link set vec0 down && ip link set vec0 name eth0 up
ip route add {storage} via 10.0.0.100
ip link set vec1 up && ip addr add {control}/24 dev vec1
mount /dev/ubda {data} && rm -rf {data}/lost+found
mount -i -t ceph {storage}:6789:/ {point} -o recover_session=clean
{remote} &
while :; do wait; sleep 1; done
"""


class KernelLab(Lab):
    def __init__(self, program: str | None = None) -> None:
        # The host keeps a mount of its own at the path of the guest's.
        super().__init__(lambda _: mounts.ceph((on(1), (), on(3))), program)
        self.machines = (on(1), (*REMOTE, CONTROL), on(3))
        # The guest cannot write to the host's folders, so the share of the nodes' files is on CephFS too.
        (self.points[0] / "share").mkdir()
        for node, link in zip(NODES, self.paths, strict=True):
            link.unlink()
            link.symlink_to(self.root / "share")
            self.config(node).write_text(self.config(node).read_text() + TIMINGS + FENCE * (node == GUEST))
        self.disk, self.data = folder("disk") / "ext4", self.own / f"data{GUEST}"
        self.data.mkdir()
        run("truncate", "-s", "2G", self.disk)
        run("mkfs.ext4", "-q", self.disk)
        ip(f"link del port{GUEST}", *(f"tuntap add {tap} mode tap" for tap in (f"port{GUEST}", "control")))
        ip(f"link set port{GUEST} master lan up", "addr add 10.1.0.1/24 dev control", "link set control up")
        start(self.own / "remote.log", *REMOTE)
        self.boot()

    def boot(self) -> None:
        places = {"storage": mounts.ADDRESS, "control": CONTROL, "data": self.data, "point": self.points[GUEST - 1].parent}
        script = SCRIPT.format(**places, remote=" ".join(REMOTE))
        self.kernel, own = guest.boot(GUEST, script, [f"port{GUEST}", "control"], f"ubd0={self.disk}")
        until("the guest takes commands", lambda: "listening" in (own / "output").read_text(), 120)

    def power_off(self, node: int) -> None:
        if node != GUEST:
            return super().power_off(node)
        os.killpg(self.kernel.pid, signal.SIGKILL)
        self.kernel.wait()
        ip("neigh flush dev control")
        self.kill_with_watchers(node)

    def power_on(self, node: int) -> None:
        if node != GUEST:
            return super().power_on(node)
        self.boot()
        ip("neigh flush dev lan", *(f"-n m{other} neigh flush dev eth0" for other in NODES if other != GUEST))
        self.start(node)

    @contextlib.contextmanager
    def dropping(self, node: int, hooks: list[str], peers: list[str], ports: tuple[str, ...] = ()) -> Iterator[None]:
        """The guest's kernel has no nftables for IPv4."""
        if node != GUEST:
            with super().dropping(node, hooks, peers, ports):
                yield
            return
        iptables, side = (*self.machines[GUEST - 1], "iptables-legacy"), {"input": "-s", "output": "-d"}
        to_ports = ["-p", "tcp", "-m", "multiport", "--dports", ",".join(ports)] * bool(ports)
        for hook in hooks:
            run(*iptables, "-A", hook.upper(), side[hook], ",".join(peers), *to_ports, "-j", "DROP")
        try:
            yield
        finally:
            run(*iptables, "-F")

    @contextlib.contextmanager
    def paused_guest(self) -> Iterator[None]:
        """The kernel's mount has no daemon, so the whole machine is paused, as a virtual one can be."""
        # The guest's kernel kills each of its processes that gets a signal from the host.
        suspend(self.kernel.pid)
        yield
        self.kernel.send_signal(signal.SIGCONT)
        self.settle()

    @contextlib.contextmanager
    def paused_mount(self, node: int) -> Iterator[None]:
        with self.paused_guest() if node == GUEST else super().paused_mount(node):
            yield

    @contextlib.contextmanager
    def fault(self, kind: str, node: int) -> Iterator[None]:
        with self.paused_guest() if (kind, node) == ("hang", GUEST) else super().fault(kind, node):
            yield
