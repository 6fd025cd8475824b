"""A client that sends what a Mac sends keeps its files through a failover, and gets a pause where it would give up."""

import struct
import time
import uuid
from concurrent.futures import ThreadPoolExecutor

from harness.cluster import Cluster
from harness.host import equal, until
from harness.kinds import administered
from harness.raw import outcome
from harness.raw_smb import (
    MAY_LOOK,
    MAY_WRITE,
    NEW,
    OPEN,
    OPEN_OR_NEW,
    H,
    R,
    Smb,
    W,
    durable_lease,
)

from macs.requests import QUERY

PERSISTENT, OPLOCK_BREAK = 2, 18
BAD_NETWORK_NAME = "0xc00000cc"
# A request that has got no answer for this long is waiting.
WAITS_SECONDS = 2


def mac(cluster: Cluster, node: int, share: str, before: Smb | None = None) -> Smb:
    client = Smb("alice", share, cluster.host(node), guid=before.guid if before else b"", previous=before.session if before else None)
    client.close(client.open("", MAY_LOOK, contexts=QUERY))
    return client


def serves_smb(cluster: Cluster, node: int) -> bool:
    try:
        return outcome(Smb, "alice", "IPC$", cluster.host(node)) == "OK"
    except OSError:
        return False


def persistent(flags: int, guid: bytes) -> dict[bytes, bytes]:
    return {b"DH2Q": struct.pack("<4xI8x", flags) + guid}


def reconnect(file: bytes, first: dict[bytes, bytes]) -> dict[bytes, bytes]:
    return {b"DH2C": file + first[b"DH2Q"][16:] + bytes(4), b"RqLs": first[b"RqLs"]}


def check_a_persistent_open_comes_back_by_its_create_guid() -> None:
    with administered() as cluster, ThreadPoolExecutor() as calls:
        host = cluster.open_share("available", "continuously_available=true")
        guid = uuid.uuid4().bytes
        first = mac(cluster, 3, "available")
        file = first.open("thesis", MAY_WRITE, OPEN_OR_NEW, persistent(PERSISTENT, guid))
        first.write(file, b"one")
        with cluster.fault("stop", 3):
            cluster.running[3].wait()
        # The kept open reserves its file. Another Mac would take the refusal for an I/O error.
        rival = calls.submit(mac(cluster, 1, "available").get, "thesis")
        time.sleep(WAITS_SECONDS)
        assert not rival.done(), rival.exception()
        second = mac(cluster, 2, "available", first)
        equal(second.open("thesis", MAY_WRITE, OPEN, persistent(0, guid)), file)
        equal(rival.result(), b"one")
        second.write(file, b"two")
        equal((host / "thesis").read_text(), "two")


def check_a_reconnect_needs_neither_rights_nor_a_share_mode() -> None:
    with administered() as cluster:
        cluster.open_share("plain")
        for shared in (0, 7):
            first = mac(cluster, 3, "plain")
            asked = durable_lease(R | W | H)
            file = first.open(f"band-{shared}", MAY_WRITE, OPEN_OR_NEW, asked, shared)
            with cluster.fault("kill", 3):
                second = mac(cluster, 2, "plain", first)
                second.write(second.open(f"band-{shared}", 0, 0, reconnect(file, asked), shared=0))
            equal(outcome(mac(cluster, 1, "plain").open, f"band-{shared}", MAY_LOOK), "OK")
        equal(outcome(second.close, file), "OK")


def check_a_break_before_the_reconnect_comes_again() -> None:
    with administered() as cluster, ThreadPoolExecutor() as calls:
        cluster.open_share("plain")
        first = mac(cluster, 3, "plain")
        asked = durable_lease(R | W | H)
        file = first.open("notes", MAY_WRITE, OPEN_OR_NEW, asked)
        first.write(file, b"text")
        with cluster.fault("stop", 3):
            cluster.running[3].wait()
        rival = calls.submit(mac(cluster, 1, "plain").get, "notes")
        second = mac(cluster, 2, "plain", first)
        # The client ignores this break, because it has no open under that lease.
        second.next_break()
        second.open("notes", MAY_WRITE, OPEN, reconnect(file, asked))
        second.next_break()
        second.call(OPLOCK_BREAK, struct.pack("<H6x16sI8x", 36, asked[b"RqLs"][:16], R | H))
        equal(rival.result(), b"text")


def check_a_returning_client_waits_for_its_share() -> None:
    with administered() as cluster, ThreadPoolExecutor() as calls:
        host = cluster.open_share("late")
        first = mac(cluster, 3, "late")
        stopping = cluster.running.pop(3)
        stopping.terminate()
        stopping.wait()
        # The node is back before its storage.
        away = host.rename(host.with_name("away"))
        cluster.start(3)
        until("the node serves SMB", lambda: serves_smb(cluster, 3))
        equal(outcome(mac, cluster, 3, "late"), BAD_NETWORK_NAME)
        second = Smb("alice", "IPC$", cluster.host(3), guid=first.guid, previous=first.session)
        connected = calls.submit(second.connect, "late")
        time.sleep(WAITS_SECONDS)
        assert not connected.done(), connected.exception()
        away.rename(host)
        connected.result()
        second.put("back")


def check_a_create_is_repeated_without_the_replay_flag() -> None:
    with administered() as cluster:
        host = cluster.open_share("plain")
        first = mac(cluster, 3, "plain")
        asked = durable_lease(R | W | H)
        first.open("copy", MAY_WRITE, NEW, asked)
        with cluster.fault("kill", 3):
            second = mac(cluster, 2, "plain", first)
            second.write(second.open("copy", MAY_WRITE, NEW, asked))
        equal((host / "copy").read_text(), "new")
        equal(outcome(second.open, "copy", MAY_WRITE, NEW, durable_lease(R | W | H)), "NAME_COLLISION")
