"""`bench --figure storage`: the nodes beside Samba with CTDB on the same mounts. The figures are those of `src/bench/report.rs`."""

import contextlib
import json
import re
import statistics
import subprocess
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path

from harness import mounts
from harness.cluster import NOBODY, STRICT, UNIX, Cluster
from harness.ctdb import samba
from harness.host import folder, run, start, until
from harness.kinds import serving
from harness.options import OPTIONS, require_known
from harness.runner import Checks

from benchmarks import loads, real_clients, site
from benchmarks.loads import DEEP, LARGE_MIB

MANY_CLIENTS = 32
FILE_SYSTEMS = {"ceph": "CephFS", "gluster": "GlusterFS", "local": "ext4"}
# The limits of the geometric mean and of the worst row, as multiples of the peer's time. A large file may take as long as on the peer.
LIBSMBCLIENT_BARS = {"ceph": (0.5, 1.0), "gluster": (0.6, 1.3), "local": (0.8, 1.6)}
LINUX_BARS = {"ceph": (0.6, 1.1), "gluster": (0.75, 1.1), "local": (0.85, 1.1)}
WINDOWS_BARS = {"ceph": (0.5, 1.0), "gluster": (0.6, 1.1), "local": (0.8, 1.3)}
WINDOWS = 'permissions = "windows"'
SWITCHES_MAX, EARLY_ANSWERS_MAX = 22, 1.1
# The name of each row, the operation of the client program, its folder, and how often one client alone carries it out.
OPERATIONS = [
    ("create, write 4 KiB, close", "create", "own#/files", 60),
    ("look at attributes", "stat", "own#/files", 60),
    ("open, read 4 KiB, close", "open", "own#/files", 60),
    ("the same five folders deep", "open", f"own#/{DEEP}", 40),
    ("write 4 KiB", "write4", "own#/files", 60),
    ("read 4 KiB", "read4", "own#/files", 60),
    ("write 64 KiB", "write64", "own#/files", 60),
    ("read 64 KiB", "read64", "own#/files", 60),
    ("rename", "rename", "own#/files", 60),
    ("delete", "unlink", "own#/files", 60),
    ("list 60 files", "list", "few", 10),
    ("list 1,000 files", "list", "many", 3),
]
TURNS = [("put, get and delete through two nodes in turn", "turns"), ("open, write and close one file through two nodes in turn", "rewrite")]
COMMANDS = {"put": "put {small} f#", "get": "get f# /dev/null", "deep get": f"get own0/{DEEP}/leaf /dev/null", "rename": "rename f# g#", "del": "del g#"}

Load = Callable[[list[str]], float]


@dataclass
class Figures:
    rounds: int
    all: list[dict[str, object]] = field(default_factory=list)

    def add(self, name: str, unit: str, ours: float, theirs: float | None = None, bar: dict[str, float] | None = None) -> None:
        self.all.append({"name": name, "tenure": ours, "peer": theirs, "unit": unit, "bar": bar})
        print(f"        {name}: {ours:.2f} {unit}" + (f", {ours / theirs:.2f} times the peer's" if theirs else ""), flush=True)

    def medians(self, clusters: list[list[str]], load: Load) -> list[float]:
        """Puts a load on the clusters by turns."""
        rounds = [[load(hosts) for hosts in clusters] for _ in range(self.rounds)]
        return [statistics.median(times) for times in zip(*rounds, strict=True)]

    def compare(self, name: str, unit: str, clusters: list[list[str]], load: Load, times_peer: float | None = None) -> float:
        ours, theirs = self.medians(clusters, load)
        self.add(name, unit, ours, theirs, {"at_most_times_peer": times_peer} if times_peer else None)
        return ours / theirs


def until_settled(nodes: Cluster) -> None:
    nodes.settle()
    until("the probes are through", lambda: "probing" not in nodes.ask("doctor"), seconds=300)


def from_a_follower(nodes: Cluster) -> list[str]:
    """The nodes' addresses, beginning with a follower's, since most clients are on one."""
    follower = nodes.leader() % len(nodes.hosts)
    return nodes.hosts[follower:] + nodes.hosts[:follower]


@contextlib.contextmanager
def tenure(points: list[Path], name: str, keys: str) -> Iterator[Cluster]:
    with serving([point / name for point in points], f"anonymous = true\n{keys}", site=(site.new_hosts(), site.machines())) as nodes:
        until_settled(nodes)
        yield nodes


@contextlib.contextmanager
def both(points: list[Path], name: str, ours: str = "", theirs: str = "", clients: int = 1) -> Iterator[tuple[Cluster, list[list[str]]]]:
    """The nodes, and the addresses of both clusters."""
    for side in ("ours", "theirs"):
        loads.prepare(points[0] / f"{name}-{side}", clients)
    with tenure(points, f"{name}-ours", ours) as nodes, samba([point / f"{name}-theirs" for point in points], theirs, (site.new_hosts(), site.machines())) as peers:
        yield nodes, [from_a_follower(nodes), peers]


