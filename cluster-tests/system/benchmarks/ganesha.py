"""The speed of Linux' NFS client on CephFS: the nodes and NFS-Ganesha, by turns. Also the time that a node needs to find a file by its id."""

import os
import statistics
from collections import defaultdict
from collections.abc import Callable
from pathlib import Path

from harness import guest_calls, mounts
from harness.cluster import Cluster
from harness.guest import UNCACHED, Linux, booted
from harness.host import folder, logged, start, until
from harness.kinds import mounted
from harness.machines import V4, holders
from harness.options import OPTIONS

# Ganesha reaches CephFS through its own library, with the settings of Ceph's manual, and through a mount like that of a node.
GANESHA = """
NFS_CORE_PARAM {{ Bind_Addr = 10.0.0.100; Protocols = 3, 4; Enable_NLM = false; Enable_RQUOTA = false; Enable_UDP = false; }}
NFSv4 {{ Graceless = true; RecoveryRoot = "{own}"; Only_Numeric_Owners = true; }}
NFS_KRB5 {{ Active_krb5 = false; }}
MDCACHE {{ Dir_Chunk = 0; }}
CEPH {{ Ceph_Conf = "{ceph}"; }}
EXPORT_DEFAULTS {{ Access_Type = RW; Squash = None; SecType = sys; Protocols = 3, 4; Attr_Expiration_Time = 0; }}
EXPORT {{ Export_Id = 1; Path = /library; Pseudo = /library; FSAL {{ Name = CEPH; }} }}
EXPORT {{ Export_Id = 2; Path = "{mount}/mount"; Pseudo = /mount; FSAL {{ Name = VFS; }} }}
"""
VERSION_4, VERSION_3 = "vers=4.2", "vers=3,nolock"
# Each command gets a new mount, so the client has cached nothing.
WORK = {
    "unpack an archive": "tar xf /run/tree.tar",
    "`ls -lR`": "ls -lR >/dev/null",
    "read all its files": "find . -type f -exec cat {} + >/dev/null",
    "read them again": "find . -type f -exec cat {} + >/dev/null",
    "`rm -r`": "rm -r ./*",
    "write 256 MiB": "dd if=/dev/zero of=large bs=1M count=256 conv=fsync status=none",
    "read 256 MiB": "dd if=large of=/dev/null bs=1M status=none",
}
# This command runs once on its mount before it is timed.
REPEATED = "read them again"
FILES = 300


def start_ganesha(mount: Path) -> None:
    own = folder("ganesha")
    for name in ("library", "mount"):
        (mount / name).mkdir()
    (own / "conf").write_text(GANESHA.format(own=own, ceph=os.environ["CEPH_CONF"], mount=mount))
    # With NFS 3, Ganesha does not start without rpcbind.
    Path("/run/rpcbind").mkdir(exist_ok=True)
    start(own / "rpcbind", "rpcbind", "-f")
    until("rpcbind listens", Path("/run/rpcbind.sock").exists)
    start(own / "log", "ganesha.nfsd", "-F", "-f", own / "conf", "-L", "STDOUT", "-p", own / "pid")
    logged((own / "log").read_text, "NFS SERVER INITIALIZED")


def seconds_of(cluster: Cluster, linux: Linux, source: str, options: str, command: str, times: int = 1) -> float:
    """The time of the last run. Also prints how many entries the log has got during that."""
    point = linux.mount(source, options)
    for _ in range(times):
        before, seconds = cluster.metric(1, "applied_index"), linux.call(guest_calls.timed, f"cd {point}; {command}", seconds=600)
    print(f"        {source}, {options}, {command}: {seconds:.2f} s, {cluster.metric(1, 'applied_index') - before:.0f} entries of the log", flush=True)
    linux.run(f"umount {point}")
    return seconds


def check_files_on_cephfs() -> None:
    points = mounts.ceph()
    times: dict[str, dict[str, list[float]]] = defaultdict(lambda: defaultdict(list))
    with mounted(points) as cluster, booted() as linux:
        start_ganesha(points[2])
        linux.run("cd /usr/lib; tar chf /run/tree.tar --exclude=__pycache__ --exclude='*.so*' --exclude='*.a' $(ls -d python3.* | head -1)")
        cluster.do("share", "set", "nodes", "nfs3=true")
        mounts_of = {
            "nodes": ("10.0.0.1:/nodes", VERSION_4),
            "mount": ("10.0.0.100:/mount", VERSION_4),
            "library": ("10.0.0.100:/library", VERSION_4),
            "nodes 3": ("10.0.0.1:/nodes", VERSION_3),
            "mount 3": (f"10.0.0.100:{points[2]}/mount", VERSION_3),
        }
        for _ in range(min(OPTIONS.rounds, 5)):
            for server, (source, options) in mounts_of.items():
                for work, command in WORK.items():
                    times[work][server].append(seconds_of(cluster, linux, source, options, command, 1 + (work == REPEATED)))
                seconds_of(cluster, linux, source, options, "rm large")
    medians = {work: {server: statistics.median(seconds) for server, seconds in of.items()} for work, of in times.items()}
    for own, peers in (("nodes", ("mount", "library")), ("nodes 3", ("mount 3", "nodes"))):
        print(f"        | load | {own} | ratio to {peers[0]} | ratio to {peers[1]} |")
        for work, of in medians.items():
            print(f"        | {work} | {of[own]:.2f} s | {of[own] / of[peers[0]]:.2f} | {of[own] / of[peers[1]]:.2f} |")


def find_by_id(file_system: Callable[[], list[Path]]) -> None:
    """The guest has handles of files that lie four folders deep, and uses them at a node that has never seen them."""
    with mounted(file_system()) as cluster, booted() as linux:
        point = linux.mount(f"{V4}:/nodes", UNCACHED)
        linux.run(f"mkdir -p {point}/a/b/c/d; cd {point}/a/b/c/d; touch {{1..{FILES}}}")
        descriptors = [linux.call(os.open, point / f"a/b/c/d/{number + 1}", os.O_PATH) for number in range(FILES)]
        other = holders(V4)[0] % 3 + 1
        cluster.move(V4, other)
        until("the address has moved", lambda: holders(V4) == [other])
        first, again = (statistics.median(linux.call(guest_calls.stat_each, descriptors)) * 1000 for _ in range(2))
        print(f"        | {file_system.__name__} | {first:.1f} ms | {again:.1f} ms |")


def check_finding_by_id_on_cephfs() -> None:
    find_by_id(mounts.ceph)


def check_finding_by_id_on_glusterfs() -> None:
    find_by_id(mounts.gluster)
