"""Each function brings up a file system with its default options, and returns a mount of it for each of three nodes."""

import contextlib
import functools
import itertools
import os
import subprocess
import uuid
from collections.abc import Callable, Iterator
from pathlib import Path

from harness.host import folder, isolate, pgrep, run, start, suspend, until

# GlusterFS and Ceph do not listen on loopback. This address exists only in the network namespace of the run.
ADDRESS = "10.76.0.1"
GLUSTER_VOLUME = ("gluster", "--mode=script", "volume")
# For each mount, the words that run its daemon on a machine. That machine needs a route to ADDRESS.
Machines = tuple[tuple[str, ...], ...]
HERE: Machines = ((),) * 3
# The addresses of a cluster, and its machines.
Site = tuple[list[str], Machines]


def below(points: list[Path], name: str = "") -> list[Path]:
    """A new folder, as each mount of one file system shows it."""
    name = name or uuid.uuid4().hex
    (points[0] / name).mkdir()
    return [point / name for point in points]


def local() -> list[Path]:
    return [folder("local")] * 3


def ext4() -> Path:
    """A small file system of its own, for a test that stalls it."""
    image, point = folder("image") / "ext4", folder("disk")
    run("truncate", "-s", "32M", image)
    run("mkfs.ext4", "-q", "-b", "4096", image)
    run("mount", "-o", "loop", image, point)
    return point


def fuse() -> list[Path]:
    backing = folder("backing")
    return [view(backing) for _ in range(3)]


@functools.cache
def habits() -> Path:
    program = folder("habits") / "habits"
    run("cc", "-O1", "-Wall", "-Werror", "-I/usr/include/fuse3", Path(__file__).resolve().with_name("habits.c"), "-lfuse3", "-o", program)
    return program


def view(backing: Path, *defect: str) -> Path:
    """Mounts a folder through habits.c. The log lies beside the mount point."""
    point = folder("view")
    start(point.with_suffix(".log"), habits(), backing, point, *defect)
    until("the view is mounted", point.is_mount)
    return point


@functools.cache
def add_address() -> None:
    for command in ("link add store type veth peer name spare", f"addr add {ADDRESS}/24 dev store", "link set store up", "link set spare up"):
        run("ip", *command.split())


@functools.cache
def start_glusterd() -> None:
    add_address()
    isolate()
    for state in ("/var/lib/glusterd", "/var/log/glusterfs"):
        os.makedirs(state, exist_ok=True)
        run("mount", "--bind", folder("state"), state)
    start(folder("gluster") / "log", "glusterd", "--no-daemon")
    until("glusterd answers", lambda: subprocess.run([*GLUSTER_VOLUME, "list"], capture_output=True, check=False).returncode == 0)


def gluster_volume(name: str, bricks: list[Path], mounts: int, *layout: str, machines: Machines = HERE) -> list[Path]:
    """Makes a volume, and mounts it so many times."""
    start_glusterd()
    run(*GLUSTER_VOLUME, "create", name, *layout, *(f"{ADDRESS}:{brick}" for brick in bricks), "force")
    run(*GLUSTER_VOLUME, "start", name)
    points = [folder("mount") for _ in range(mounts)]
    for point, machine in zip(points, itertools.cycle(machines)):
        run(*machine, "mount", "-t", "glusterfs", f"{ADDRESS}:/{name}", point)
    return points


def gluster(machines: Machines = HERE, name: str = "shared") -> list[Path]:
    """One volume that is distributed over two bricks."""
    return gluster_volume(name, [folder("brick"), folder("brick")], 3, machines=machines)


def is_mounted_with_room(point: Path) -> bool:
    return point.is_mount() and os.statvfs(point).f_bavail > 0


@functools.cache
def ceph(machines: Machines = HERE) -> list[Path]:
    """One daemon of each kind, and ceph-fuse. The checks of a run share them."""
    add_address()
    own, cluster, disk = folder("ceph"), uuid.uuid4(), str(uuid.uuid4())
    settings: dict[str, object] = {"fsid": cluster, "mon_host": ADDRESS, "public_addr": ADDRESS, "run_dir": own, "log_file": own / "$name.log"}
    settings |= {f"auth_{who}_required": "none" for who in ("cluster", "service", "client")}
    settings |= {f"{daemon}_data": folder(daemon) for daemon in ("mon", "mgr", "osd", "mds")}
    settings |= {"osd_pool_default_size": 1, "bluestore_block_size": "4G", "mon_data_avail_crit": 0, "mgr_module_path": own, "admin_socket": own / "$name.$pid"}
    # Two mounts that want one name can wait for the next tick. A short one lets the checks meet more races in their time.
    settings |= {"mds_tick_interval": 0.2}
    (own / "ceph.conf").write_text("[global]\n" + "".join(f"{key} = {value}\n" for key, value in settings.items()))
    os.environ["CEPH_CONF"] = str(own / "ceph.conf")
    run("monmaptool", "--create", "--fsid", str(cluster), "--addv", "a", f"[v2:{ADDRESS}:3300,v1:{ADDRESS}:6789]", own / "monmap")
    run("ceph-mon", "--id", "a", "--mkfs", "--monmap", own / "monmap")
    for daemon in ("mon", "mgr", "mds"):
        start(own / "log", f"ceph-{daemon}", "--id", "a", "-f")
    run("ceph", "osd", "new", disk)
    run("ceph-osd", "--id", "0", "--mkfs", "--osd-uuid", disk)
    start(own / "log", "ceph-osd", "--id", "0", "-f")
    for command in ("osd pool create names 8", "osd pool create contents 8", "fs new shared names contents"):
        run("ceph", *command.split())
    until("the metadata server is active", lambda: "up:active" in run("ceph", "mds", "stat"))
    points = [folder("mount") for _ in range(3)]
    for point, machine in zip(points, machines, strict=True):
        mount_ceph(point, machine)
    return points


def mount_ceph(point: Path, machine: tuple[str, ...] = ()) -> None:
    """Mounts the file system of `ceph`."""
    start(Path(os.environ["CEPH_CONF"]).with_name("log"), *machine, "ceph-fuse", "-f", point)
    until("CephFS is mounted and has room", functools.partial(is_mounted_with_room, point))


@contextlib.contextmanager
def paused(daemon: str) -> Iterator[None]:
    """A daemon of the storage, such as ceph-mds, answers nobody during the block."""
    suspend(*pgrep("-x", daemon))
    try:
        yield
    finally:
        run("pkill", "-CONT", "-x", daemon)


# The kinds that `--storage` names.
KINDS: dict[str, Callable[[], list[Path]]] = {"local": local, "fuse": fuse, "gluster": gluster, "ceph": ceph}
