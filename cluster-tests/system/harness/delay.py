"""Carries Ethernet frames between pairs of taps, and delays them. Many kernels of virtual machines have no netem.

    delay.py SECONDS MACHINES    makes the taps portN and nicN for each machine, and prints a line when they are there

A frame is late once on its way: when it leaves a machine, or when it enters one and comes from none.
"""

import collections
import contextlib
import fcntl
import os
import select
import struct
import sys
import time
from pathlib import Path

TUNSETIFF, TUNSETOFFLOAD = 0x400454CA, 0x400454D0
# A tap without packet information and with virtio's header, which lets a frame have 64 KiB and no checksum.
FLAGS, OFFLOADS, HEADER_BYTES = 0x5002, 0x7, 10
# The link addresses of machines begin so.
MACHINE = "02:00:00:00:01"


def tap(name: str) -> int:
    descriptor = os.open("/dev/net/tun", os.O_RDWR | os.O_NONBLOCK)
    fcntl.ioctl(descriptor, TUNSETIFF, struct.pack("16sH22x", name.encode(), FLAGS))
    fcntl.ioctl(descriptor, TUNSETOFFLOAD, OFFLOADS)
    return descriptor


def send(to: int, frame: bytes) -> None:
    # The other end may be down.
    with contextlib.suppress(OSError):
        os.write(to, frame)


def carry(delay: float, machines: int) -> None:
    ports = {tap(f"port{number}"): tap(f"nic{number}") for number in range(1, machines + 1)}
    other, of_machine = ports | {nic: port for port, nic in ports.items()}, bytes.fromhex(MACHINE.replace(":", ""))
    late: collections.deque[tuple[float, int, bytes]] = collections.deque()
    Path("/proc/self/timerslack_ns").write_text("1")
    print("ready", flush=True)
    while True:
        for source in select.select(other, (), (), max(0, late[0][0] - time.monotonic()) if late else None)[0]:
            frame = os.read(source, 1 << 17)
            if source in ports and frame.startswith(of_machine, HEADER_BYTES + 6):
                send(other[source], frame)
            else:
                late.append((time.monotonic() + delay, other[source], frame))
        while late and late[0][0] <= time.monotonic():
            send(*late.popleft()[1:])


if __name__ == "__main__":
    carry(float(sys.argv[1]), int(sys.argv[2]))
