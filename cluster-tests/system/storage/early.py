"""A share with early answers: what the log is spared, what other nodes see, and what a failure costs."""

import contextlib
import itertools
import signal
import struct
import sys
import time
import uuid
from concurrent.futures import ThreadPoolExecutor
from functools import partial

from harness import mounts
from harness.client import (
    ALL,
    CREATE,
    DENIED,
    FOLDER,
    OK,
    OPEN,
    SHARING_VIOLATION,
    Client,
    status,
)
from harness.cluster import Cluster
from harness.host import equal, until
from harness.kinds import serving
from harness.machines import NODES
from harness.raw_smb import Smb
from harness.runner import Checks, checks_in
from smbprotocol.create_contexts import SMB2CreateContextRequest
from smbprotocol.exceptions import SMBException
from smbprotocol.open import Open

ALONE = "it times how long early answers make others wait"
SHARE = "early_answers = true"
BATCH, DIRECTORY_LEASING, DELETE_PENDING = 0x9, 0x20, 0xC0000056
ROUNDS = 3


def new_folder(nodes: Cluster, node: int, client: Client) -> str:
    """A folder in which the client's node has just answered early."""
    name = str(uuid.uuid4())
    client.mkdir(name)

    def is_early() -> bool:
        before = nodes.metric(node, "early_opens_total")
        client.put(f"{name}/first", b"1")
        return nodes.metric(node, "early_opens_total") > before

    until("the node answers early", is_early)
    return name


def durable(client: Client, name: str, file_id: bytes = b"") -> bytes:
    """Makes a file with a durable handle, or reconnects the handle with this id."""
    context, file, guid = SMB2CreateContextRequest(), Open(client.tree, name), uuid.uuid5(uuid.NAMESPACE_URL, name).bytes
    context["buffer_name"] = b"DH2C" if file_id else b"DH2Q"
    context["buffer_data"] = file_id + guid + bytes(4) if file_id else struct.pack("<II8x", 0, 0) + guid
    file.create(2, ALL, 0, 0, OPEN if file_id else CREATE, 0, [context], BATCH)
    return bytes(file.file_id)


def check_small_files_need_no_log(nodes: Cluster) -> None:
    client = nodes.client(1)
    one, other = new_folder(nodes, 1, client), new_folder(nodes, 1, client)

    def is_quiet() -> bool:
        before = nodes.metric(1, "applied_index")
        client.put(f"{one}/a", b"a", CREATE)
        client.put(f"{other}/b", b"b", CREATE)
        client.rename(f"{one}/a", f"{other}/b", replace=True)
        equal(client.get(f"{other}/b"), b"a")
        client.delete(f"{other}/b")
        # The log alone would take 15 entries. The renewals of three nodes go on meanwhile.
        return nodes.metric(1, "applied_index") - before <= 2

    until("a round of small files leaves the log alone", is_quiet)


def check_others_meet_an_early_open(nodes: Cluster) -> None:
    client = nodes.client(1)
    for other in (nodes.client(1), nodes.client(2)):
        name = new_folder(nodes, 1, client)
        with client.open(f"{name}/first", shared=0):
            equal(status(other.get, f"{name}/first"), SHARING_VIOLATION)
        name = new_folder(nodes, 1, client)
        with client.open(f"{name}/first") as file:
            file.set(13, b"\1")
            equal(status(other.get, f"{name}/first"), DELETE_PENDING)
        equal(other.listing(name), {})
        name = new_folder(nodes, 1, client)
        with other.open(f"{name}.new", CREATE) as new, client.open(f"{name}/first"):
            equal(status(new.rename, f"{name}/first", True), DENIED)
        name = new_folder(nodes, 1, client)
        with client.open(f"{name}/first"), other.open(name, options=FOLDER) as folder:
            equal(status(folder.rename, f"{name}.moved"), DENIED)
    equal(nodes.metric(1, "early_opens_lost_total"), 0)


def check_a_node_without_a_quorum_drops_only_the_client_that_it_has_answered(nodes: Cluster) -> None:
    def attempt() -> bool:
        client, bystander = nodes.client(1), nodes.client(1)
        name = new_folder(nodes, 1, client)
        with ThreadPoolExecutor(1) as pool:
            for node in (2, 3):
                nodes.running[node].send_signal(signal.SIGSTOP)
            opened = pool.submit(client.open, f"{name}/first")
            # On a busy machine the node has lost contact before the open, and does not answer early.
            with contextlib.suppress(AssertionError):
                until("the client is dropped", lambda: nodes.metric(1, "early_opens_lost_total"), seconds=2)
            for node in (2, 3):
                nodes.running[node].send_signal(signal.SIGCONT)
        if not nodes.metric(1, "early_opens_lost_total"):
            return False
        until("its connection has ended", lambda: not opened.result().open.connection.transport.connected)
        equal(bystander.get(f"{name}/first"), b"1")
        return True

    until("an early answer has missed the log", attempt)


