"""The run of docs/performance.md: real clients on the nodes and on Samba with CTDB, by turns."""

import functools
import json
import os
import re
from dataclasses import asdict, dataclass
from functools import partial
from pathlib import Path

from harness import mounts
from harness.host import run
from harness.options import OPTIONS, UsageError, require_known
from harness.runner import Checks

from benchmarks import everyday, figures, real_clients, site
from benchmarks.storage import FILE_SYSTEMS, both, label_of

CLIENTS = {"Linux": real_clients.linux, "as Windows": real_clients.windows}


@dataclass
class Case:
    """A kind of share on a kind of storage."""

    label: str
    kind: str
    folder: str
    keys: str


def validate() -> None:
    require_known("--storage", OPTIONS.storage, FILE_SYSTEMS)
    if OPTIONS.delay and OPTIONS.page:
        raise UsageError("the page is for a run without --delay")
    if OPTIONS.page and not figures.has_marks(OPTIONS.page):
        raise UsageError(f"{OPTIONS.page} needs these two lines:\n{figures.BEGIN}{figures.END}")


def machine() -> str:
    model = re.search(r"model name\s*: (.*)", Path("/proc/cpuinfo").read_text())
    return f"{os.cpu_count()} processors ({model[1] if model else os.uname().machine})"


@functools.cache
def mount(kind: str) -> list[Path]:
    if kind == "local":
        return mounts.local()
    return mounts.ceph(site.machines()) if kind == "ceph" else mounts.gluster(site.machines())


def cases() -> list[Case]:
    """The chart shows the first case, which has the share of the README's quick start."""
    first = OPTIONS.storage[0]
    available = Case(f"{label_of(first)}, continuously available", first, "available", "continuously_available = true")
    return [available, *(Case(f"{label_of(kind)}, a default share", kind, "default", "") for kind in OPTIONS.storage)]


def measure(result: figures.Run, case: Case) -> None:
    clients, points = {}, mount(case.kind)
    with both(points, case.folder, case.keys) as (_, clusters):
        for name, client in CLIENTS.items():
            clients[name] = client([cluster[0] for cluster in clusters], result.rounds)
            result.load_averages.append(os.getloadavg()[0])
        if not case.keys:
            for side in ("ours", "theirs"):
                everyday.prepare(points[0] / f"{case.folder}-{side}")
            clients["shared files"] = everyday.measure(clusters, result.rounds)
    result.storages[case.label] = clients
    if OPTIONS.figures:
        OPTIONS.figures.write_text(json.dumps(asdict(result)))


def report(result: figures.Run) -> None:
    print(figures.tables(result), flush=True)
    if OPTIONS.page:
        assert len(result.storages) == len(cases()), "a case was not measured, so the page stays as it is"
        figures.publish(result, OPTIONS.page)


def checks() -> Checks:
    # Both clusters get their addresses on the bridge that this call makes.
    site.machines()
    version = re.findall(r"\d[\d.]+", run("smbd", "--version"))[0]
    build = Path(os.environ["TENURE_BINARY"]).parent.name
    result = figures.Run(f"Samba {version} with CTDB", build, OPTIONS.rounds, machine(), load_averages=[], storages={})
    for case in cases():
        yield f"real clients on {case.label}", partial(measure, result, case)
    yield "the tables and the chart of the real clients", partial(report, result)
