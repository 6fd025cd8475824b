"""Linux' NFS client with delegations and with locks that it waits for: beside SMB clients on other nodes, and while its node dies."""

import os
import re
import struct
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from harness import guest_calls
from harness.client import OK, status
from harness.guest import Linux, booted
from harness.host import PATIENCE, each, equal, until
from harness.kinds import LEASE_SECONDS, exporting
from harness.machines import NODES, V4, holders
from harness.raw_smb import MAY_TOUCH, Smb

LOCK_NOT_GRANTED = 0xC0000055
BASIC, NEW_YEAR_2020 = 4, 132223104000000000
# Without a delegation, Linux would keep what it has cached for an hour.
CACHED = "vers=4.2,actimeo=3600"
# A signal interrupts this program's wait five times a second. Linux 6.12 then asks as a new owner.
INTERRUPTED_WAITER = """import fcntl, os, signal, sys
file = os.open(sys.argv[1], os.O_RDWR)
signal.signal(signal.SIGALRM, lambda *_: None)
signal.setitimer(signal.ITIMER_REAL, 0.2, 0.2)
fcntl.lockf(file, fcntl.LOCK_EX)
signal.setitimer(signal.ITIMER_REAL, 0)
"""


def requests(linux: Linux, point: Path, *names: str) -> int:
    """The number of such requests that a mount has sent."""
    statistics = linux.call(Path("/proc/self/mountstats").read_text).partition(f" mounted on {point} ")[2].partition("\ndevice ")[0]
    return sum(int(count) for name, count in re.findall(r"(?m)^\s+(\w+): (\d+)", statistics) if name in names)


