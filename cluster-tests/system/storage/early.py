"""Early answers, which are the default: what the log is spared, what other nodes see, and what a failure costs."""

import itertools
import json
import signal
import struct
import sys
import time
import uuid
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from functools import partial

from harness import mounts
from harness.client import (
    CREATE,
    DENIED,
    FOLDER,
    OPEN,
    SHARING_VIOLATION,
    Client,
    status,
)
from harness.cluster import STRICT, Cluster
from harness.host import equal, suspend, until
from harness.kinds import serving
from harness.machines import NODES
from harness.raw import outcome
from harness.raw_smb import (
    DELETE_ON_CLOSE,
    DISPOSITION,
    MAY_DELETE,
    MAY_READ,
    MAY_WRITE,
    NEW,
    OPEN_OR_NEW,
    H,
    R,
    Smb,
    W,
    durable_lease,
    lease_context,
)
from harness.runner import Checks, checks_in

ALONE = "it times how long early answers make others wait"
EXPLICIT = "early_answers = true"
PARENT_KEY_SET, DIRECTORY_LEASING, DELETE_PENDING = 0x4, 0x20, 0xC0000056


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


class Handle:
    """A durable handle of a new file, under a lease for reads, writes and handles."""

    def __init__(self, client: Smb, path: str) -> None:
        self.path, self.contexts = path, durable_lease(R | W | H)
        self.file = client.open(path, MAY_WRITE, NEW, self.contexts)

    def reconnect(self, client: Smb) -> None:
        contexts = {b"DH2C": self.file + self.contexts[b"DH2Q"][16:] + bytes(4), b"RqLs": self.contexts[b"RqLs"]}
        equal(client.open(self.path, MAY_WRITE, OPEN, contexts), self.file)


def raw_client(nodes: Cluster, node: int, before: Smb | None = None) -> Smb:
    """A client that comes back ends the session that it had `before`."""
    nodes.settle(node)
    return Smb("alice", "share", nodes.host(node), guid=before.guid if before else b"", previous=before.session if before else None)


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
        # The log alone would take 15 entries. The deletion takes one, and the renewals of three
        # nodes go on.
        return nodes.metric(1, "applied_index") - before <= 3

    until("a round of small files leaves the log alone", is_quiet)


def check_deletions_are_early_again_once_a_folder_has_lost_its_lease(nodes: Cluster) -> None:
    """Linux 6.12 lists a folder under a lease before `rm -rf` empties it."""
    client = raw_client(nodes, 1)

    def delete_in_compound(path: str) -> None:
        equal(client.change_name(path), "OK")

    def delete_on_close(path: str) -> None:
        client.close(client.open(path, MAY_DELETE, options=DELETE_ON_CLOSE))

    def is_early(delete: Callable[[str], None]) -> bool:
        name = str(uuid.uuid4())
        client.make_folder(name)
        paths = [f"{name}/{number}" for number in range(20)]
        for path in paths:
            client.put(path)
        until("the node has returned its folders", lambda: nodes.metric(1, "folders_in_custody") == 0)
        listing = client.open(name, contexts=lease_context(R | H), options=FOLDER)
        before = nodes.metric(1, "early_opens_total")
        delete(paths[0])
        client.close(listing)
        for path in paths[1:]:
            delete(path)
        # The node defers the close of the listing, so the second deletion may go through the log too.
        return nodes.metric(1, "early_opens_total") - before >= len(paths) - 2

    for delete in (delete_in_compound, delete_on_close):
        until(f"the node answers the further deletions early ({delete.__name__})", partial(is_early, delete))


def check_a_compound_does_not_break_the_lease_whose_key_it_names(nodes: Cluster) -> None:
    """The table has not heard of the early open yet, and the second node cannot know of it."""
    client = raw_client(nodes, 1)
    nodes.settle(2)
    senders = (client, Smb("alice", "share", nodes.host(2), guid=client.guid))
    client.make_folder("keyed")
    client.put("keyed/other")
    before = nodes.metric(1, "early_opens_total")
    for sender, renames in itertools.product(senders, (False, True)):
        path, key = f"keyed/{uuid.uuid4()}", uuid.uuid4().bytes
        file = client.open(path, MAY_WRITE, OPEN_OR_NEW, lease_context(R | H | W, key))
        equal(sender.change_name(path, f"{path}.new" if renames else None, lease_context(0, key)), "OK")
        assert not client.breaks + sender.breaks, "the request has broken its own lease"
        equal(sender.change_name("keyed/other", None, lease_context(0, key)), "INVALID_PARAMETER")
        client.close(file)
        until("the node has returned its folders", lambda: nodes.metric(1, "folders_in_custody") == 0)
    assert nodes.metric(1, "early_opens_total") > before, "no open was early"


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


def check_a_node_without_a_quorum_keeps_the_client_that_it_has_answered(nodes: Cluster) -> None:
    client = nodes.client(1)

    def attempt() -> bool:
        name = new_folder(nodes, 1, client)
        with ThreadPoolExecutor(1) as pool:
            suspend(nodes.running[2].pid, nodes.running[3].pid)
            opened = pool.submit(client.open, f"{name}/first")
            # The outage lasts longer than the first deadline of a recalled folder.
            time.sleep(1.6)
            # On a busy machine the node has lost contact before the open, and does not answer early.
            was_early = opened.done()
            for node in (2, 3):
                nodes.running[node].send_signal(signal.SIGCONT)
        with opened.result() as file:
            equal(file.read(), b"1")
        return was_early

    until("the node has answered without a quorum", attempt)


