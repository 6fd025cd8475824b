"""Prints what a history has, and the rules that it breaks."""

import collections

from history import rules
from history.events import Fault, History, Wrong

EXAMPLES = 3


def counted(words: list[str]) -> str:
    return ", ".join(f"{count} {word}" for word, count in collections.Counter(words).items()) or "none"


def report(history: History) -> list[str]:
    """Returns the broken rules."""
    faults, start = history.of(Fault), min((event.at for event in history.events), default=0)
    print(f"        events: {counted([type(event).__name__ for event in history.events])}")
    print(f"        faults: {counted([fault.kind for fault in faults])}")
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
