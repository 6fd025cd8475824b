"""Injects a fault at a chosen system call of a node, on x86-64.

A seccomp filter shows the node's calls to this process, which decides what happens to each.
The filter names the calls that it skips, so a call that a later version adds is traced too.
"""

import contextlib
import enum
import errno
import fcntl
import os
import select
import signal
import socket
import struct
import sys
import threading
import time
from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path

# These calls are frequent, and the file service makes none of them to change a share:
# read, write, close, poll, the memory and signal calls, sched_yield, madvise, nanosleep, recvfrom,
# sendmsg, recvmsg, clone, execve, fcntl, futex, the clocks, the epoll calls, getrandom and clone3.
SKIPPED = (0, 1, 3, 7, 9, 10, 11, 12, 13, 14, 15, 24, 28, 35, 45, 46, 47, 56, 59, 72, 202, 228, 230, 232, 233, 281, 318, 435, 441)
OPENAT, WRITEV, SENDTO = 257, 20, 44
# These calls change nothing that outlasts the node: fstat, lseek, pread, ioctl, flock, fsync,
# fdatasync, fstatfs, fgetxattr, flistxattr, getdents, fadvise, newfstatat, readlinkat, faccessat,
# preadv2, statx and openat2.
READING = {5, 8, 17, 16, 73, 74, 75, 138, 193, 196, 217, 221, 262, 267, 269, 327, 332, 437}
# The names of the calls that change a share. They serve only the report.
NAMES = {
    18: "pwrite", 77: "ftruncate", 91: "fchmod", 93: "fchown", 190: "fsetxattr", 199: "fremovexattr", OPENAT: "open", 258: "mkdir", 259: "mknod",
    260: "chown", 263: "unlink", 264: "rename", 265: "link", 266: "symlink", 280: "utimens", 285: "fallocate", 316: "rename",
}  # fmt: skip
# The argument that has the descriptor, where that is not the first: linkat and symlinkat.
DESCRIPTOR_AT = {265: 2, 266: 1}
RECEIVE, RESPOND, CONTINUE = 0xC0502100, 0xC0182101, 1

# This program installs the filter, passes its listener to the tracer, and becomes the node.
LAUNCHER = f"""
import ctypes, os, socket, struct, sys
skipped = {SKIPPED}
load_number, allow, notify = (0x20, 0, 0, 0), (6, 0, 0, 0x7FFF0000), (6, 0, 0, 0x7FC00000)
rules = [load_number, *((0x15, len(skipped) - place, 0, call) for place, call in enumerate(skipped)), notify, allow]
code = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *rule) for rule in rules))
tracer = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
tracer.connect(sys.argv[1])
listener = ctypes.CDLL(None).syscall(317, 1, 8, struct.pack("HP", len(rules), ctypes.addressof(code)))
tracer.sendmsg([b"."], [(socket.SOL_SOCKET, socket.SCM_RIGHTS, struct.pack("i", listener))])
os.execv(sys.argv[2], sys.argv[2:])
"""


class Kind(enum.Enum):
    # The node dies.
    KILL = "kill"
    # The node dies, and so does the next one while it cleans up or answers the repeat.
    TWICE = "twice"
    # The node dies together with its mount of CephFS, and with all that this has cached.
    POWER = "power"
    # The call hangs, and the client gives its connection up. The node lives on.
    STALL = "stall"
    # The call fails with EIO, and changes nothing.
    EIO = "eio"


@dataclass
class Fault:
    """A fault at the crash point with this number, counted from 0."""

    kind: Kind
    point: int
    # The seconds for which the call hangs first. The node's other threads go on meanwhile.
    pause: float = 0
    # With `Kind.TWICE`, the next node dies only before its reply, and not at its first change.
    spares_changes: bool = False
    # If an event is given, the call hangs until the test sets it.
    release: threading.Event | None = None


