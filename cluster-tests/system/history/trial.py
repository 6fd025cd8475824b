"""One run: the clients work, the faults strike, and in the end nothing may stay blocked or lost."""

import os
import random
import subprocess
import time
from functools import partial
from pathlib import Path

from harness.host import folder
from harness.machines import NODES
from harness.options import OPTIONS, UsageError, require_known
from harness.runner import Checks

from history import faults, upgrade
from history.driver import Check
from history.kernel import KernelLab
from history.lab import SHARES, STORAGES, Lab

FAULT_SECONDS = (0.3, 0.6, 1, 2, 4, 6, 8)
# A run of at least `LONG_RUN` seconds also has faults that outlast the time after which a node is fenced.
LONG_FAULT_SECONDS, LONG_RUN = 16, 300
KERNEL = "ceph-kernel"
# A long run checks its history after so many seconds, and ends early if a rule is broken.
CHECK_EVERY = 120


def strike(lab: Lab, check: Check, kinds: list[str]) -> None:
    """Deals the kinds of faults like cards, so that a run has each of them before it has one twice."""
    dice, deck = random.Random(OPTIONS.seed), list[str]()
    end, check_at = time.monotonic() + OPTIONS.seconds, time.monotonic() + CHECK_EVERY
    lengths = FAULT_SECONDS + (LONG_FAULT_SECONDS,) * (OPTIONS.seconds >= LONG_RUN)
    while time.monotonic() < end:
        if time.monotonic() > check_at:
            if not check.tell("check"):
                return
            check_at = time.monotonic() + CHECK_EVERY
        time.sleep(dice.uniform(2, 5))
        if deck := deck or dice.sample(kinds, len(kinds)):
            kind, node, seconds = deck.pop(), dice.choice(NODES), dice.choice(lengths)
            with check.fault(kind, *(NODES if kind.endswith("-all") else [node])):
                faults.ALL[kind](lab, node, seconds)
        ended = [node for node, process in lab.running.items() if process.poll() is not None]
        assert not ended, f"these nodes have ended by themselves: {ended}"


def problems_of_nodes(lab: Lab) -> list[str]:
    panics = [f"n{node} has panicked: {line}" for node in NODES for line in lab.log(node).splitlines() if "panicked" in line]
    hashed = lab.tenure("state", "hash")
    return panics + [f"the nodes' tables differ: {hashed.stdout}"] * ("differ" in hashed.stdout + hashed.stderr)


def make_plain_share_strict(lab: Lab, shares: list[str]) -> None:
    """The check allows a plain share none of the known gaps of early answers."""
    if "plain" in shares:
        lab.insist("share", "set", "plain", "early_answers=false")


def trial(storage: str) -> None:
    random.seed(OPTIONS.seed)
    print(f"        seed {OPTIONS.seed}", flush=True)
    shares, older = OPTIONS.shares or list(SHARES), str(OPTIONS.old) if OPTIONS.old else None
    flags = ["--seed", str(OPTIONS.seed), "--pace", str(OPTIONS.pace), "--share", ",".join(shares), "--wait-max", f"{OPTIONS.wait_max}s"]
    flags += [f"--workloads={name}" for name in OPTIONS.workloads or ()]
    # GlusterFS needs no flush, because its mount writes through before the node replies.
    flags += ["--flush"] * storage.startswith("ceph")
    with KernelLab(older) if storage == KERNEL else Lab(STORAGES[storage], older) as lab:
        lab.serve(shares)
        make_plain_share_strict(lab, shares)
        if older:
            flags += ["--old-rule-level", str(upgrade.newest_level(lab, older))]
        if storage.startswith("ceph"):
            lab.await_fences("Ceph evicts client.")
        try:
            with Check(lab.program, lab.own / "history.html", flags, partial(lab.ask, "file", "who")) as check:
                if older:
                    upgrade.carry_out(lab, check, older)
                strike(lab, check, faults.usual(storage) if OPTIONS.faults is None else OPTIONS.faults)
        finally:
            for problem in (problems := problems_of_nodes(lab)):
                print(f"        {problem}", flush=True)
    assert check.held and not problems, f"seed {OPTIONS.seed} breaks a rule; the history and the logs are in {lab.own}"


def validate() -> None:
    """`tenure chaos` knows the names of the workloads, and refuses others itself."""
    require_known("--storage", OPTIONS.storage, [*STORAGES, KERNEL])
    require_known("--shares", OPTIONS.shares, SHARES)
    require_known("--faults", OPTIONS.faults, faults.ALL)
    if [] in (OPTIONS.shares, OPTIONS.workloads):
        raise UsageError("a run needs a share and a workload, as in: --shares plain --workloads names")
    if "local" in OPTIONS.storage and "pause-mount" in (OPTIONS.faults or ()):
        raise UsageError("pause-mount needs a mount's daemon, as in: history/trial --storage gluster --faults pause-mount")
    if (asked := set(OPTIONS.faults or ()) & set(faults.OF_CEPH)) and not set(OPTIONS.storage) <= {"ceph", KERNEL}:
        raise UsageError(f"{min(asked)} needs CephFS, as in: history/trial --storage ceph --faults {min(asked)}")
    if {"ceph", KERNEL} <= set(OPTIONS.storage):
        raise UsageError(f"each kind of CephFS needs a run of its own, as in: history/trial --storage {KERNEL}")


def recheck(file: Path) -> None:
    command = [os.environ["TENURE_BINARY"], "chaos", "--files", "--check", str(file), "--report", str(folder("report") / "history.html")]
    command += ["--wait-max", f"{OPTIONS.wait_max}s"]
    assert subprocess.run(command, check=False).returncode == 0, "the history breaks a rule"


def checks() -> Checks:
    if OPTIONS.check:
        yield str(OPTIONS.check), partial(recheck, OPTIONS.check)
        return
    for storage in OPTIONS.storage:
        yield f"{storage}: what the clients were told stays true", partial(trial, storage)
