"""Each site of docs/sizing.md works with the default limits, in the memory that the page names."""

import contextlib
import re
import resource
import struct
from collections.abc import Iterator
from pathlib import Path

from harness import raw_smb
from harness.cluster import Cluster, put
from harness.host import equal
from harness.options import OPTIONS
from harness.raw_smb import MAY_READ, MAY_WRITE, Smb, create_request, durable_lease

from access.floods import MIB, lock_request, many, memory_cgroup
from access.ways import TRUSTED

OPEN_FILES = resource.getrlimit(resource.RLIMIT_NOFILE)[1]


@contextlib.contextmanager
def site(nodes: int, memory: int, open_files: int = OPEN_FILES) -> Iterator[tuple[Cluster, Path]]:
    """Yields a cluster and the folder of its share. No node may refuse anything."""
    resource.setrlimit(resource.RLIMIT_NOFILE, (OPEN_FILES, OPEN_FILES))
    with contextlib.ExitStack() as stack:
        cgroups = [stack.enter_context(memory_cgroup(memory)) for _ in range(nodes)]
        cluster = stack.enter_context(Cluster(through=("prlimit", f"--nofile={open_files}")))
        cluster.form(nodes)
        for node, limited in enumerate(cgroups, 1):
            cluster.stop(node)
            cluster.start(node, *limited)
            cluster.settle(node)
        yield cluster, cluster.open_share("data", "permissions=windows")
        for node, process in cluster.running.items():
            equal(cluster.metric(node, "table_budget_bytes"), memory // 4)
            equal(re.findall(".*was refused.*", cluster.log(node)), [])
            used = int(re.findall(r"RssAnon:\s*(\d+)", Path(f"/proc/{process.pid}/status").read_text())[0]) << 10
            print(f"        n{node} has {used // MIB} of {memory // MIB} MiB")


def leased(path: str, access: int = MAY_READ, how: int = raw_smb.OPEN) -> bytes:
    return create_request(path, (access, raw_smb.SHARE_ALL, how, 0), durable_lease(raw_smb.R | raw_smb.H))


def check_a_database_has_100_000_locks() -> None:
    with site(1, 256 * MIB) as (_, share):
        put(share / "rows")
        database = Smb("alice", "data")
        file = database.open("rows")
        many(database, raw_smb.LOCK, [lock_request(file, first, 100) for first in range(0, 100_000, 100)])
        equal(Smb("bob", "data", source=TRUSTED).get("rows"), b"old")


def check_a_terminal_server_has_500_users_on_one_connection() -> None:
    # Readers of one file share a descriptor, so common files make up for a machine's lower limit.
    common = 0 if OPEN_FILES >= 32_768 else 8
    with site(1, 512 * MIB, min(OPEN_FILES, 32_768)) as (_, share):
        for number in range(common):
            put(share / f"common{number}")
        for number in range(5):
            put(share / f"watched{number}", None)
        server = Smb("bob", "data")
        for user in range(500):
            server.session = 0
            server.log_on("bob")
            server.connect("IPC$")
            server.open("srvsvc")
            server.connect("data")
            server.make_folder(str(user))
            own = [leased(f"{user}/{number}", MAY_WRITE, raw_smb.NEW) for number in range(common, 20)]
            many(server, raw_smb.CREATE, own + [leased(f"common{number}") for number in range(common)])
            for number in range(5):
                server.watch(server.open(f"watched{number}"))
        other = Smb("alice", "data", source=TRUSTED)
        cached = other.open("cached", MAY_WRITE, raw_smb.NEW, durable_lease(raw_smb.R | raw_smb.H | raw_smb.W))
        waiting = server.send(raw_smb.CREATE, leased("cached"))
        equal(struct.unpack_from("<I", server.message(), 8)[0], raw_smb.PENDING)
        other.close(cached)
        server.receive(waiting)
        for number in range(5):
            other.put(f"watched{number}/news")
        for _ in range(500 * 5):
            assert raw_smb.wide("news") in server.receive()


def check_many_clients_fit_on_three_nodes_and_then_on_two() -> None:
    """The clients read 2,000 files between them, because one machine has too few descriptors.

    With one round, the site and the memory shrink by one factor, to suit an unoptimised build.
    """
    divisor = 1 if OPTIONS.rounds > 1 else 32

    def paths(number: int) -> list[str]:
        return [f"team{number % 100}/document{file}" for file in range(20)]

    def arrive(number: int, node: int) -> Smb:
        client = Smb("bob", "data", cluster.host(node), f"127.1.{number // 250}.{number % 250 + 1}")
        files[number] = many(client, raw_smb.CREATE, [leased(path) for path in paths(number)])[0][128:144]
        return client

    with site(3, 4096 * MIB // divisor) as (cluster, share):
        for team in range(100):
            for path in paths(team):
                put(share / path)
        files: dict[int, bytes] = {}
        clients = [arrive(number, number % 3 + 1) for number in range(15_000 // divisor)]
        cluster.kill(3)
        # These clients open their files anew while the table still keeps their old opens, which
        # takes more memory than reconnecting them.
        for number in range(2, len(clients), 3):
            clients[number].reset()
            clients[number] = arrive(number, number % 2 + 1)
        equal({client.read(files[number]) for number, client in enumerate(clients)}, {b"old"})
