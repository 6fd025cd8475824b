"""Debian's Samba as the controller of the domain EXAMPLE.TEST, on 10.0.0.10. alice is in the group engineers, and bob is not."""

import atexit
import contextlib
import functools
import os
import re
import signal
import subprocess
from collections.abc import Iterator
from pathlib import Path

from harness.cluster import Cluster
from harness.host import folder, output, run, start, until
from harness.kinds import on_machines
from harness.machines import POOL, V4, ip, machine, on

PASSWORD = "Secret12!"
NAS = "nas.example.test"
# The name `other` belongs to another account, and leads to the nodes all the same.
HOSTS = f"127.0.0.1 localhost {os.uname().nodename}\n10.0.0.10 dc1.example.test example.test\n{V4} {NAS} other.example.test\n"
KRB5 = """[libdefaults]
default_realm = EXAMPLE.TEST
dns_lookup_kdc = false
dns_canonicalize_hostname = false
[domain_realm]
.example.test = EXAMPLE.TEST
[realms]
EXAMPLE.TEST = {
kdc = 10.0.0.10
}
"""
DATABASE = "/var/lib/samba/private/sam.ldb"
MACHINES = contextlib.ExitStack()
atexit.register(MACHINES.close)


def tool(command: str) -> str:
    return run("samba-tool", *command.split(), "-s", "/etc/samba/dc.conf")


def export(keytab: Path) -> None:
    for principal in ("nas$", f"cifs/{NAS}"):
        tool(f"domain exportkeytab {keytab} --principal={principal}")


def kinit(user: str, *options: str) -> None:
    until(f"{user} has a ticket", lambda: "kinit:" not in output("kinit", *options, user, typed=PASSWORD))


@functools.cache
def sid(account: str) -> str:
    return str(re.findall(r"S-1-5-21[-\d]+", run("ldbsearch", "-H", DATABASE, f"sAMAccountName={account}", "objectSid"))[0])


@functools.cache
def controller(hides_winbind: bool = False) -> Path:
    """Starts it for the rest of the run. Returns the keytab of the computer account."""
    own = folder("controller")
    MACHINES.enter_context(machine(10))
    for state in ("/etc/samba", "/var/lib/samba"):
        run("mount", "--bind", folder("state"), state)
    run("mkdir", "/var/lib/samba/private")
    for name, text in (("hosts", HOSTS), ("resolv.conf", "nameserver 10.0.0.10\n")):
        (own / name).write_text(text)
        run("mount", "--bind", own / name, f"/etc/{name}")
    (own / "krb5.conf").write_text(KRB5)
    os.environ |= {"KRB5_CONFIG": str(own / "krb5.conf"), "KRB5CCNAME": f"FILE:{own}/tickets", "HOME": str(own)}
    Path("/etc/samba/dc.conf").touch()
    provision = f"domain provision -s /etc/samba/dc.conf --realm=EXAMPLE.TEST --domain=EXAMPLE --adminpass={PASSWORD} --host-name=dc1"
    (own / "log").write_text(output(*on(10), "samba-tool", *provision.split(), "--option=server services=-ntp_signd -dnsupdate -kcc -drepl", seconds=300))
    Path("/etc/samba/smb.conf").write_text("[global]\nworkgroup = EXAMPLE\nrealm = EXAMPLE.TEST\n")
    # The controller would forward questions to itself, and a key for TLS takes long to make.
    config = re.sub("dns forwarder.*", "tls enabled = no", Path("/etc/samba/dc.conf").read_text())
    Path("/etc/samba/dc.conf").write_text(f"{config}[share]\npath = {folder('peer')}\nread only = no\n")
    accounts = (f"user create alice {PASSWORD}", f"user create bob {PASSWORD}", "group add engineers", "group addmembers engineers alice")
    for command in (*accounts, "computer create nas", f"spn add cifs/{NAS} nas$", "spn add cifs/other.example.test bob"):
        tool(command)
    aes = "dn: CN=nas,CN=Computers,DC=example,DC=test\nchangetype: modify\nreplace: msDS-SupportedEncryptionTypes\nmsDS-SupportedEncryptionTypes: 24\n"
    assert "Modified 1" in output("ldbmodify", "-H", DATABASE, typed=aes)
    tool(f"spn add host/{NAS} nas$")
    tool("spn add ldap/dc1.example.test dc1$")
    tool("user setpassword nas$ --random-password")
    export(own / "keytab")
    start_controller(hides_winbind)
    return own / "keytab"


def start_controller(hides_winbind: bool = True) -> None:
    """The controller runs a winbind. If that is hidden, a member can run its own."""
    apart = ("unshare", "--mount", "sh", "-c", 'mount -t tmpfs none /run/samba && exec "$@"', "sh") if hides_winbind else ()
    # The folder of IPC$ is TMPDIR, which every user has to be able to enter.
    start(Path(os.environ["HOME"], "log"), *on(10), *apart, "env", "TMPDIR=/run/samba", "samba", "-s", "/etc/samba/dc.conf", "--interactive", "--model=single")


def signal_controller(number: signal.Signals) -> None:
    for process in ip("netns pids m10").split():
        with contextlib.suppress(ProcessLookupError):
            os.kill(int(process), number)


def directory(search: str, *attributes: str) -> str:
    """The entries that a filter finds in the controller's database."""
    return run("ldbsearch", "-H", DATABASE, search, *attributes)


@contextlib.contextmanager
def no_changes() -> Iterator[None]:
    """The controller reads its database meanwhile. A change waits, and is made afterwards."""
    hold = f"import ldb, sys; held = ldb.Ldb('tdb://{DATABASE}', options=['modules:']); held.transaction_start(); print(flush=True); sys.stdin.read(); held.transaction_cancel()"
    with subprocess.Popen(["/usr/bin/python3", "-c", hold], stdin=subprocess.PIPE, stdout=subprocess.PIPE) as holder:
        assert holder.stdout and holder.stdout.readline()
        yield


def is_changing() -> bool:
    """True if the controller waits for the lock of its database."""
    return any("->" in line and f":{Path(DATABASE).stat().st_ino} " in line for line in Path("/proc/locks").read_text().splitlines())


def member(domain: str = 'controllers = ["dc1.example.test"]', more: str = "") -> Cluster:
    """A cluster in the domain, not started yet. alice has a ticket. The domain's administrators are its own."""
    keytab, own = controller(), folder("map")
    kinit("alice")
    (own / "map").write_text(f"alice = {sid('alice')}\nS-1-5-32-544 = {sid('Domain Admins')}\n")
    return on_machines(f'{POOL}\n[smb.domain]\nkeytab = "{keytab}"\nsid_map = "{own}/map"\n{domain}', more)


def ticket() -> tuple[str, ...]:
    """The options with which Samba's clients use the ticket, and nothing else."""
    return ("-N", "--use-kerberos=required", f"--use-krb5-ccache={os.environ['KRB5CCNAME']}")


def smbclient(command: str, *options: str, share: str = f"{NAS}/share") -> str:
    return output("smbclient", f"//{share}", *ticket(), *options, "-c", command)