def check_a_client_gets_its_unrecorded_handles_back_after_a_kill(nodes: Cluster) -> None:
    def attempt() -> bool:
        node = min(set(NODES) - {nodes.leader()})
        client, elsewhere = raw_client(nodes, node), node % 3 + 1
        other, before = nodes.client(elsewhere), nodes.metric(elsewhere, "early_opens_reclaimed_total")
        name = new_folder(nodes, node, nodes.client(node))
        client.set(client.open(f"{name}/first", MAY_DELETE), DISPOSITION, b"\1")
        *kept, taken, replaced, last = (Handle(client, f"{name}/{number}") for number in range(20))
        client.write(last.file, b"old")
        nodes.kill(node)
        equal(other.get(taken.path), b"")
        other.delete(replaced.path)
        other.put(replaced.path, b"another file", CREATE)
        assert outcome(last.reconnect, raw_client(nodes, elsewhere)) != "OK", "another client has got the handle"
        client = raw_client(nodes, elsewhere, client)
        equal([outcome(handle.reconnect, client) for handle in (taken, replaced)], ["NAME_NOT_FOUND"] * 2)
        for handle in (*kept, last):
            handle.reconnect(client)
            client.write(handle.file, b"new", offset=3)
            client.close(handle.file)
        equal(other.get(last.path), b"oldnew")
        until("the file that was marked for deletion has gone", lambda: "first" not in other.listing(name))
        nodes.start(node)
        nodes.client(node)
        return nodes.metric(elsewhere, "early_opens_reclaimed_total") > before

    until("a kill has met an unrecorded handle", attempt)


def check_a_client_that_leaves_a_paused_node_keeps_its_handle(nodes: Cluster) -> None:
    def attempt() -> bool:
        node = min(set(NODES) - {nodes.leader()})
        client, elsewhere = raw_client(nodes, node), node % 3 + 1
        before = nodes.metric(elsewhere, "early_opens_reclaimed_total")
        handle = Handle(client, f"{new_folder(nodes, node, nodes.client(node))}/young")
        suspend(nodes.running[node].pid)
        try:
            moved = raw_client(nodes, elsewhere, client)
        finally:
            nodes.running[node].send_signal(signal.SIGCONT)
        handle.reconnect(moved)
        moved.close(handle.file)
        return nodes.metric(elsewhere, "early_opens_reclaimed_total") > before

    until("a pause has met an unrecorded handle", attempt)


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


def check_a_new_file_passes_a_node_that_hangs_with_its_folder(nodes: Cluster) -> None:
    node = min(set(NODES) - {nodes.leader()})
    client, other = nodes.client(node), nodes.client(node % 3 + 1)
    name = new_folder(nodes, node, client)
    suspend(nodes.running[node].pid)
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


def use_leased_folder(nodes: Cluster) -> None:
    """The holder of a folder's lease gets early answers, and another client's change breaks it."""
    client, lease = raw_client(nodes, 1), lease_context(R | H)
    client.open("leased", MAY_READ, NEW, lease, options=FOLDER)

    def is_early() -> bool:
        before, key = nodes.metric(1, "early_opens_total"), uuid.uuid4()
        below = {b"RqLs": struct.pack("<16sII8x16s4x", key.bytes, R | W | H, PARENT_KEY_SET, lease[b"RqLs"])}
        client.close(client.open(f"leased/{key}", MAY_WRITE, NEW, below))
        return nodes.metric(1, "early_opens_total") > before

    until("the node answers early", is_early)
    client.open("leased", MAY_READ, OPEN, lease, options=FOLDER)
    equal((client.breaks, nodes.metric(1, "folders_recalled_total")), ([], 0))
    raw_client(nodes, 1).put("leased/foreign")
    assert lease[b"RqLs"][:16] in client.next_break()


def check_folders_have_leases_unless_the_configuration_has_only_early_shares(nodes: Cluster) -> None:
    with serving(mounts.local()[:1], EXPLICIT) as explicit:
        assert not announces_directory_leases(explicit)
    assert announces_directory_leases(nodes)
    with serving(mounts.local()[:1]) as unused:
        unused.settle()
        use_leased_folder(unused)


def early_opens(nodes: Cluster, client: Smb) -> float:
    """How many of 20 new files the first node opens early."""
    before = nodes.metric(1, "early_opens_total")
    for _ in range(20):
        client.put(str(uuid.uuid4()))
    return nodes.metric(1, "early_opens_total") - before


def check_a_key_ends_early_answers_and_keeps_the_clients(_: Cluster) -> None:
    root = mounts.local()[0]
    with serving(mounts.local()[:1], STRICT, f'share_roots = ["{root}"]') as node:
        node.settle()
        node.insist("share", "add", "added", "--path", str(root), "permissions=windows")
        client = Smb("alice", "added", node.host(1))
        for key, value in (("early_answers", "false"), ("continuously_available", "true")):
            until("the node answers early", lambda: early_opens(node, client) > 0)
            handle = Handle(client, key)
            node.do("share", "set", "added", f"{key}={value}")
            equal(early_opens(node, client), 0)
            equal(json.loads(node.ask("share", "show", "added", "-o", "json"))["early_answers"], False)
            client.write(handle.file, b"kept")
            client.close(handle.file)
            node.do("share", "set", "added", f"{key}=")
        equal(early_opens(node, raw_client(node, 1)), 0)


def checks() -> Checks:
    with serving(mounts.local()) as nodes:
        yield from ((name, partial(check, nodes)) for name, check in checks_in(sys.modules[__name__]))
