"""A rolling upgrade by the steps of docs/upgrade.md, the way back, and the upgrade for good, while clients write and read."""

import contextlib
import itertools
import re
import struct
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from functools import partial

from harness import mounts
from harness.client import ALL, CREATE
from harness.cluster import Cluster
from harness.host import equal, run, until
from harness.kinds import serving
from harness.machines import NODES
from harness.options import OPTIONS, UsageError
from harness.persistent import PersistentWriter, block
from harness.runner import Checks
from smbprotocol.create_contexts import SMB2CreateContextRequest
from smbprotocol.exceptions import SMBException
from smbprotocol.open import Open

# RequestedOplockLevel and LeaseState (MS-SMB2 2.2.13 and 2.2.13.2.10).
LEASE, RWH = 0xFF, 0x7


class Writer(PersistentWriter):
    """Moves to the next node when its own stops, and reads an earlier block back after each write."""

    def __init__(self, nodes: Cluster, first: int) -> None:
        super().__init__(nodes.paths[0], nodes.host(first))
        self.hosts, self.tries = nodes.hosts, first - 2
        self.faults: list[str] = []

    def addresses(self) -> list[str]:
        return self.hosts

    def step(self, file: Open) -> None:
        self.write(file)
        self.verify(file, self.written // 2)

    def verify(self, file: Open, number: int) -> None:
        size = len(block(0))
        if file.read(number * size, size) != block(number):
            self.faults.append(f"block {number} has other contents")


class LeaseHolder(Writer):
    """Keeps an RWH lease."""

    def create(self, file: Open, disposition: int, durable: SMB2CreateContextRequest) -> None:
        lease = SMB2CreateContextRequest()
        lease["buffer_name"], lease["buffer_data"] = b"RqLs", self.guid.bytes + struct.pack("<I32x", RWH)
        contexts = file.create(2, ALL, 0, 0, disposition, 0, [durable, lease], oplock_level=LEASE)
        granted = [context["lease_state"].get_value() for context in contexts or [] if "lease_state" in context.fields]
        if granted != [RWH]:
            self.faults.append(f"the lease is {granted} after {len(self.connected)} connections")


@contextlib.contextmanager
def new_files(nodes: Cluster) -> Iterator[list[str]]:
    """Creates files through one node and reads each through the next, until the block ends. Yields the names whose creation was answered."""
    written: list[str] = []
    ended = threading.Event()

    def work() -> None:
        clients = {node: nodes.client(node) for node in NODES}
        for number in itertools.takewhile(lambda _: not ended.wait(0.02), itertools.count()):
            name, node = f"file-{number}", number % 3 + 1
            try:
                clients[node].put(name, name.encode(), CREATE)
                written.append(name)
                node = node % 3 + 1
                equal(clients[node].get(name), name.encode())
            except (OSError, SMBException):
                # One try only, so that the other nodes stay under load while this one is down.
                clients[node].connect(nodes.host(node))

    with ThreadPoolExecutor(1) as pool:
        worker = pool.submit(work)
        try:
            yield written
        finally:
            ended.set()
            worker.result()


def newest_level(nodes: Cluster, program: str) -> int:
    """The highest rule level of a build, which is its default for `rule_level`."""
    (level,) = re.findall(r"(?m)^rule_level = (\d+)", run(program, "serve", "--config", nodes.config(1), "--print-config"))
    return int(level)


def until_level(nodes: Cluster, level: int) -> None:
    """Waits until the cluster follows a rule level, and no higher one is pending."""
    until(f"the rule level is {level}", lambda: f"level {level}; nodes cannot be downgraded" in nodes.ask("upgrade", "check"))


def replace(nodes: Cluster, node: int, program: str, config: str) -> None:
    """Restarts one node with another build and configuration."""
    nodes.insist("upgrade", "check")
    nodes.tenure("node", "drain", f"n{node}").check_returncode()
    nodes.stop(node)
    nodes.config(node).write_text(config)
    nodes.programs[node] = program
    nodes.start(node)
    nodes.insist("status", "--expect-voters", "3")
    nodes.client(node)


def until_more(written: list[str]) -> None:
    before = len(written)
    until("more files are created", lambda: len(written) > before + 5)


def there_and_back(older: str) -> None:
    with serving(mounts.local(), "continuously_available = true", program=older) as nodes:
        old_level, new_level = newest_level(nodes, older), newest_level(nodes, nodes.program)
        configs = {node: nodes.config(node).read_text() for node in NODES}
        turns = [(nodes.program, f"rule_level = {old_level}\n", old_level), (older, "", old_level), (nodes.program, "", new_level)]
        until_level(nodes, old_level)
        with contextlib.ExitStack() as load:
            written = load.enter_context(new_files(nodes))
            until_more(written)
            holders = [load.enter_context(holder) for holder in (LeaseHolder(nodes, 1), *(Writer(nodes, node) for node in NODES))]
            for program, held, level in turns:
                for node in NODES:
                    replace(nodes, node, program, held + configs[node])
                    if node == 3:
                        until_level(nodes, level)
                    until_more(written)
                    for holder in holders:
                        holder.goes_on()
        for holder in holders:
            equal(holder.faults, [])
            assert len(holder.connected) > len(turns), "a client has not reconnected its handle in each turn"
        client = nodes.client(1)
        equal([name for name in written if client.get(name) != name.encode()], [])
        writes, reconnects = sum(holder.written for holder in holders), sum(len(holder.connected) - 1 for holder in holders)
        print(f"        rule level {old_level} to {new_level}, {writes} writes, {reconnects} reconnects, {len(written)} files")


def validate() -> None:
    if not OPTIONS.old:
        raise UsageError("operations/upgrade needs an older build, as in --old old/tenure")


def checks() -> Checks:
    yield "an upgrade, the way back and the upgrade for good lose nothing", partial(there_and_back, str(OPTIONS.old))
