"""A domain with a branch, a read-only controller, replication that lags, and a trusted forest."""

import functools
import json

from harness.cluster import DENIED, WORKS, Cluster
from harness.domain_controller import PASSWORD, tool
from harness.host import equal, has, output, until

from domain.bursts import Logon, at_once, verdicts
from domain.member import ALICE, JOIN, attribute, by_address, cluster_beside, domain
from domain.network import Controller, announced, name_server, unplugged

HUB = "dc1.example.test"


@functools.cache
def branch() -> None:
    """Puts the nodes into the site Branch. The first controller stays in another."""
    domain()
    tool("sites create Branch")
    tool("sites subnet create 10.0.0.0/24 Branch")


def until_accepted_by(cluster: Cluster, host: str) -> None:
    until(f"{host} accepts the account", lambda: all(word in cluster.ask("domain", "status") for word in (host, "accepted")))


def check_a_trusted_forest_has_names_and_keeps_nobody_waiting_when_it_is_down() -> None:
    domain()
    other = Controller("dc9.other.test", 19)
    other.provision("OTHER")
    for command in (f"user create dave {PASSWORD}", "group add guests2", "group addmembers guests2 dave"):
        other.tool(*command.split())
    with name_server(*announced(HUB), *announced(other.host)), cluster_beside(3) as cluster:
        trust = ("domain", "trust", "create", "example.test", "--type=forest", "--direction=both", "--create-location=both", "--ipaddress=10.0.0.10")
        has(other.tool(*trust, "-U", rf"EXAMPLE\Administrator%{PASSWORD}"), "Success")
        cluster.do(*JOIN, text=PASSWORD)
        follower, dave = cluster.leader() % 3 + 1, rf"OTHER\dave%{PASSWORD}"
        until("the trust works", lambda: WORKS in by_address(dave, node=cluster.leader()))
        cluster.do("share", "set", "projects", r"allow=OTHER\guests2", on=follower)
        equal((WORKS in by_address(dave), DENIED in by_address(ALICE)), (True, True))
        cluster.fails("has a user or group", "share", "set", "projects", r"allow+=OTHER\alice", on=follower)
        cluster.do("domain", "set", r"administrators+=other.test\Domain Admins", on=follower)
        cluster.do("idmap", "set", "schemes+=OTHER rid 100000-199999", on=follower)
        found = json.loads(cluster.tenure("idmap", "lookup", "-o", "json", "dave@other.test", "gid:100513", "gid:199999", "nobody@other.test", on=follower).stdout)["accounts"]
        equal([account["name"] or "" for account in found], [r"OTHER\dave", r"OTHER\Domain Users", "", ""])
        has(output("rpcclient", f"127.0.0.{follower % 3 + 1}", "-U", ALICE, "-c", f"lookupsids {found[1]['sid']}"), r"OTHER\Domain Users")
        for name in (r"OTHER\Administrator", "Administrator@other.test", r"other.test\Administrator"):
            cluster.fails("lacks the right", *JOIN[:-1], name, text=PASSWORD)

        with unplugged(other.number):
            stuck = at_once([Logon(r"OTHER\dave", follower) for _ in range(100)])
            equal(verdicts(at_once([Logon(r"EXAMPLE\alice", follower) for _ in range(20)])), {"OK": 20})
            assert not all(client.has_verdict() for client in stuck)
            cluster.fails("cannot look up", "share", "set", "projects", r"allow+=OTHER\Domain Guests", on=follower)
            cluster.do("share", "set", "projects", r"allow+=EXAMPLE\engineers", on=follower)


def check_the_own_site_goes_first_and_a_controller_that_lags_is_no_fault() -> None:
    branch()
    near = Controller("dc2.example.test", 12)
    near.join("DC", "Branch")
    with name_server(*announced(HUB), *announced(near.host, "Branch")), cluster_beside() as cluster:
        has(cluster.do(*JOIN, "--name", "first", text=PASSWORD), f"at {near.host}")
        cluster.do("domain", "leave")
        cluster.do(*JOIN, "--controller", HUB, text=PASSWORD)
        has(by_address(), WORKS)
        cluster.do("share", "set", "projects", r"allow=EXAMPLE\Domain Users")
        with unplugged(10):
            said = until("the status names the cause", lambda: "may not have replicated" in (said := cluster.ask("domain", "status")) and said)
            assert "join" not in str(said), said
        near.replicate()
        until_accepted_by(cluster, near.host)
        has(cluster.do("domain", "change-password"), near.host)
        with unplugged(near.number):
            until_accepted_by(cluster, HUB)
            has(by_address(), WORKS)
            cluster.do("share", "set", "projects", r"allow+=EXAMPLE\engineers")


def check_a_read_only_controller_serves_logons_and_gets_no_change() -> None:
    branch()
    near = Controller("dc3.example.test", 13)
    near.join("RODC", "Branch")
    with name_server(*announced(HUB), *announced(near.host, "Branch")), cluster_beside() as cluster:
        has(cluster.do(*JOIN, text=PASSWORD), f"at {HUB}")
        has(by_address(), WORKS)
        output("samba-tool", "group", "addmembers", "Allowed RODC Password Replication Group", "NAS$,alice", "-s", "/etc/samba/dc.conf")
        near.replicate()
        near.tool("rodc", "preload", "NAS$", "alice", f"--server={HUB}")
        until_accepted_by(cluster, near.host)
        version = attribute("nas$", "msDS-KeyVersionNumber")
        has(cluster.do("domain", "change-password"), HUB)
        equal(attribute("nas$", "msDS-KeyVersionNumber"), version + 1)
        # The read-only controller has the password of alice, and not that of bob.
        for user in ("alice", "bob"):
            has(by_address(rf"EXAMPLE\{user}%{PASSWORD}"), WORKS)
