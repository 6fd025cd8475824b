"""A node dies at each crash point of each operation, and the client repeats its request at the next node.

The crash points lie before and after each call that changes the folder, and before the reply. The
answers and the folder must then equal those of a run without a kill. With a rival, either order of
the two clients will do.

`--faults` chooses other faults, which `tracer.Kind` describes. After an EIO the operation may also
fail, if it leaves the folder as it was.
"""

import contextlib
import itertools
import os
import re
import socket
import stat
import struct
import time
from collections.abc import Iterator
from concurrent.futures import Future, ThreadPoolExecutor, wait
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path
from threading import Thread

from harness import raw_smb
from harness.cluster import EXPORTED, Cluster, put
from harness.host import PATIENCE, pgrep, run, until
from harness.mounts import KINDS, below, mount_ceph
from harness.options import OPTIONS, require_known
from harness.raw import Refused, outcome
from harness.runner import Checks

from once.clients import (
    READ_CONTROL,
    Client,
    Linux,
    Mac,
    Nfs3Client,
    NfsClient,
    Place,
    SmbClient,
    StaysAway,
    Windows,
    nfs_port,
    patiently,
)
from once.tracer import Fault, Kind, Trace, Tracer, peer_of

ALONE = "it restarts a node every second, which starves the tests that count log entries"
RIVAL, NEXT, VICTIM = 1, 2, 3
SHARES = {
    "plain": ["permissions=unix"],
    "strict": ["permissions=unix", "early_answers=false"],
    "available": ["permissions=unix", "continuously_available=true"],
    "windows": [],
}
# A rival that takes longer waits for the client's repeat.
RIVAL_SECONDS = 3
# A node sends its deferred log entries within this time.
DEFERRED_SECONDS = 0.05
# A stalled call hangs so long. The rival and the repeat begin meanwhile.
STALL_SECONDS = 1
# The node makes its further calls for that request within this time.
LATE_CALLS_SECONDS = 0.3
# A mount of a cluster file system can show old attributes for so long.
CACHED_SECONDS = 2
OWNER_AND_DACL = 5
# The operations of a second client that could make an operation happen twice.
RIVALS = {
    "create": ["create"],
    "mkdir": ["mkdir"],
    "symlink": ["symlink"],
    "link": ["link"],
    "rename": ["rename", "refill"],
    "remove": ["remove", "refill"],
    "remove_open": ["refill"],
    "truncate": ["add_line"],
    "truncate_open": ["add_line"],
    "empty_by_open": ["add_line"],
}
# The client first makes the entry on which these operations act.
NEED_AN_ENTRY = ("rmdir", "set_attributes")
# With these faults Windows can get an error although its link is made (docs/intents.md).
ERRORS_BESIDE_FINISHED_LINK = {Kind.TWICE: "FILE_CLOSED", Kind.STALL: "NAME_NOT_FOUND"}


@dataclass(frozen=True)
class Row:
    kind: type[Client]
    operation: str
    # The operation of a second client of the same kind, which acts right after the kill.
    rivalry: str | None = None
    # The client does not repeat its request, so the other nodes have to clean up.
    stays_away: bool = False

    def __str__(self) -> str:
        company = f"rival {self.rivalry}" if self.rivalry else "no repeat" if self.stays_away else "alone"
        return f"{self.kind.__name__.removesuffix('Client').lower()} {self.operation}, {company}"


def rows(kind: type[Client], *operations: str) -> Iterator[Row]:
    """Each operation runs alone, and beside its rivals."""
    for operation in operations:
        yield from (Row(kind, operation, rivalry) for rivalry in [None, *RIVALS.get(operation, [])])


