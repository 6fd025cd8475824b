"""Checks that a quarantine ends with a proof, and with nothing else (docs/inside-failover.md)."""

import threading
from concurrent.futures import Future, ThreadPoolExecutor
from functools import partial

from harness import mounts
from harness.browser import browsing
from harness.forms import Forms
from harness.host import PATIENCE, equal, has, until
from harness.machines import NODES
from harness.raw_smb import (
    MAY_DELETE,
    MAY_WRITE,
    NEW,
    RENAME,
    SET,
    Returning,
    Smb,
    new_name,
    setting,
)
from history.lab import HOSTS, Lab
from once.tracer import Fault, Kind, Trace, Tracer

# The leader must not fence the node, because that would end the quarantine too.
FAILING_FENCE = '[fence]\ncommand = ["/bin/false", "{node}"]\n'


def begin_new_incarnation_of_n2(lab: Lab) -> None:
    """Blocks n2's renewals until its incarnation expires. The leader can still reach n2."""
    with lab.dropping(2, ["output"], [HOSTS[0], HOSTS[2]], ("7100",)):
        until("the files of n2 are in quarantine", lambda: lab.status().get("fences"))
    # A logon succeeds only once n2 has its new incarnation.
    Returning("plain", HOSTS[1]).connected()


def page_of_drained_n2(lab: Lab) -> str:
    lab.do("web", "enable")
    lab.do("user", "add", "ann", "groups=administrators")
    lab.do("node", "drain", "n2")
    web = Forms(HOSTS[0])
    until("ann logs on", lambda: web.log_on("ann"))
    until("n2 is drained", lambda: web.send("/nodes?name=n2") == 200 and "n2 is drained" in web.text)
    lab.do("node", "resume", "n2")
    return web.text


def check_a_request_of_a_lost_incarnation_does_not_wait_for_its_own_quarantine() -> None:
    """The first rename hangs while it holds the folder's lock, and the second waits for it.

    The lock is in quarantine until both have ended. So the second must not ask the table for it.
    """
    with Lab(lambda _: mounts.fuse()) as lab:
        tracer = Tracer(lab.own)
        lab.through = tracer.launcher
        for node in NODES:
            lab.config(node).write_text(lab.config(node).read_text() + FAILING_FENCE)
        lab.serve(["plain"])
        lab.await_fences("the leader runs /bin/false")
        if lab.leader() == 2:
            lab.insist("leader", "transfer", "--to", "n1")
        first, second, third = (Smb("alice", "plain", HOSTS[1]) for _ in range(3))
        first.make_folder("folder")
        first_file = first.open("folder/first", MAY_DELETE, NEW)
        second_file = second.open("folder/second", MAY_DELETE, NEW)

        release = threading.Event()
        lab.callback(release.set)
        stall = Fault(Kind.STALL, point=0, release=release)
        trace = tracer.trace = Trace(lab.running[2].pid, lab.root / "plain/folder", "", stall, lambda: None)
        first.send(SET, setting(first_file, RENAME, new_name("folder/new-first", replace=False)))
        until("the first rename hangs", lambda: trace.injector)
        second.send(SET, setting(second_file, RENAME, new_name("folder/new-second", replace=False)))
        # This write gives the second rename time to reach the lock.
        third.put("elsewhere")
        begin_new_incarnation_of_n2(lab)
        has(lab.ask("share", "why", "plain/folder/first", "--user", "alice"), "is in quarantine")
        has(page_of_drained_n2(lab), "Do not stop it yet, because files wait for its calls")
        release.set()

        until("the quarantine has ended", lambda: not lab.status().get("fences"))
        for host in HOSTS:
            Returning("plain", host).surely(partial(Smb.put, path=f"folder/through-{host}"))


def lose_n2_with_open_file(lab: Lab, name: str) -> Future[None]:
    """No watcher reports the death. Returns a read of the file that has waited for longer than a fence would."""
    writer = Smb("alice", "available", HOSTS[1])
    writer.write(writer.open(name, MAY_WRITE, NEW))
    lab.kill_with_watchers(2)
    until("the file is in quarantine", lambda: lab.status().get("fences"))
    read = ThreadPoolExecutor(1).submit(Returning("available", HOSTS[0]).surely, partial(Smb.get, path=name))
    (fence,) = until("the file waits", lambda: [fence for fence in lab.status().get("fences", []) if fence["waited_ms"] > 15_000])
    equal((fence["node"], fence["lacks_fence"], read.done()), ("n2", True, False))
    return read


def check_without_a_fence_files_wait_for_a_restart_or_for_an_operator() -> None:
    with Lab(lambda _: mounts.fuse()) as lab:
        lab.serve(["available"])
        lab.await_fences("fence.command is not set")
        Smb("alice", "available", HOSTS[0]).make_folder("elsewhere")
        read = lose_n2_with_open_file(lab, "first")
        for text in (lab.ask("status"), lab.page(1, "/")):
            has(text, "No fence covers n2", "tenure fence confirm n2")
        equal(["first'" in text for text in (lab.ask("status"), lab.page(1, "/"))], [True, False])
        Smb("alice", "available", HOSTS[0]).put("elsewhere/other")
        lab.settle()
        read.result(PATIENCE)

        read = lose_n2_with_open_file(lab, "second")
        lab.do("member", "remove", "n2")
        lab.do("fence", "confirm", "n2", "--yes")
        read.result(PATIENCE)


def check_an_administrator_confirms_a_fence_on_a_page() -> None:
    with Lab(lambda _: mounts.fuse()) as lab:
        lab.serve(["available"])
        lab.await_fences("fence.command is not set")
        lab.do("web", "enable")
        lab.do("user", "add", "ann", "groups=administrators")
        with browsing(HOSTS[0]) as web:
            read = lose_n2_with_open_file(lab, "first")
            overview = web.log_on("ann")
            has(overview, "confirm that on the page of n2")
            assert "tenure fence confirm" not in overview
            web.follow("The files that wait for n2")
            web.look("fence")
            has(web.confirm("Its machine is off"), "n2 counts as off")
            read.result(PATIENCE)
