"""The steps of docs/upgrade.md: an upgrade with the rule level held, the way back, and the upgrade for good."""

import re
from collections.abc import Iterator
from typing import NamedTuple

from harness.host import run, until
from harness.machines import NODES

from history.driver import Check
from history.lab import Lab


class Step(NamedTuple):
    node: int
    program: str
    config: str
    # The rule level that the cluster follows after this step. The last node of the upgrade for good raises it.
    level: int


def newest_level(lab: Lab, program: str) -> int:
    """The highest rule level of a build, which is its default for `rule_level`."""
    (level,) = re.findall(r"(?m)^rule_level = (\d+)", run(program, "serve", "--config", lab.config(1), "--print-config"))
    return int(level)


def steps(lab: Lab, older: str) -> Iterator[Step]:
    old, new = newest_level(lab, older), newest_level(lab, lab.program)
    configs = {node: lab.config(node).read_text() for node in NODES}
    for program, held, level in ((lab.program, f"rule_level = {old}\n", old), (older, "", old), (lab.program, "", new)):
        for node in NODES:
            yield Step(node, program, held + configs[node], level if node == NODES[-1] else old)


def drain(lab: Lab, step: Step) -> None:
    lab.insist("upgrade", "check")
    lab.insist("node", "drain", f"n{step.node}")


def restart(lab: Lab, step: Step) -> None:
    with lab.fault("stop", step.node):
        lab.programs[step.node] = step.program
        lab.config(step.node).write_text(step.config)
    lab.insist("status", "--expect-voters", "3")
    until(f"the rule level is {step.level}", lambda: f"level {step.level}; " in lab.tenure("upgrade", "check").stdout)


def carry_out(lab: Lab, check: Check, older: str) -> None:
    for step in steps(lab, older):
        with check.fault("upgrade-older" if lab.programs[step.node] == older else "upgrade", step.node):
            drain(lab, step)
            check.tell("rush")
            restart(lab, step)
            check.each_gets_through()
    check.tell("upgraded")
