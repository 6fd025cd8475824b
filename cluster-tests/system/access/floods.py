"""One machine floods a cluster with each kind of state that nodes keep (docs/limits.md).
The cluster has to refuse that machine and keep serving another.

A flood is a generator. It yields what the test has to keep open, and raises the refusal.
"""

import contextlib
import itertools
import os
import re
import resource
import socket
import struct
import time
import uuid
from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path

from harness import raw_nfs, raw_smb
from harness.cluster import EXPORTED, UIDS, Cluster, put
from harness.host import PATIENCE, equal, until
from harness.raw import Connection, Refused, outcome
from harness.raw_nfs import NO_OPEN, SLOTS, Nfs, opaque, operation, to, words
from harness.raw_smb import (
    ANONYMOUS,
    MAY_LOOK,
    MAY_READ,
    Smb,
    create_request,
    durable_lease,
    wide,
)
from harness.runner import Checks

from access.ways import TRUSTED

MIB = 1 << 20
LIMIT = 128 * MIB
# Requests that a flood sends before it reads their answers.
AT_ONCE = 64
DEEP = "/".join(["d" * 200] * 19)
Flood = Callable[[], Iterator[object]]


@contextlib.contextmanager
def memory_cgroup(limit: int) -> Iterator[tuple[str, ...]]:
    """Yields the command prefix that runs a program under this memory limit."""
    old = re.search(r"(?m)^\d+:memory:(.*)", Path("/proc/self/cgroup").read_text())
    top, key = (f"/sys/fs/cgroup/memory{old[1]}", "memory.limit_in_bytes") if old else ("/sys/fs/cgroup", "memory.max")
    (group := Path(top, f"tenure-{uuid.uuid4().hex}")).mkdir()
    try:
        (group / key).write_text(str(limit))
        yield ("sh", "-c", f'echo 0 >{group}/cgroup.procs && exec "$@"', "sh")
    finally:
        until("the cgroup is empty", lambda: not (group / "cgroup.procs").read_text())
        group.rmdir()


def many(client: Smb, command: int, bodies: list[bytes]) -> list[bytes]:
    return [client.receive(number) for number in [client.send(command, body) for body in bodies]]


def opened(client: Smb, path: str, access: int = MAY_READ, durable: bool = False) -> list[bytes]:
    modes = (access, raw_smb.SHARE_ALL, raw_smb.OPEN, 0)
    requests = [create_request(path, modes, durable_lease(raw_smb.R | raw_smb.H) if durable else {}) for _ in range(AT_ONCE)]
    return [answer[128:144] for answer in many(client, raw_smb.CREATE, requests)]


def lock_request(file: bytes, first: int, count: int = 128) -> bytes:
    return struct.pack("<HH4x16s", 48, count, file) + b"".join(struct.pack("<QQI4x", at, 1, 0x11) for at in range(first, first + count))


def pend(client: Smb, command: int, body: bytes) -> None:
    """Sends a batch of requests, and raises Refused unless each gets STATUS_PENDING."""
    for _ in range(AT_ONCE):
        client.send(command, body)
    for _ in range(AT_ONCE):
        if (status := struct.unpack_from("<I", client.message(), 8)[0]) != raw_smb.PENDING:
            raise Refused(raw_smb.STATUS.get(status) or hex(status))


def half_messages(port: int, source: str = "") -> Iterator[object]:
    while True:
        client = Connection("127.0.0.1", port, source)
        client.socket.sendall(struct.pack(">I", 65536 | raw_nfs.LAST_FRAGMENT * (port == 2049)) + bytes(30_000))
        yield client
        # The node closes a connection that it refuses.
        with contextlib.suppress(BlockingIOError):
            client.socket.setblocking(False)
            if not client.socket.recv(1, socket.MSG_PEEK):
                raise Refused("CLOSED")
        time.sleep(0.002)


def half_messages_of_many_machines() -> Iterator[object]:
    for machine in range(1, 31):
        with contextlib.suppress(Refused, ConnectionError):
            yield from half_messages(445, f"127.0.1.{machine}")


def logons(finishes: bool) -> Iterator[object]:
    while True:
        yield (client := Smb(None, "data"))
        for _ in range(255 if finishes else 16):
            client.session = 0
            if finishes:
                client.log_on(None)
            else:
                token = ANONYMOUS[0] + bytes(8000)
                client.call(raw_smb.SESSION_SETUP, struct.pack("<HBBIIHHQ", 25, 0, 1, 0, 0, 88, len(token), 0) + token)


