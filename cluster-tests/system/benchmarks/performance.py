"""The run of docs/performance.md: real clients on the nodes and on Samba with CTDB or Ganesha, by turns."""

import functools
import json
import os
import re
from dataclasses import asdict, dataclass
from functools import partial
from pathlib import Path

from harness import mounts
from harness.host import run
from harness.kinds import mounted
from harness.options import OPTIONS, UsageError, require_known
from harness.runner import Checks

from benchmarks import everyday, figures, ganesha, real_clients, site
from benchmarks.storage import FILE_SYSTEMS, both, label_of

CLIENTS = {"Linux": real_clients.linux, "as Windows": real_clients.windows}


@dataclass
class Share:
    label: str
    folder: str
    keys: str


DEFAULT = Share("a default share", "default", "")
AVAILABLE = Share("continuously available", "available", "continuously_available = true")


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


def version_of(*command: str) -> str:
    return str(re.findall(r"\d[\d.]+", run(*command))[0])


def record(result: figures.Run, comparison: figures.Comparison) -> None:
    result.comparisons.append(comparison)
    result.load_averages.append(os.getloadavg()[0])
    if OPTIONS.figures:
        OPTIONS.figures.write_text(json.dumps(asdict(result)))


def beside_samba(result: figures.Run, kind: str, share: Share) -> None:
    points, peer = mount(kind), f"Samba {version_of('smbd', '--version')} with CTDB"
    with both(points, share.folder, share.keys) as (_, clusters):
        clients = {name: client([cluster[0] for cluster in clusters], result.rounds) for name, client in CLIENTS.items()}
        if not share.keys:
            for side in ("ours", "theirs"):
                everyday.prepare(points[0] / f"{share.folder}-{side}")
            clients["shared files"] = everyday.measure(clusters, result.rounds)
    record(result, figures.Comparison(label_of(kind), share.label, peer, clients))


def beside_ganesha(result: figures.Run) -> None:
    points, peer, clients = mount("ceph"), f"Ganesha {version_of('ganesha.nfsd', '-v')}", {}
    with mounted(points) as cluster:
        ganesha.start_ganesha(points[2])
        cluster.do("share", "set", "nodes", "nfs3=true")
        follower = cluster.host(cluster.leader() % 3 + 1)
        for client, options, path in (("NFS 4.2", ganesha.VERSION_4, "/mount"), ("NFS 3", ganesha.VERSION_3, points[2] / "mount")):
            sources = (f"{follower}:/nodes", f"10.0.0.100:{path}")
            clients[client] = real_clients.linux_mounts([f"-t nfs -o {options} {source}" for source in sources], result.rounds)
    record(result, figures.Comparison(label_of("ceph"), "Unix permissions", peer, clients))


def report(result: figures.Run, expected: int) -> None:
    print(figures.tables(result), flush=True)
    if OPTIONS.page:
        assert len(result.comparisons) == expected, "a case was not measured, so the page stays as it is"
        figures.publish(result, OPTIONS.page)


def checks() -> Checks:
    # Both clusters get their addresses on the bridge that this call makes.
    site.machines()
    build = Path(os.environ["TENURE_BINARY"]).parent.name
    result = figures.Run(build, OPTIONS.rounds, machine(), load_averages=[], comparisons=[])
    cases = [*((kind, DEFAULT) for kind in OPTIONS.storage), (OPTIONS.storage[0], AVAILABLE)]
    for kind, share in cases:
        yield f"real clients on {label_of(kind)}, {share.label}", partial(beside_samba, result, kind, share)
    # Ganesha is one server, so a delay between machines would not apply to it.
    has_nfs = "ceph" in OPTIONS.storage and not OPTIONS.delay
    if has_nfs:
        yield "real clients over NFS", partial(beside_ganesha, result)
    yield "the tables and the chart of the real clients", partial(report, result, len(cases) + has_nfs)
