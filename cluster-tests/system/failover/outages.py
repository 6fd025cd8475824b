"""Checks on CephFS that an outage of the storage costs only its time, and that a machine at fault is fenced (docs/outages.md)."""

import contextlib
import json
import os
import signal
import socket
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from functools import partial

from harness import mounts
from harness.host import PATIENCE, equal, has, logged, run, start, suspend, until
from harness.machines import NODES, ip
from harness.raw import outcome
from harness.raw_smb import (
    CREATE,
    MAY_DELETE,
    NEW,
    RENAME,
    REPLAY,
    SET,
    H,
    R,
    Returning,
    Smb,
    W,
    durable_lease,
    new_name,
    setting,
)
from harness.runner import Checks
from history.durable import FAILED, DurableFile
from history.lab import HOSTS, POOL, STORAGES, Lab
from history.replays import overwrite, persistent

ALONE = "it times failovers"
# Longer than any time after which a node or the leader acts on a call that hangs.
OUTAGE_SECONDS = 25
# Longer than the time after which Ceph closes a silent session.
MINUTE_AND_MORE = 70
# How long clients may wait for a machine that has lost its storage network or its power.
WAIT_MAX = 20


def blocklist() -> list[str]:
    return [line for line in run("ceph", "osd", "blocklist", "ls").splitlines() if line.startswith("10.0.0.")]


def holders(lab: Lab) -> list[str]:
    return [one["node"] for one in lab.addresses()]


def costs_only_its_time(lab: Lab, daemon: str) -> None:
    files = [DurableFile("available", address, f"{daemon}-{address}") for address in POOL]
    # This client moves during the outage, so its old node's call keeps its file in quarantine.
    mover = DurableFile("available", POOL[0], f"{daemon}-mover")
    before = (holders(lab), blocklist())
    with ThreadPoolExecutor() as clients:
        with lab.without_daemon(daemon):
            begun = time.monotonic()
            writes = [clients.submit(file.append) for file in (*files, mover)]
            folders = [clients.submit((point / "plain" / f"{daemon}-{node}").mkdir) for node, point in zip(NODES, lab.points, strict=True)]
            time.sleep(1)
            mover.returning.host = POOL[1]
            mover.client.socket.shutdown(socket.SHUT_RDWR)
            until("status shows the hang", lambda: "the storage hangs on" in lab.status().get("summary", ""))
            doctor = lab.tenure("doctor")
            equal(doctor.returncode, 1)
            has(doctor.stdout, "its file system does not answer: a call has waited for")
            until("the status page shows the hang", lambda: "does not answer" in lab.page(1, "/"))
            assert max(lab.metric(node, 'share_hang_seconds{share="available"}') for node in NODES) >= 10
            time.sleep(max(0, begun + OUTAGE_SECONDS - time.monotonic()))
        equal([write.result() for write in writes], ["OK"] * 4)
        equal([made.result() for made in folders], [None] * 3)
    until("status is healthy again", lambda: lab.status()["summary"].startswith("Healthy"))
    equal([(file.finish(), file.reconnects) for file in files], [(["OK"] * 3, 0)] * 3)
    equal((mover.finish(), (holders(lab), blocklist())), (["OK"] * 3, before))


def an_osd_is_away(lab: Lab) -> None:
    costs_only_its_time(lab, "ceph-osd")


def the_metadata_server_is_away(lab: Lab) -> None:
    """A program on one machine leaves data unread, from a port that Ceph could have."""
    with socket.create_server(("", 7000)) as listener:
        idler = start(lab.own / "idler.log", *lab.machines[1], "bash", "-c", f"exec sleep 600 </dev/tcp/{mounts.ADDRESS}/7000")
        with listener.accept()[0] as connection:
            connection.sendall(b"unread")
            costs_only_its_time(lab, "ceph-mds")
        idler.kill()


