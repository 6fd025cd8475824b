"""A node offers its other interfaces, and Linux' client copies over two links and survives the loss of one."""

import json
import socket
import struct

from harness import raw_smb
from harness.guest import guest
from harness.host import equal, run, until
from harness.kinds import on_machines
from harness.machines import NODES, V4, holders, ip, on
from harness.options import OPTIONS

QUERY_NETWORK_INTERFACE_INFO, RSS = 0x1401FC, 1
# The cluster and the pool are in 10.0.0.0/24. Each node has a further link to each of these networks.
LINKS = {"eth1": "10.1.0", "eth2": "10.2.0"}
COPY_MIB = 32
SKIPS_LOST_CHANNELS = (6, 12)
CLIENT = f"""
ip addr add 10.1.0.110/24 dev vec0
ip addr add 10.2.0.110/24 dev vec0
mkdir /run/m
head -c {COPY_MIB}M /dev/urandom >/run/data
md5sum </run/data >/run/host/sum
mount -t cifs //10.1.0.1/share /run/m -o user=alice,pass=secret,vers=3.1.1,multichannel,max_channels=2,echo_interval=1,hard,persistenthandles
dd if=/run/data of=/run/m/first bs=1M oflag=direct status=none && echo copied
(head -c 8M /run/data; until grep -q DISCONNECTED /proc/fs/cifs/DebugData; do sleep 0.2; done; echo noticed >&2; tail -c +$((8 << 20 | 1)) /run/data) |
    dd of=/run/m/second bs=1M iflag=fullblock oflag=direct status=none && echo survived
echo ended
sleep infinity
"""


def add_links() -> None:
    """Only eth2 has several receive queues. Each link answers ARP for its own addresses alone, since all are on one bridge."""
    for node in NODES:
        run(*on(node), "sysctl", "net.ipv4.conf.all.arp_ignore=1", "net.ipv4.conf.all.arp_announce=2")
        for queues, (name, network) in enumerate(LINKS.items(), 1):
            ip(f"link add {name}of{node} numrxqueues {queues} type veth peer name {name} numrxqueues {queues} netns m{node}", f"link set {name}of{node} master lan up")
            ip(f"-n m{node} addr add {network}.{node}/24 dev {name}", f"-n m{node} link set {name} up")
    ip(*(f"addr replace {network}.100/24 dev lan" for network in LINKS.values()))


def remove_links() -> None:
    ip(*(f"link del {name}of{node}" for node in NODES for name in LINKS))


class Smb21(raw_smb.Smb):
    dialect = 0x210


def offers(host: str, kind: type[raw_smb.Smb] = raw_smb.Smb) -> dict[str, tuple[int, bool]]:
    """The speed of each address, and whether it has RSS."""
    client = kind("alice", "share", host, offers=raw_smb.MULTI_CHANNEL)
    answer = client.control(raw_smb.SAME_FILE, QUERY_NETWORK_INTERFACE_INFO)
    client.disconnect()
    entries = [struct.unpack_from("<8xI4xQH2x4s", answer, begin) for begin in range(0, len(answer), 152)]
    return {socket.inet_ntoa(address): (speed, bool(flags & RSS)) for flags, speed, family, address in entries if family == socket.AF_INET}


def check_a_node_offers_its_links_for_clients() -> None:
    with on_machines() as cluster:
        add_links()
        cluster.callback(remove_links)
        cluster.edit(3, "[smb]", '[smb]\nmultichannel = ["eth2"]')
        cluster.settle()
        cluster.move(V4, 1)
        until("n1 has the address", lambda: holders(V4) == [1])
        both = {"10.1.0.1": (10**10, False), "10.2.0.1": (10**10, True)}
        equal(offers("10.1.0.1"), both)
        equal(offers("10.1.0.1", Smb21), both)
        equal(set(offers(V4)), {V4, *both})
        equal(offers("10.1.0.3"), {"10.2.0.3": (10**10, True)})
        ip("link set eth2of1 down")
        until("a link without a carrier is not offered", lambda: list(offers("10.1.0.1")) == ["10.1.0.1"])


def received(name: str) -> int:
    return int(json.loads(ip(f"-n m1 -j -s link show {name}"))[0]["stats64"]["rx"]["bytes"])


def check_linux_copies_over_two_links_and_loses_one() -> None:
    with on_machines(smb="") as cluster:
        add_links()
        cluster.callback(remove_links)
        cluster.settle()
        with guest(110, CLIENT) as own:

            def has_said(word: str) -> None:
                until(f"the client says '{word}'", lambda: {word, "ended"} & set((own / "output").read_text().split()), seconds=90)
                assert word in (own / "output").read_text(), (own / "output").read_text()

            has_said("copied")
            shares = {name: received(name) / (COPY_MIB << 20) for name in LINKS}
            assert min(shares.values()) > 0.1, shares
            second = cluster.share / "second"
            until("the second copy has begun", lambda: second.exists() and second.stat().st_size == 8 << 20)
            ip("link set eth2of1 down")
            has_said("noticed")
            # An older client goes on choosing the lost channel, and waits until it can bind that to the session again.
            if tuple(map(int, run(OPTIONS.kernel / "usr/bin/linux.uml", "--version").split(".")[:2])) < SKIPS_LOST_CHANNELS:
                ip("link set eth2of1 up")
            has_said("survived")
        for name in ("first", "second"):
            equal(run("md5sum", cluster.share / name).split()[0], (own / "sum").read_text().split()[0])