@dataclass
class Trace:
    """The crash points that one request has passed."""

    process: int
    folder: Path
    # The node's end of the client's connection, as /proc shows it.
    connection: str
    fault: Fault | None
    # Ends the client's connection.
    disconnect: Callable[[], None]
    # The further processes that die with the node.
    companions: list[int] = field(default_factory=list)
    points: list[str] = field(default_factory=list)
    # The change after which the node has made no traced call yet.
    last_change: str | None = None
    # The thread that injects the fault, once the request has reached its point.
    injector: threading.Thread | None = None

    def point_at(self, thread: int, call: int, arguments: list[int]) -> str | None:
        """Names the crash point before this call, if there is one."""
        try:
            target = os.readlink(f"/proc/{self.process}/task/{thread}/fd/{arguments[DESCRIPTOR_AT.get(call, 0)]}")
        except OSError:
            # The argument is no descriptor, or the thread is another node's.
            return None
        if call in (WRITEV, SENDTO):
            return "before the reply" if target == self.connection else None
        if not Path(target.removesuffix(" (deleted)")).is_relative_to(self.folder):
            return None
        if call in READING or call == OPENAT and not arguments[2] & (os.O_CREAT | os.O_TRUNC):
            change, self.last_change = self.last_change, None
            return change and f"after {change}"
        self.last_change = NAMES.get(call, f"call {call}")
        return f"before {self.last_change}"


def peer_of(client: socket.socket) -> str:
    """The other end of a connection on this machine, as /proc shows it among the descriptors."""

    def written(address: tuple[str, int]) -> str:
        return f"{socket.inet_aton(address[0])[::-1].hex()}:{address[1]:04x}".upper()

    own, other = written(client.getsockname()), written(client.getpeername())
    for table in ("tcp", "tcp6"):
        for fields in map(str.split, Path("/proc/net", table).read_text().splitlines()):
            if fields[1].endswith(other) and fields[2].endswith(own):
                return f"socket:[{fields[9]}]"
    raise ConnectionError("the node has closed the connection")


class Tracer:
    def __init__(self, folder: Path) -> None:
        self.trace: Trace | None = None
        self.door = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
        self.door.bind(str(folder / "tracer"))
        # The words before the command of a traced node.
        self.launcher = (sys.executable, "-S", "-c", LAUNCHER, str(folder / "tracer"))
        threading.Thread(target=self.follow_nodes, daemon=True).start()

    def follow_nodes(self) -> None:
        sources = select.poll()
        sources.register(self.door, select.POLLIN)
        while True:
            for source, event in sources.poll():
                if source == self.door.fileno():
                    sources.register(socket.recv_fds(self.door, 1, 1)[1][0], select.POLLIN)
                elif event & select.POLLIN:
                    # The calling thread may have ended since.
                    with contextlib.suppress(FileNotFoundError):
                        self.decide(source)
                elif event & select.POLLHUP:
                    sources.unregister(source)
                    os.close(source)

    def decide(self, listener: int) -> None:
        """Takes one call, and lets it go on unless the fault is due there."""
        notice, thread, call, *arguments = struct.unpack("QI4xi12x6Q", fcntl.ioctl(listener, RECEIVE, bytes(80)))
        trace = self.trace
        if trace and not trace.injector and (point := trace.point_at(thread, call, arguments)):
            trace.points.append(point)
            if trace.fault and trace.fault.point == len(trace.points) - 1:
                trace.injector = threading.Thread(target=inject, args=(trace, trace.fault, listener, notice))
                trace.injector.start()
                return
        respond(listener, notice)


def respond(listener: int, notice: int, error: int = 0) -> None:
    fcntl.ioctl(listener, RESPOND, struct.pack("QqiI", notice, 0, -error, 0 if error else CONTINUE))


def inject(trace: Trace, fault: Fault, listener: int, notice: int) -> None:
    if fault.kind is Kind.STALL:
        trace.disconnect()
    time.sleep(fault.pause)
    if fault.release:
        fault.release.wait()
    if fault.kind in (Kind.STALL, Kind.EIO):
        respond(listener, notice, errno.EIO if fault.kind is Kind.EIO else 0)
        return
    for process in (*trace.companions, trace.process):
        os.kill(process, signal.SIGKILL)