def check_delegations_and_lock_callbacks() -> None:
    def is_delegated(path: Path, flags: int = os.O_RDONLY) -> bool:
        linux.call(os.close, linux.call(os.open, path, flags))
        before = requests(linux, path.parent, "OPEN", "OPEN_NOATTR")
        linux.call(os.close, linux.call(os.open, path, flags))
        return requests(linux, path.parent, "OPEN", "OPEN_NOATTR") == before

    def cached(name: str, flags: int = os.O_RDONLY) -> int:
        (host / name).write_bytes(b"old")
        assert is_delegated(point / name, flags), name
        descriptor = linux.call(os.open, point / name, flags)
        equal(linux.call(os.pread, descriptor, 3, 0), b"old")
        return descriptor

    def write_over_smb(name: str, node: int) -> None:
        with cluster.connect(node, "data").open(name) as file:
            file.write(b"smb")

    def writers_of_both_protocols_recall() -> None:
        of_smb, of_nfs = cached("smb"), cached("nfs")
        write_over_smb("smb", away)
        linux.call(guest_calls.write, linux.call(os.open, other / "nfs", os.O_WRONLY), b"nfs")
        equal([linux.call((point / name).read_bytes) for name in ("smb", "nfs")], [b"smb", b"nfs"])
        equal([linux.call(os.pread, descriptor, 3, 0) for descriptor in (of_smb, of_nfs)], [b"smb", b"nfs"])
        assert not is_delegated(point / "smb"), "a file in dispute is delegated again"

    def a_holder_writes_at_each_close_and_hands_in_its_locks() -> None:
        descriptor, before = cached("written", os.O_RDWR), requests(linux, point, "OPEN", "OPEN_NOATTR", "LOCK")
        linux.run(f"printf ' and new' >>{point}/written")
        linux.call(guest_calls.lock, descriptor)
        equal(((host / "written").read_bytes(), requests(linux, point, "OPEN", "OPEN_NOATTR", "LOCK")), (b"old and new", before))
        with cluster.connect(away, "data").open("written") as file:
            equal(status(file.lock, True), LOCK_NOT_GRANTED)
            linux.call(guest_calls.unlock, descriptor)
            equal(status(file.lock, True), OK)

    def a_stat_of_another_client_gets_the_unsent_writes() -> None:
        descriptor = cached("growing", os.O_RDWR)
        linux.call(os.pwrite, descriptor, b"er", 3)
        # Linux would write by itself after 30 s.
        until("the size is new", lambda: linux.run(f"stat --cached=never -c %s {other}/growing") == "5", seconds=10)
        linux.call(os.close, descriptor)

    def changes_of_names_and_modes_recall() -> None:
        for name in ("renamed", "replaced", "deleted", "private"):
            linux.call(os.close, cached(name))
        linux.run(f"cd {other}; echo -n draft >draft; mv draft replaced; mv renamed elsewhere; rm deleted; chmod 600 private")
        equal((is_delegated(point / "renamed"), linux.error((point / "deleted").read_bytes)), (False, "ENOENT"))
        equal(linux.call((point / "replaced").read_bytes), b"draft")
        linux.fails(f"cat {point}/private", 61002)

    def a_new_time_from_smb_at_the_holders_node_recalls() -> None:
        descriptor = cached("touched", os.O_RDWR)
        linux.call(guest_calls.write, descriptor, b"new")
        smb = Smb("alice", "data", V4)
        smb.put("beside")
        with smb.opened("touched", MAY_TOUCH) as file:
            smb.set(file, BASIC, struct.pack("<16xQ16x", NEW_YEAR_2020))
        equal(linux.run(f"stat --cached=never -c %Y {point}/touched"), "1577836800")
        linux.call(os.close, descriptor)

    def a_holder_sees_its_own_changes() -> None:
        linux.call(os.close, cached("own"))
        linux.run(f"cd {point}; touch -d @1000000000 own; ln own own-too")
        equal(linux.run(f"stat --cached=never -c '%Y %h' {point}/own"), "1000000000 2")

    def leaving_a_group_recalls() -> None:
        cluster.do("user", "add", "ann", "uid=61001", "gid=61001")
        cluster.do("group", "add", "payroll", "gid=62001", "members=ann")
        linux.run(f"echo pay >{other}/pay; chgrp 62001 {other}/pay; chmod 640 {other}/pay; cp -p {other}/pay {other}/slip")
        equal(linux.run(f"cat {point}/slip", 61001), "pay")
        cluster.do("group", "set", "payroll", "members=")
        until("the user is refused", lambda: linux.call(guest_calls.shell, f"cat {point}/slip", 61001)[0], seconds=5)

    def a_closed_open_spares_the_cached_locks_of_other_files() -> None:
        (cluster.export("closing", "nfs_delegations=false") / "file").touch()
        there = linux.mount(f"{V4}:/closing", CACHED)
        closed = linux.call(os.open, there / "file", os.O_RDWR)
        spared = cached("spared", os.O_RDWR)
        linux.call(guest_calls.lock, spared)
        cluster.do("share", "set", "closing", "deny=S-1-1-0")
        assert linux.error(guest_calls.write, closed, b"new")
        linux.call(guest_calls.write, spared, b"new")
        equal((host / "spared").read_bytes(), b"new")
        linux.call(os.close, spared)
        linux.error(os.close, closed)

    def a_share_can_do_without() -> None:
        (cluster.export("without") / "file").touch()
        there = linux.mount(f"{V4}:/without", CACHED)
        assert is_delegated(there / "file")
        cluster.do("share", "set", "without", "nfs_delegations=false")
        until("the client has returned its delegation", lambda: not is_delegated(there / "file"))

    def waiters_get_a_lock_in_turn() -> None:
        (host / "turns").touch()
        with ThreadPoolExecutor() as threads:
            turns = list(threads.map(lambda at: linux.call(guest_calls.take_turns, at / "turns", 20), (point, other)))
        holders_in_order = "".join(name for _, name in sorted((at, name) for name, times in zip("ab", turns, strict=True) for at in times))
        # Without a queue, the holder has its next turn before the other client asks again.
        assert len(re.findall("ab|ba", holders_in_order)) >= 10, holders_in_order

    def a_waiter_is_called_when_an_smb_client_unlocks() -> None:
        (host / "awaited").touch()
        with cluster.connect(away, "data").open("awaited") as file, ThreadPoolExecutor() as threads:
            file.lock(True)
            before, waiting = requests(linux, point, "LOCK"), threads.submit(linux.call, guest_calls.take_turns, point / "awaited", 1)
            until("the node has refused the lock", lambda: requests(linux, point, "LOCK") > before)
            file.lock(False)
            # Linux would ask again after 30 s.
            waiting.result(10)

    def abandoned_waits_keep_nobody_from_a_lock() -> None:
        (host / "retried").touch()
        with cluster.connect(away, "data").open("retried") as file, ThreadPoolExecutor() as threads:
            file.lock(True)
            before = requests(linux, point, "LOCK")
            waiting = [threads.submit(linux.run, f"timeout 40 python3 -c '{INTERRUPTED_WAITER}' {at}/retried", 0, 60) for at in (point, other)]
            until("the queue is full of abandoned waits", lambda: requests(linux, point, "LOCK") > before + 30)
            file.lock(False)
            for program in waiting:
                program.result()

    def caches_stay_right_after_their_nodes_death() -> None:
        descriptor, (node,) = cached("lasting"), holders(V4)
        with cluster.fault("kill", node):
            until("the address has moved", lambda: set(holders(V4)) - {node})
            linux.call(os.statvfs, point)
            # The new node does not know what the client caches, so it recalls the delegation.
            (host / "lasting").write_bytes(b"own")
            until("the client reads the host's change", lambda: linux.call((point / "lasting").read_bytes) == b"own")
            write_over_smb("lasting", min(set(NODES) - {node}))
            equal((linux.call((point / "lasting").read_bytes), linux.call(os.pread, descriptor, 3, 0)), (b"smb", b"smb"))

    with exporting(f'addresses = ["{V4}/24 on eth0"]') as cluster:
        host = cluster.export("data")
        away = holders(V4)[0] % 3 + 1
        with booted() as linux:
            point, other = linux.mount(f"{V4}:/data", CACHED), linux.mount(f"10.0.0.{away}:/data", CACHED)
            each(writers_of_both_protocols_recall, a_holder_writes_at_each_close_and_hands_in_its_locks, a_stat_of_another_client_gets_the_unsent_writes, changes_of_names_and_modes_recall, a_share_can_do_without)
            each(abandoned_waits_keep_nobody_from_a_lock, a_new_time_from_smb_at_the_holders_node_recalls)
            each(leaving_a_group_recalls, a_holder_sees_its_own_changes, waiters_get_a_lock_in_turn, a_waiter_is_called_when_an_smb_client_unlocks, caches_stay_right_after_their_nodes_death)
            each(a_closed_open_spares_the_cached_locks_of_other_files)
            cached("abandoned")
            linux.call(os.statvfs, point)
            last_heard = time.monotonic()
        # The client may use its cache until its lease ends.
        write_over_smb("abandoned", away)
        assert LEASE_SECONDS - 1 < time.monotonic() - last_heard < PATIENCE