def kill_under_load(nodes: Cluster, node: int) -> str:
    client, other = nodes.client(node), nodes.client(node % 3 + 1)
    name, elsewhere = new_folder(nodes, node, client), new_folder(nodes, (node + 1) % 3 + 1, nodes.client((node + 1) % 3 + 1))
    # Each handle with the times at which it was asked for and answered.
    handles: list[tuple[bytes, float, float]] = []

    def work() -> None:
        with contextlib.suppress(OSError, SMBException):
            for number in itertools.count():
                asked = time.monotonic()
                handles.append((durable(client, f"{name}/{number}"), asked, time.monotonic()))

    with ThreadPoolExecutor(1) as pool:
        pool.submit(work)
        until("the client has many files open", lambda: len(handles) > 100)
        killed = time.monotonic()
        nodes.kill(node)
    waits = []
    for folder in (elsewhere, name):
        equal(other.get(f"{folder}/first"), b"1")
        waits.append(time.monotonic() - killed)
    lost = [number for number, handle in enumerate(handles) if status(durable, other, f"{name}/{number}", handle[0]) != OK]
    for number in lost:
        assert handles[-1][1] - handles[number][2] < 0.05, f"handle {number} of {len(handles)} is lost"
        equal(other.get(f"{name}/{number}"), b"")
    nodes.start(node)
    nodes.client(node)
    return f"{len(lost)} of {len(handles)} handles lost; an open elsewhere after {waits[0]:.2f} s, in its folder after {waits[1]:.2f} s"


def check_a_kill_loses_only_the_last_handles(nodes: Cluster) -> None:
    for number in range(ROUNDS):
        print(f"        {kill_under_load(nodes, number % 3 + 1)}")


def check_the_smb_server_returns_to_its_node_after_a_drain(nodes: Cluster) -> None:
    client = nodes.client(1)
    name = new_folder(nodes, 1, client)

    def looks_need_no_log() -> bool:
        before = nodes.metric(1, "applied_index")
        for _ in range(10):
            client.facts(f"{name}/first")
        return nodes.metric(1, "applied_index") - before < 10

    with client.open(f"{name}/first", shared=0) as file:
        nodes.ask("node", "drain", "n1")
        until("the server has left", lambda: nodes.metric(1, "smb_servers_attached") == 0)
        file.write(b"2")
        assert not looks_need_no_log()
        nodes.ask("node", "resume", "n1")
        until("each node has its own server", lambda: all(nodes.metric(node, "smb_servers_attached") == 1 for node in NODES))
        until("looks need no log", looks_need_no_log)
        equal(file.read(), b"2")
        equal(status(nodes.client(2).get, f"{name}/first"), SHARING_VIOLATION)


def check_a_folder_of_a_node_that_hangs_is_taken_back(nodes: Cluster) -> None:
    node = min(set(NODES) - {nodes.leader()})
    client, other = nodes.client(node), nodes.client(node % 3 + 1)
    name = new_folder(nodes, node, client)
    nodes.running[node].send_signal(signal.SIGSTOP)
    try:
        stopped = time.monotonic()
        other.put(f"{name}/second", b"2", CREATE)
        waited = time.monotonic() - stopped
    finally:
        nodes.running[node].send_signal(signal.SIGCONT)
    print(f"        an open in its folder after {waited:.2f} s")
    # The node may answer early for 0.4 s after its last contact. Its registration would last 4 s at least.
    assert 0.4 < waited < 4, waited
    equal(nodes.client(node).get(f"{name}/second"), b"2")


def announces_directory_leases(nodes: Cluster) -> bool:
    """smbprotocol never offers directory leases."""
    nodes.settle(1)
    return bool(Smb("alice", "share", nodes.host(1)).capabilities & DIRECTORY_LEASING)


def check_directory_leases_are_announced_only_if_a_share_grants_them(nodes: Cluster) -> None:
    assert not announces_directory_leases(nodes)
    plain = mounts.local()[0]
    with serving(mounts.local()[:1], f'{SHARE}\n[[share]]\nid = 2\nname = "plain"\npath = "{plain}"') as mixed:
        assert announces_directory_leases(mixed)


def checks() -> Checks:
    with serving(mounts.local(), SHARE) as nodes:
        yield from ((name, partial(check, nodes)) for name, check in checks_in(sys.modules[__name__]))
