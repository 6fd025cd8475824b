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
from harness.ctdb import samba
from harness.host import folder, run, start, until
from harness.nodes import NOBODY, UNIX, Nodes
from harness.options import OPTIONS, require_known
from harness.runner import Checks

from benchmarks import loads
from benchmarks.loads import DEEP, LARGE_MIB

MANY_CLIENTS = 32
# The label of each file system, and the limits of the geometric mean and of the worst row, as multiples of the peer's time.
FILE_SYSTEMS = {"ceph": ("CephFS", 0.6, 1.3), "gluster": ("GlusterFS", 0.8, 1.5), "local": ("ext4", 0.7, 2.0)}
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


def until_settled(nodes: Nodes) -> None:
    until("the rules are raised", lambda: any("newer lease rules" in nodes.log(node) for node in nodes.running))
    until("all nodes serve the share", lambda: all(nodes.share(node)["served"] for node in nodes.running))
    until("the probes are through", lambda: "probing" not in nodes.ask("doctor"), seconds=300)


def from_a_follower(nodes: Nodes) -> list[str]:
    """The nodes' addresses, beginning with a follower's, since most clients are on one."""
    follower = (nodes.leader() + 1) % len(nodes.hosts)
    return nodes.hosts[follower:] + nodes.hosts[:follower]


@contextlib.contextmanager
def both(points: list[Path], name: str, ours: str = "", theirs: str = "") -> Iterator[tuple[Nodes, list[list[str]]]]:
    """The nodes, and the addresses of both clusters."""
    for side in ("ours", "theirs"):
        loads.prepare(points[0] / f"{name}-{side}", MANY_CLIENTS)
    with Nodes([point / f"{name}-ours" for point in points], f"anonymous = true\n{ours}") as nodes, samba([point / f"{name}-theirs" for point in points], theirs) as peers:
        until_settled(nodes)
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


def count_calls(figures: Figures, label: str, nodes: Nodes, host: str) -> None:
    """The system calls of one node that name its share, for each of twenty commands of smbclient in a row."""
    node, small, count = nodes.hosts.index(host), folder("small") / "small", 20
    small.write_bytes(bytes(4096))
    loads.smbclient(host, f"put {small} own0/{DEEP}/leaf")
    for name, command in COMMANDS.items():
        trace = small.with_name(name)
        tracer = start(trace, "strace", "--follow-forks", "--decode-fds=path", "--attach", str(nodes.running[node].pid))
        until("strace is attached", partial(has_line, trace, "attached"))
        loads.smbclient(host, ";".join(command.format(small=small).replace("#", str(number)) for number in range(count)))
        tracer.terminate()
        tracer.wait()
        calls = re.findall(rf"(?m)^.*\w\(.*(?:{re.escape(str(nodes.paths[node]))}|/proc/self/fd/).*$", trace.read_text(errors="replace"))
        figures.add(f"{label}: calls to the mount for `{name}`", "calls", sum("/.tenure/journal" not in call for call in calls) / count)


def on_file_system(figures: Figures, kind: str, points: list[Path]) -> None:
    label, mean_max, worst = FILE_SYSTEMS[kind]
    with both(points, "plain") as (nodes, clusters):
        mean = statistics.geometric_mean(rows(figures, label, clusters, 1, worst))
        figures.add(f"{label}: geometric mean", "times", mean, bar={"at_most": mean_max})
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
    with both(points, "available", "continuously_available = true", "sync always = yes") as (_, clusters):
        mean = statistics.geometric_mean(rows(figures, f"{label}, continuously available", clusters, 1))
        figures.add(f"{label}, continuously available: geometric mean", "times", mean)


def cost_of_unix_permissions(figures: Figures, kind: str, points: list[Path]) -> None:
    """The peer is a second cluster, with Windows permissions."""
    with contextlib.ExitStack() as stack:
        clusters = []
        for name, line in (("unix", UNIX), ("windows", 'permissions = "windows"')):
            loads.prepare(points[0] / name, 1)
            run("chown", "-R", f"{NOBODY}:{NOBODY}", points[0] / name)
            nodes = stack.enter_context(Nodes([point / name for point in points], f"anonymous = true\n{line}"))
            until_settled(nodes)
            clusters.append(from_a_follower(nodes))
        label = f"{FILE_SYSTEMS[kind][0]}, Unix permissions beside Windows permissions"
        figures.add(f"{label}: geometric mean", "times", statistics.geometric_mean(rows(figures, label, clusters, 1)), bar={"at_most": 1.1})


def processor_time(process: subprocess.Popen[bytes]) -> float:
    """The microseconds that a process has run, in user and kernel mode."""
    fields = Path(f"/proc/{process.pid}/stat").read_text().rsplit(")", 1)[1].split()
    return (int(fields[11]) + int(fields[12])) * 10_000


def time_of_all_nodes(count: int, rounds: int) -> float:
    """The processor time of all nodes while one client of a follower puts, gets and deletes a small file. Three of the nodes vote."""
    top, files = folder("scale"), 500
    loads.prepare(top, 1)
    with Nodes([top] * count, "anonymous = true", voters=3) as nodes:
        until_settled(nodes)
        times = []
        for _ in range(rounds):
            host, before = nodes.hosts[(nodes.leader() + 1) % 3], sum(map(processor_time, nodes.running.values()))
            loads.operation([host], "small", "own0/files", files)
            times.append((sum(map(processor_time, nodes.running.values())) - before) / files)
    return statistics.median(times)


def scale_out(figures: Figures) -> None:
    many, few = (time_of_all_nodes(count, figures.rounds) for count in (16, 3))
    figures.add("processor time of all nodes for a small file, 16 nodes beside 3", "µs", many, few, {"at_most_times_peer": 3})


def validate() -> None:
    require_known("--storage", OPTIONS.storage, FILE_SYSTEMS)


def checks() -> Checks:
    figures = Figures(OPTIONS.rounds)
    # A file system's daemons run until the end, and take processor time from what follows.
    yield "16 nodes", partial(scale_out, figures)
    for kind in OPTIONS.storage:
        points = mounts.KINDS[kind]()
        yield f"speed on {kind}", partial(on_file_system, figures, kind, points)
        yield f"Unix permissions on {kind}", partial(cost_of_unix_permissions, figures, kind, points)
    if OPTIONS.figures:
        OPTIONS.figures.write_text(json.dumps(figures.all))
