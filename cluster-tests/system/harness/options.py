"""The flags of the runner. Tests read them from `OPTIONS`."""

import argparse
from collections.abc import Collection
from dataclasses import dataclass, field
from pathlib import Path


class UsageError(Exception):
    """The command line cannot be carried out. The runner says so before it starts a test."""


@dataclass
class Options:
    """`parser` describes each."""

    programs: Path = Path("target/debug")
    only: str = ""
    jobs: int = 1
    storage: list[str] = field(default_factory=lambda: ["local"])
    rounds: int = 1
    old: Path | None = None
    package: Path | None = None
    kernel: Path = Path(__file__).resolve().parents[3] / "target/linux-6.12"
    keep: bool = False
    mounts: list[Path] = field(default_factory=list)
    kills: int = 0
    torture: bool = False
    seconds: int = 60
    shares: list[str] | None = None
    workloads: list[str] | None = None
    faults: list[str] | None = None
    pace: float = 1
    wait_max: int = 60
    seed: int = 1
    check: Path | None = None
    delay: float = 0
    page: Path | None = None
    figures: Path | None = None


OPTIONS = Options()


def words(text: str) -> list[str]:
    return [] if text == "none" else text.lower().replace(",", " ").split()


def existing_file(text: str) -> Path:
    if not Path(text).is_file():
        raise argparse.ArgumentTypeError(f"{text} is no file")
    return Path(text).resolve()


def require_known(flag: str, chosen: list[str] | None, known: Collection[str]) -> None:
    if unknown := [name for name in chosen or () if name not in known]:
        raise UsageError(f"{flag} has no '{unknown[0]}' here; name some of these, with commas: {','.join(known)}")


def parser(description: str) -> argparse.ArgumentParser:
    flags = argparse.ArgumentParser(prog="cluster-tests/system", usage="%(prog)s [TEST or SUBJECT ...] [FLAGS]", description=description)
    flags.add_argument("--programs", type=Path, metavar="FOLDER", help="the folder that cargo has built into; by default target/debug")
    flags.add_argument("--only", metavar="TEXT", help="run only the checks with this in their name")
    flags.add_argument("--jobs", type=int, metavar="N", help="run so many tests at once, in the order in which they are named; by default 1")
    flags.add_argument("--storage", type=words, metavar="KINDS", help="for tests that run on any: some of local (the default), fuse, gluster, ceph; history/trial also has ceph-kernel")
    flags.add_argument("--rounds", type=int, metavar="N", help="how often each fault or figure is timed; from 20 on, failover has to reach its bars; from 2 on, smb/clients copies 1 GiB, access/sizing and access/neighbours have their full size, and domain/nfs runs all its steps")
    flags.add_argument("--old", type=existing_file, metavar="PROGRAM", help="another build of tenure, to upgrade from or to compare with")
    flags.add_argument("--package", type=existing_file, metavar="FILE", help="the Debian package that operations/ansible_role installs")
    flags.add_argument("--kernel", type=lambda text: Path(text).resolve(), metavar="FOLDER", help="the folder with the unpacked user-mode-linux that guests boot; by default target/linux-6.12. Write / for the installed one")
    flags.add_argument("--keep", action="store_true", help="keep the logs and the history of a test that passes too")

    group = flags.add_argument_group("storage/coherence")
    group.add_argument("--mounts", type=lambda text: [Path(point) for point in text.split(",")], metavar="A,B,C", help="instead of --storage: an empty folder on your own three mounts")
    group.add_argument("--kills", type=int, metavar="SECONDS", help="also kill nodes under load for so long")
    group.add_argument("--torture", action="store_true", help="also run smbtorture's lease, oplock, lock and durable suites")

    group = flags.add_argument_group("history/trial, history/linux, rolling/linux and once/sweep (docs/history.md)")
    group.add_argument("--seconds", type=int, metavar="N", help="how long faults strike on each storage; by default 60")
    group.add_argument("--shares", type=words, metavar="NAMES", help="only these kinds of share")
    group.add_argument("--workloads", type=words, metavar="NAMES", help="only these workloads of `tenure chaos --files`")
    group.add_argument("--faults", type=words, metavar="NAMES", help="only these faults, or none; also for failover/fences")
    group.add_argument("--pace", type=float, metavar="FACTOR", help="multiplies the clients' pauses; 0.1 finds the races of one workload quickly")
    group.add_argument("--wait-max", type=int, metavar="SECONDS", help="how long a client may wait, as for `tenure chaos`; by default 60")
    group.add_argument("--seed", type=int, metavar="N", help="chooses the faults, their nodes and their lengths; also the steps of nfs/modes")
    group.add_argument("--check", type=existing_file, metavar="FILE", help="only check a history.jsonl again")

    group = flags.add_argument_group("benchmarks")
    group.add_argument("--page", type=existing_file, metavar="FILE", help="write the figures into this page: docs/performance.md for `performance`, docs/benchmarks.md for `catalog`")
    group.add_argument("--delay", type=float, metavar="MS", help="for `storage` and `performance`: put the nodes on machines with this round trip to each other and to all else")
    group.add_argument("--figures", type=Path, metavar="FILE", help="write the figures of `storage` or `performance` to this file, as JSON")
    return flags
