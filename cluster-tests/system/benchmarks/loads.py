"""The loads of the benchmark. Each takes the addresses of a cluster, and returns a time."""

import functools
import os
import re
import statistics
import subprocess
import time
from pathlib import Path

from harness.host import folder, run

DEEP = "a/b/c/d/e"
LARGE_MIB = 256
# How long one load may take, in seconds.
LOAD_MAX = 600


@functools.cache
def client_program() -> Path:
    program = folder("client") / "files"
    run("cc", "-O2", "-I/usr/include/samba-4.0", Path(__file__).resolve().with_name("files.c"), "-lsmbclient", "-o", program)
    return program


@functools.cache
def large_file() -> Path:
    file = folder("large") / "large"
    file.write_bytes(os.urandom(1 << 20) * LARGE_MIB)
    return file


def prepare(top: Path, clients: int) -> None:
    """Makes the folders and files that the loads expect in a share."""
    for name in ("turns", *(f"own{number}/{DEEP}" for number in range(clients)), *(f"own{number}/files" for number in range(clients))):
        (top / name).mkdir(parents=True)
    for name, count in (("few", 60), ("many", 1000)):
        (top / name).mkdir()
        for number in range(count):
            (top / name / f"file-{number}.txt").touch()


def operation(hosts: list[str], name: str, where: str, count: int, clients: int = 1) -> float:
    """The median microseconds of an operation of `files.c`. The clients use the nodes in turn, and `#` in the folder is their number."""

    def command(number: int) -> list[str | Path]:
        own, second = (f"smb://{hosts[node % len(hosts)]}/share/{where.replace('#', str(number))}" for node in (number, number + 1))
        return [client_program(), own, name, str(count), str(number), second]

    def hear(client: subprocess.Popen[bytes]) -> bytes:
        assert client.stdout
        return client.stdout.readline()

    running = [subprocess.Popen(command(number), stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0) for number in range(clients)]
    assert all(hear(client) == b"ready\n" for client in running), f"a client of {name} has ended"
    for client in running:
        assert client.stdin
        client.stdin.write(b"\n")
    times = [float(hear(client).split()[0]) for client in running]
    for client in running:
        client.communicate(b"\n", timeout=LOAD_MAX)
        assert client.returncode == 0
    return statistics.median(times)


def smbclient(host: str, commands: str, *options: str) -> float:
    """The milliseconds that Debian's smbclient takes, with its start and logon."""
    begun = time.perf_counter()
    said = run("smbclient", f"//{host}/share", "-U", "alice%secret", *options, "-c", commands)
    assert "NT_STATUS_" not in said, said
    return (time.perf_counter() - begun) * 1000


def large(hosts: list[str], command: str, options: tuple[str, ...] = (), reader: int = 0) -> float:
    """The milliseconds of `put` or `get` of the large file, without the logon. The first node puts it, and `reader` gets it."""
    logon = min(smbclient(hosts[0], "pwd", *options) for _ in range(3))
    if command == "put":
        # The cluster that went first has taken twice as long, probably for its first use of memory. So each cluster gets an untimed put.
        smbclient(hosts[0], f"put {large_file()} large; del large", *options)
    put = smbclient(hosts[0], f"put {large_file()} large", *options)
    took = smbclient(hosts[reader], "get large /dev/null", *options) if command == "get" else put
    smbclient(hosts[0], "del large")
    return took - logon


def opens_of_one_folder(hosts: list[str], seconds: int) -> float:
    """The opens a second in smbtorture's benchmark, whose connections go to all nodes."""
    names = folder("torture") / "names"
    names.write_text("".join(f"//{host}/share\n" for host in hosts))
    options = ("-U", "alice%secret", f"--unclist={names}", f"--option=torture:nprocs={len(hosts)}", f"--option=torture:timelimit={seconds}")
    said = subprocess.run(["smbtorture", f"//{hosts[0]}/share", *options, "smb2.bench.path-contention-shared"], capture_output=True, text=True, timeout=LOAD_MAX, check=True)
    return statistics.median(float(rate) for rate in re.findall(r"open\[num/s=(\d+)", said.stdout + said.stderr))
