"""The processor time of nodes that have no client."""

import time
from functools import partial

from harness.cluster import Cluster
from harness.host import until
from harness.options import OPTIONS
from harness.runner import Checks

from benchmarks.storage import processor_time

# A node checks a share more often until that has been unused for 10 s.
SETTLED_AFTER = 15


def at_rest(count: int) -> None:
    with Cluster() as cluster:
        cluster.hosts = [f"127.0.0.{node}" for node in range(1, count + 1)]
        cluster.form(count)
        cluster.open_share("office")
        until("the probes are through", lambda: "probing" not in cluster.ask("doctor"), seconds=300)
        time.sleep(SETTLED_AFTER)
        before = sum(map(processor_time, cluster.running.values()))
        time.sleep(OPTIONS.seconds)
        microseconds = sum(map(processor_time, cluster.running.values())) - before
    print(f"        {count} idle nodes take {microseconds / OPTIONS.seconds / 10_000:.1f} % of a core", flush=True)


def checks() -> Checks:
    for count in (3, 16):
        yield f"{count} idle nodes", partial(at_rest, count)
