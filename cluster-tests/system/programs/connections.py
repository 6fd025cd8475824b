"""However a connection ends, Linux gets its opens, locks and listings back, or its program gets an error (docs/stranded.md)."""

import contextlib
import os
import re
from collections.abc import Iterator
from functools import partial
from pathlib import Path

from harness import guest_calls
from harness.cluster import Cluster
from harness.guest import Linux, booted
from harness.host import each, equal, output, run, until
from harness.machines import V4, holders, on

from programs import workloads
from programs.mounts import PLAIN, POSIX, with_ann

# Linux gets about 135 entries with each page.
SMALL, LARGE = 20, 400


class Stage:
    """A share, which Linux mounts with these options for each step."""

    def __init__(self, cluster: Cluster, linux: Linux, share: str, options: str) -> None:
        self.cluster, self.linux, self.share, self.options = cluster, linux, share, options
        self.host = cluster.root / share

    @contextlib.contextmanager
    def mounted(self, address: str = V4) -> Iterator[Path]:
        point = self.linux.mount(f"//{address}/{self.share}", self.options, "cifs")
        yield point
        self.linux.run(f"umount {point}")

    def mounted_elsewhere(self) -> contextlib.AbstractContextManager[Path]:
        return self.mounted(f"10.0.0.{holders(V4)[0] % 3 + 1}")

    def await_return(self, point: Path) -> None:
        until("Linux is back", lambda: not self.linux.error(os.statvfs, point))

    def end_connection(self, point: Path, how: str) -> None:
        (node,) = holders(V4)
        if how == "reset":
            connections = run(*on(node), "ss", "-Htn", "state", "established", "sport", "445").splitlines()
            ports = ", ".join(line.rpartition(":")[2].strip() for line in connections if V4 in line)
            rule = f"type filter hook input priority 0; tcp sport {{ {ports} }} tcp dport 445 reject with tcp reset;"
            equal(output(*on(node), "nft", "-f", "-", typed=f"table ip wall {{\nchain input {{ {rule} }}\n}}\n"), "")
            self.await_return(point)
            run(*on(node), "nft", "delete", "table", "ip", "wall")
            return
        with self.cluster.fault(how, node):
            until("the address has moved", lambda: set(holders(V4)) - {node})
            self.await_return(point)
        self.await_return(point)

    def a_reset_keeps_locks_and_files(self) -> None:
        linux = self.linux
        with self.mounted() as own, self.mounted_elsewhere() as other:
            locked, renamed = (linux.call(os.open, own / name, os.O_RDWR | os.O_CREAT) for name in ("locked", "log"))
            linux.call(guest_calls.lock, locked)
            linux.call(guest_calls.write, renamed, b"first,")
            rival = linux.call(os.open, other / "locked", os.O_RDWR)
            linux.run(f"cd {other}; mv log log.1; printf another >log")
            for _ in range(2):
                self.end_connection(own, "reset")
                equal(linux.error(guest_calls.lock, rival), "EACCES")
            linux.call(guest_calls.write, renamed, b"second", len("first,"))
            equal([(self.host / name).read_text() for name in ("log.1", "log")], ["first,second", "another"])
            linux.call(guest_calls.unlock, locked)
            linux.call(guest_calls.lock, rival)
            for file in (locked, renamed, rival):
                linux.call(os.close, file)

    def locks_outlast(self, how: str) -> None:
        linux = self.linux
        with self.mounted() as own, self.mounted_elsewhere() as other:
            names = (f"idle-{how}", f"written-{how}")
            held = [linux.call(os.open, own / name, os.O_RDWR | os.O_CREAT) for name in names]
            for file in held:
                linux.call(guest_calls.lock, file)
            self.end_connection(own, how)
            rivals = [linux.call(os.open, other / name, os.O_RDWR) for name in names]
            equal([linux.error(guest_calls.lock, rival) for rival in rivals], ["EACCES"] * 2)
            # The write makes Linux open the file again.
            linux.call(guest_calls.write, held[1], b"under the lock")
            equal([linux.error(guest_calls.lock, rival) for rival in rivals], ["EACCES"] * 2)
            for file, rival in zip(held, rivals, strict=True):
                linux.call(guest_calls.unlock, file)
                linux.call(guest_calls.lock, rival)
                linux.call(os.close, file)
                linux.call(os.close, rival)

    def a_listing_is_whole_or_fails(self, how: str) -> None:
        with self.mounted() as own:
            small, large = (own / f"{how}-{count}" for count in (SMALL, LARGE))
            for folder, count in ((small, SMALL), (large, LARGE)):
                (self.host / folder.name).mkdir()
                for number in range(count):
                    (self.host / folder.name / f"picture-{number:04}.jpg").touch()
                self.linux.call(workloads.begin_listing, folder)
            self.end_connection(own, how)
            equal(self.linux.call(workloads.finish_listing, small), SMALL)
            equal(self.linux.error(workloads.finish_listing, large), "EIO")
            equal(len(self.linux.call(os.listdir, large)), LARGE)

    def an_evicted_program_gets_an_error(self) -> None:
        with self.mounted() as own:
            file = self.linux.call(os.open, own / "evicted", os.O_RDWR | os.O_CREAT)
            self.linux.call(guest_calls.write, file, b"first")
            (client,) = set(re.findall(r'"client": "(\w+)"', self.cluster.do("file", "who", self.host / "evicted", "-o", "json")))
            self.cluster.do("client", "evict", client, "--yes")
            self.await_return(own)
            assert self.linux.error(guest_calls.write, file, b"second")
            equal((self.host / "evicted").read_text(), "first")
            self.linux.error(os.close, file)


def check_connections_end_without_a_silent_loss() -> None:
    with with_ann() as cluster, booted() as linux:
        for share, permissions in (("plain", "windows"), ("old", "windows"), ("posix", "unix")):
            cluster.open_share(share, f"permissions={permissions}")
        plain, posix = Stage(cluster, linux, "plain", PLAIN), Stage(cluster, linux, "posix", POSIX)
        old = Stage(cluster, linux, "old", PLAIN.replace("3.1.1", "3.0"))
        each(
            *(stage.a_reset_keeps_locks_and_files for stage in (plain, old)),
            *(partial(stage.a_listing_is_whole_or_fails, "reset") for stage in (plain, posix, old)),
            plain.an_evicted_program_gets_an_error,
            *(partial(plain.a_listing_is_whole_or_fails, how) for how in ("drain", "kill")),
        )


def check_locks_without_a_lease_outlast_their_connection() -> None:
    with with_ann() as cluster, booted() as linux:
        for share, options in (("nolease", f"{PLAIN},nolease"), ("oldest", PLAIN.replace("3.1.1", "2.0"))):
            cluster.open_share(share)
            stage = Stage(cluster, linux, share, options)
            each(*(partial(stage.locks_outlast, how) for how in ("reset", "drain", "kill")))
