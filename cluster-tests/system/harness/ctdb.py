"""The peer of the benchmarks: three of Debian's Samba servers with CTDB, each on its own mount."""

import contextlib
import itertools
import os
import shutil
import subprocess
from collections.abc import Iterator
from functools import partial
from pathlib import Path

from harness.host import PATIENCE, folder, start, until
from harness.mounts import Machines, Site

SAMBA_FOLDERS = ("lock directory", "state directory", "cache directory", "private dir", "pid directory", "ncalrpc dir")
SAMBA = """
[global]
clustering = yes
ctdbd socket = {home}/run/ctdbd.socket
netbios name = peer
disable netbios = yes
load printers = no
enable core files = no
{interfaces}
map to guest = bad user
guest account = root
username map = {home}/names
{folders}
[share]
path = {path}
read only = no
guest ok = yes
# These give a share what Tenure's has: one id for a file on all nodes, access lists and named streams.
vfs objects = fileid acl_xattr streams_xattr
fileid:algorithm = fsname
{more}
"""


def through_ctdb(home: Path) -> tuple[str, ...]:
    """The start of a command that finds the files of CTDB in this folder."""
    return ("env", "CTDB_TEST_MODE=yes", "CTDB_TEST_HELPER_BINDIR=/usr/libexec/ctdb", f"CTDB_BASE={home}", f"PATH={os.environ['PATH']}:/usr/libexec/ctdb")


def as_installed(home: Path) -> tuple[str, ...]:
    """The start of a command that sees this folder in place of the package's own. In its test mode CTDB cannot move addresses."""
    binds = f"mkdir -p /run/ctdb && mount --bind {home} /etc/ctdb && mount --bind {home}/run /run/ctdb && mount --bind {home}/var /var/lib/ctdb"
    return ("unshare", "--mount", "sh", "-c", f'{binds} && exec "$@"', "sh")


def configure(home: Path, host: str, hosts: list[str], path: Path, more: str, pool: list[str]) -> None:
    """CTDB moves the addresses of `pool` between the nodes' interfaces eth0."""
    folders = {key: home / key.split()[0] for key in SAMBA_FOLDERS}
    databases = {kind: home / f"db-{kind}" for kind in ("volatile", "persistent", "state")}
    for own in (*folders.values(), *databases.values(), *(home / name for name in ("run", "var", "events/legacy", "events/notification"))):
        own.mkdir(parents=True)
    (home / "nodes").write_text("".join(f"{other}\n" for other in hosts))
    (home / "names").write_text("root = alice\n")
    if pool:
        (home / "public_addresses").write_text("".join(f"{address}/24 eth0\n" for address in pool))
        shutil.copy("/etc/ctdb/functions", home)
        (home / "events/legacy/10.interface.script").symlink_to("/usr/share/ctdb/events/legacy/10.interface.script")
    (home / "ctdb.conf").write_text(
        f"[cluster]\ncluster lock = {home.parent}/cluster.lock\nnode address = {host}\n[failover]\ndisabled = {str(not pool).lower()}\n[legacy]\nrealtime scheduling = false\n"
        + "[database]\n"
        + "".join(f"{kind} database directory = {own}\n" for kind, own in databases.items())
    )
    settings = "\n".join(f"{key} = {own}" for key, own in folders.items())
    interfaces = "" if pool else f"interfaces = {host}/8\nbind interfaces only = yes"
    (home / "smb.conf").write_text(SAMBA.format(home=home, interfaces=interfaces, folders=settings, path=path, more=more))


def succeeds(*command: str | Path, typed: str = "") -> bool:
    return subprocess.run(command, input=typed, text=True, capture_output=True, timeout=PATIENCE, check=False).returncode == 0


def serves(host: str) -> bool:
    return succeeds("smbclient", f"//{host}/share", "-U", "%", "-c", "pwd")


def serve(hosts: list[str], paths: list[Path], more: str, machines: Machines, pool: list[str]) -> tuple[list[Path], list[subprocess.Popen[bytes]]]:
    """Starts a cluster that serves `share` to guests and to alice. Returns the nodes' folders, and the processes."""
    own = folder("samba")
    homes = [own / host for host in hosts]
    for home, host, path in zip(homes, hosts, paths, strict=True):
        configure(home, host, hosts, path, more, pool)
    nodes = [(home, (*machine, *(as_installed if pool else through_ctdb)(home))) for home, machine in zip(homes, itertools.cycle(machines))]
    running = [start(home / "log", *there, "ctdbd", "--interactive") for home, there in nodes]
    until("the nodes of CTDB are healthy", lambda: succeeds(*through_ctdb(homes[0]), "ctdb", "nodestatus", "all"))
    assert succeeds(*through_ctdb(homes[0]), "smbpasswd", "-c", homes[0] / "smb.conf", "-s", "-a", "root", typed="secret\nsecret\n")
    # Servers that start at once race for the record of Samba's version, and the loser exits.
    for host, (home, there) in zip(hosts, nodes, strict=True):
        running.append(start(home / "log", *there, "smbd", "--foreground", "--debug-stdout", "-s", home / "smb.conf"))
        until("Samba serves", partial(serves, host))
    until("Samba serves on the pool's addresses", lambda: all(map(serves, pool)))
    return homes, running


@contextlib.contextmanager
def samba(paths: list[Path], more: str, site: Site) -> Iterator[list[str]]:
    """A cluster with further lines of its share's configuration. Returns the addresses."""
    hosts, machines = site
    _, running = serve(hosts, paths, more, machines, [])
    try:
        yield hosts
    finally:
        for process in reversed(running):
            process.terminate()
            process.wait(PATIENCE)
