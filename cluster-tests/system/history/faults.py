"""The faults. Each function strikes, waits so many seconds, mends the fault and returns when all nodes serve again."""

import random
import time
import uuid
from collections.abc import Callable
from functools import partial

from harness.host import PATIENCE
from harness.machines import NODES

from history.lab import Lab

# Outages of the storage last so many times longer than other faults, so that some of them could reach a fence.
LONGER = 3


def to_node(kind: str, lab: Lab, node: int, seconds: float) -> None:
    with lab.fault(kind, node):
        time.sleep(seconds)


def kill_all(lab: Lab, _: int, seconds: float) -> None:
    for process in lab.running.values():
        process.kill()
    time.sleep(seconds / 2)
    for node in NODES:
        lab.running.pop(node).wait(PATIENCE)
    lab.settle()


def partition(ways: int, lab: Lab, node: int, seconds: float) -> None:
    with lab.partition(node, random.sample(["input", "output"], ways)):
        time.sleep(seconds * 1.5)


def pause_mount(lab: Lab, node: int, seconds: float) -> None:
    with lab.paused_mount(node):
        time.sleep(seconds)


def away(daemon: str, lab: Lab, _: int, seconds: float) -> None:
    with lab.without_daemon(daemon):
        time.sleep(seconds * LONGER)
    lab.settle()


def cut_storage(lab: Lab, node: int, seconds: float) -> None:
    with lab.without_storage_network(node):
        time.sleep(seconds * LONGER)


def reboot(lab: Lab, node: int, seconds: float) -> None:
    lab.reboot(node, seconds=seconds)
    lab.settle()
    lab.await_fences("Ceph evicts client.")


def reboot_all(lab: Lab, _: int, seconds: float) -> None:
    lab.reboot(*NODES, seconds=seconds)
    lab.settle()
    lab.await_fences("Ceph evicts client.")


def change_catalog(lab: Lab, *_: float) -> None:
    name = f"x{uuid.uuid4().hex[:8]}"
    (lab.points[0] / name).mkdir()
    lab.insist("share", "add", name, "--path", str(lab.root / name))
    lab.insist("share", "set", name, "comment=changed")
    lab.insist("share", "remove", name)


# The rules have to know each of these kinds too: see `KINDS` in node/lab/src/chaos/files/check/excuses.rs.
ALL: dict[str, Callable[[Lab, int, float], None]] = {
    # The clients carry this one out themselves when they hear of it.
    "reset": lambda *_: None,
    "kill": partial(to_node, "kill"),
    "kill-all": kill_all,
    "stop": partial(to_node, "stop"),
    "pause": partial(to_node, "hang"),
    "drain": partial(to_node, "drain"),
    "partition": partial(partition, 2),
    "one-way": partial(partition, 1),
    "cable": partial(to_node, "network"),
    "pause-mount": pause_mount,
    "catalog": change_catalog,
    "osd-away": partial(away, "ceph-osd"),
    "mds-away": partial(away, "ceph-mds"),
    "monitors-away": partial(away, "ceph-mon"),
    "storage-cable": cut_storage,
    "reboot": reboot,
    "reboot-all": reboot_all,
}
OF_CEPH = ("osd-away", "mds-away", "monitors-away", "storage-cable", "reboot", "reboot-all")


def usual(storage: str) -> list[str]:
    return [kind for kind in ALL if (kind, storage) != ("pause-mount", "local") and (storage.startswith("ceph") or kind not in OF_CEPH)]
