"""Measures this build beside the one that --old names, in turns: the clients' time, and the nodes' processor time."""

import statistics
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor
from functools import partial

from harness.cluster import Cluster
from harness.host import folder, until
from harness.kinds import serving
from harness.options import OPTIONS, UsageError
from harness.runner import Checks

SMALL_FILES, LARGE_BYTES = 400, 256 << 20


def validate() -> None:
    if not OPTIONS.old:
        raise UsageError("benchmarks/builds needs a second build, as in --old target/dist/tenure")


def smbclient(host: str, script: str) -> bool:
    command = ["smbclient", f"//{host}/share", "--use-kerberos=off", "-U", "alice%secret"]
    ended = subprocess.run(command, input=script, capture_output=True, text=True, check=False)
    return ended.returncode == 0 and "NT_STATUS" not in ended.stdout + ended.stderr


def processor_seconds(nodes: Cluster) -> float:
    # This is the id of the clock that counts all threads of a process, as clock_getcpuclockid(3) makes it on Linux.
    return sum(time.clock_gettime(~process.pid << 3 | 2) for process in nodes.running.values())


def measure(nodes: Cluster, scripts: list[str]) -> tuple[float, float]:
    """Runs one client for each script, spread over the nodes. Returns the elapsed time and the nodes' processor time."""
    begun, used = time.monotonic(), processor_seconds(nodes)
    with ThreadPoolExecutor(len(scripts)) as pool:
        assert all(pool.map(smbclient, nodes.hosts * len(scripts), scripts))
    return time.monotonic() - begun, processor_seconds(nodes) - used


def compare(clients: int, files: int, size: int) -> None:
    source = folder("source") / "file"
    source.write_bytes(bytes(size))
    steps = [f"put {source} {{}}", "get {} /dev/null", "del {}"]
    work = "".join(step.format(number) + "\n" for step in steps for number in range(files))
    scripts = [f"mkdir c{client}\ncd c{client}\n{work}cd ..\nrmdir c{client}\n" for client in range(clients)]
    ratios: list[list[float]] = []
    for _ in range(OPTIONS.rounds):
        # Each round has new clusters, because it matters which node leads.
        shares = [folder("share"), folder("share")]
        with serving([shares[0]] * 3) as this, serving([shares[1]] * 3, program=str(OPTIONS.old)) as other:
            for nodes in (this, other):
                for host in nodes.hosts:
                    until("the share is served", partial(smbclient, host, "ls\n"))
                nodes.ask("leader", "transfer", "--to", "n2")
                measure(nodes, scripts)
            for turn in range(4):
                times = {nodes: measure(nodes, scripts) for nodes in ((this, other) if turn % 2 else (other, this))}
                ratios.append([own / theirs for own, theirs in zip(times[this], times[other], strict=True)])
    for name, values in zip(("elapsed time", "processor time"), zip(*ratios, strict=True), strict=True):
        low, median, high = statistics.quantiles(values)
        print(f"        {name}: {median:.3f} times that of the other build (quartiles {low:.3f} and {high:.3f})", flush=True)


def checks() -> Checks:
    yield "one client puts, gets and deletes small files", partial(compare, 1, SMALL_FILES, 4096)
    yield "eight clients do that at once", partial(compare, 8, SMALL_FILES // 4, 4096)
    yield "one client does it with a large file", partial(compare, 1, 1, LARGE_BYTES)