ROWS = [
    *rows(NfsClient, "create", "save", "save_with_acl", "mkdir", "symlink", "link", "rename", "remove", "truncate", "empty_by_open", "set_attributes"),
    *rows(Nfs3Client, "create", "create_guarded", "save", "mkdir", "symlink", "mknod", "link", "rename", "remove", "rmdir", "set_attributes", "write"),
    *rows(Nfs3Client, "truncate", "empty_by_open"),
    *rows(Linux, "create", "save", "mkdir", "symlink", "link", "rename", "remove", "remove_open", "truncate", "truncate_open", "protect"),
    *rows(Mac, "create", "mkdir", "symlink", "rename", "remove", "truncate"),
    *rows(Windows, "create", "save", "create_private", "overwrite", "mkdir"),
    *(Row(kind, "overwrite", "rotate") for kind in (Windows, Linux, Mac)),
    Row(Linux, "truncate", "rotate"),
    Row(Windows, "rename"),
    Row(Windows, "rename", "refill"),
    Row(Windows, "symlink"),
    Row(Linux, "mkdir", "enter"),
    *(Row(kind, operation, stays_away=True) for kind in (NfsClient, Linux) for operation in ("mkdir", "symlink")),
]
# Without `--faults` or `--rounds` the sweep has to end within 5 minutes. It then leaves out most
# rows of a Mac and of NFS 3, the slow rotations, and the rows without a rival that also have a row with one.
QUICK_ROWS = [
    row
    for row in ROWS
    if (row.rivalry or row.stays_away or row.operation not in RIVALS or row.kind is Windows)
    and (row.kind is Windows or row.rivalry != "rotate")
    and (row.kind is not Nfs3Client or row.rivalry in ("create", "mkdir", "refill"))
    and (row.kind is not Mac or row.rivalry in ("mkdir", "refill"))
]


@dataclass(frozen=True)
class Result:
    answer: str
    rivals_answer: str | None
    entries: tuple[str, ...]


class Sweep(Cluster):
    def __init__(self, storage: str = "local") -> None:
        self.mounts = [] if storage == "local" else KINDS[storage]()
        super().__init__(points=self.mounts and below(self.mounts))
        if self.points:
            # The sweep looks at the folders through the mount of a node that lives.
            run("mount", "--bind", self.points[RIVAL - 1], self.root)
            self.callback(run, "umount", "--lazy", self.root)
        self.tracer = Tracer(self.own)
        self.calls = self.enter_context(ThreadPoolExecutor())
        self.numbers = itertools.count()

    def start(self, node: int, *through: str) -> None:
        self.edit(node, f'"{self.host(node)}:2049"', f'"127.0.0.1:{nfs_port(node)}"')
        super().start(node, *through, *(self.tracer.launcher if node != RIVAL else ()))

    def machine_of(self, node: int) -> list[int]:
        """The processes that a power cut ends beside the node."""
        return [*self.watchers(node), *pgrep("-f", f"^ceph-fuse -f {self.mounts[node - 1]}$")]

    def await_fences(self) -> None:
        """A new mount has no fence until its node has found the mount's session."""
        until("Ceph can evict each mount", lambda: self.ask("doctor").count("Ceph evicts client.") == len(self.nodes))

    def restart(self, node: int, fault: Fault) -> None:
        """Starts a node again that this fault has ended."""
        if fault.kind is Kind.POWER:
            run("umount", "--lazy", self.mounts[node - 1])
            mount_ceph(self.mounts[node - 1])
        self.start(node)

    def describe(self, share: str, entry: Path) -> str:
        facts = entry.lstat()
        words = [entry.name, stat.filemode(facts.st_mode), f"{facts.st_uid}:{facts.st_gid}", f"{facts.st_nlink} links"]
        if entry.is_symlink():
            return " ".join([*words, os.readlink(entry)])
        words += [os.getxattr(entry, name).hex() for name in sorted(os.listxattr(entry)) if "posix_acl" in name]
        words += [repr(entry.read_text())] if entry.is_file() else []
        return " ".join([*words, self.descriptor(share, f"{entry.parent.name}/{entry.name}")] if share == "windows" else words)

    def descriptor(self, share: str, path: str) -> str:
        """The owner and the ACL that an SMB client sees."""
        reader = raw_smb.Smb("alice", share, self.host(RIVAL))
        try:
            file = patiently(lambda: reader.open(path, READ_CONTROL), "FILE_NOT_AVAILABLE")
            return reader.call(raw_smb.QUERY, struct.pack("<HBBI8xI4x", 41, 3, 0, 4096, OWNER_AND_DACL) + file + b"\0")[72:].hex()
        except Refused as refusal:
            return str(refusal)
        finally:
            reader.disconnect()


