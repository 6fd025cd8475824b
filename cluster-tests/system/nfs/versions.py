"""Previous versions with Linux' client. Other checks take these steps, because a guest is slow to boot."""

import contextlib
import errno
import fcntl
import os
import shutil
from collections.abc import Iterator

from harness.cluster import Cluster
from harness.guest import Linux
from harness.host import equal, has, run, until
from harness.machines import V4

STRANGER = 61002
CHANGES = ("echo >f", "touch new", "mv f new", "rm -f f", "chmod 600 f", "mkdir ../new")


@contextlib.contextmanager
def reading_versions(cluster: Cluster, linux: Linux) -> Iterator[None]:
    """Uses a snapshot through the pool's address, before and after a block that kills its node."""
    (copies := cluster.root / "copies").mkdir()
    host = cluster.export("dated", "permissions=unix", f"snapshots={copies}")
    host.chmod(0o755)
    point = linux.mount(f"{V4}:/dated", "vers=4.2")
    linux.run(f"cd {point}; mkdir -p d/sub; cd d; echo old >f; echo deep >sub/g; ln -s f link; echo unread >../late")
    run("cp", "-a", host, copies / "one")
    then = point / "d/.snapshot/one"
    equal(linux.run(f"cd {point}/d; ls -A; ls .snapshot").split(), ["f", "link", "sub", "one"])
    has(linux.run(f"ls -l {then}"), "link -> f")
    equal(sorted(linux.run(f"cd {then}/..; find . -type f").split()), ["./one/f", "./one/sub/g"])
    has(linux.fails(f"cd {point}/d; echo new >f; diff {then}/f f >&2"), "< old", "> new")
    linux.run(f"cd {point}/d; rm -r sub; cp .snapshot/one/f f; cp -a .snapshot/one/sub .; diff -r . .snapshot/one")
    refusals = linux.fails(f"cd {then}; {' || '.join(CHANGES)}")
    assert refusals.count(os.strerror(errno.EROFS)) == len(CHANGES), refusals
    linux.run(f"chmod 700 {point}/d/sub")
    equal(linux.run(f"cat {then}/f", STRANGER), "old")
    has(linux.fails(f"cat {then}/sub/g", STRANGER), os.strerror(errno.EACCES))
    # A client can read a file that it may run, so today's denial has to take both rights.
    run("cp", "/bin/true", copies / "one/program")
    linux.run(f"cd {point}; cp /bin/true program; nfs4_setfacl -a D::{STRANGER}:r program")
    has(linux.fails(f"cat {point}/.snapshot/one/program", STRANGER), os.strerror(errno.EACCES))
    late = point / ".snapshot/one/late"
    descriptor = linux.call(os.open, late, os.O_RDONLY | os.O_DIRECT)
    linux.call(fcntl.flock, descriptor, fcntl.LOCK_SH)
    equal(linux.run(f"cat {late} {late}").split(), ["unread"] * 2)
    yield
    equal(linux.call(os.pread, descriptor, 6, 0), b"unread")
    linux.run(f"diff -r {point}/d {then}")
    shutil.rmtree(copies / "one")
    equal(linux.error(os.pread, descriptor, 6, 0), "ESTALE")
    linux.call(os.close, descriptor)
    until("the snapshot has left the list", lambda: not linux.call(os.listdir, then.parent))