def the_metadata_server_fails_over(lab: Lab) -> None:
    """Clients go on writing while the daemon is dead, and while a standby replays its journal."""

    def work(file: DurableFile) -> None:
        while not has_recovered.wait(0.2):
            equal([file.append(), file.ask(lambda client: client.put(f"{file.name}-{len(file.data)}"))], ["OK"] * 2)

    files = [DurableFile(share, address, f"standby-{address}") for address in POOL for share in ("plain", "available")]
    before, has_recovered = (holders(lab), blocklist()), threading.Event()
    start(lab.own / "standby.log", "ceph-mds", "--id", "standby", "-f")
    until("the standby is ready", lambda: "up:standby" in run("ceph", "mds", "stat"))
    with ThreadPoolExecutor(len(files)) as clients:
        working = [clients.submit(work, file) for file in files]
        try:
            run("pkill", "-KILL", "-f", "^ceph-mds --id a ")
            until("the standby is active", lambda: "standby=up:active" in run("ceph", "mds", "stat"), 2 * PATIENCE)
        finally:
            has_recovered.set()
        equal([client.result() for client in working], [None] * len(files))
    until("status is healthy again", lambda: lab.status()["summary"].startswith("Healthy"))
    for file in files:
        equal((file.finish(), file.reconnects), (["OK"] * 3, 0))
        equal((lab.points[0] / file.returning.share / file.name).read_bytes(), file.data)
    equal((holders(lab), blocklist()), before)


def a_node_pauses_while_the_monitors_are_away(lab: Lab) -> None:
    """No fence is possible without the monitors, and none is needed once the node answers again."""
    files = writing_on_n2(lab, "paused")
    with lab.without_daemon("ceph-mon"):
        begun = time.monotonic()
        # `Lab.fault` would wait until the nodes are ready, and their statfs(2) needs the monitors.
        suspend(lab.running[2].pid)
        time.sleep(7)
        lab.running[2].send_signal(signal.SIGCONT)
        equal(files[1].finish(), ["OK"] * 3)
        waited = time.monotonic() - begun
        print(f"        the client has waited for {waited:.1f} s", flush=True)
        assert waited < WAIT_MAX
    lab.settle()
    is_whole_or_has_failed(lab, files[0])
    lab.await_fences("Ceph evicts client.")


def goes_on_in_time(copy: DurableFile, available: DurableFile, begun: float) -> None:
    equal(available.finish(), ["OK"] * 3)
    waited = time.monotonic() - begun
    print(f"        the client has waited for {waited:.1f} s", flush=True)
    assert waited < WAIT_MAX
    equal(copy.finish(), [FAILED] * 3)


def writing_on_n2(lab: Lab, name: str) -> tuple[DurableFile, DurableFile]:
    until("the addresses are spread", lab.is_spread)
    lab.move(POOL[1], 2)
    copy, available = DurableFile("plain", POOL[1], name), DurableFile("available", POOL[1], name)
    equal([available.append(), copy.append()], ["OK"] * 2)
    return copy, available


def the_leader_loses_its_storage_network(lab: Lab) -> None:
    if lab.leader() != 2:
        lab.insist("leader", "transfer", "--to", "n2")
    files = writing_on_n2(lab, "cut")
    with lab.without_storage_network(2):
        goes_on_in_time(*files, time.monotonic())
    logged(partial(lab.log, 2), "this node cannot reach Ceph")
    lab.await_fences("Ceph evicts client.")


def a_rename_hangs_on_a_fenced_machine(lab: Lab) -> None:
    """The hung call has its folder's lock and an intent, which must not block the other nodes."""
    renamer = Smb("alice", "plain", HOSTS[1])
    renamer.make_folder("renamed")
    file = renamer.open("renamed/old", MAY_DELETE, NEW)
    # After this, the mount has cached all that the node looks up before a rename.
    for name in ("new", "old"):
        renamer.name(file, f"renamed/{name}")
    with lab.without_storage_network(2):
        begun = time.monotonic()
        renamer.send(SET, setting(file, RENAME, new_name("renamed/new", replace=False)))
        equal(outcome(renamer.receive), "CLOSED")
        for name in ("other", "old"):
            Returning("plain", HOSTS[0]).surely(partial(Smb.put, path=f"renamed/{name}"))
        waited = time.monotonic() - begun
        print(f"        the other client has waited for {waited:.1f} s", flush=True)
        assert waited < WAIT_MAX
    lab.await_fences("Ceph evicts client.")
    equal(sorted(os.listdir(lab.points[0] / "plain/renamed")), ["old", "other"])


