"""A machine with a kernel of its own: Debian's user-mode Linux, which sees the host's files and cannot change them."""

import contextlib
import errno
import functools
import itertools
import os
import signal
import socket
import subprocess
import sys
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from multiprocessing.connection import Client
from pathlib import Path

from harness import guest_calls
from harness.host import Result, equal, folder, run, start, until, warn_if_slow
from harness.machines import ip
from harness.options import OPTIONS

BOOT = """#!/bin/bash
export PATH=/usr/sbin:/usr/bin:/sbin:/bin
mount -t proc proc /proc
mount -t sysfs sysfs /sys
mount -t tmpfs none /run
mkdir -p /run/host /run/lib/modules
mount -t hostfs none /run/host -o {own}
exec >/run/host/output 2>&1
cp -rs {kernel}/usr/lib/uml/modules/* /run/lib/modules
depmod -b /run
modprobe -qa -d /run cifs ipv6 af_packet nls_utf8 cmac hmac md5 sha256 sha512 gcm ccm aes ecb ctr ghash drbg seqiv
ip link set lo up
ip link set vec0 up
ip addr add 10.0.0.{number}/24 dev vec0
"""
GUEST = 120
DISCARD_PORT = 9
# This is shorter than the timeout of a lease break, so that an unanswered break fails its check.
CALL_SECONDS_MAX = 30
# With these options Linux asks the server each time.
UNCACHED = "vers=4.1,actimeo=0,lookupcache=none"
SCRIPT = f"""
modprobe -qa -d /run nfsv3 nfsv4
hostname guest
cd {Path(__file__).resolve().parents[1]}
{sys.executable} -B -c 'from harness import guest_calls; guest_calls.serve()'
"""


@functools.cache
def xstate_library() -> Path:
    library = folder("xstate") / "xstate.so"
    run("cc", "-O2", "-Wall", "-Wextra", "-Werror", "-shared", "-fPIC", "-Wl,-z,now", "-o", library, Path(__file__).with_name("xstate.c"))
    return library


def boot(number: int, script: str, taps: list[str], *options: str) -> tuple[subprocess.Popen[bytes], Path]:
    """Starts a guest like `guest`, on taps that exist. Returns its kernel's process too."""
    program = OPTIONS.kernel / "usr/bin/linux.uml"
    assert program.exists(), f"there is no {program}: run .ci/newer-kernel, or name another folder with --kernel"
    own = folder("guest")
    (own / "init").write_text(BOOT.format(own=own, number=number, kernel=OPTIONS.kernel) + script)
    (own / "init").chmod(0o755)
    links = [f"vec{index}:transport=tap,ifname={tap},depth=128,gro=1" for index, tap in enumerate(taps)]
    usual = f"root=/dev/root rootfstype=hostfs ro mem=1G uml_dir={own} con=null con0=null,fd:1 init={own}/init"
    kernel = start(own / "console", "setsid", "env", f"LD_PRELOAD={xstate_library()}", program, *usual.split(), *links, *options)
    try:
        until("the guest has started", (own / "output").exists)
    except AssertionError:
        os.killpg(kernel.pid, signal.SIGKILL)
        raise
    return kernel, own


@contextlib.contextmanager
def guest(number: int, script: str) -> Iterator[Path]:
    """Runs a script as the first process of 10.0.0.NUMBER. Returns the folder that the guest has as /run/host, with the script's `output`."""
    ip(f"tuntap add tap{number} mode tap", f"link set tap{number} master lan up")
    kernel, own = boot(number, script, [f"tap{number}"])
    try:
        yield own
    finally:
        os.killpg(kernel.pid, signal.SIGKILL)
        ip(f"link del tap{number}", "neigh flush dev lan")


@contextlib.contextmanager
def with_background_packets(number: int) -> Iterator[None]:
    """Sends the guest 10.0.0.NUMBER a datagram every 5 ms, for a benchmark.

    User-mode Linux sometimes misses the interrupt of a packet, and sees that packet only with the
    next one. Without other traffic that is the server's retransmission, 200 ms later.
    """
    ended = threading.Event()

    def send() -> None:
        with socket.socket(type=socket.SOCK_DGRAM) as sender:
            while not ended.wait(0.005):
                sender.sendto(b"", (f"10.0.0.{number}", DISCARD_PORT))

    with ThreadPoolExecutor(1) as pool:
        sending = pool.submit(send)
        try:
            yield
        finally:
            ended.set()
        sending.result()


class Linux:
    """The check's end of `guest_calls.serve`."""

    def __init__(self) -> None:
        self.points = (Path(f"/run/mount{number}") for number in itertools.count())

    def call(self, function: Callable[..., Result], *arguments: object, seconds: int = CALL_SECONDS_MAX) -> Result:
        """Calls a function in the guest, and returns or raises what it does."""
        with Client((f"10.0.0.{GUEST}", guest_calls.PORT)) as link, warn_if_slow((function, *arguments), seconds):
            link.send((function, arguments))
            assert link.poll(seconds), f"the guest still waits in {function!r:.200}{arguments!r:.300}"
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

    def run(self, command: str, uid: int = 0, seconds: int = CALL_SECONDS_MAX) -> str:
        code, printed = self.call(guest_calls.shell, command, uid, seconds=seconds)
        assert code == 0, f"{command}: {printed}"
        return printed

    def fails(self, command: str, uid: int = 0) -> str:
        code, printed = self.call(guest_calls.shell, command, uid)
        assert code != 0, f"{command} succeeds: {printed}"
        return printed

    @functools.cached_property
    def major_version(self) -> int:
        return int(self.run("uname -r").split(".")[0])

    def mount(self, source: str, options: str = "vers=4.1", kind: str = "nfs") -> Path:
        if kind == "cifs" and self.major_version >= 7:
            # With `hard`, Linux 7.2 repeats a close without a pause until it has reconnected. The
            # guest has one processor and no preemption, so it would never get to reconnect.
            options = options.replace(",hard", ",retrans=100")
        point = next(self.points)
        self.run(f"mkdir {point}; mount -t {kind} -o {options} {source} {point}")
        return point

    def start_lock_services(self) -> None:
        """Starts the daemons that NFS 3 needs for locks. Their state is the same in each guest."""
        self.run("mount -t tmpfs none /var/lib/nfs; mkdir /var/lib/nfs/sm /var/lib/nfs/sm.bak /run/rpcbind; rpcbind; sm-notify -f; rpc.statd --no-notify")

    def cannot_mount(self, source: str, options: str = "vers=4.1") -> None:
        point = next(self.points)
        self.fails(f"mkdir {point}; mount -t nfs -o retry=0,{options} {source} {point}")
        equal(self.call(point.is_mount), False)


@contextlib.contextmanager
def booted() -> Iterator[Linux]:
    """The guest ends as if it had lost its power."""
    with guest(GUEST, SCRIPT) as own:
        linux = Linux()
        until("the guest listens", lambda: "listening" in (own / "output").read_text())
        # The host may still wait for an ARP reply of an earlier guest with this address. When that
        # wait runs out, the host fails its new connections to the address too.
        until("the guest takes calls", lambda: not linux.error(os.getpid))
        yield linux
