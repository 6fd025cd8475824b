"""A company's network around the first controller: name servers, distance, further controllers."""

import contextlib
import sys
from collections.abc import Iterator
from pathlib import Path

from harness import delay
from harness.domain_controller import MACHINES, PASSWORD, tool
from harness.host import folder, has, output, start, until
from harness.machines import ip, machine, on

RESOLVER = Path("/etc/resolv.conf")
SERVICES = ("--dns-backend=NONE", "--option=server services=-ntp_signd -dnsupdate -kcc -drepl -dns -nbt", "--option=tls enabled=no")


def add_host(host: str, number: int) -> None:
    with Path("/etc/hosts").open("a") as hosts:
        hosts.write(f"10.0.0.{number} {host}\n")


def silence(number: int) -> None:
    """Packets to this address vanish, as behind a firewall."""
    ip(f"neigh replace 10.0.0.{number} lladdr 02:00:00:00:00:ff dev lan nud permanent")


@contextlib.contextmanager
def unplugged(number: int) -> Iterator[None]:
    ip(f"link set port{number} nomaster")
    try:
        yield
    finally:
        ip(f"link set port{number} master lan", "neigh flush dev lan")


@contextlib.contextmanager
def far_away(milliseconds: int) -> Iterator[None]:
    """Gives the first controller this round-trip time."""
    log = folder("delay") / "log"
    wire = start(log, sys.executable, "-P", Path(delay.__file__), str(milliseconds / 2000), "1")
    until("the taps are there", log.read_text)
    ip("link add far up type bridge", "link set port10 master far", "link set nic1 master far up", "link set port1 master lan up")
    try:
        yield
    finally:
        wire.kill()
        wire.wait()
        ip("link set port10 master lan", "link del far")


def announced(host: str, site: str = "") -> list[str]:
    """The SRV records of a controller in its domain or in a site, as options of dnsmasq."""
    domain, place = host.partition(".")[2], f"{site}._sites." * bool(site)
    names = {f"_ldap._tcp.{place}dc._msdcs.": 389, f"_ldap._tcp.{place}": 389, f"_kerberos._tcp.{place}": 88, f"_kerberos._tcp.{place}dc._msdcs.": 88}
    return [f"--srv-host={name}{domain},{host},{port}" for name, port in names.items()]


@contextlib.contextmanager
def name_server(*records: str, dead_ones_before: int = 0) -> Iterator[None]:
    """Replaces the controller's name server by one with these records and those of /etc/hosts."""
    log, before = folder("dns") / "log", RESOLVER.read_text()
    options = ("--keep-in-foreground", "--log-facility=-", "--conf-file=/dev/null", "--no-resolv", "--local=/#/", "--bind-interfaces", "--listen-address=10.0.0.100")
    server = start(log, "dnsmasq", *options, *records)
    until("the name server runs", lambda: "/etc/hosts" in log.read_text())
    for dead in range(100 - dead_ones_before, 100):
        silence(dead)
    RESOLVER.write_text("".join(f"nameserver 10.0.0.{number}\n" for number in range(100 - dead_ones_before, 101)))
    try:
        yield
    finally:
        RESOLVER.write_text(before)
        server.kill()
        server.wait()


class Controller:
    """A further Samba on the machine 10.0.0.NUMBER. It replicates only on command."""

    def __init__(self, host: str, number: int) -> None:
        self.host, self.name, self.number, self.own = host, host.partition(".")[0], number, folder("controller")
        MACHINES.enter_context(machine(number))
        add_host(host, number)
        places = ("/etc/samba", "/var/lib/samba", "/var/cache/samba", "/run/samba")
        mounts = "".join(f"mkdir -p {self.own}{place}/private && mount --bind {self.own}{place} {place} && " for place in places)
        script = f'{mounts}hostname {self.name} && exec env -u KRB5_CONFIG -u KRB5CCNAME TMPDIR=/run/samba "$@"'
        self.inside = (*on(number), "unshare", "--mount", "--uts", "sh", "-c", script, "sh")

    def tool(self, *words: str) -> str:
        return output(*self.inside, "samba-tool", *words, seconds=300)

    def provision(self, short_name: str) -> None:
        realm = self.host.partition(".")[2].upper()
        has(self.tool("domain", "provision", f"--realm={realm}", f"--domain={short_name}", f"--adminpass={PASSWORD}", *SERVICES), "DOMAIN SID")
        output(*self.inside, "samba_spnupdate")
        self.start()

    def join(self, role: str, site: str) -> None:
        options = ("--server=dc1.example.test", f"--site={site}", "-U", rf"EXAMPLE\Administrator%{PASSWORD}")
        has(self.tool("domain", "join", "example.test", role, *options, *SERVICES), "Joined domain")
        tool(f"spn add ldap/{self.host} {self.name}$")
        self.replicate()
        self.start()

    def replicate(self) -> None:
        has(self.tool("drs", "replicate", self.name, "dc1.example.test", "DC=example,DC=test", "--local"), "successful")

    def start(self) -> None:
        start(self.own / "log", *self.inside, "samba", "--interactive", "--model=single")
        until("it answers", lambda: "currentTime:" in output("ldapsearch", "-x", "-H", f"ldap://{self.host}", "-s", "base", "-b", "", "currentTime"))