def a_machine_is_back_at_once(lab: Lab) -> None:
    files, begun = writing_on_n2(lab, "reboot"), time.monotonic()
    # The machine's kernel acknowledges this write, so its client has nothing to send again and only waits.
    suspend(lab.running[2].pid)
    with ThreadPoolExecutor() as clients:
        write = clients.submit(files[1].append)
        time.sleep(0.3)
        lab.reboot(2)
        equal(write.result(), "OK")
    goes_on_in_time(*files, begun)
    lab.settle()
    sessions = json.loads(run("ceph", "tell", "mds.shared:0", "client", "ls"))
    equal(len(sessions), len(NODES))
    lab.await_fences("Ceph evicts client.")


def overwrites_are_replayed_after_a_fence(lab: Lab) -> None:
    """The clients act as if they had missed the responses. The fence damages the durable handle."""
    paths = [lab.points[0] / share / "overwritten" for share in ("available", "plain")]
    requests = [overwrite(paths[0], persistent()), overwrite(paths[1], durable_lease(R | H | W))]
    clients = [Smb("alice", path.parent.name, HOSTS[1]) for path in paths]
    for first, request in zip(clients, requests, strict=True):
        # The replay flag rules an early answer out, so the table has the open.
        first.call(CREATE, request, REPLAY)
    with lab.fault("network", 2):
        for first, request in zip(clients, requests, strict=True):
            second = Smb("alice", first.share, HOSTS[0], guid=first.guid, previous=first.session)
            file = second.call(CREATE, request, REPLAY)[128:144]
            second.write(file, b"new")
            second.close(file)
    equal([path.read_bytes() for path in paths], [b"new"] * 2)
    lab.await_fences("Ceph evicts client.")


def ceph_evicts_a_mount_by_itself(lab: Lab) -> None:
    """ceph-fuse then drops its unstored writes, and fsync(2) succeeds."""
    copy, _ = writing_on_n2(lab, "evicted")
    client = os.getxattr(lab.points[1], "ceph.client_id").decode().removeprefix("client").strip("\0")
    with lab.without_daemon("ceph-osd"):
        equal(copy.append(), "OK")
        run("ceph", "tell", "mds.shared:0", "client", "evict", f"id={client}")
    equal(copy.flush(), FAILED)
    logged(partial(lab.log, 2), "off Ceph's blocklist")
    lab.settle()
    lab.await_fences("Ceph evicts client.")


def a_machine_goes_off_after_its_node_has_died(lab: Lab) -> None:
    with (lab.points[1] / "plain" / "held").open("w", buffering=1) as held:
        # The mount has a capability for this file, which the next reader needs.
        held.write("text\n")
        lab.kill(2)
        logged(lab.logs, "as its watcher reports")
        ip("link set port2 nomaster")
        begun = time.monotonic()
        Returning("plain", HOSTS[0]).surely(lambda client: outcome(client.get, "held"))
        assert time.monotonic() - begun < WAIT_MAX
        ip("link set port2 master lan")
        with contextlib.suppress(OSError):
            held.close()
    # A node takes its mount off the blocklist, but this test cannot start one on a mount that fails.
    run("ceph", "osd", "blocklist", "clear")
    lab.settle()
    lab.await_fences("Ceph evicts client.")


def is_whole_or_has_failed(lab: Lab, file: DurableFile) -> None:
    """A client that is told of success has all its data in the storage."""
    statuses = file.finish()
    if statuses[1] == "OK":
        equal((lab.points[0] / file.returning.share / file.name).read_bytes(), file.data)
    print(f"        WRITE, FLUSH and CLOSE on {file.returning.share}: {', '.join(statuses)}", flush=True)


def the_pool_is_full(lab: Lab) -> None:
    def set_quota(objects: int) -> None:
        run("ceph", "osd", "pool", "set-quota", "contents", "max_objects", str(objects))
        until("the pool's flag follows its quota", lambda: ("full_quota" in run("ceph", "osd", "pool", "ls", "detail")) == bool(objects))

    files = writing_on_n2(lab, "full")
    before = (holders(lab), blocklist())
    with ThreadPoolExecutor() as clients:
        set_quota(1)
        writes = [clients.submit(lambda file: (file.append(), file.flush()), file) for file in files]
        time.sleep(OUTAGE_SECONDS)
        print(f"        {lab.status()['summary']}", flush=True)
        set_quota(0)
        print(f"        WRITE and FLUSH to the full pool: {[write.result() for write in writes]}", flush=True)
    lab.settle()
    for file in files:
        is_whole_or_has_failed(lab, file)
    equal(([file.reconnects for file in files], (holders(lab), blocklist())), ([0, 0], before))
    equal(DurableFile("available", POOL[1], "after-full").finish(), ["OK"] * 3)


