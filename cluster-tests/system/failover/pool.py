"""The address pool, and the watcher that reports a node's death."""

import os
import signal
import socket
import time
from functools import partial

from harness.client import CREATE, OK, SHARING_VIOLATION, Client, status
from harness.host import equal, folder, has, logged, pgrep, run, suspend, until
from harness.kinds import administered, on_machines
from harness.machines import NODES, V4, V6, holders, ip
from harness.mounts import view
from harness.options import OPTIONS
from harness.writer import Writer

ALONE = "a killed node's file has to be free within 3 s"
# The median and the longest pause that a fault may cause, in seconds.
BARS = {"kill": (1, 2), "stop": (0.3, 1), "drain": (0.3, 1), "hang": (6, 8), "network": (6, 8)}
WITHOUT_CAPABILITIES = ("setpriv", "--bounding-set=-net_admin,-net_raw", "--inh-caps=-all")


def connected(address: str) -> Client:
    client = Client()
    until(f"{address} serves", lambda: client.connect(address))
    return client


def is_reset(connection: socket.socket) -> bool:
    with connection:
        try:
            return connection.recv(1) == b""
        except ConnectionResetError:
            return True


def time_faults(address: str) -> None:
    def victim(number: int) -> int:
        """The leader in one round of three."""
        node = (cluster.leader() - 1 + number) % 3 + 1
        cluster.move(address, node)
        return node

    with on_machines() as cluster:
        # Each kind of listener.
        cluster.edit(2, "0.0.0.0:445", "10.0.0.2:445")
        cluster.edit(3, "0.0.0.0:445", "[::]:445")
        cluster.settle()
        with Writer(cluster.share, address) as client:
            reached = {fault: client.pauses(cluster, fault, victim) for fault in BARS}
        equal(client.refusals, [])
        if OPTIONS.rounds >= 20:
            equal([fault for fault in BARS if any(got > bar for got, bar in zip(reached[fault], BARS[fault]))], [])


def check_a_client_of_ipv4_goes_on_writing() -> None:
    time_faults(V4)


def check_a_client_of_ipv6_goes_on_writing() -> None:
    time_faults(V6)


def check_an_address_expires_before_it_moves_and_silent_clients_are_reset() -> None:
    with on_machines() as cluster:
        cluster.settle()
        for fault in ("hang", "kill-all") * OPTIONS.rounds:
            for address in (V4, V6):
                cluster.move(address, 2)
            silent = [socket.create_connection((address, 445), timeout=20) for address in (V4, V6)]
            # Longer than the pause between two reports of connections.
            time.sleep(2)
            with cluster.fault(fault, 2):
                # Only the kernel of the hung node knows these connections.
                unaccepted = [socket.create_connection((V4, 445), timeout=20) for _ in range(20 * (fault == "hang"))]
                for connection in unaccepted:
                    connection.sendall(b"\0")
                until("another node has an address", lambda: set(holders(V4) + holders(V6)) - {2})
                assert 2 not in holders(V4) + holders(V6)
                assert all(map(is_reset, silent))
                assert "expires" not in ip("-n m2 -6 route") and "fd00::/64" in ip("-n m2 -6 route")
            assert all(map(is_reset, unaccepted))


def check_a_node_that_has_lost_the_cluster_resets_its_clients() -> None:
    with on_machines() as cluster:
        cluster.settle()
        cluster.move(V4, 1)
        silent = socket.create_connection((V4, 445), timeout=20)
        ip("link set port2 nomaster", "link set port3 nomaster")
        assert is_reset(silent)
        equal(holders(V4), [])
        ip("link set port2 master lan", "link set port3 master lan")
        cluster.settle()
        connected(V4)


def check_only_a_reported_death_frees_files_early() -> None:
    with on_machines(smb="") as cluster:
        cluster.settle()
        other = connected("10.0.0.1")
        # The node replaces a watcher that has ended.
        (first,) = cluster.watchers(2)
        os.kill(first, signal.SIGKILL)
        until("there is another watcher", lambda: set(cluster.watchers(2)) - {first})
        for fault, node in (("kill", 2), ("kill-all", 3)):
            connected(f"10.0.0.{node}").open(fault, CREATE, shared=0)
            equal(status(other.get, fault), SHARING_VIOLATION)
            begun = time.monotonic()
            with cluster.fault(fault, node):
                until("the file is free", lambda: status(other.get, fault) == OK)  # noqa: B023 - `until` returns within this turn
                equal((fault, time.monotonic() - begun < 3), (fault, fault == "kill"))
        logged(lambda: cluster.log(1) + cluster.log(3), "the process of n2 has died")


