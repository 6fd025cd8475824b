"""Where the clusters of a benchmark run: all on this machine, or on three machines with a delay between them."""

import functools
import itertools
import sys
from pathlib import Path

from harness import delay
from harness.host import folder, start, until
from harness.machines import NODES, bridge, ip, on
from harness.mounts import HERE, Machines
from harness.options import OPTIONS

CLUSTERS = itertools.count(1)


@functools.cache
def machines() -> Machines:
    """The words that run a command on each of the three. Clients and storage daemons are on the bridge itself."""
    bridge()
    if not OPTIONS.delay:
        return HERE
    log = folder("delay") / "log"
    start(log, sys.executable, "-P", Path(delay.__file__), str(OPTIONS.delay / 2000), str(len(NODES)))
    until("the taps are there", lambda: "ready" in log.read_text())
    for node in NODES:
        ip(f"netns add m{node}", f"link set nic{node} netns m{node} name eth0 address {delay.MACHINE}:0{node}", f"link set port{node} master lan up")
        for command in ("link set lo up", "link set eth0 up", f"addr add 10.0.0.{node}/24 dev eth0", "route add default via 10.0.0.100"):
            ip(f"-n m{node} {command}")
    return tuple(on(node) for node in NODES)


def new_hosts() -> list[str]:
    """An address on each machine for one more cluster."""
    number, is_here = next(CLUSTERS), machines() == HERE
    # The last bytes from 100 to 119 belong to the bridge and to guests.
    hosts = [f"10.0.0.{4 * number + node + 20 * (number >= 25)}" for node in NODES]
    for node, host in zip(NODES, hosts, strict=True):
        ip(f"addr add {host}/24 dev lan" if is_here else f"-n m{node} addr add {host}/24 dev eth0")
    return hosts
