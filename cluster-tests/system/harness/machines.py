"""Machines on one Ethernet, each a network namespace. The clients are on the bridge itself."""

import contextlib
import functools
import os
import signal
from collections.abc import Iterator
from pathlib import Path

from harness.host import isolate, run

ROOT = Path(__file__).resolve().parents[3]
NODES = (1, 2, 3)
V4, V6 = "10.0.0.50", "fd00::50"
POOL = f'addresses = ["{V4}/24 on eth0", "{V6}/64 on eth0"]'


def ip(*commands: str) -> str:
    return "".join(run("ip", *command.split()) for command in commands)


def on(machine: int) -> tuple[str, ...]:
    """The words before a command that is to run on a machine."""
    return ("nsenter", f"--net=/run/netns/m{machine}")


@functools.cache
def bridge() -> None:
    isolate()
    ip("link add lan address 02:00:00:00:00:64 type bridge mcast_snooping 0", "link set lan up")
    ip("addr add 10.0.0.100/24 dev lan", "addr add fd00::100/64 dev lan nodad")


@contextlib.contextmanager
def machine(number: int) -> Iterator[None]:
    """The machine 10.0.0.NUMBER. Its processes end with it."""
    bridge()
    ip(f"netns add m{number}", f"link add port{number} type veth peer name eth0 netns m{number}", f"link set port{number} master lan up")
    for command in ("link set lo up", "link set eth0 up", f"addr add 10.0.0.{number}/24 dev eth0", f"addr add fd00::{number}/64 dev eth0 nodad"):
        ip(f"-n m{number} {command}")
    try:
        yield
    finally:
        for process in ip(f"netns pids m{number}").split():
            with contextlib.suppress(ProcessLookupError):
                os.kill(int(process), signal.SIGKILL)
        ip(f"link del port{number}", f"netns del m{number}", "neigh flush dev lan")


def holders(address: str) -> list[int]:
    """The nodes whose kernels have an address."""
    return [node for node in NODES if ip(f"-n m{node} -o addr show to {address}")]