def check_addresses_are_spread_and_leave_a_node_without_its_share() -> None:
    def spread() -> list[int]:
        held = [node for address in addresses for node in holders(address)]
        return [held.count(node) for node in NODES]

    # No machine has an address of its own in this network.
    addresses = [f"10.0.1.{number}" for number in range(50, 56)]
    with on_machines(f'addresses = "{", ".join(f"{address}/24 eth0" for address in addresses)}"') as cluster:
        cluster.settle()
        until("each node has two", lambda: spread() == [2, 2, 2])
        run("ln", "-sfn", folder("mount-point"), cluster.own / "share2")
        until("n2 has none", lambda: spread() == [3, 0, 3])
        assert "serves no share" in cluster.tenure("address", "move", addresses[0], "n2").stderr
        equal([cluster.page(2, "/readyz/shares"), cluster.page(2, "/readyz/shares?need=most")], ["", ""])
        run("ln", "-sfn", cluster.share, cluster.own / "share2")
        until("each node has two again", lambda: spread() == [2, 2, 2])


def check_addresses_leave_a_node_whose_file_system_hangs() -> None:
    with on_machines() as cluster:
        run("ln", "-sfn", point := view(cluster.share), cluster.own / "share2")
        cluster.settle()
        cluster.move(V4, 2)
        with Writer(cluster.share, V4) as client:
            suspend(*pgrep("-f", str(point)))
            try:
                until("another node has the address", lambda: holders(V4) in ([1], [3]))
                assert "file system does not answer" in cluster.ask("doctor")
            finally:
                run("pkill", "-KILL", "-f", str(point))
            # Without a fence, the file waits until the hanging write has returned.
            until("the client writes through another node", lambda: len(client.connected) > 1)


def check_operators_see_what_is_missing() -> None:
    with on_machines() as cluster:
        cluster.edit(3, f"{V4}/24 on eth0", f"{V4}/24 on eth7")
        ip(f"-n m3 addr add {V6}/128 dev lo")
        cluster.start(1)
        cluster.start(2, *WITHOUT_CAPABILITIES)
        cluster.start(3)
        connected(V4).put("f", b"data")
        equal(connected("10.0.0.2").get("f"), b"data")
        until("the page has the holder", lambda: '"interface">eth0' in cluster.page(2, "/"))
        for shown in (cluster.ask("address", "list"), cluster.ask("doctor"), cluster.page(2, "/"), cluster.log(2) + cluster.log(3)):
            assert all(words in shown for words in ("CAP_NET_ADMIN", "no interface eth7", "from elsewhere")), shown
        assert f'tenure_address_held{{address="{V4}"}} 1' in cluster.page(1, "/metrics")
        assert f'tenure_address_usable{{address="{V4}"}} 0' in cluster.page(2, "/metrics")
        assert "not in smb.addresses" in cluster.tenure("address", "move", "10.0.0.99", "n1").stderr
        cluster.tenure("node", "drain", "n1").check_returncode()
        assert f"Degraded, no node has {V4}" in cluster.ask("status")
        equal(cluster.tenure("doctor").returncode, 1)


def check_the_demo_uses_a_pool_where_it_may() -> None:
    demo = (os.environ["TENURE_BINARY"], "demo", "--smb")
    assert "on another node" in run(*demo)
    assert "There is no pool address here" in run(*WITHOUT_CAPABILITIES, *demo)


def check_an_address_of_another_machine_is_left_alone() -> None:
    with administered() as cluster:
        for address in ("10.0.0.60/24", "fd00::60/64"):
            bare = address.partition("/")[0]
            ip(f"addr add {address} dev lan" + " nodad" * (":" in address))
            has(cluster.do("address", "add", address), f"does not take the address {bare}")
            has(cluster.ask("status"), f"no node has {bare}")
            equal(holders(bare), [])
            ip(f"addr del {address} dev lan")
            until("a node takes the free address", partial(holders, bare))
        ip("addr add 10.0.0.61/24 dev lan")
        cluster.callback(ip, "addr del 10.0.0.61/24 dev lan")
        has(cluster.do("address", "add", "10.8.0.5/24"), "has no interface in that network")
        assert "does not take" not in cluster.do("address", "add", "10.0.0.61/24", "probe=false")
        until("a node takes the address without a probe", partial(holders, "10.0.0.61"))
