"""A node answers some closes, renames and deletions with fewer log entries, and no client of another node can tell."""

import itertools
import struct
import time
from collections.abc import Callable
from functools import partial

from harness import mounts
from harness.cluster import STRICT, Cluster
from harness.host import PATIENCE, equal, folder, start, until
from harness.kinds import serving
from harness.options import OPTIONS, require_known
from harness.raw import Refused, outcome
from harness.raw_smb import (
    FOLDER,
    MAY_LOOK,
    MAY_WRITE,
    NOTIFY,
    OPEN,
    OPEN_OR_NEW,
    SHARE_DATA,
    H,
    R,
    Smb,
    W,
    durable_lease,
    wide,
)
from harness.runner import Checks, spoken

# How often a race is tried.
TRIES = 30
# The table waits this long for a node's deferred close (docs/caching.md).
RECALL_SECONDS = 0.5
STALLED_TRIES_MAX = 3
WRITE_ATTRIBUTES = 0x100


class Client(Smb):
    def leased(self, name: str, access: int = MAY_WRITE | WRITE_ATTRIBUTES, how: int = OPEN) -> bytes:
        """A durable open with all caching, which shares nothing."""
        return self.open(name, access, how, durable_lease(R | H | W), shared=0)

    def leased_folder(self, name: str) -> bytes:
        return self.open(name, contexts=durable_lease(R), options=FOLDER)

    def resize(self, file: bytes) -> None:
        self.set(file, 20, struct.pack("<Q", 4))

    def set_time(self, file: bytes) -> None:
        self.set(file, 4, struct.pack("<16xQ16x", 1 << 57))

    def save(self, name: str) -> None:
        """Explorer copies a file with these requests."""
        file = self.leased(name, how=OPEN_OR_NEW)
        self.resize(file)
        self.write(file, b"text")
        self.set_time(file)
        self.close(file)

    def look(self, name: str) -> str:
        return outcome(lambda: self.close(self.open(name, MAY_LOOK)))


def race_with_deferred_closes(attempt: Callable[[int], None]) -> None:
    """Calls `attempt` with the number of each try.

    If a busy machine stalls for longer than the table waits, a client can meet a closed open. So a
    few tries may fail, but only those that have taken that long.
    """
    stalled = 0
    for number in range(TRIES):
        begun = time.monotonic()
        try:
            attempt(number)
        except (AssertionError, Refused) as failure:
            stalled, taken = stalled + 1, time.monotonic() - begun
            print(f"        try {number} has failed after {taken:.2f} s: {failure}", flush=True)
            if taken < RECALL_SECONDS or stalled > STALLED_TRIES_MAX:
                raise


def each_takes_one_entry(nodes: Cluster, own: Client, _: Client) -> None:
    def entries() -> int:
        return int(max(member["applied_index"] or 0 for member in nodes.status()["members"]))

    steps: list[Callable[[int], object]] = [
        lambda number: own.save(f"a{number}"),
        lambda number: own.change_name(f"a{number}", f"b{number}"),
        lambda number: own.change_name(f"b{number}"),
    ]
    # On a busy machine a deferred request leaves before the next one, so the best round counts. Without the shortcut, each step takes two or more.
    deadline, least = time.monotonic() + PATIENCE, [2.0] * len(steps)
    while max(least) >= 2:
        assert time.monotonic() < deadline, f"entries for a save, a rename and a deletion: {least}"
        for index, step in enumerate(steps):
            before = entries()
            for number in range(TRIES):
                assert step(number) in (None, "OK")
            least[index] = min(least[index], (entries() - before) / TRIES)


def a_closed_durable_open_is_in_nobodys_way(_: Cluster, own: Client, other: Client) -> None:
    def attempt(number: int) -> None:
        own.breaks.clear()
        own.save(f"file{number}")
        other.close(other.open(f"file{number}", MAY_WRITE, shared=0))
        # The answer comes after each break that the node has sent.
        own.look("")
        assert not own.breaks, "a client was asked to give up a lease that it has closed"

    race_with_deferred_closes(attempt)


