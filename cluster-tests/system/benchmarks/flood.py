"""Measures what a client that floods a share costs another client's small requests."""

import multiprocessing
import statistics
import time
from collections.abc import Callable
from multiprocessing.synchronize import Event
from pathlib import Path

from access.ways import TRUSTED
from harness import mounts, raw_nfs
from harness.cluster import EXPORTED, UIDS, Cluster, put
from harness.host import PATIENCE, folder, run
from harness.raw import outcome
from harness.raw_nfs import NO_OPEN, SLOTS, Nfs, operation, to, words
from harness.raw_smb import Smb

SECONDS, DEPTH = 4, 128


def by_smb(ask: Callable[[Smb, bytes], None], name: str, begun: Event) -> None:
    client = Smb("alice", "data")
    files = [client.open(name) for _ in range(DEPTH)]
    while True:
        for file in files:
            ask(client, file)
        begun.set()
        for _ in files:
            client.receive()


def reads(_: Path, begun: Event) -> None:
    by_smb(lambda client, file: client.ask_to_read(file, 1 << 20), "big", begun)


def listings(_: Path, begun: Event) -> None:
    by_smb(Smb.ask_to_list, "many", begun)


def deleted_file(top: Path, begun: Event) -> None:
    client, gone = Nfs(UIDS["alice"]), put(top / "many/gone")
    file = client.handle("data/many/gone")
    gone.unlink()
    while True:
        for slot in range(SLOTS):
            client.send(*to(file), operation(raw_nfs.READ, NO_OPEN, words(0, 0, 1)), slot=slot)
        begun.set()
        for _ in range(SLOTS):
            outcome(client.receive)


def small_requests(client: Smb) -> float:
    """The median time in which a client opens, reads and closes a small file, and lists a small folder."""
    times, end = [], time.monotonic() + SECONDS
    while (begun := time.monotonic()) < end:
        client.get("few/f")
        with client.opened("few") as listed:
            client.listing(listed)
        times.append(time.monotonic() - begun)
    return statistics.median(times)


def measure(name: str, storage: Path) -> None:
    with Cluster() as cluster:
        run("mount", "--bind", storage, cluster.root)
        cluster.callback(run, "umount", "--lazy", cluster.root)
        cluster.form()
        top = cluster.open_share("data", "permissions=windows", EXPORTED)
        put(top / "big", "x" * (1 << 20))
        for path in ("few/f", *(f"many/{number}" for number in range(1000))):
            put(top / path)
        client = Smb("bob", "data", source=TRUSTED)
        for flood in (reads, listings, deleted_file):
            alone, begun = small_requests(client), multiprocessing.Event()
            flooder = multiprocessing.Process(target=flood, args=(top, begun))
            flooder.start()
            assert begun.wait(PATIENCE)
            beside = small_requests(client)
            assert flooder.is_alive()
            flooder.kill()
            print(f"        {name}, {flood.__name__.replace('_', ' ')}: {alone * 1000:.1f} ms alone, {beside / alone:.1f} times that beside the flood", flush=True)
            time.sleep(SECONDS)


def check_a_local_disk() -> None:
    measure("local", folder("local"))


def check_gluster() -> None:
    measure("GlusterFS", mounts.gluster(name="flooded")[0])
