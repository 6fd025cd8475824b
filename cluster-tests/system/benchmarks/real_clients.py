"""The loads of clients that ask for a lease and a durable handle with each open: Linux' own, and one that sends the requests of Windows."""

import asyncio
import os
import statistics
import struct
import time
from collections import defaultdict
from collections.abc import Awaitable, Callable

from harness.guest import guest
from harness.host import until
from history import smb_wire as wire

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
mkdir /run/m
for folder in {1..12}; do
    mkdir -p /run/tree/a$((folder % 3))/b$folder
    for file in {1..25}; do head -c $((file * file * 40)) /dev/urandom >/run/tree/a$((folder % 3))/b$folder/f$file; done
done
tar cf /run/tree.tar -C /run/tree .
echo 'for (1..100) { open(my $file, ">", "tree/new") or die; print $file "x" x 9000; close $file; rename("tree/new", "tree/doc") or die }' >/run/save.pl
echo 'for (1..100) { rename("tree/doc", "tree/cod") && rename("tree/cod", "tree/doc") or die }' >/run/rename.pl
clock() {
    mount -t cifs "//$1/share" /run/m -o user=alice,pass=secret,vers=3.1.1 || return
    local begun=$EPOCHREALTIME
    (cd /run/m && eval "$3") >/dev/null && umount /run/m && echo "took|$2|$1|$begun|$EPOCHREALTIME"
}
"""
WINDOWS_FILES = 100


def linux(hosts: list[str], rounds: int) -> Times:
    """Linux 6.1 in user mode. The clusters take turns."""
    steps = [f"clock {host} '{row}' '{command}'" for _ in range(rounds) for host in hosts for row, command in LINUX_ROWS.items()]
    with guest(113, "\n".join([LINUX, *steps, "echo ended", "sleep infinity"])) as own:
        until("the client has ended", lambda: "ended" in (own / "output").read_text(), seconds=300 * rounds)
    took = [line.split("|")[1:] for line in (own / "output").read_text().splitlines() if line.startswith("took")]
    assert len(took) == len(steps), (own / "output").read_text()
    times: dict[tuple[str, str], list[float]] = defaultdict(list)
    for row, host, begun, ended in took:
        times[row, host].append(float(ended) - float(begun))
    return {row: [statistics.median(times[row, host]) for host in hosts] for row in LINUX_ROWS}


class Windows:
    """Windows sends each request by itself. It asks for caching only if it opens a file for its data."""

    def __init__(self) -> None:
        self.connection = wire.Connection(lambda _: None)

    async def ask(self, command: int, body: bytes) -> bytes:
        status, answer = await self.connection.ask(command, body, 60)
        assert status == "OK", f"{status} for command {command}"
        return answer

    async def use(self, name: str, modes: tuple[int, int], command: int, before: bytes, after: bytes) -> None:
        """Opens a file with this access and disposition, sends one request with its id in the middle, and closes it."""
        contexts = {b"MxAc": b"", b"QFid": b""}
        if modes[0] != wire.MAY_DELETE:
            contexts |= {b"DH2Q": bytes(16) + os.urandom(16), b"RqLs": struct.pack("<16sI32x", os.urandom(16), wire.R | wire.H | wire.W)}
        file = (await self.ask(wire.CREATE, wire.create_request(f"turns/{name}", (modes[0], wire.SHARE_ALL, modes[1], 0), contexts)))[128:144]
        await self.ask(command, before + file + after)
        await self.ask(wire.CLOSE, struct.pack("<HHI", 24, 0, 0) + file)

    async def save(self, number: int) -> None:
        await self.use(f"new{number}", (wire.MAY_WRITE, wire.NEW), wire.WRITE, struct.pack("<HHIQ", 49, 112, 4096, 0), bytes(16 + 4096))

    async def read(self, number: int) -> None:
        await self.use(f"new{number}", (wire.MAY_READ, wire.OPEN), wire.READ, struct.pack("<HBBIQ", 49, 80, 0, 4096, 0), bytes(17))

    async def set(self, name: str, info_class: int, data: bytes) -> None:
        await self.use(name, (wire.MAY_DELETE, wire.OPEN), wire.SET, struct.pack("<HBBIHHI", 33, 1, info_class, len(data), 96, 0, 0), data)

    async def rename(self, number: int) -> None:
        name = wire.wide(f"turns/old{number}")
        await self.set(f"new{number}", 10, struct.pack("<16xI", len(name)) + name)

    async def delete(self, number: int) -> None:
        await self.set(f"old{number}", 13, b"\1")


async def windows_round(host: str) -> dict[str, float]:
    client, times = Windows(), {}
    await client.connection.connect(host, 445)
    await client.connection.log_on(os.urandom(16), "alice", 0)
    await client.connection.connect_tree("share")
    rows: dict[str, Callable[[int], Awaitable[None]]] = {
        "create, write 4 KiB, close": client.save,
        "open, read 4 KiB, close": client.read,
        "rename": client.rename,
        "delete": client.delete,
    }
    for row, work in rows.items():
        begun = time.perf_counter()
        for number in range(WINDOWS_FILES):
            await work(number)
        times[row] = (time.perf_counter() - begun) / WINDOWS_FILES
    client.connection.end()
    return times


def windows(hosts: list[str], rounds: int) -> Times:
    """The clusters take turns."""
    times = [[asyncio.run(windows_round(host)) for host in hosts] for _ in range(rounds)]
    return {row: [statistics.median(turn[row] for turn in turns) for turns in zip(*times, strict=True)] for row in times[0][0]}
