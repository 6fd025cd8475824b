"""Times each kind of loss on Tenure, and then on Samba with CTDB on the same machines and mounts. It prints the rows of docs/addresses.md."""

import contextlib
import math
import os
import signal
import statistics
from collections.abc import Iterator
from functools import partial
from pathlib import Path

from harness import ctdb
from harness.host import PATIENCE, run, suspend, until
from harness.machines import NODES, holders, ip, on
from harness.options import OPTIONS, require_known
from harness.runner import Checks
from history.lab import HOSTS, LOSSES, POOL, STORAGES, Lab
from history.writers import Writers

SHARE = "available"
# A failover that takes longer counts as none. Windows gives a request up after 60 s.
WAIT_MAX = 90
Waits = dict[str, float]


def waits(writers: Writers, loss: contextlib.AbstractContextManager[None]) -> Waits:
    """The longest wait of a writer, and of the bystander."""
    with loss:
        if has_moved := writers.move_within(WAIT_MAX):
            # A client that still waits after a minute more has a figure too.
            with contextlib.suppress(TimeoutError):
                writers.go_on_elsewhere()
        if not writers.running.done():
            writers.abandon()
    return writers.longest if has_moved else writers.longest | {"writer": math.inf}


def on_tenure(lab: Lab, kind: str) -> Waits:
    node = lab.leader() % 3 + 1
    lab.move(POOL[0], node)
    return waits(Writers(SHARE, POOL[0], node), lab.loss(kind, node))


def signal_samba(node: int, number: signal.Signals) -> None:
    for process in map(int, ip(f"netns pids m{node}").split()):
        with contextlib.suppress(ProcessLookupError, FileNotFoundError):
            if Path(f"/proc/{process}/exe").resolve().name.startswith(("smbd", "ctdb", "samba")):
                os.kill(process, number)


@contextlib.contextmanager
def loss_of_samba(lab: Lab, kind: str, node: int) -> Iterator[None]:
    """Only the mount and the cable are mended, because each round has a new cluster."""
    if kind == "cable":
        ip(f"link set port{node} nomaster")
    elif kind == "pause-mount":
        suspend(lab.mount_daemon(node))
    else:
        signal_samba(node, signal.SIGKILL if kind == "kill" else signal.SIGSTOP)
    yield
    ip(f"link set port{node} master lan")
    if kind == "pause-mount":
        os.kill(lab.mount_daemon(node), signal.SIGCONT)


def on_samba(lab: Lab, kind: str) -> Waits:
    homes, running = ctdb.serve(HOSTS, [point / SHARE for point in lab.points], "sync always = yes", tuple(map(on, NODES)), POOL)
    # CTDB counts its nodes from 0. As on Tenure, the lost node is not the leader.
    node = (int(run(*ctdb.through_ctdb(homes[0]), "ctdb", "leader")) + 1) % 3 + 1
    until("the node has an address", lambda: any(holders(address) == [node] for address in POOL))
    address = next(address for address in POOL if holders(address) == [node])
    found = waits(Writers("share", address, node, persistent=False), loss_of_samba(lab, kind, node))
    for node in NODES:
        signal_samba(node, signal.SIGKILL)
        ip(*(f"-n m{node} addr flush to {address}" for address in POOL))
    for process in running:
        process.wait(PATIENCE)
    ip("neigh flush dev lan")
    return found


def median(rounds: list[Waits], who: str) -> str:
    seconds = statistics.median(one[who] for one in rounds)
    return f"over {WAIT_MAX} s" if seconds >= WAIT_MAX else f"{seconds:.1f} s"


def measure(storage: str, rounds: int) -> None:
    kinds = [kind for kind in LOSSES if (kind, storage) != ("pause-mount", "local")]
    with Lab(STORAGES[storage]) as lab:
        lab.serve([SHARE])
        if storage == "ceph":
            lab.await_fences("Ceph evicts client.")
        ours = {kind: [on_tenure(lab, kind) for _ in range(rounds)] for kind in kinds}
        for node in NODES:
            lab.stop(node)
        for kind in kinds:
            theirs = [on_samba(lab, kind) for _ in range(rounds)]
            cells = (" / ".join(map(partial(median, found), ("writer", "bystander"))) for found in (ours[kind], theirs))
            print(f"        | {storage} | {kind} | {' | '.join(cells)} |", flush=True)


def validate() -> None:
    require_known("--storage", OPTIONS.storage, STORAGES)


def checks() -> Checks:
    for storage in OPTIONS.storage:
        yield storage, partial(measure, storage, OPTIONS.rounds)
