"""The run of docs/performance.md: real clients on the nodes and on Samba with CTDB, by turns."""

import json
import os
import re
from dataclasses import asdict
from functools import partial
from pathlib import Path

from harness import mounts
from harness.host import run
from harness.options import OPTIONS, UsageError, require_known
from harness.runner import Checks

from benchmarks import figures, real_clients, site
from benchmarks.storage import FILE_SYSTEMS, both

CLIENTS = {"Linux": real_clients.linux, "as Windows": real_clients.windows}


def validate() -> None:
    require_known("--storage", OPTIONS.storage, FILE_SYSTEMS)
    if OPTIONS.delay:
        raise UsageError("--delay is for benchmarks/storage")
    if OPTIONS.page and not figures.has_marks(OPTIONS.page):
        raise UsageError(f"{OPTIONS.page} needs these two lines:\n{figures.BEGIN}{figures.END}")


def machine() -> str:
    model = re.search(r"model name\s*: (.*)", Path("/proc/cpuinfo").read_text())
    return f"{os.cpu_count()} processors ({model[1] if model else os.uname().machine})"


def measure(result: figures.Run, kind: str) -> None:
    clients = {}
    with both(mounts.KINDS[kind](), "real") as (_, clusters):
        for name, client in CLIENTS.items():
            clients[name] = client([cluster[0] for cluster in clusters], result.rounds)
            result.load_averages.append(os.getloadavg()[0])
    result.storages[FILE_SYSTEMS[kind]] = clients
    if OPTIONS.figures:
        OPTIONS.figures.write_text(json.dumps(asdict(result)))


def report(result: figures.Run) -> None:
    assert len(result.storages) == len(set(OPTIONS.storage)), "a storage was not measured, so the page stays as it is"
    print(figures.tables(result), flush=True)
    if OPTIONS.page:
        figures.publish(result, OPTIONS.page)


def checks() -> Checks:
    # Both clusters get their addresses on the bridge that this call makes.
    site.machines()
    version = re.findall(r"\d[\d.]+", run("smbd", "--version"))[0]
    build = Path(os.environ["TENURE_BINARY"]).parent.name
    result = figures.Run(f"Samba {version} with CTDB", build, OPTIONS.rounds, machine(), load_averages=[], storages={})
    for kind in OPTIONS.storage:
        yield f"real clients on {kind}", partial(measure, result, kind)
    yield "the tables and the chart", partial(report, result)
