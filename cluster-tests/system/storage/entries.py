"""Counts the log entries that an operation on a small file takes, so that none creeps back (docs/caching.md)."""

import time
from collections.abc import Callable

from harness.client import OK, status
from harness.cluster import EXPORTED, UIDS, Cluster, put
from harness.host import PATIENCE, each, equal, until
from harness.raw import outcome
from harness.raw_nfs import opaque, words
from harness.raw_nfs3 import REMOVE, RENAME, SETATTR, Nfs3, settings

FILES = 40
# Renewals and ticks come by the clock, so each file may have this part of an entry more.
BACKGROUND = 0.4


def check_entries_of_nfs_3() -> None:
    def entries_for(work: Callable[[str], object], prefix: str) -> float:
        before = cluster.metric(1, "applied_index")
        for number in range(FILES):
            work(f"{prefix}{number}")
        return (cluster.metric(1, "applied_index") - before) / FILES

    def create(name: str) -> None:
        files[name] = client.create(top, name)
        client.write(files[name])

    def chmod_new(name: str) -> None:
        client.on(client.create(top, f"{name}.mode"), SETATTR, settings(0o640), words(0))

    def finish_exclusive(name: str) -> None:
        """Linux sets the mode and the present times after each exclusive creation."""
        before = time.time()
        client.on(client.create(top, f"{name}.now"), SETATTR, words(1, 0o640, 0, 0, 0, 1, 1), words(0))
        assert (host / f"{name}.now").stat().st_mtime > before - 1

    def read(name: str) -> None:
        equal(client.read(files[name]), b"new")

    def rename(name: str) -> None:
        client.on(top, RENAME, opaque(name), opaque(top), opaque(f"{name}.new"))

    def remove(name: str) -> None:
        client.on(top, REMOVE, opaque(f"{name}.new"))

    def each_request_takes_few_entries() -> None:
        """On a busy machine more entries come by the clock, so the best round counts."""
        limits = {create: 2, chmod_new: 3, finish_exclusive: 3, read: 0, rename: 1, remove: 1}
        least: dict[Callable[[str], None], float] = dict.fromkeys(limits, float("inf"))
        deadline = time.monotonic() + PATIENCE
        while over := {work.__name__: least[work] for work, most in limits.items() if least[work] > most + BACKGROUND}:
            assert time.monotonic() < deadline, f"these take too many entries: {over}"
            prefix = f"{time.monotonic_ns()}-"
            for work in limits:
                until("the node has closed its files", lambda: not cluster.json("file", "list")["opens"])
                least[work] = min(least[work], entries_for(work, prefix))

    def a_read_without_an_entry_obeys_other_clients() -> None:
        put(host / "held")
        file, smb = client.handle("office/held"), cluster.connect(2, "office")
        equal(client.read(file), b"old")
        with smb.open("held", shared=0):
            equal(outcome(client.read, file), "ACCESS")
        equal(status(smb.put, "held", b"by SMB"), OK)
        equal(client.read(file), b"by SMB")

    with Cluster() as cluster:
        cluster.form(3)
        host = cluster.open_share("office", EXPORTED, "nfs3=true")
        client = Nfs3(UIDS["alice"])
        top = client.handle("office")
        files: dict[str, bytes] = {}
        each(each_request_takes_few_entries, a_read_without_an_entry_obeys_other_clients)
