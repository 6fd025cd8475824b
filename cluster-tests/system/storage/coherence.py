"""Three nodes with a mount each show the same files. `three_clients` has the cases."""

import subprocess
from functools import partial
from pathlib import Path

from harness import mounts
from harness.cluster import STRICT, UNIX
from harness.host import folder, until
from harness.kinds import serving
from harness.machines import NODES, ROOT
from harness.options import OPTIONS, UsageError, require_known
from harness.runner import Checks, checks_in

from storage import early, three_clients, trouble

ALONE = "on a busy machine the nodes can show times of a folder that are milliseconds apart"
NO_RESERVED_ROOM = "smb2.durable-open.alloc-size  the file system does not report room that is reserved behind the end of a file\n"


def shows_reserved_room(point: Path) -> bool:
    file = point / "reserved"
    file.touch()
    subprocess.run(["fallocate", "--keep-size", "--length", "4096", file], check=False)
    return file.stat().st_blocks > 0


def checks_on(points: list[Path]) -> Checks:
    share = partial(mounts.below, points)
    with serving(share("coherence"), STRICT) as nodes:
        clients = [nodes.client(node) for node in NODES]
        # A node assumes the worst of a remote mount until its probes are through, which happens during the first pass.
        for stage in ("started", "probed") if "probing" in nodes.ask("doctor") else ("probed",):
            if stage == "probed":
                until("the probes are through", lambda: "probing" not in nodes.ask("doctor"))
                print(*(line for line in nodes.ask("doctor").splitlines() if "'share'" in line), sep="\n")
            for name, check in checks_in(three_clients, "case_"):
                clients[0].mkdir(f"{stage}-{name}")
                more = {"is_probed": stage == "probed"} if check is three_clients.case_the_time_of_a_folder else {}
                yield f"{stage}: {name}", partial(check, *clients, f"{stage}-{name}", **more)
        yield "changes by the host", partial(three_clients.changes_by_the_host_show, clients[0], points[1] / "coherence")
    paths = share("unix")
    paths[0].chmod(0o1777)
    with serving(paths, UNIX) as nodes:
        yield "Unix permissions", partial(three_clients.unix_permissions_bind_all_nodes, [nodes.client(node) for node in NODES], paths)
    with serving(share("early")) as nodes:
        until("the probes are through", lambda: "probing" not in nodes.ask("doctor"))
        clients = [nodes.client(node) for node in NODES]
        for name, check in checks_in(three_clients, "case_"):
            lent = early.new_folder(nodes, 1, clients[0])
            clients[0].delete(f"{lent}/first")
            yield f"early answers: {name}", partial(check, *clients, lent)
    if OPTIONS.kills:
        yield "kills", partial(trouble.kills, share("kills"), "continuously_available = true", OPTIONS.kills)
        yield "kills with early answers", partial(trouble.kills, share("early-kills"), "", OPTIONS.kills)
    if OPTIONS.torture:
        expected = folder("torture") / "expected.txt"
        everywhere = (ROOT / "cluster-tests/conformance/expected-4.17.txt").read_text()
        expected.write_text(everywhere + ("" if shows_reserved_room(points[0]) else NO_RESERVED_ROOM))
        command = [OPTIONS.programs / "examples/conformance", "--expected", expected, "--mounts", ",".join(map(str, share("torture")))]
        yield "smbtorture", partial(subprocess.run, command, check=True)


def validate() -> None:
    require_known("--storage", OPTIONS.storage, mounts.KINDS)
    if len(OPTIONS.mounts) not in (0, 3):
        raise UsageError("--mounts takes three folders, as in: --mounts /m1/try,/m2/try,/m3/try")


def checks() -> Checks:
    for kind in ["given"] if OPTIONS.mounts else OPTIONS.storage:
        yield from ((f"{kind}: {name}", check) for name, check in checks_on(OPTIONS.mounts or mounts.KINDS[kind]()))
