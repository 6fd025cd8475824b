"""Times how long a fault interrupts a client that writes."""

import statistics
import time
from collections.abc import Callable
from functools import partial

from harness.cluster import Cluster
from harness.host import until
from harness.options import OPTIONS
from harness.persistent import PersistentWriter


class Writer(PersistentWriter):
    def has_reconnected(self, connections: int) -> bool:
        return len(self.connected) > connections

    def pauses(self, cluster: Cluster, fault: str, victim: Callable[[int], int]) -> tuple[float, float]:
        """The median and the longest time from a fault to the first write through another node. `victim` names the client's node in each round."""
        times = []
        for number in range(OPTIONS.rounds):
            node = victim(number)
            self.goes_on()
            before, begun = len(self.connected), time.monotonic()
            with cluster.fault(fault, node):
                until("the client writes through another node", partial(self.has_reconnected, before), seconds=30)
            times.append(self.connected[before] - begun)
        return summary(fault, times)


def summary(fault: str, times: list[float]) -> tuple[float, float]:
    print(f"        {fault}: median {statistics.median(times):.2f} s, longest {max(times):.2f} s of {len(times)}", flush=True)
    return statistics.median(times), max(times)
