"""A cluster of `tenure init` beside the domain controller, and clients that log on to it as users of the domain."""

import contextlib
import functools
import re
from collections.abc import Iterator
from pathlib import Path

from harness.client import Client, connect, logon
from harness.cluster import Cluster
from harness.domain_controller import NAS, PASSWORD, controller, directory, kinit, tool
from harness.host import folder, output
from harness.machines import V4

JOIN = ("domain", "join", "example.test", "--user", "Administrator")
ALICE, BOB, ADMINISTRATOR = (rf"EXAMPLE\{name}%{PASSWORD}" for name in ("alice", "bob", "Administrator"))


@functools.cache
def domain() -> None:
    """Starts the controller. The name of the cluster leads to its first node."""
    controller(hides_winbind=True)
    Path("/etc/hosts").write_text(Path("/etc/hosts").read_text().replace(V4, "127.0.0.1"))
    kinit("alice")


@contextlib.contextmanager
def cluster_beside(machines: int = 1) -> Iterator[Cluster]:
    """A running cluster with the share `projects`, and with its own users alice and bob. The directory has no account for it."""
    domain()
    if "dn: CN=" in directory("sAMAccountName=nas$", "dn"):
        tool("computer delete nas")
    with Cluster() as cluster:
        cluster.form(machines)
        cluster.open_share("projects", "permissions=unix")
        yield cluster


@contextlib.contextmanager
def joined(machines: int = 1) -> Iterator[Cluster]:
    with cluster_beside(machines) as cluster:
        cluster.do(*JOIN, on=machines, text=PASSWORD)
        yield cluster


def by_address(user: str = ALICE, command: str = "ls", *options: str, node: int = 1, share: str = "projects") -> str:
    """smbclient with NTLM."""
    return output("smbclient", f"//127.0.0.{node}/{share}", "--use-kerberos=off", "--client-protection=sign", "-U", user, "-c", command, *options)


def by_ticket(tickets: Path, command: str = "ls", node: int = 1) -> str:
    options = ("-I", f"127.0.0.{node}", "-N", "--use-kerberos=required", f"--use-krb5-ccache=FILE:{tickets}")
    return output("env", f"KRB5CCNAME=FILE:{tickets}", "smbclient", f"//{NAS}/projects", *options, "-c", command)


def new_ticket(user: str = "alice") -> Path:
    """A cache with a user's ticket for the cluster, under the key that the controller has now."""
    tickets = folder("tickets") / "cache"
    kinit(user, "-c", f"FILE:{tickets}")
    assert "kvno = " in output("kvno", "-c", f"FILE:{tickets}", f"cifs/{NAS}")
    return tickets


def connected(user: str = r"EXAMPLE\alice", node: int = 1, share: str = "projects") -> Client:
    return connect(logon(f"127.0.0.{node}", user, PASSWORD), share)


def attribute(account: str, name: str) -> int:
    return int(re.findall(rf"(?m)^{name}: (\d+)", directory(f"sAMAccountName={account}", name))[0])