class Play:
    """One run of a row in a new folder."""

    def __init__(self, sweep: Sweep, share: str, row: Row, fault: Fault | None = None) -> None:
        self.sweep, self.share, self.row, self.fault = sweep, share, row, fault
        if fault and fault.kind is Kind.POWER:
            sweep.await_fences()
        self.folder = put(sweep.root / share / f"case{next(sweep.numbers)}", None)
        put(self.folder / "old", "first", 0o666)
        self.rival = row.kind(Place("bob", share, self.folder.name, RIVAL)) if row.rivalry else None
        self.client = row.kind(Place("alice", share, self.folder.name, VICTIM))
        self.client.before, self.client.after = self.begin_trace, self.end_trace
        self.rivals_answer: Future[str] | None = None
        self.points: list[str] = []
        # For an operation of `NEED_AN_ENTRY`: the entries right before its request.
        self.prepared_entries: tuple[str, ...] = ()
        self.injector: Thread | None = None

    def begin_trace(self, connection: socket.socket) -> None:
        if self.row.operation in NEED_AN_ENTRY and not self.fault:
            self.prepared_entries = self.entries()
        disconnect = partial(connection.shutdown, socket.SHUT_RDWR)
        companions = self.sweep.machine_of(VICTIM) if self.fault and self.fault.kind is Kind.POWER else []
        self.sweep.tracer.trace = Trace(self.sweep.running[VICTIM].pid, self.folder, peer_of(connection), self.fault, disconnect, companions)

    def end_trace(self) -> int | None:
        trace, self.sweep.tracer.trace = self.sweep.tracer.trace, None
        assert trace
        self.client.before, self.client.after = lambda _: None, lambda: None
        self.points = trace.points
        self.injector = trace.injector
        if not trace.injector or not self.fault or self.fault.kind is Kind.EIO:
            return None
        if self.fault.kind is Kind.TWICE:
            return self.prepare_second_kill(self.fault)
        if self.fault.kind is not Kind.STALL:
            self.sweep.running.pop(VICTIM).wait(PATIENCE)
        if self.row.stays_away:
            raise StaysAway
        self.let_rival_act(RIVAL_SECONDS)
        return NEXT

    def prepare_second_kill(self, first: Fault) -> int:
        """The next node dies while it cleans up after the first, or else during the repeat."""
        folder = Path("/nowhere") if first.spares_changes else self.folder
        trace = self.sweep.tracer.trace = Trace(self.sweep.running[NEXT].pid, folder, "", Fault(Kind.KILL, 0), lambda: None)

        def restart_if_killed() -> int | None:
            """Returns the node to go on with, if the next node has died since the last call."""
            if not trace.injector or self.sweep.running[NEXT].pid != trace.process:
                return None
            self.client.before, self.client.after = lambda _: None, lambda: None
            self.sweep.running.pop(NEXT).wait(PATIENCE)
            self.sweep.settle(NEXT)
            return VICTIM

        def end_second_trace() -> int | None:
            """The client repeats none of its later requests, so the node has to live through them."""
            self.sweep.tracer.trace = None
            return restart_if_killed()

        self.sweep.running.pop(VICTIM).wait(PATIENCE)
        self.sweep.start(VICTIM)
        until("the first node is back, or the next one has died", lambda: trace.injector or self.sweep.page(VICTIM, "/readyz/shares"))
        self.client.before = lambda connection: setattr(trace, "connection", peer_of(connection))
        self.client.after = end_second_trace
        node = restart_if_killed() or NEXT
        self.let_rival_act(RIVAL_SECONDS)
        return restart_if_killed() or node

    def let_rival_act(self, seconds: int = PATIENCE) -> None:
        if self.row.rivalry:
            self.rivals_answer = self.rivals_answer or self.sweep.calls.submit(outcome, getattr(self.rival, self.row.rivalry))
            wait([self.rivals_answer], seconds)

    def run(self, is_rival_first: bool = False) -> Result:
        try:
            if is_rival_first:
                self.let_rival_act()
            self.client.use_folder()
            answer = outcome(getattr(self.client, self.row.operation))
            self.let_rival_act()
            if self.injector and self.fault and self.fault.kind is Kind.STALL:
                self.injector.join()
                time.sleep(LATE_CALLS_SECONDS)
        except StaysAway:
            answer = "none"
        finally:
            self.sweep.tracer.trace = None
            for client in filter(None, (self.client, self.rival)):
                client.leave()
            if self.fault and VICTIM not in self.sweep.running:
                self.sweep.restart(VICTIM, self.fault)
        rivals_answer = self.rivals_answer.result(0) if self.rivals_answer else None
        return Result(answer, rivals_answer, self.entries())

    def run_as_reference(self, is_rival_first: bool = False) -> Result:
        """Runs without a fault. Other runs are compared with the result, so it must have no old attributes from a mount's cache."""
        result = self.run(is_rival_first)
        if not self.sweep.points:
            return result
        time.sleep(CACHED_SECONDS)
        return replace(result, entries=self.entries())

    def await_entries(self, allowed: list[tuple[str, ...]], seconds: int) -> tuple[str, ...]:
        """The entries as soon as they are among the allowed ones, or else after this time."""
        deadline = time.monotonic() + seconds
        while time.monotonic() < deadline:
            # A node may remove an entry while the sweep reads it.
            with contextlib.suppress(FileNotFoundError):
                if (entries := self.entries()) in allowed:
                    return entries
            time.sleep(0.1)
        return self.entries()

    def entries(self) -> tuple[str, ...]:
        entries = [entry for entry in sorted(self.folder.iterdir()) if not entry.name.startswith(".tenure")]
        return tuple(self.sweep.describe(self.share, entry) for entry in entries)


