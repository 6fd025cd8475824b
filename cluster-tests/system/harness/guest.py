"""A machine with a kernel of its own: Debian's user-mode Linux, which sees the host's files and cannot change them."""

import contextlib
import os
import signal
from collections.abc import Iterator
from pathlib import Path

from harness.host import folder, start, until
from harness.machines import ip

BOOT = """#!/bin/bash
export PATH=/usr/sbin:/usr/bin:/sbin:/bin
mount -t proc proc /proc
mount -t sysfs sysfs /sys
mount -t tmpfs none /run
mkdir -p /run/host /run/lib/modules
mount -t hostfs none /run/host -o {own}
exec >/run/host/output 2>&1
cp -rs /usr/lib/uml/modules/* /run/lib/modules
depmod -b /run
modprobe -qa -d /run cifs ipv6 af_packet nls_utf8 cmac hmac md5 sha256 sha512 gcm ccm aes ecb ctr ghash drbg seqiv
ip link set lo up
ip link set vec0 up
ip addr add 10.0.0.{number}/24 dev vec0
"""


@contextlib.contextmanager
def guest(number: int, script: str) -> Iterator[Path]:
    """Runs a script as the first process of 10.0.0.NUMBER. Returns the folder that the guest has as /run/host, with the script's `output`."""
    own = folder("guest")
    (own / "init").write_text(BOOT.format(own=own, number=number) + script)
    (own / "init").chmod(0o755)
    ip(f"tuntap add tap{number} mode tap", f"link set tap{number} master lan up")
    options = f"root=/dev/root rootfstype=hostfs ro mem=1G uml_dir={own} vec0:transport=tap,ifname=tap{number},depth=128,gro=1 con=null con0=null,fd:1"
    kernel = start(own / "console", "setsid", "linux.uml", *options.split(), f"init={own}/init")
    try:
        until("the guest has started", (own / "output").exists)
        yield own
    finally:
        os.killpg(kernel.pid, signal.SIGKILL)
        ip(f"link del tap{number}", "neigh flush dev lan")