def two_machines_are_away_for_a_minute(lab: Lab) -> None:
    copy, available = writing_on_n2(lab, "minority")
    ip("link set port2 nomaster", "link set port3 nomaster")
    time.sleep(MINUTE_AND_MORE)
    ip("link set port3 master lan", "link set port2 master lan")
    # After so long a cut, an evicted mount can take over a minute to work again.
    lab.settle(seconds=3 * PATIENCE)
    equal(available.finish(), ["OK"] * 3)
    equal((lab.points[0] / "available" / available.name).read_bytes(), available.data)
    is_whole_or_has_failed(lab, copy)
    lab.await_fences("Ceph evicts client.")


def all_machines_lose_their_power(lab: Lab) -> None:
    files = writing_on_n2(lab, "all")
    lab.reboot(*NODES)
    goes_on_in_time(*files, time.monotonic())
    lab.settle()
    equal((lab.points[0] / "available" / "all").read_bytes(), files[1].data)
    lab.await_fences("Ceph evicts client.")


def a_machine_is_lost_with_two_metadata_servers(lab: Lab) -> None:
    start(lab.own / "mds.log", "ceph-mds", "--id", "b", "-f")
    run("ceph", "fs", "set", "shared", "max_mds", "2")
    until("both metadata servers are active", lambda: run("ceph", "mds", "stat").count("up:active") == 2)
    os.setxattr(lab.points[0] / "available", "ceph.dir.pin", b"1")
    until("the second one has the share", lambda: "/available" in run("ceph", "tell", "mds.shared:1", "get", "subtrees"))
    before = blocklist()
    # The fault has to follow at once, because the node syncs a file that is idle for 3 s.
    files = writing_on_n2(lab, "ranks")
    with lab.fault("network", 2):
        goes_on_in_time(*files, time.monotonic())
        assert any(line.startswith(f"{HOSTS[1]}:") for line in set(blocklist()) - set(before))
    equal((lab.points[0] / "available" / "ranks").read_bytes(), files[1].data)


def a_local_disk_stalls() -> None:
    point = mounts.ext4()
    with Lab(lambda _: [point] * 3) as lab, ThreadPoolExecutor() as clients:
        lab.serve(["plain", "available"])
        files, before = writing_on_n2(lab, "stalled"), holders(lab)
        run("fsfreeze", "--freeze", point)
        try:
            writes = [clients.submit(file.append) for file in files]
            time.sleep(OUTAGE_SECONDS)
            has(lab.status()["summary"], "the storage hangs on")
        finally:
            run("fsfreeze", "--unfreeze", point)
        equal([write.result() for write in writes], ["OK"] * 2)
        equal(([(file.finish(), file.reconnects) for file in files], holders(lab)), ([(["OK"] * 3, 0)] * 2, before))


def checks() -> Checks:
    """The checks share one site, because Ceph is slow to start."""
    with Lab(STORAGES["ceph"]) as lab:
        lab.serve(["plain", "available"])
        lab.await_fences("Ceph evicts client.")
        for node, address in zip(NODES, POOL, strict=True):
            lab.move(address, node)
        of_storage = (an_osd_is_away, the_metadata_server_is_away, the_metadata_server_fails_over, the_pool_is_full, ceph_evicts_a_mount_by_itself)
        of_one = (the_leader_loses_its_storage_network, a_rename_hangs_on_a_fenced_machine, a_machine_is_back_at_once, a_machine_goes_off_after_its_node_has_died)
        of_several = (a_node_pauses_while_the_monitors_are_away, two_machines_are_away_for_a_minute, all_machines_lose_their_power)
        for check in (*of_storage, *of_one, overwrites_are_replayed_after_a_fence, *of_several, a_machine_is_lost_with_two_metadata_servers):
            yield check.__name__, partial(check, lab)
    yield "a_local_disk_stalls", a_local_disk_stalls