def faults_at(points: list[str], kind: Kind) -> list[Fault]:
    numbers = range(len(points))
    if kind is Kind.STALL:
        return [Fault(kind, number, STALL_SECONDS) for number in numbers]
    if kind is Kind.EIO:
        return [Fault(kind, number) for number in numbers if points[number].startswith("before") and points[number] != "before the reply"]
    if kind is Kind.TWICE:
        return [Fault(kind, number, spares_changes=spares) for number in numbers for spares in (False, True)]
    paused = numbers if OPTIONS.rounds > 1 else numbers[-1:]
    return [Fault(kind, number) for number in numbers] + [Fault(kind, number, DEFERRED_SECONDS) for number in paused]


def without_leftover(row: Row, entries: tuple[str, ...]) -> tuple[str, ...]:
    """NFS sets an ACL after the creation. If that fails the empty file stays, because another client may use it already."""
    return tuple(entry for entry in entries if not (row.operation == "save_with_acl" and entry.startswith("new ") and "'alice'" not in entry))


def entries_after_failure(operation: str, before: tuple[str, ...], finished: tuple[str, ...]) -> list[tuple[str, ...]]:
    """The states in which a failed operation may leave the folder."""
    match operation:
        # No file system can undo a truncation or a write.
        case "overwrite" | "truncate" | "truncate_open" | "empty_by_open":
            return [before, tuple(entry.replace("'first'", "''") for entry in before)]
        case "set_attributes":
            return [before, tuple(entry.replace("'new'", "'ne'") for entry in before), finished]
        # The compound has three changes, and goes on after one has failed. smbd leaves the same states.
        case "remove_open":
            return [before, tuple(entry.replace("old", ".__smb0001", 1) for entry in before), finished]
        case "write":
            return [before, finished]
        # NFS sets the attributes after the creation, when another client may use the entry already.
        case "mknod":
            return [before, finished]
    return [before]


