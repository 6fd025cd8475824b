"""The loads of clients that ask for a lease and a durable handle with each open: Linux' own, and one that sends the requests of Windows."""

import statistics
import time
from collections import defaultdict
from collections.abc import Callable
from functools import partial

from harness.guest import guest, with_background_packets
from harness.host import until
from harness.raw_smb import (
    DISPOSITION,
    MAY_DELETE,
    MAY_READ,
    MAY_WRITE,
    NEW,
    OPEN,
    H,
    R,
    Smb,
    W,
    durable_lease,
)

# The seconds of each row on each cluster.
Times = dict[str, list[float]]

# Each row has a new mount, so that the client has nothing cached.
LINUX_ROWS = {
    "unpack 300 files": "mkdir tree && tar xf /run/tree.tar --no-same-owner -C tree",
    "list them": "ls -lR tree",
    "read them": "find tree -type f -exec cat {} +",
    "save by rename, 100 times": "perl /run/save.pl",
    "200 renames": "perl /run/rename.pl",
    "remove the 300 files": "rm -r tree",
    "write 128 MiB": "dd if=/dev/zero of=large bs=1M count=128 conv=fsync status=none",
    "read 128 MiB": "cat large && rm large",
}
LINUX = """
modprobe -qa -d /run nfsv3 nfsv4
mkdir /run/m
for folder in {1..12}; do
    mkdir -p /run/tree/a$((folder % 3))/b$folder
    for file in {1..25}; do head -c $((file * file * 40)) /dev/urandom >/run/tree/a$((folder % 3))/b$folder/f$file; done
done
tar cf /run/tree.tar -C /run/tree .
echo 'for (1..100) { open(my $file, ">", "tree/new") or die; print $file "x" x 9000; close $file; rename("tree/new", "tree/doc") or die }' >/run/save.pl
echo 'for (1..100) { rename("tree/doc", "tree/cod") && rename("tree/cod", "tree/doc") or die }' >/run/rename.pl
clock() {
    mount $1 /run/m || return
    local begun=$EPOCHREALTIME
    (cd /run/m && eval "$3") >/dev/null && umount /run/m && echo "took|$2|$1|$begun|$EPOCHREALTIME"
}
"""
WINDOWS_FILES = 100
GUEST = 113


def linux(hosts: list[str], rounds: int) -> Times:
    """Linux' SMB client. The clusters take turns."""
    return linux_mounts([f"-t cifs -o user=alice,pass=secret,vers=3.1.1 //{host}/share" for host in hosts], rounds)


def linux_mounts(mounts: list[str], rounds: int) -> Times:
    """Linux in user mode. Each of `mounts` has the arguments of mount(8), and they take turns."""
    steps = [f"clock '{mount}' '{row}' '{command}'" for _ in range(rounds) for mount in mounts for row, command in LINUX_ROWS.items()]
    with guest(GUEST, "\n".join([LINUX, *steps, "echo ended", "sleep infinity"])) as own, with_background_packets(GUEST):
        until("the client has ended", lambda: "ended" in (own / "output").read_text(), seconds=300 * rounds)
    took = [line.split("|")[1:] for line in (own / "output").read_text().splitlines() if line.startswith("took")]
    assert len(took) == len(steps), (own / "output").read_text()
    times: dict[tuple[str, str], list[float]] = defaultdict(list)
    for row, mount, begun, ended in took:
        times[row, mount].append(float(ended) - float(begun))
    return {row: [statistics.median(times[row, mount]) for mount in mounts] for row in LINUX_ROWS}


def as_windows(client: Smb, name: str, access: int, how: int, request: Callable[[bytes], object]) -> None:
    """Windows sends each request by itself. It asks for caching only if it opens a file for its data."""
    contexts = {b"MxAc": b"", b"QFid": b""} | ({} if access == MAY_DELETE else durable_lease(R | H | W))
    with client.opened(f"turns/{name}", access, how, contexts) as file:
        request(file)


def windows_round(host: str) -> dict[str, float]:
    client, times = Smb("alice", "share", host), {}
    use = partial(as_windows, client)
    rows: dict[str, Callable[[int], None]] = {
        "create, write 4 KiB, close": lambda number: use(f"new{number}", MAY_WRITE, NEW, lambda file: client.write(file, bytes(4096))),
        "open, read 4 KiB, close": lambda number: use(f"new{number}", MAY_READ, OPEN, client.read),
        "rename": lambda number: use(f"new{number}", MAY_DELETE, OPEN, lambda file: client.name(file, f"turns/old{number}")),
        "delete": lambda number: use(f"old{number}", MAY_DELETE, OPEN, lambda file: client.set(file, DISPOSITION, b"\1")),
    }
    for row, work in rows.items():
        begun = time.perf_counter()
        for number in range(WINDOWS_FILES):
            work(number)
        times[row] = (time.perf_counter() - begun) / WINDOWS_FILES
    client.disconnect()
    return times


def windows(hosts: list[str], rounds: int) -> Times:
    """The clusters take turns."""
    times = [[windows_round(host) for host in hosts] for _ in range(rounds)]
    return {row: [statistics.median(turn[row] for turn in turns) for turns in zip(*times, strict=True)] for row in times[0][0]}