def a_written_close_breaks_the_lease_on_its_folder(_: Cluster, own: Client, other: Client) -> None:
    own.make_folder("leased")
    for _try in range(5):
        own.save("leased/file")
        file = own.leased("leased/file", MAY_WRITE)
        listing = other.leased_folder("leased")
        own.write(file, b"text")
        own.close(file)
        other.next_break()
        other.close(listing)


def a_new_size_or_time_breaks_the_lease_on_its_folder_at_once(_: Cluster, own: Client, other: Client) -> None:
    own.make_folder("listed")
    for lister, step in itertools.product((own, other), (own.resize, own.set_time)):
        own.save("listed/file")
        file = own.leased("listed/file")
        listing = lister.leased_folder("listed")
        step(file)
        lister.next_break()
        lister.close(listing)
        own.close(file)


def a_compound_respects_the_opens_of_others(_: Cluster, own: Client, other: Client) -> None:
    def attempt(number: int) -> None:
        name, source = f"held{number}", f"source{number}"
        for new in (name, source):
            own.save(new)
        held = other.open(name, shared=SHARE_DATA)
        equal(own.change_name(name, None if number % 2 else "moved"), "SHARING_VIOLATION")
        equal(own.change_name(source, name), "ACCESS_DENIED")
        other.close(held)
        held = other.open(name)
        equal([own.change_name(name), own.look(name)], ["OK", "DELETE_PENDING"])
        other.close(held)
        equal([own.look(name), own.change_name(source, name), other.look(source)], ["NAME_NOT_FOUND", "OK", "NAME_NOT_FOUND"])
        equal([other.look(name), own.change_name(name), other.look(name)], ["OK", "OK", "NAME_NOT_FOUND"])

    race_with_deferred_closes(attempt)


def a_watch_costs_no_call_while_nothing_changes(nodes: Cluster, own: Client, other: Client) -> None:
    root = other.open("", options=FOLDER)
    ask_for_changes = partial(other.send, NOTIFY, struct.pack("<HHI16sI4x", 32, 0, 4096, root, 1))
    watch = ask_for_changes()
    other.look("")
    trace = folder("trace") / "calls"

    def is_quiet() -> bool:
        trace.write_text("")
        pids = [f"--attach={process.pid}" for process in nodes.running.values()]
        start(trace, "timeout", "1.5", "strace", "--follow-forks", "--decode-fds=path", "--trace=%desc", *pids).wait()
        return "attached" in trace.read_text(errors="replace") and "/journal" not in trace.read_text(errors="replace")

    until("no node reads a journal", is_quiet)
    own.save("news")
    while wide("news") not in other.receive(watch):
        # The watch has heard of an earlier check's file.
        watch = ask_for_changes()


def a_node_dies_after_a_durable_close(nodes: Cluster, own: Client, other: Client) -> None:
    for _try in range(5):
        own.save("last")
    nodes.kill(1)
    other.close(other.open("last", MAY_WRITE, shared=0))
    equal([other.change_name("last"), other.look("last")], ["OK", "NAME_NOT_FOUND"])


CHECKS = (
    each_takes_one_entry,
    a_closed_durable_open_is_in_nobodys_way,
    a_written_close_breaks_the_lease_on_its_folder,
    a_new_size_or_time_breaks_the_lease_on_its_folder_at_once,
    a_compound_respects_the_opens_of_others,
    a_watch_costs_no_call_while_nothing_changes,
    a_node_dies_after_a_durable_close,
)


def with_clients(nodes: Cluster, check: Callable[[Cluster, Client, Client], None]) -> None:
    clients = [Client("alice", "share", host) for host in nodes.hosts[:2]]
    check(nodes, *clients)
    for client in clients:
        client.reset()


def validate() -> None:
    require_known("--storage", OPTIONS.storage, mounts.KINDS)


def checks() -> Checks:
    for kind in OPTIONS.storage:
        # Early answers would take the place of the shortcuts.
        with serving(mounts.below(mounts.KINDS[kind](), "shortcuts"), STRICT) as nodes:
            nodes.settle()
            for check in CHECKS:
                yield f"{spoken(check.__name__)}, on {kind}", partial(with_clients, nodes, check)
