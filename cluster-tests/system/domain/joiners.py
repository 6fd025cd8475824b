"""Joins by users with few rights, onto accounts of others, and in a network with dead servers."""

import re
from pathlib import Path

from harness.cluster import WORKS, Cluster
from harness.domain_controller import DATABASE, PASSWORD, directory, sid, tool
from harness.host import equal, folder, has, output, until

from domain.member import (
    JOIN,
    attribute,
    by_address,
    by_ticket,
    cluster_beside,
    new_ticket,
)
from domain.network import add_host, announced, name_server, silence, unplugged

COMPUTERS = "CN=Computers,DC=example,DC=test"
# Reset the password, write the account restrictions, and validated writes of the DNS name and of
# service names.
RIGHTS = ("CR;00299570-246d-11d0-a768-00aa006e0529", "RPWP;4c164200-20c0-11d0-a768-00aa006e0529", "SW;72e39547-7b18-11d1-adef-00c04fd8d5cd", "SW;f3a64788-5306-11d1-a9c5-0000f80367c1")


def join(cluster: Cluster, user: str, *options: str) -> str:
    return cluster.do(*JOIN[:-1], user, *options, text=PASSWORD)


def grant(user: str, place: str, *rights: str) -> None:
    tool(f"dsacl set --objectdn={place} --sddl={''.join(f'(OA;;{right};;{sid(user)})' for right in rights)}")


def in_dns(host: str) -> set[str]:
    return set(re.findall(r"(?m)^(\S+) +STREAM", output("getent", "-s", "dns", "-A", "ahosts", f"{host}.example.test.")))


def check_a_user_with_the_usual_rights_joins_onto_a_prepared_account() -> None:
    with cluster_beside() as cluster:
        tool("computer create nas")
        grant("bob", f"CN=nas,{COMPUTERS}", *RIGHTS)
        said = join(cluster, "bob")
        assert "warning" not in said and r"\n" not in said, said
        equal(attribute("nas$", "msDS-SupportedEncryptionTypes"), 24)
        has(directory("sAMAccountName=nas$", "servicePrincipalName"), "nfs/nas.example.test")
        has(by_ticket(new_ticket()), WORKS)
        has(join(cluster, "bob", "--host", "files.example.test"), "taken over", "setspn -S host/files.example.test NAS")
        has(by_address(), WORKS)


def check_a_lost_command_of_such_a_user_is_finished_with_aes() -> None:
    with cluster_beside() as cluster:
        tool("computer create nas")
        grant("bob", f"CN=nas,{COMPUTERS}", *RIGHTS)
        (wrapper := folder("bin") / "ldapmodify").write_text('#!/bin/sh\n/usr/bin/ldapmodify "$@" && kill -KILL $PPID\n')
        wrapper.chmod(0o755)
        equal(output("env", f"TENURE_CONFIG={cluster.config(1)}", f"PATH={wrapper.parent}:/usr/bin", cluster.program, *JOIN[:-1], "bob", typed=PASSWORD), "")
        until("the leader has finished the join", lambda: "cifs/nas.example.test" in directory("sAMAccountName=nas$", "servicePrincipalName"))
        has(by_ticket(new_ticket()), WORKS)


def check_an_account_of_an_ordinary_user_is_not_taken_over_in_silence() -> None:
    with cluster_beside() as cluster:
        grant("alice", COMPUTERS, "CC;bf967a86-0de6-11d0-a285-00aa003049e2")
        for _ in range(2):
            assert "belongs to" not in join(cluster, "alice")
            cluster.do("domain", "leave")
        version = attribute("nas$", "msDS-KeyVersionNumber")
        cluster.refused(r"belongs to EXAMPLE\alice", *JOIN, text=PASSWORD)
        equal(attribute("nas$", "msDS-KeyVersionNumber"), version)
        has(join(cluster, "Administrator", "--accept-owner"), "taken over", r"belongs to EXAMPLE\alice")


def check_a_password_is_tried_once_and_only_on_the_named_user() -> None:
    with cluster_beside() as cluster:
        change = "dn: CN=Administrator,CN=Users,DC=example,DC=test\nchangetype: modify\nreplace: userPrincipalName\nuserPrincipalName: boss@mail.test\n"
        has(output("ldbmodify", "-H", DATABASE, typed=change), "Modified 1")
        has(join(cluster, "Boss@mail.test"), "has joined")
        cluster.fails("no such user", *JOIN[:-1], r"OTHER\Administrator", text=PASSWORD)
        tool("domain passwordsettings set --account-lockout-threshold=50")
        cluster.fails("the password is wrong", *JOIN[:-1], "bob", text="wrong")
        equal(attribute("bob", "badPwdCount"), 1)


def check_the_pool_is_registered_in_dns_and_no_other_server_loses_its_name() -> None:
    with cluster_beside() as cluster:
        cluster.do("address", "add", "10.0.0.60/24")
        tool(f"dns add 10.0.0.10 example.test old A 10.0.0.99 -UAdministrator%{PASSWORD}")
        join(cluster, "Administrator", "--no-dns")
        equal(in_dns("nas"), set())
        said = join(cluster, "Administrator", "--host", "old.example.test,files.elsewhere.test")
        has(said, "nas.example.test is registered", "leads to 10.0.0.99", "old.example.test. A 10.0.0.60", "files.elsewhere.test. A 10.0.0.60")
        equal((in_dns("nas"), in_dns("old")), ({"10.0.0.60"}, {"10.0.0.99"}))
        cluster.do("address", "add", "fd00::60/64")
        tool(f"dns add 10.0.0.10 example.test away NS ns.elsewhere.test -UAdministrator%{PASSWORD}")
        has(join(cluster, "Administrator", "--host", "nas.away.example.test"), "nas.away.example.test is not registered")
        equal(in_dns("nas"), {"10.0.0.60", "fd00::60"})


def check_one_controller_among_many_dead_ones_behind_dead_name_servers() -> None:
    with cluster_beside() as cluster:
        hosts, records = Path("/etc/hosts").read_text(), announced("dc1.example.test")
        for number in range(101, 200):
            add_host(f"far{number}.example.test", number)
            silence(number)
            records += announced(f"far{number}.example.test")
        with name_server(*records, dead_ones_before=2):
            # From here on, only the name server knows the controllers.
            Path("/etc/hosts").write_text(hosts.replace("dc1.example.test", ""))
            has(join(cluster, "Administrator"), "at dc1.example.test")
            has(by_address(), WORKS)
            cluster.do("share", "set", "projects", r"allow=EXAMPLE\Domain Users")
            cluster.fails("far101.example.test (10.0.0.101): no answer", *JOIN, "--controller", "far101.example.test", text=PASSWORD)
            for address in ("10.0.0.10", "fd00::10"):
                has(join(cluster, "Administrator", "--controller", address), "at dc1.example.test")
            with unplugged(10):
                cluster.fails("cannot look up", "share", "set", "projects", r"allow+=EXAMPLE\engineers")
        Path("/etc/hosts").write_text(hosts)
