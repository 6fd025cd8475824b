"""One run: the clients work, the faults strike, and in the end nothing may stay blocked or lost."""

import asyncio
import contextlib
import random
from collections.abc import Awaitable, Iterator
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from harness.machines import NODES
from harness.options import OPTIONS, UsageError, require_known
from harness.runner import Checks

from history import faults, rules, upgrade
from history.events import Fault, History, Upgraded, Wrong, load, now
from history.lab import SHARES, STORAGES, Lab
from history.report import report
from history.work import Work
from history.workloads import WORKLOADS

FAULT_SECONDS = (0.3, 0.6, 1, 2, 4, 6, 8)
# The seconds for which some clients make no pause, before a fault and after its start. A node that stops in order closes its connections late.
RUSH_BEFORE, RUSH_AFTER = 0.3, 2
# A long run checks its history after so many seconds, and ends early if a rule is broken.
CHECK_EVERY = 120


@dataclass
class Plan:
    storage: str
    shares: list[str]
    workloads: list[str]
    faults: list[str]
    seconds: int
    seed: int
    pace: float
    older: str | None


class Trial(Work):
    def __init__(self, plan: Plan, lab: Lab, history: History) -> None:
        super().__init__(history, plan.shares, plan.workloads, plan.pace)
        self.plan, self.lab, self.dice = plan, lab, random.Random(plan.seed)

    @contextlib.contextmanager
    def recording(self, kind: str, node: int) -> Iterator[None]:
        begun, older = now(), self.lab.programs[node] != self.lab.program
        try:
            yield
        finally:
            self.history.add(Fault(kind, node, begun, older))

    async def in_a_rush(self, strike: Awaitable[None]) -> None:
        self.loops.rush_until = now() + RUSH_BEFORE + RUSH_AFTER
        await asyncio.sleep(RUSH_BEFORE)
        self.loops.has_fault = True
        await strike
        self.loops.has_fault = False

    async def reset_connections(self) -> None:
        clients = [client for world in self.worlds for client in world.clients]
        for client in self.dice.sample(clients, len(clients)):
            client.reset()
            await asyncio.sleep(RUSH_AFTER / len(clients))

    async def upgrade(self, older: str) -> None:
        try:
            for step in upgrade.steps(self.lab, older):
                with self.recording("upgrade", step.node):
                    await self.in_a_rush(asyncio.to_thread(upgrade.drain, self.lab, step))
                    await self.in_a_rush(asyncio.to_thread(upgrade.restart, self.lab, step))
                    await self.loops.each_gets_through()
        finally:
            self.history.add(Upgraded())

    async def strike(self) -> None:
        """Deals the kinds of faults like cards, so that a run has each of them before it has one twice."""
        end, check_at, deck = now() + self.plan.seconds, now() + CHECK_EVERY, list[str]()
        while now() < end:
            if now() > check_at:
                if rules.broken(self.history)[0]:
                    return
                check_at = now() + CHECK_EVERY
            await asyncio.sleep(self.dice.uniform(2, 5))
            if deck := deck or self.dice.sample(self.plan.faults, len(self.plan.faults)):
                kind, node, seconds = deck.pop(), self.dice.choice(NODES), self.dice.choice(FAULT_SECONDS)
                with self.recording(kind, node):
                    fault = self.reset_connections() if kind == "reset" else asyncio.to_thread(faults.TO_CLUSTER[kind], self.lab, node, seconds)
                    await self.in_a_rush(fault)
            ended = [node for node, process in self.lab.running.items() if process.poll() is not None]
            assert not ended, f"these nodes have ended by themselves: {ended}"

    async def disturb(self) -> None:
        if self.plan.older:
            await self.upgrade(self.plan.older)
        await self.strike()

    def holders(self, path: str) -> str:
        return self.lab.tenure("file", "who", path).stdout


def inspect_nodes(lab: Lab, history: History) -> None:
    for node in NODES:
        history.events += [Wrong("a node has panicked", f"n{node}: {line}") for line in lab.log(node).splitlines() if "panicked" in line]
    hashed = lab.tenure("state", "hash")
    if "differ" in hashed.stdout + hashed.stderr:
        history.add(Wrong("the nodes' tables differ", hashed.stdout))


def check(plan: Plan) -> None:
    random.seed(plan.seed)
    print(f"        seed {plan.seed}", flush=True)
    history = History()
    with Lab(STORAGES[plan.storage], plan.older) as lab:
        lab.serve(plan.shares)
        if plan.storage == "ceph" and not plan.older:
            lab.await_fences("Ceph evicts client.")
        try:
            asyncio.run(Trial(plan, lab, history).run())
        finally:
            inspect_nodes(lab, history)
            history.save(lab.own / "history.jsonl")
            broken = report(history)
    assert not broken, f"seed {plan.seed} breaks {len(broken)} rules; the history and the logs are in {lab.own}"


def validate() -> None:
    require_known("--storage", OPTIONS.storage, STORAGES)
    require_known("--shares", OPTIONS.shares, SHARES)
    require_known("--workloads", OPTIONS.workloads, WORKLOADS)
    require_known("--faults", OPTIONS.faults, faults.ALL)
    if [] in (OPTIONS.shares, OPTIONS.workloads):
        raise UsageError("a run needs a share and a workload, as in: --shares plain --workloads names")
    if "local" in OPTIONS.storage and "pause-mount" in (OPTIONS.faults or ()):
        raise UsageError("pause-mount needs a mount's daemon, as in: history/trial --storage gluster --faults pause-mount")


def recheck(file: Path) -> None:
    assert not report(load(file)), "the history breaks a rule"


def checks() -> Checks:
    if OPTIONS.check:
        yield str(OPTIONS.check), partial(recheck, OPTIONS.check)
        return
    shares, workloads, older = OPTIONS.shares or list(SHARES), OPTIONS.workloads or list(WORKLOADS), str(OPTIONS.old) if OPTIONS.old else None
    for storage in OPTIONS.storage:
        kinds = faults.usual(storage) if OPTIONS.faults is None else OPTIONS.faults
        plan = Plan(storage, shares, workloads, kinds, OPTIONS.seconds, OPTIONS.seed, OPTIONS.pace, older)
        yield f"{storage}: what the clients were told stays true", partial(check, plan)
