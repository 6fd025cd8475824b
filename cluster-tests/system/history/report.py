"""Prints what a history has, and the rules that it breaks."""

import collections

from history import rules
from history.events import Fault, History, NotAvailable, Wrong
from history.lab import HOSTS

EXAMPLES = 3


def counted(words: list[str]) -> str:
    return ", ".join(f"{count} {word}" for word, count in collections.Counter(words).items()) or "none"


def on_healthy_nodes(history: History) -> list[str]:
    """The latest fault for each FILE_NOT_AVAILABLE from a node that no fault has hit. An address of the pool does not tell its node."""
    faults, kinds = history.of(Fault), []
    for answer in history.of(NotAvailable):
        near = rules.faults_near(faults, answer.at)
        if answer.host in HOSTS and not any(fault.kind == "kill-all" or HOSTS[fault.node - 1] == answer.host for fault in near):
            kinds.append(near[-1].kind if near else "no fault")
    return kinds


def report(history: History) -> list[str]:
    """Returns the broken rules."""
    faults, start = history.of(Fault), min((event.at for event in history.events), default=0)
    print(f"        events: {counted([type(event).__name__ for event in history.events])}")
    print(f"        faults: {counted([fault.kind for fault in faults])}")
    print(f"        FILE_NOT_AVAILABLE from healthy nodes: {counted(on_healthy_nodes(history))}")
    found, excused = rules.broken(history)
    if excused:
        print(f"        not promised at the time: {counted([wrong.rule for wrong in excused])}")
    cases: dict[str, list[Wrong]] = collections.defaultdict(list)
    for wrong in found:
        cases[wrong.rule].append(wrong)
    for rule, wrongs in cases.items():
        under = [near[-1].kind if (near := rules.faults_near(faults, wrong.at)) else "no fault" for wrong in wrongs]
        print(f"        WRONG: {rule}: {counted(under)}")
        for wrong in wrongs[:EXAMPLES]:
            print(f"            at {wrong.at:.3f}, after {wrong.at - start:.0f} s: {wrong.text}")
    return list(cases)
