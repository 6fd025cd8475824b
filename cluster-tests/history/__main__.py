"""Has SMB and NFS clients work through three nodes under faults, and checks their history. Needs root, and runs in namespaces of its own."""

import argparse
import sys
from collections.abc import Callable, Iterable
from functools import partial
from pathlib import Path

# This package, `harness` and `network` lie side by side.
sys.path[0] = str(Path(__file__).resolve().parents[1])

from harness.runner import CHECK_MAX, Checks, checks_in, main

from history import disk, events, failover, faults, fences, repeats, self_test, trial
from history.lab import SHARES, STORAGES
from history.report import report
from history.workloads import WORKLOADS


def some_of(known: Iterable[str]) -> Callable[[str], list[str]]:
    names = list(known)

    def parse(text: str) -> list[str]:
        chosen = [] if text == "none" else text.split(",")
        if unknown := [name for name in chosen if name not in names]:
            raise argparse.ArgumentTypeError(f"there is no '{unknown[0]}'; name some of these, with commas: {','.join(names)}")
        return chosen

    return parse


def parse() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="history", description=__doc__)
    parser.add_argument("what", nargs="*", metavar="WHAT", help=f"self-test, disk, repeats, fences, failover, or a storage to run on: {', '.join(STORAGES)}")
    parser.add_argument("--programs", type=Path, default=Path("target/debug"), help="the folder that cargo has built into")
    parser.add_argument("--seconds", type=int, default=60, help="how long faults strike on each storage")
    parser.add_argument("--shares", type=some_of(SHARES), default=list(SHARES), help=f"some of {','.join(SHARES)}")
    parser.add_argument("--workloads", type=some_of(WORKLOADS), default=list(WORKLOADS), help=f"some of {','.join(WORKLOADS)}")
    parser.add_argument("--faults", type=some_of(faults.ALL), help=f"none, or some of {','.join(faults.ALL)}")
    parser.add_argument("--pace", type=float, default=1, help="multiplies the clients' pauses; 0.1 finds the races of one workload quickly")
    parser.add_argument("--seed", type=int, default=1, help="chooses the faults, their nodes and their lengths")
    parser.add_argument("--rounds", type=int, default=1, help="how often each fault of `fences` and `failover` strikes")
    parser.add_argument("--only", default="", metavar="TEXT", help="only the checks with this in their name")
    parser.add_argument("--old", type=Path, metavar="PROGRAM", help="begin with this older tenure: upgrade, go back, and upgrade for good")
    parser.add_argument("--check", type=Path, metavar="FILE", help="only check a history.jsonl again")
    arguments = parser.parse_args()
    if not arguments.check and not (arguments.what and set(arguments.what) <= {"self-test", "disk", "repeats", "fences", "failover", *STORAGES}):
        parser.error(f"name some of self-test, disk, repeats, fences, failover, {', '.join(STORAGES)}, as in: history self-test local")
    if not arguments.shares or not arguments.workloads:
        parser.error("a run needs a share and a workload, as in: --shares plain --workloads names")
    if "local" in arguments.what and "pause-mount" in (arguments.faults or ()):
        parser.error("pause-mount needs a mount's daemon, as in: history gluster --faults pause-mount")
    if missing := [file for file in (arguments.old, arguments.check) if file and not file.is_file()]:
        parser.error(f"{missing[0]} is no file; --old takes a program such as old/tenure, and --check a history.jsonl")
    return arguments


def all_checks(arguments: argparse.Namespace) -> Checks:
    for what in arguments.what:
        if what == "self-test":
            yield "the rules accept right histories and reject wrong ones", self_test.check
        elif what == "disk":
            yield "an answered change of names is on the disk", disk.check
        elif what == "repeats":
            yield "an NFS client repeats its requests on the next node, and leaves nothing open", repeats.check
        elif what == "fences":
            yield from ((f"fences: {name}", check) for name, check in checks_in(fences))
        elif what == "failover":
            yield from ((f"failover on {storage}", partial(failover.measure, storage, arguments.rounds)) for storage in STORAGES)
        else:
            kinds, older = faults.usual(what) if arguments.faults is None else arguments.faults, arguments.old and str(arguments.old.resolve())
            plan = trial.Plan(what, arguments.shares, arguments.workloads, kinds, arguments.seconds, arguments.seed, arguments.pace, older)
            yield f"{what}: what the clients were told stays true", partial(trial.check, plan)


ARGUMENTS = parse()
if ARGUMENTS.check:
    sys.exit(bool(report(events.load(ARGUMENTS.check))))
fences.ROUNDS, fences.FAULTS = ARGUMENTS.rounds, ARGUMENTS.faults or fences.FAULTS
sys.exit(main(all_checks(ARGUMENTS), ARGUMENTS.only, ARGUMENTS.programs, CHECK_MAX * ARGUMENTS.rounds + ARGUMENTS.seconds))