def tree_connects() -> Iterator[object]:
    path = wide("//nas/IPC$")
    while True:
        yield (client := Smb(None, "data"))
        for _ in range(1000 // AT_ONCE):
            many(client, raw_smb.TREE_CONNECT, [struct.pack("<HHHH", 9, 0, 72, len(path)) + path] * AT_ONCE)


def half_calls_in_pipes() -> Iterator[object]:
    fragment = struct.pack("<BBBBIHHI", 5, 0, 0, 1, 0x10, 65_000, 0, 1) + bytes(60_000)
    while True:
        yield (client := Smb("bob", "IPC$"))
        for _ in range(32):
            client.write(client.open("srvsvc"), fragment)


def opens(path: str, access: int) -> Iterator[object]:
    while True:
        yield (client := Smb("bob", "data"))
        for _ in range(16):
            opened(client, path, access)


def head_start() -> Smb:
    """Fills most of the machine's part of the table with locks, so that a slow flood ends soon."""
    client = Smb("bob", "data")
    file = client.open("locked0")
    for first in range(0, 56 << 10, 128 * AT_ONCE):
        many(client, raw_smb.LOCK, [lock_request(file, first + 128 * number) for number in range(AT_ONCE)])
    return client


def abandoned_durable_opens() -> Iterator[object]:
    yield head_start()
    while True:
        client = Smb("bob", "data")
        opened(client, f"{DEEP}/f", durable=True)
        client.reset()
        yield None


def locks(user: str | None) -> Iterator[object]:
    for number in itertools.count():
        yield (client := Smb(user, "data"))
        many(client, raw_smb.LOCK, [lock_request(file, 0) for file in opened(client, f"locked{number % 4}")])


def waiting_locks() -> Iterator[object]:
    for number in itertools.count():
        yield (client := Smb("bob", "data"))
        file = client.open(f"own{number}", how=raw_smb.NEW)
        client.lock(file)
        for _ in range(7):
            pend(client, raw_smb.LOCK, struct.pack("<HH4x16sQQI4x", 48, 1, file, 0, 8, 2))


def watches() -> Iterator[object]:
    while True:
        yield (client := Smb("bob", "data"))
        for folder in opened(client, DEEP)[:7]:
            pend(client, raw_smb.NOTIFY, struct.pack("<HHI16sI4x", 32, 1, 65536, folder, 0xFFF))


def renames_of_a_crowded_file() -> Iterator[object]:
    """One rename gives a long path to all opens of a file."""
    yield (client := Smb("bob", "data"))
    file = client.open("page", raw_smb.MAY_DELETE)
    for _ in range(7000 // AT_ONCE):
        opened(client, "page")
    client.name(file, f"{DEEP}/page")
    yield from opens(f"{DEEP}/page", MAY_READ)


def whole_pdus_in_pipes() -> Iterator[object]:
    """The node consumes these cancellations at once, and must not keep their buffer."""
    cancellations = (struct.pack("<BBBBIHHI", 5, 0, 18, 3, 0x10, 4096, 0, 1) + bytes(4080)) * 60
    while True:
        yield (client := Smb("bob", "IPC$"))
        for _ in range(32):
            client.write(client.open("srvsvc"), cancellations)


def unread_padded_reads() -> Iterator[object]:
    """Each request is as long as its response. The node stops reading when the client has to wait."""
    clients = [Smb(None, "data") for _ in range(12)]
    yield clients
    for client, file in [(client, client.open("large")) for client in clients]:
        client.socket.settimeout(0.5)
        with contextlib.suppress(TimeoutError):
            for _ in range(16):
                client.send(raw_smb.READ, struct.pack("<HBxIQ16s", 49, 80, 2 * MIB, 0, file).ljust(2 * MIB - 64, b"\0"), 32)


def nfs_reply_caches() -> Iterator[object]:
    while True:
        yield (client := Nfs(UIDS["bob"]))
        read = (*to(client.handle("data/page")), operation(raw_nfs.READ, NO_OPEN, words(0, 0, 3900)))
        for _ in range(15):
            for slot in range(SLOTS):
                client.send(*read, slot=slot)
            for _ in range(SLOTS):
                client.receive()
            client.make_session()


def nfs_clients() -> Iterator[object]:
    yield (client := Nfs(UIDS["bob"]))
    while True:
        client.name, client.session = uuid.uuid4().hex, b""
        client.exchange_id()


def nfs_opens() -> Iterator[object]:
    yield head_start()
    yield (client := Nfs(UIDS["bob"]))
    folder = client.handle(f"data/{DEEP}")
    while True:
        client.open(folder, "f")


def nfs_holes_in_a_lock() -> Iterator[object]:
    """Each unlock cuts the lock in two."""
    yield (client := Nfs(UIDS["bob"]))
    file, state = client.handle("data/page"), client.open("data", "page")
    held = client.on(file, raw_nfs.LOCK, words(1, 0, 0, 0, 1, 0, 1, 0), state, words(0), client.client, opaque("owner")).take(16)
    holes = (operation(raw_nfs.LOCKU, words(1, 0, 0), held[4:], words(0, 2 * at + 1, 0, 1)) for at in itertools.count())
    while True:
        for slot in range(SLOTS):
            client.send(*to(file), *itertools.islice(holes, 30), slot=slot)
        for _ in range(SLOTS):
            client.receive()


# Floods that reach the limit of the node that the client uses.
NODE_FLOODS: dict[str, Flood] = {
    "half SMB messages": partial(half_messages, 445),
    "half NFS messages": partial(half_messages, 2049),
    "half messages of many machines": half_messages_of_many_machines,
    "half logons": partial(logons, finishes=False),
    "sessions": partial(logons, finishes=True),
    "tree connects": tree_connects,
    "half calls in pipes": half_calls_in_pipes,
    "whole PDUs in pipes": whole_pdus_in_pipes,
    "unread padded reads": unread_padded_reads,
    "opens for attributes": partial(opens, f"{DEEP}/f", MAY_LOOK),
    "waiting locks": waiting_locks,
    "watches": watches,
    "NFS clients": nfs_clients,
    "NFS reply caches": nfs_reply_caches,
}
# Floods that go through a node with much memory, and must stop at a smaller node's table limit.
TABLE_FLOODS: dict[str, Flood] = {
    "locks": partial(locks, "bob"),
    "locks of a guest": partial(locks, None),
    "opens, with a rename": renames_of_a_crowded_file,
    "abandoned durable opens": abandoned_durable_opens,
    "NFS opens": nfs_opens,
    "NFS holes in a lock": nfs_holes_in_a_lock,
}


def is_served(host: str) -> None:
    alice, name = Smb("alice", "data", host, TRUSTED), uuid.uuid4().hex
    alice.put(name)
    with alice.opened("large", raw_smb.MAY_WRITE) as file:
        alice.write(file, alice.read(file, 8 * MIB))
    with alice.opened(name) as file:
        alice.lock(file)
    alice.watch(alice.open(""))
    nfs = Nfs(UIDS["alice"], host, TRUSTED)
    equal(nfs.read(f"data/{name}", nfs.open("data", name)), b"new")


def survives(flood: Flood, nodes: int) -> None:
    """Runs a flood against a cluster whose last node has little memory."""
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    with memory_cgroup(LIMIT) as limited, Cluster() as cluster:
        cluster.form(nodes)
        cluster.stop(nodes)
        cluster.start(nodes, *limited)
        cluster.settle(nodes)
        share = cluster.open_share("data", "permissions=windows", "anonymous=true", EXPORTED)
        os.makedirs(share / DEEP)
        for name in ("page", *(f"locked{number}" for number in range(4))):
            put(share / name, "x" * 4096)
        (share / DEEP / "f").touch()
        put(share / "large", "x" * 8 * MIB)
        until("the first node knows the budget", lambda: cluster.metric(1, "table_budget_bytes") == LIMIT // 4)
        kept, end = list[object](), time.monotonic() + 5 * PATIENCE
        try:
            for thing in flood():
                kept.append(thing)
                assert time.monotonic() < end, "the flood is not refused"
        except (Refused, ConnectionError) as refusal:
            assert isinstance(refusal, ConnectionError) or str(refusal) in ("INSUFFICIENT_RESOURCES", "DELAY", "CLOSED"), refusal
        assert cluster.metric(1, "budget_refusals_total") + cluster.metric(1, "memory_waits_total") > 0
        for node in cluster.nodes:
            is_served(cluster.host(node))
        used = int(re.findall(r"RssAnon:\s*(\d+)", Path(f"/proc/{cluster.running[nodes].pid}/status").read_text())[0]) << 10
        print(f"        the small node has {used // MIB} of {LIMIT // MIB} MiB")


def huge_folder() -> None:
    """The names take several times the memory that a listing gets on this node."""
    with memory_cgroup(LIMIT) as limited, Cluster(through=limited) as cluster:
        cluster.form()
        share = cluster.open_share("data", "permissions=windows", EXPORTED)
        names, file = [f"{number:0250}" for number in range(20_000)], put(share / "f")
        put(share / "huge", None)
        for name in names:
            os.link(file, share / "huge" / name)
        clients = [Nfs(UIDS["bob"]) for _ in range(24)]
        for client in clients:
            client.send(*to("data/huge"), operation(raw_nfs.READDIR, bytes(16), words(4096, 4096, 0)))
        equal({outcome(client.receive) for client in clients} - {"OK", "DELAY"}, set())
        assert sorted(clients[0].listing("data/huge")) == names


def delayed_reads() -> None:
    with memory_cgroup(LIMIT) as limited, Cluster(through=limited) as cluster:
        cluster.form()
        for name, key in (("data", EXPORTED), ("slow", "max_bandwidth=64KiB")):
            put(cluster.open_share(name, "permissions=windows", key) / "large", "x" * 8 * MIB)
        readers = [Smb("bob", "slow", source=f"127.0.1.{machine}") for machine in range(1, 9)]
        for reader in readers:
            reader.ask_to_read(reader.open("large"), 8 * MIB)
        is_served(cluster.host(1))


def idle_browsers() -> None:
    with Cluster() as cluster:
        cluster.form()
        idle = [Connection("127.0.0.1", cluster.web_port, TRUSTED) for _ in range(300)]
        cluster.metric(1, "client_state_bytes")
        # The first connection has not timed out, so the answer has not waited for its place.
        idle[0].socket.sendall(b"GET /livez HTTP/1.0\r\nHost: localhost\r\n\r\n")
        assert b" 200 " in idle[0].socket.recv(100)


def refused_alike() -> None:
    with Cluster(through=("prlimit", f"--data={1024 * MIB}")) as cluster:
        cluster.form(2)
        put(cluster.open_share("data", "permissions=windows", "anonymous=true") / "f")
        first, second = (Smb(None, "data", cluster.host(node)) for node in cluster.nodes)
        file, other = first.open("f"), second.open("f")
        creation = create_request("new", (MAY_READ, raw_smb.SHARE_ALL, raw_smb.NEW, 0), durable_lease(raw_smb.R | raw_smb.H))
        created = second.call(raw_smb.CREATE, creation)[128:144]
        offsets = itertools.count(0, 128)
        while outcome(first.call, raw_smb.LOCK, lock_request(file, next(offsets))) == "OK":
            pass
        taken = next(offsets)
        # The second node admits a few requests until it has the first node's report.
        until("the other node refuses", lambda: outcome(second.call, raw_smb.LOCK, lock_request(other, next(offsets))) != "OK")
        assert next(offsets) < 1.2 * taken
        while (refusal := outcome(second.open, name := str(next(offsets)), MAY_READ, raw_smb.NEW)) == "OK":
            pass
        equal((refusal, (cluster.root / "data" / name).exists()), ("INSUFFICIENT_RESOURCES", False))
        equal(second.call(raw_smb.CREATE, creation, raw_smb.REPLAY)[128:144], created)
        first.close(file)
        until("the client may lock again", lambda: outcome(second.call, raw_smb.LOCK, lock_request(other, 1 << 20)) == "OK")


def ordinary_sites() -> None:
    with memory_cgroup(1024 * MIB) as limited, Cluster(through=limited) as cluster:
        cluster.form()
        share = cluster.open_share("data", "permissions=windows")
        for name in range(10):
            put(share / str(name))
        database = Smb("alice", "data", source=TRUSTED)
        file = database.open("0")
        for first in range(0, 100_000, 128 * AT_ONCE):
            many(database, raw_smb.LOCK, [lock_request(file, (1 << 20) + first + 128 * number) for number in range(AT_ONCE)])
        users = [Smb("bob", "data") for _ in range(500)]
        for user in users:
            many(user, raw_smb.CREATE, [create_request(str(name), (MAY_READ, raw_smb.SHARE_ALL, raw_smb.OPEN, 0), {}) for name in range(1, 10)])
            user.watch(user.open(""))
        equal(cluster.metric(1, "budget_refusals_total"), 0)
        for client in (database, *users):
            client.disconnect()
        until("nothing is left", lambda: cluster.metric(1, "client_state_bytes") == cluster.metric(1, "client_memory_bytes") == 0)


def checks() -> Checks:
    yield from ((f"a flood of {name}", partial(survives, flood, 1)) for name, flood in NODE_FLOODS.items())
    yield from ((f"a flood of {name}", partial(survives, flood, 2)) for name, flood in TABLE_FLOODS.items())
    yield "a heavy client is refused by each node until it gives back", refused_alike
    yield "a small node lists a huge folder for many clients", huge_folder
    yield "reads that wait for a rate limit leave their memory to other shares", delayed_reads
    yield "idle connections leave room on the web port", idle_browsers
    yield "ordinary sites fit a node of 1 GiB", ordinary_sites
