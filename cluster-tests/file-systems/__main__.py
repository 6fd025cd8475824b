"""Checks three nodes on a file system with a mount for each. Needs root, and runs in namespaces of its own."""

import argparse
import json
import subprocess
import sys
from collections.abc import Callable
from functools import partial
from pathlib import Path

# The package `harness` lies beside this program.
sys.path.append(str(Path(__file__).resolve().parents[1]))

import coherence
import early
import faults
import folders
import hangs
import moving
import rolling
import speed
import trouble
from harness import mounts
from harness.host import folder, until
from harness.runner import Checks, checks_in, main
from nodes import UNIX, Nodes

FILE_SYSTEMS: dict[str, Callable[[], list[Path]]] = {"local": mounts.local, "fuse": mounts.fuse, "gluster": mounts.gluster, "ceph": mounts.ceph}
NO_RESERVED_ROOM = "smb2.durable-open.alloc-size  the file system does not report room that is reserved behind the end of a file\n"


def parse() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="file-systems", description=__doc__)
    parser.add_argument("what", nargs="+", choices=["folders", "faults", "hangs", "early", "rolling", "samba", "samba-gluster", "samba-ceph", "given", *FILE_SYSTEMS], help="file systems, the `given` mounts, or the checks of a share's folder, of faults, of storage that hangs, of early answers, of a rolling upgrade or of the move from Samba")
    parser.add_argument("--programs", type=Path, default=Path("target/debug"), help="the folder that cargo has built into")
    parser.add_argument("--only", default="", help="only checks with this in their name")
    parser.add_argument("--kills", type=int, metavar="SECONDS", help="also kill nodes under load for so long")
    parser.add_argument("--torture", action="store_true", help="also run smbtorture's lease, oplock, lock and durable suites")
    parser.add_argument("--upgrade-from", metavar="PROGRAM", help="also upgrade from this older build of tenure")
    parser.add_argument("--mounts", type=lambda text: [Path(point) for point in text.split(",")], help="for `given`: an empty folder on three mounts of one file system, as in /m1/try,/m2/try,/m3/try")
    parser.add_argument("--figures", type=Path, metavar="FILE", help="instead of checking the file systems, time them beside Samba with CTDB, and write the figures here")
    parser.add_argument("--rounds", type=int, default=3, help="the rounds of each figure")
    arguments = parser.parse_args()
    if ("given" in arguments.what) != (len(arguments.mounts or ()) == 3):
        parser.error("`given` goes with three folders, as in: given --mounts /m1/try,/m2/try,/m3/try")
    if arguments.figures and not set(arguments.what) <= set(speed.FILE_SYSTEMS):
        parser.error(f"--figures takes these file systems: {', '.join(speed.FILE_SYSTEMS)}")
    if "rolling" in arguments.what and not arguments.upgrade_from:
        parser.error("rolling needs an older build, as in --upgrade-from old/tenure")
    return arguments


def shows_reserved_room(point: Path) -> bool:
    file = point / "reserved"
    file.touch()
    subprocess.run(["fallocate", "--keep-size", "--length", "4096", file], check=False)
    return file.stat().st_blocks > 0


def checks_on(points: list[Path], arguments: argparse.Namespace) -> Checks:
    def share(name: str) -> list[Path]:
        (points[0] / name).mkdir()
        return [point / name for point in points]

    with Nodes(share("coherence")) as nodes:
        clients = [nodes.client(node) for node in range(3)]
        # A node assumes the worst of a remote mount until its probes are through, which happens during the first pass.
        for stage in ("started", "probed") if "probing" in nodes.ask("doctor") else ("probed",):
            if stage == "probed":
                until("the probes are through", lambda: "probing" not in nodes.ask("doctor"))
                print(*(line for line in nodes.ask("doctor").splitlines() if "'share'" in line), sep="\n")
            for name, check in checks_in(coherence):
                clients[0].mkdir(f"{stage}-{name}")
                yield f"{stage}: {name}", partial(check, *clients, f"{stage}-{name}")
        yield "changes by the host", partial(coherence.changes_by_the_host_show, clients[0], points[1] / "coherence")
    paths = share("unix")
    paths[0].chmod(0o1777)
    with Nodes(paths, UNIX) as nodes:
        yield "Unix permissions", partial(coherence.unix_permissions_bind_all_nodes, [nodes.client(node) for node in range(3)], paths)
    with Nodes(share("early"), early.SHARE) as nodes:
        clients = [nodes.client(node) for node in range(3)]
        for name, check in checks_in(coherence):
            lent = early.new_folder(nodes, 0, clients[0])
            clients[0].delete(f"{lent}/first")
            yield f"early answers: {name}", partial(check, *clients, lent)
    if arguments.kills:
        yield "kills", partial(trouble.kills, share("kills"), "continuously_available = true", arguments.kills)
        yield "kills with early answers", partial(trouble.kills, share("early-kills"), early.SHARE, arguments.kills)
    if arguments.upgrade_from:
        yield "upgrade", partial(trouble.upgrade, share("upgrade"), arguments.upgrade_from)
    if arguments.torture:
        expected = folder("torture") / "expected.txt"
        everywhere = (Path(__file__).parent.parent / "conformance/expected-4.17.txt").read_text()
        expected.write_text(everywhere + ("" if shows_reserved_room(points[0]) else NO_RESERVED_ROOM))
        command = [arguments.programs / "examples/conformance", "--expected", expected, "--mounts", ",".join(map(str, share("torture")))]
        yield "smbtorture", partial(subprocess.run, command, check=True)


def early_checks() -> Checks:
    with Nodes(mounts.local(), early.SHARE) as nodes:
        yield from ((name, partial(check, nodes)) for name, check in checks_in(early))


def all_checks(arguments: argparse.Namespace) -> Checks:
    groups = {"folders": iter(checks_in(folders)), "faults": iter(checks_in(faults)), "hangs": iter(checks_in(hangs)), "early": early_checks(), "rolling": rolling.checks(arguments.upgrade_from)}
    for what in arguments.what:
        if what.startswith("samba"):
            groups[what] = moving.checks(FILE_SYSTEMS[what.partition("-")[2] or "local"]()[0] / "moved")
        for name, check in groups.get(what) or checks_on(arguments.mounts if what == "given" else FILE_SYSTEMS[what](), arguments):
            yield f"{what}: {name}", check


def measurements(arguments: argparse.Namespace) -> Checks:
    figures = speed.Figures(arguments.rounds)
    # A file system's daemons run until the end, and take processor time from what follows.
    yield "16 nodes", partial(speed.scale_out, figures)
    for what in arguments.what:
        points = FILE_SYSTEMS[what]()
        yield f"speed on {what}", partial(speed.on_file_system, figures, what, points)
        yield f"Unix permissions on {what}", partial(speed.cost_of_unix_permissions, figures, what, points)
    arguments.figures.write_text(json.dumps(figures.all))


ARGUMENTS = parse()
sys.exit(main((measurements if ARGUMENTS.figures else all_checks)(ARGUMENTS), ARGUMENTS.only, ARGUMENTS.programs))