def results_after_lost_cache(finished: Result) -> list[Result]:
    """The results of a creation whose file nobody has synced before a power cut (docs/outages.md).

    The file keeps its owner, but can keep the mode of an unfinished file too. A durable handle is damaged, so its write fails.
    """
    # The owner loses the right to execute, and the file gets the sticky bit.
    unfinished = tuple(re.sub(r"^(new -..).(.....).", r"\1-\2T", entry) for entry in finished.entries)
    written = [finished, replace(finished, entries=unfinished)]
    unwritten = [tuple(entry.replace("'alice'", "''") for entry in result.entries) for result in written]
    return [*written, *(replace(finished, answer="UNEXPECTED_IO_ERROR", entries=entries) for entries in unwritten)]


def sweep_row(sweep: Sweep, share: str, row: Row, kind: Kind) -> None:
    first = Play(sweep, share, row)
    untouched = first.entries()
    allowed = [first.run_as_reference()]
    if row.rivalry:
        allowed.append(Play(sweep, share, row).run_as_reference(is_rival_first=True))
    assert allowed[0].answer == "OK", f"the operation fails without a kill: {allowed[0]}"
    assert len(first.points) > 1, f"the tracer has seen no change: {first.points}"
    after_failure = entries_after_failure(row.operation, first.prepared_entries or untouched, allowed[0].entries)
    if row.stays_away:
        allowed += [Result("none", None, entries) for entries in (untouched, allowed[0].entries)]
    if row == Row(Windows, "symlink") and kind in ERRORS_BESIDE_FINISHED_LINK:
        allowed.append(replace(allowed[0], answer=ERRORS_BESIDE_FINISHED_LINK[kind]))
    is_unsynced = issubclass(row.kind, SmbClient) and share != "available"
    if kind is Kind.POWER and is_unsynced and row.operation in ("create", "save"):
        allowed += results_after_lost_cache(allowed[0])
    wrong = []
    for fault in faults_at(first.points, kind):
        play = Play(sweep, share, row, fault)
        result = play.run()
        if result not in allowed and (row.stays_away or sweep.points):
            seconds = PATIENCE if row.stays_away else CACHED_SECONDS
            result = replace(result, entries=play.await_entries([order.entries for order in allowed], seconds))
        has_failed_cleanly = kind is Kind.EIO and result.answer != "OK" and without_leftover(row, result.entries) in after_failure
        if result not in allowed and not has_failed_cleanly:
            wrong.append(f"{play.points[-1]} (point {fault.point}, pause {fault.pause} s): {result}")
    assert not wrong, "\n".join([f"{len(wrong)} faults change the result, which has to be one of", *map(str, allowed), "but it is", *wrong])


def validate() -> None:
    require_known("--shares", OPTIONS.shares, SHARES)
    require_known("--storage", OPTIONS.storage, ["local", "gluster", "ceph"])
    require_known("--faults", OPTIONS.faults, [kind.value for kind in Kind])


def applies(kind: Kind, row: Row, storage: str) -> bool:
    if row.operation == "save_with_acl" and storage != "local":
        # The test's mounts of GlusterFS and CephFS have no POSIX ACLs.
        return False
    if kind is Kind.POWER:
        return storage == "ceph"
    if kind is Kind.EIO:
        # A failed call is over before a rival could act, and its client gets an answer.
        return not row.rivalry and not row.stays_away
    return kind is Kind.KILL or not row.stays_away


def checks_on(storage: str) -> Checks:
    with Sweep(storage) as sweep:
        sweep.form(3)
        for share in OPTIONS.shares or ["plain"]:
            sweep.open_share(share, EXPORTED, "nfs3=true", *SHARES[share])
            for kind, row in itertools.product(map(Kind, OPTIONS.faults or ["kill"]), ROWS if OPTIONS.rounds > 1 or OPTIONS.faults else QUICK_ROWS):
                if applies(kind, row, storage):
                    yield f"{storage}, {share}, {kind.value}: {row}", partial(sweep_row, sweep, share, row, kind)


def checks() -> Checks:
    for storage in OPTIONS.storage:
        yield from checks_on(storage)
