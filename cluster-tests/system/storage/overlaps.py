"""No two shares reach one file by different paths, because each would have its own locks (docs/shares.md)."""

import os
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path

from harness import mounts
from harness.host import equal, has, run, until
from harness.kinds import administered
from harness.machines import NODES
from harness.raw import outcome
from harness.raw_smb import MAY_WRITE, Smb
from harness.runner import Checks

REFUSAL = "overlap through a mount"
COUNTS = 40


def mount(point: Path, *arguments: str | Path) -> None:
    point.mkdir(parents=True)
    run("mount", *arguments, point)


def bind_mounts() -> None:
    with administered() as cluster:
        first, second = cluster.add_share("first"), cluster.add_share("second")
        (first / "inner").mkdir()
        for source, point, share in ((first, "same", "same"), (first / "inner", "inner", "inner"), (first / "inner", "above/below", "above")):
            mount(cluster.root / point, "--bind", source)
            cluster.refused(REFUSAL, "share", "add", "x", "--path", cluster.root / share)
        # The newer share gives way, also to a mount that comes later.
        mount(first / "later", "--bind", second)
        until("the nodes refuse the newer share", lambda: all("reaches files of share 'first'" in cluster.log(node) for node in NODES))
        has(cluster.smbclient("first"), "inner")
        has(cluster.smbclient("second"), "BAD_NETWORK_NAME")
        cluster.do("share", "remove", "second")


def second_mounts_of_gluster() -> None:
    (mounts.gluster(name="twice")[0] / "sales/plans").mkdir(parents=True)
    with administered() as cluster:
        for point, source in (("one", "twice"), ("two", "twice"), ("part", "twice/sales/plans")):
            mount(cluster.root / point, "-t", "glusterfs", f"{mounts.ADDRESS}:/{source}")
        cluster.do("share", "add", "sales", "--path", cluster.root / "one/sales")
        cluster.settle()
        for path in ("two", "two/sales", "two/sales/plans", "part"):
            cluster.refused(REFUSAL, "share", "add", "x", "--path", cluster.root / path)
        cluster.do("share", "add", "beside", "--path", cluster.root / "two/beside", "--mkdir")


def a_hard_link_in_two_shares(*, second_is_copy: bool) -> None:
    with administered() as cluster:
        tops = [cluster.open_share("first"), cluster.root / "second"]
        if second_is_copy:
            run("cp", "-a", *tops)
        cluster.open_share("second")
        first, second = Smb("alice", "first", cluster.host(1)), Smb("alice", "second", cluster.host(2))
        first.put("ledger", b"one")
        os.link(tops[0] / "ledger", tops[1] / "ledger")
        with first.opened("ledger", MAY_WRITE) as held:
            first.lock(held)
            equal(outcome(second.put, "ledger"), "SHARING_VIOLATION")
            with second.opened("ledger") as read:
                equal(second.read(read), b"one")
                equal(outcome(second.lock, read), "LOCK_NOT_GRANTED")
            # The look from the second share has not taken the lock from the first.
            with first.opened("ledger", MAY_WRITE) as rival:
                equal(outcome(first.lock, rival), "LOCK_NOT_GRANTED")
        until("the second share may write", lambda: outcome(second.put, "ledger", b"two") == "OK")
        equal(first.get("ledger"), b"two")


def a_counter_that_two_shares_lock() -> None:
    """Each share keeps taking the file over from the other."""

    def count(client: Smb) -> None:
        with client.opened("counter", MAY_WRITE) as file:
            client.lock(file)
            client.write(file, b"%08d" % (int(client.read(file)) + 1))

    def count_often(client: Smb) -> None:
        for _ in range(COUNTS):
            until("the client has counted", lambda: outcome(count, client) == "OK")

    with administered() as cluster, ThreadPoolExecutor() as threads:
        tops = [cluster.open_share(name) for name in ("first", "second")]
        clients = [Smb("alice", "first", cluster.host(1)), Smb("alice", "second", cluster.host(2))]
        clients[0].put("counter", b"%08d" % 0)
        os.link(tops[0] / "counter", tops[1] / "counter")
        list(threads.map(count_often, clients))
        equal(int((tops[0] / "counter").read_text()), 2 * COUNTS)


def streams_of_a_removed_share() -> None:
    with administered() as cluster:
        old = cluster.open_share("old")
        for name in ("moved", "left"):
            Smb("alice", "old", cluster.host(1)).put(f"{name}:tags", b"red")
        cluster.do("share", "remove", "old", "--yes")
        new = cluster.open_share("new")
        client = Smb("alice", "new", cluster.host(2))
        (old / "moved").rename(new / "moved")
        equal(client.get("moved:tags"), b"red")
        old.rename(new / "whole")
        equal(client.get("whole/left:tags"), b"red")


def streams_of_a_file_that_returns() -> None:
    with administered() as cluster:
        tops = [cluster.open_share(name) for name in ("first", "second")]
        first, second = Smb("alice", "first", cluster.host(1)), Smb("alice", "second", cluster.host(2))
        first.put("plan:tags", b"red")
        (tops[0] / "plan").rename(tops[1] / "plan")
        until("the second share may write", lambda: outcome(second.put, "plan:tags", b"new") == "OK")
        (tops[1] / "plan").rename(tops[0] / "plan")
        equal(first.get("plan:tags"), b"new")


def checks() -> Checks:
    yield "bind mounts", bind_mounts
    yield "a hard link in two shares", partial(a_hard_link_in_two_shares, second_is_copy=False)
    yield "a hard link in a share and in its copy", partial(a_hard_link_in_two_shares, second_is_copy=True)
    yield "a counter that two shares lock", a_counter_that_two_shares_lock
    yield "the streams of a removed share", streams_of_a_removed_share
    yield "the streams of a file that returns to its share", streams_of_a_file_that_returns
    yield "second mounts of GlusterFS", second_mounts_of_gluster
