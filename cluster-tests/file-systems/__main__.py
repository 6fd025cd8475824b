"""Checks three nodes on a file system with a mount for each. Needs root, and runs in namespaces of its own."""

import argparse
import logging
import os
import shutil
import signal
import subprocess
import sys
import tempfile
import time
import traceback
from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path
from types import ModuleType

import coherence
import folders
import mounts
import trouble
from host import folder, run, until
from nodes import Nodes

FILE_SYSTEMS = {"local": mounts.local, "fuse": mounts.fuse, "gluster": mounts.gluster, "ceph": mounts.ceph}
# How long one check may take, in seconds.
CHECK_MAX = 1800
NO_RESERVED_ROOM = "smb2.durable-open.alloc-size  the file system does not report room that is reserved behind the end of a file\n"
Checks = Iterator[tuple[str, Callable[[], object]]]


def parse() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="file-systems", description=__doc__)
    parser.add_argument("what", nargs="+", choices=["folders", *FILE_SYSTEMS], help="file systems, or the checks of a share's folder")
    parser.add_argument("--programs", type=Path, default=Path("target/debug"), help="the folder that cargo has built into")
    parser.add_argument("--only", default="", help="only checks with this in their name")
    parser.add_argument("--kills", type=int, metavar="SECONDS", help="also kill nodes under load for so long")
    parser.add_argument("--torture", action="store_true", help="also run smbtorture's lease, oplock, lock and durable suites")
    parser.add_argument("--upgrade-from", metavar="PROGRAM", help="also upgrade from this older build of tenure")
    return parser.parse_args()


def checks_in(module: ModuleType) -> list[tuple[str, Callable[..., None]]]:
    return [(name.removeprefix("check_"), check) for name, check in vars(module).items() if name.startswith("check_")]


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
    if arguments.kills:
        yield "kills", partial(trouble.kills, share("kills"), arguments.kills)
    if arguments.upgrade_from:
        yield "upgrade", partial(trouble.upgrade, share("upgrade"), arguments.upgrade_from)
    if arguments.torture:
        expected = folder("torture") / "expected.txt"
        everywhere = (Path(__file__).parent.parent / "conformance/expected-4.17.txt").read_text()
        expected.write_text(everywhere + ("" if shows_reserved_room(points[0]) else NO_RESERVED_ROOM))
        command = [arguments.programs / "examples/conformance", "--expected", expected, "--mounts", ",".join(map(str, share("torture")))]
        yield "smbtorture", partial(subprocess.run, command, check=True)


def check_all(arguments: argparse.Namespace) -> bool:
    run("ip", "link", "set", "lo", "up")
    # smbprotocol logs each connection that a killed node drops.
    logging.disable()
    signal.signal(signal.SIGALRM, signal.default_int_handler)
    passed = failed = 0
    for what in arguments.what:
        for name, check in checks_in(folders) if what == "folders" else checks_on(FILE_SYSTEMS[what](), arguments):
            if arguments.only not in name:
                continue
            begun = time.monotonic()
            signal.alarm(CHECK_MAX)
            try:
                check()
                passed, verdict = passed + 1, "ok"
            except Exception:
                traceback.print_exc(limit=4)
                failed, verdict = failed + 1, "FAILED"
            print(f"{verdict:7} {what}: {name.replace('_', ' ')} ({time.monotonic() - begun:.1f} s)", flush=True)
    print(f"{passed} passed, {failed} failed")
    return passed > 0 and failed == 0


def main() -> int:
    arguments = parse()
    if os.getpid() == 1:
        return 0 if check_all(arguments) else 1
    # All daemons, mounts and addresses end with the namespaces.
    own = tempfile.mkdtemp(prefix="tenure-fs-")
    environment = {"TENURE_BINARY": str(arguments.programs.resolve() / "tenure"), **os.environ, "TMPDIR": own}
    code = subprocess.call(["unshare", "--net", "--pid", "--mount-proc", "--kill-child", sys.executable, *sys.argv], env=environment)
    if code == 0:
        shutil.rmtree(own)
    else:
        print(f"the logs are in {own}", file=sys.stderr)
    return code


sys.exit(main())
