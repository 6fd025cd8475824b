"""A share whose storage hangs beside one that works, and many idle shares. Each check starts its own nodes."""

import os
import signal
import time
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager, suppress
from pathlib import Path
from typing import Any

from harness.client import ALL, CREATE, NOT_FOUND, OK, Client, connect, status
from harness.cluster import Cluster
from harness.contexts import Acknowledgement
from harness.host import PATIENCE, equal, folder, run, start, suspend, until
from harness.kinds import serving
from harness.machines import NODES
from harness.mounts import habits
from harness.persistent import block
from operations.upgrade import LeaseHolder
from smbprotocol.exceptions import SMBException
from smbprotocol.open import Open, SMB2SetInfoRequest

INSUFFICIENT_RESOURCES = 0xC000009A
END_OF_FILE_INFORMATION = 20
# Nobody has this lease. The lease table answers all the same.
UNKNOWN_LEASE = Acknowledgement(b"\x24" + bytes(7) + b"k" * 16 + bytes(12))
Hang = Callable[[], AbstractContextManager[None]]


def stopped_daemon() -> tuple[Path, Hang]:
    point = folder("view")
    daemon = start(point.with_suffix(".log"), habits(), folder("backing"), point)
    until("the view is mounted", point.is_mount)

    @contextmanager
    def hang() -> Iterator[None]:
        suspend(daemon.pid)
        try:
            yield
        finally:
            daemon.send_signal(signal.SIGCONT)

    return point, hang


def frozen_disk() -> tuple[Path, Hang]:
    point = folder("disk")
    run("truncate", "--size", "32M", point.with_suffix(".img"))
    run("mkfs.ext4", "-q", "-N", "4096", point.with_suffix(".img"))
    run("mount", "-o", "loop", point.with_suffix(".img"), point)

    @contextmanager
    def hang() -> Iterator[None]:
        run("fsfreeze", "--freeze", point)
        try:
            yield
        finally:
            run("fsfreeze", "--unfreeze", point)

    return point, hang


def share(number: int, name: str) -> str:
    return f'[[share]]\nid = {number}\nname = "{name}"\npath = "{folder(name)}"\n'


def beside(client: Client, name: str) -> Client:
    """A client of another share, on the same connection."""
    return connect(client.tree.session, name)


def send(client: Client, request: object) -> Any:
    return client.tree.session.connection.send(request, client.tree.session.session_id, client.tree.tree_connect_id)


def answer(client: Client, sent: Any) -> int:
    return status(lambda: client.tree.session.connection.receive(sent, timeout=PATIENCE))


def begin_create(client: Client, name: str) -> Any:
    return send(client, Open(client.tree, name).create(2, ALL, 0, 7, CREATE, 0, send=False)[0])


def ask_for_credits(client: Client, count: int) -> None:
    client.tree.session.connection.echo(client.tree.session.session_id, PATIENCE, count)


def threads(nodes: Cluster) -> int:
    return len(os.listdir(f"/proc/{nodes.running[1].pid}/task"))


def holds_up_nothing_else(path: Path, hang: Hang) -> None:
    with serving([path], share(2, "other")) as nodes:
        client = nodes.client(1)
        other, file = beside(client, "other"), client.open("before", CREATE)
        ask_for_credits(client, 300)
        resize = SMB2SetInfoRequest()
        resize["info_type"], resize["file_info_class"], resize["file_id"] = 1, END_OF_FILE_INFORMATION, file.open.file_id
        resize["buffer"] = (9).to_bytes(8, "little")
        before = threads(nodes)
        with hang():
            creates = [begin_create(client, f"f{number}") for number in range(200)]
            resized = send(client, resize)
            ask_for_credits(client, 1)
            equal(answer(client, send(client, UNKNOWN_LEASE)), NOT_FOUND)
            other.put("letter", b"written")
            equal(other.get("letter"), b"written")
            until("a waiting request gets STATUS_PENDING", lambda: creates[-1].async_id)
            assert threads(nodes) - before < 100, "200 requests have more threads than a share may use"
        equal({answer(client, sent) for sent in [*creates, resized]}, {OK})
        equal(file.facts().size, 9)


def check_a_hung_mount_holds_up_nothing_else() -> None:
    holds_up_nothing_else(*stopped_daemon())


def check_a_frozen_local_disk_holds_up_nothing_else() -> None:
    holds_up_nothing_else(*frozen_disk())


def check_too_many_requests_for_a_hung_share_are_refused_before_they_begin() -> None:
    path, hang = stopped_daemon()
    # A request counts as 64 KiB, so 16 fill the room.
    with serving([path], share(2, "other") + '[smb.limits]\nin_flight = "1MiB"') as nodes:
        client = nodes.client(1)
        other = beside(client, "other")
        ask_for_credits(client, 100)
        with hang():
            creates = [begin_create(client, f"f{number}") for number in range(60)]
            other.put("letter", b"written")
        answers = [answer(client, sent) for sent in creates]
        equal(set(answers), {OK, INSUFFICIENT_RESOURCES})
        equal([(path / f"f{number}").exists() for number in range(60)], [answer == OK for answer in answers])


def check_a_node_stops_and_starts_again_while_a_share_hangs() -> None:
    path, hang = stopped_daemon()
    with serving([path], share(2, "other")) as nodes:
        client = nodes.client(1)
        files = [client.open(f"f{number}", CREATE) for number in range(8)]
        with hang():
            write = send(client, files[0].open.write(b"data", 0, send=False)[0])
            until("the write gets STATUS_PENDING", lambda: write.async_id)
            old = nodes.running[1]
            old.terminate()
            until("the node has stopped", lambda: "stopped" in nodes.log(1))
            # Linux keeps the old process until the mount answers. It must not keep the ports or the data folder.
            until("the old process exits", lambda: "State:\tZ" in Path(f"/proc/{old.pid}/status").read_text())
            nodes.start(1)
            other = Client()
            until("the other share is served", lambda: other.connect(nodes.host(1), "other"))
            other.put("letter", b"written")
        equal(old.wait(PATIENCE), 0)


def check_a_write_in_flight_at_a_stop_leaves_its_own_lease() -> None:
    path, hang = stopped_daemon()
    with serving([path] * 3, "continuously_available = true") as nodes:
        for node in NODES:
            nodes.client(node)
        holder = LeaseHolder(nodes, 1)
        file = holder.open()
        holder.write(file)
        tree, stopping = file.tree_connect, nodes.running.pop(1)
        with hang():
            write = file.connection.send(file.write(block(0), 0, send=False)[0], tree.session.session_id, tree.tree_connect_id)
            until("the write gets STATUS_PENDING", lambda: write.async_id)
            stopping.terminate()
            with suppress(OSError, SMBException):
                file.connection.receive(write, timeout=PATIENCE)
            # The table ends the session meanwhile. The node waits 2 s for the write.
            time.sleep(0.3)
        equal(stopping.wait(PATIENCE), 0)
        holder.verify(holder.open(), 0)
        equal(holder.faults, [])


def check_idle_shares_take_no_threads() -> None:
    with serving([folder("share")] * 3, "".join(share(number, f"s{number}") for number in range(2, 201))) as nodes:
        until("all shares are served", lambda: all(nodes.log(node).count("the share is served") >= 200 for node in NODES))
        until("the threads of the start have ended", lambda: threads(nodes) < 40)
        # Each share is checked once a second.
        time.sleep(2)
        assert threads(nodes) < 60, f"{threads(nodes)} threads"
        for node in NODES:
            nodes.stop(node)