def rows(figures: Figures, label: str, clusters: list[list[str]], clients: int, worst: float | None = None) -> list[float]:
    """The ratios of all operations. Each of many clients has folders of its own."""
    ratios = []
    # Many long listings at once would outlast the 20 s that the clients wait.
    for name, operation, where, count in OPERATIONS if clients == 1 else OPERATIONS[:-1]:
        load = partial(loads.operation, name=operation, where=where, count=count if clients == 1 else max(1, count // 6), clients=clients)
        ratios.append(figures.compare(f"{label}: {name}", "µs", clusters, load, worst))
    for command in ("put", "get") if clients == 1 else ():
        ratios.append(figures.compare(f"{label}: {command} {LARGE_MIB} MiB", "ms", clusters, partial(loads.large, command=command), worst and 1))
    return ratios


def has_line(file: Path, part: str) -> bool:
    return part in file.read_text(errors="replace")


def count_calls(figures: Figures, label: str, nodes: Cluster, host: str) -> None:
    """The system calls of one node that name its share, for each of twenty commands of smbclient in a row."""
    node, small, count = nodes.hosts.index(host), folder("small") / "small", 20
    small.write_bytes(bytes(4096))
    loads.smbclient(host, f"put {small} own0/{DEEP}/leaf")
    for name, command in COMMANDS.items():
        trace = small.with_name(name)
        tracer = start(trace, "strace", "--follow-forks", "--decode-fds=path", "--attach", str(nodes.running[node + 1].pid))
        until("strace is attached", partial(has_line, trace, "attached"))
        loads.smbclient(host, ";".join(command.format(small=small).replace("#", str(number)) for number in range(count)))
        tracer.terminate()
        tracer.wait()
        calls = re.findall(rf"(?m)^.*\w\(.*(?:{re.escape(str(nodes.paths[node]))}|/proc/self/fd/).*$", trace.read_text(errors="replace"))
        figures.add(f"{label}: calls to the mount for `{name}`", "calls", sum("/.tenure/journal" not in call for call in calls) / count)


def label_of(kind: str) -> str:
    return FILE_SYSTEMS[kind] + (f", {OPTIONS.delay} ms apart" if OPTIONS.delay else "")


def add_rows(figures: Figures, label: str, times: real_clients.Times, bars: tuple[float, float] | None = None) -> None:
    for row, (ours, theirs) in times.items():
        figures.add(f"{label}: {row}", "ms", ours * 1000, theirs * 1000, bars and {"at_most_times_peer": 1 if "MiB" in row else bars[1]})
    mean = statistics.geometric_mean(ours / theirs for ours, theirs in times.values())
    figures.add(f"{label}: geometric mean", "times", mean, bar=bars and {"at_most": bars[0]})


def count_switches(figures: Figures, nodes: Cluster, host: str) -> None:
    """The context switches of all nodes for one `get` of a small file."""

    def switches() -> int:
        threads = (file for process in nodes.running.values() for file in Path(f"/proc/{process.pid}/task").glob("*/status"))
        return sum(int(count) for file in threads for count in re.findall(r"ctxt_switches:\s+(\d+)", file.read_text()))

    small, count = folder("small") / "small", 1000
    small.write_bytes(bytes(4096))
    loads.smbclient(host, f"put {small} small")
    before = switches()
    loads.smbclient(host, "get small /dev/null;" * count)
    figures.add("context switches of three nodes for one `get` of a small file", "switches", (switches() - before) / count, bar={"at_most": SWITCHES_MAX})


def as_linux(figures: Figures, kind: str, points: list[Path]) -> None:
    with both(points, "linux") as (_, clusters):
        times = real_clients.linux([cluster[0] for cluster in clusters], figures.rounds)
        add_rows(figures, f"{label_of(kind)}, Linux", times, None if OPTIONS.delay else LINUX_BARS[kind])


def as_windows(figures: Figures, kind: str, points: list[Path]) -> None:
    with both(points, "windows") as (_, clusters):
        times = real_clients.windows([cluster[0] for cluster in clusters], figures.rounds)
        add_rows(figures, f"{label_of(kind)}, as Windows", times, None if OPTIONS.delay else WINDOWS_BARS[kind])


def one_client(figures: Figures, kind: str, points: list[Path]) -> None:
    label, has_bars = label_of(kind), not OPTIONS.delay
    with both(points, "plain") as (nodes, clusters):
        mean_max, worst = LIBSMBCLIENT_BARS[kind]
        mean = statistics.geometric_mean(rows(figures, label, clusters, 1, worst if has_bars else None))
        figures.add(f"{label}: geometric mean", "times", mean, bar={"at_most": mean_max} if has_bars else None)
        if kind == "local" and has_bars:
            count_switches(figures, nodes, clusters[0][0])


def several_clients(figures: Figures, kind: str, points: list[Path]) -> None:
    label = label_of(kind)
    with both(points, "several", clients=MANY_CLIENTS) as (nodes, clusters):
        mean = statistics.geometric_mean(rows(figures, f"{label}, {MANY_CLIENTS} clients", clusters, MANY_CLIENTS))
        figures.add(f"{label}, {MANY_CLIENTS} clients: geometric mean", "times", mean)
        figures.compare(f"{label}: get {LARGE_MIB} MiB that another node has put", "ms", clusters, partial(loads.large, command="get", reader=1))
        for name, operation in TURNS:
            figures.compare(f"{label}: {name}", "µs", clusters, partial(loads.operation, name=operation, where="turns", count=60))
        figures.compare(f"{label}: opens of one folder through three nodes", "/s", clusters, partial(loads.opens_of_one_folder, seconds=3))
        for protection in ("sign", "encrypt") if kind == "local" else ():
            for command in ("put", "get"):
                load = partial(loads.large, command=command, options=(f"--client-protection={protection}",))
                figures.compare(f"{label}: {command} {LARGE_MIB} MiB, {protection}ed", "ms", clusters, load, 1)
        if kind == "gluster":
            count_calls(figures, label, nodes, clusters[0][0])


def continuously_available(figures: Figures, kind: str, points: list[Path]) -> None:
    label = f"{label_of(kind)}, continuously available"
    with both(points, "available", "continuously_available = true", "sync always = yes") as (_, clusters):
        figures.add(f"{label}: geometric mean", "times", statistics.geometric_mean(rows(figures, label, clusters, 1)))


def beside_other_keys(figures: Figures, label: str, points: list[Path], name: str, keys: str, other_keys: str) -> list[float]:
    """The ratios of a cluster whose share has `keys` to one whose share has `other_keys`."""
    with contextlib.ExitStack() as stack:
        clusters = []
        for own, line in ((name, keys), (f"not-{name}", other_keys)):
            loads.prepare(points[0] / own, 1)
            run("chown", "-R", f"{NOBODY}:{NOBODY}", points[0] / own)
            clusters.append(from_a_follower(stack.enter_context(tenure(points, own, line))))
        return rows(figures, label, clusters, 1)


def unix_permissions(figures: Figures, kind: str, points: list[Path]) -> None:
    label = f"{label_of(kind)}, Unix permissions beside Windows permissions"
    figures.add(f"{label}: geometric mean", "times", statistics.geometric_mean(beside_other_keys(figures, label, points, "unix", UNIX, WINDOWS)), bar={"at_most": 1.1})


def early_answers(figures: Figures, kind: str, points: list[Path]) -> None:
    label = f"{label_of(kind)}, early answers beside none"
    ratios = beside_other_keys(figures, label, points, "early", WINDOWS, f"{WINDOWS}\n{STRICT}")
    figures.add(f"{label}: geometric mean", "times", statistics.geometric_mean(ratios))
    figures.add(f"{label}: worst row", "times", max(ratios), bar={"at_most": EARLY_ANSWERS_MAX})


def processor_time(process: subprocess.Popen[bytes]) -> float:
    """The microseconds that a process has run, in user and kernel mode."""
    fields = Path(f"/proc/{process.pid}/stat").read_text().rsplit(")", 1)[1].split()
    return (int(fields[11]) + int(fields[12])) * 10_000


def time_of_all_nodes(count: int, rounds: int) -> float:
    """The processor time of all nodes while one client of a follower puts, gets and deletes a small file. Three of the nodes vote."""
    top, files = folder("scale"), 500
    loads.prepare(top, 1)
    with serving([top] * count, "anonymous = true", voters=3) as nodes:
        until_settled(nodes)
        times = []
        for _ in range(rounds):
            host, before = nodes.hosts[nodes.leader() % 3], sum(map(processor_time, nodes.running.values()))
            loads.operation([host], "small", "own0/files", files)
            times.append((sum(map(processor_time, nodes.running.values())) - before) / files)
    return statistics.median(times)


def scale_out(figures: Figures) -> None:
    many, few = (time_of_all_nodes(count, figures.rounds) for count in (16, 3))
    figures.add("processor time of all nodes for a small file, 16 nodes beside 3", "µs", many, few, {"at_most_times_peer": 3})


def validate() -> None:
    require_known("--storage", OPTIONS.storage, FILE_SYSTEMS)


def checks() -> Checks:
    figures, machines = Figures(OPTIONS.rounds), site.machines()
    parts = [as_linux, as_windows, one_client]
    if not OPTIONS.delay:
        parts += [several_clients, continuously_available, unix_permissions, early_answers]
    storages: dict[str, Callable[[], list[Path]]] = {"local": mounts.local, "gluster": partial(mounts.gluster, machines), "ceph": partial(mounts.ceph, machines)}
    # A file system's daemons run until the end, and take processor time from what follows.
    if not OPTIONS.delay:
        yield "16 nodes", partial(scale_out, figures)
    for kind in OPTIONS.storage:
        points = storages[kind]()
        for part in parts:
            yield f"{part.__name__.replace('_', ' ')} on {kind}", partial(part, figures, kind, points)
    if OPTIONS.figures:
        OPTIONS.figures.write_text(json.dumps(figures.all))
