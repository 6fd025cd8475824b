"""No client uses up a limit that it shares with others: those of one file, or of its IPv6 network."""

import contextlib
import itertools
import struct
import sys

from harness import raw_nfs, raw_smb
from harness.cluster import EXPORTED, UIDS, Cluster, put
from harness.host import equal, run
from harness.options import OPTIONS
from harness.raw import Refused, outcome
from harness.raw_nfs import Nfs, opaque, operation, to, words
from harness.raw_smb import MAY_READ, MAY_WRITE, Smb, create_request, durable_lease
from harness.runner import Checks, checks_in

from access.floods import AT_ONCE, lock_request, many, opened, pend
from access.ways import TRUSTED

OF_FILE = 262_144
# More requests than the table parks on one file.
CROWD = 20 * AT_ONCE


def check_ipv6_machines_leave_room_for_their_neighbours_and_for_other_networks() -> None:
    def machine(address: str) -> Smb:
        run("ip", "address", "add", address, "dev", "lo", "nodad")
        return Smb("bob", "data", "::1", address)

    def open_files(client: Smb, count: int) -> None:
        for _ in range(count):
            client.open(str(next(names)), MAY_WRITE, raw_smb.NEW)

    with Cluster(through=("prlimit", "--nofile=2048")) as cluster:
        cluster.set_up(1, "init", "--cluster", "nas", "--smb", "[::]:445")
        cluster.insist("user", "add", "bob")
        cluster.open_share("data", "permissions=windows")
        names = itertools.count()
        office = [machine("fd00::1")]
        equal(outcome(open_files, office[0], 2048), "INSUFFICIENT_RESOURCES")
        office.append(machine("fd00::2"))
        open_files(office[1], 100)
        with contextlib.suppress(Refused, ConnectionError):
            for number in range(3, 300):
                office.append(machine(f"fd00::{number}"))
                open_files(office[-1], 5)
        assert 10 < len(office) < 200, len(office)
        for other in (machine("fd00:1::1"), Smb("bob", "data")):
            open_files(other, 10)


def a_machine_with_many_guids_leaves_opens_of_a_folder() -> None:
    with Cluster() as cluster:
        cluster.configure([cluster.share] * 2)
        cluster.settle()
        put(cluster.share / "f")
        greedy = []
        count = 0
        for node in cluster.nodes:
            with contextlib.suppress(Refused):
                while True:
                    greedy.append(Smb("alice", "share", cluster.host(node)))
                    for _ in range(50):
                        count += len(opened(greedy[-1], ""))
        assert OF_FILE // 2 < count < OF_FILE * 7 // 8, count
        for node in cluster.nodes:
            other = Smb("alice", "share", cluster.host(node), TRUSTED)
            assert raw_smb.wide("f") in other.listing(opened(other, "")[0])
        equal(Smb("alice", "share").get("f"), b"old")


def check_a_machine_leaves_locks_of_a_file_through_all_nodes_and_protocols() -> None:
    with Cluster() as cluster:
        cluster.form(3)
        put(cluster.open_share("data", "permissions=windows", EXPORTED) / "f")
        greedy = []
        offsets = itertools.count(1 << 32, 128)
        for node in (1, 2):
            with contextlib.suppress(Refused):
                while True:
                    greedy.append(client := Smb("bob", "data", cluster.host(node)))
                    many(client, raw_smb.LOCK, [lock_request(file, next(offsets)) for file in opened(client, "f")])
        assert next(offsets) - (1 << 32) > OF_FILE // 2
        nfs = Nfs(UIDS["bob"], cluster.host(3))
        handle = nfs.handle("data/f")
        held = nfs.on(handle, raw_nfs.LOCK, words(1, 0, 0, 100, 0, 1 << 20, 1, 0), nfs.open("data", "f"), words(0), nfs.client, opaque("owner")).take(16)
        holes = (operation(raw_nfs.LOCKU, words(1, 0, 0), held[4:], words(0, at, 0, 1)) for at in itertools.count(101, 2))
        while (refusal := outcome(nfs.call, *to(handle), *itertools.islice(holes, 30))) == "OK":
            pass
        equal(refusal, "DELAY")
        for node in cluster.nodes:
            alice = Smb("alice", "data", cluster.host(node), TRUSTED)
            alice.call(raw_smb.LOCK, lock_request(alice.open("f"), next(offsets)))
        nfs.on(handle, raw_nfs.LOCKU, words(1, 0, 0), held[4:], words(0, 100, 0, 1))


def check_blocking_locks_keep_no_other_request_from_waiting() -> None:
    def blocking(file: bytes, offset: int) -> bytes:
        return struct.pack("<HH4x16sQQI4x", 48, 1, file, offset, 8, 2)

    with Cluster() as cluster:
        cluster.form()
        put(cluster.open_share("data", "permissions=windows") / "f")
        greedy = Smb("bob", "data")
        file = greedy.open("f", MAY_WRITE, raw_smb.OPEN, durable_lease(raw_smb.R | raw_smb.H | raw_smb.W))
        greedy.lock(file)
        for _ in range(CROWD // AT_ONCE):
            pend(greedy, raw_smb.LOCK, blocking(file, 0))
        alice = Smb("alice", "data", source=TRUSTED)
        opening = alice.send(raw_smb.CREATE, create_request("f", (MAY_READ, raw_smb.SHARE_ALL, raw_smb.OPEN, 0), {}))
        greedy.call(raw_smb.BREAK, struct.pack("<H6x16sI8x", 36, greedy.next_break()[8:24], 0))
        first = alice.receive(opening)[128:144]
        alice.call(raw_smb.LOCK, blocking(first, 100))
        waiting = alice.send(raw_smb.LOCK, blocking(alice.open("f"), 100))
        equal(struct.unpack_from("<I", alice.message(), 8)[0], raw_smb.PENDING)
        alice.close(first)
        alice.receive(waiting)


def check_a_crowd_of_opens_waits_for_one_break() -> None:
    with Cluster() as cluster:
        cluster.form()
        put(cluster.open_share("data", "permissions=windows") / "f")
        holder = Smb("alice", "data", source=TRUSTED)
        file = holder.open("f", MAY_WRITE, raw_smb.OPEN, durable_lease(raw_smb.R | raw_smb.H | raw_smb.W))
        crowd = Smb("bob", "data")
        for _ in range(CROWD // AT_ONCE):
            pend(crowd, raw_smb.CREATE, create_request("f", (MAY_READ, raw_smb.SHARE_ALL, raw_smb.OPEN, 0), {}))
        holder.close(file)
        equal(len({crowd.receive()[128:144] for _ in range(CROWD)}), CROWD)


def checks() -> Checks:
    yield from checks_in(sys.modules[__name__])
    # So many opens need the optimised build, which `.ci/long sizing` runs with two rounds.
    if OPTIONS.rounds > 1:
        yield "a machine with many guids leaves opens of a folder", a_machine_with_many_guids_leaves_opens_of_a_folder
