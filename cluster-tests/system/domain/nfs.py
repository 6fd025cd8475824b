"""Linux' NFS client with Kerberos and rpc.gssd: the three levels, real users, homes and a kill.

The steps besides the levels and the kill run from `--rounds 2` on.
"""

import os
import re
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path

from harness import guest_calls
from harness.cluster import NETWORK, Cluster
from harness.domain_controller import NAS, PASSWORD, controller, kinit, sid, tool
from harness.guest import Linux, booted
from harness.host import each, equal, folder, output, until
from harness.kinds import exporting
from harness.machines import V4, holders
from harness.options import OPTIONS
from nfs.delegations import requests

from domain.member import JOIN

# This name leads to a node that does not have the pool's address.
SECOND = "second.example.test"
LEVELS = ("krb5", "krb5i", "krb5p")
FIRST_ID = 100000
# Each round adds one to a counter under a lock. A waiter loses its place in a failover, and Linux
# would ask again only after 30 s. The timer shortens that.
COUNT = """import fcntl, os, signal, sys
signal.signal(signal.SIGALRM, lambda *_: None)
signal.setitimer(signal.ITIMER_REAL, 2, 2)
file, rounds = os.open(sys.argv[1], os.O_RDWR), 0
while not os.path.exists("/run/stop"):
    fcntl.lockf(file, fcntl.LOCK_EX)
    os.pwrite(file, b"%8d" % (int(os.pread(file, 8, 0)) + 1), 0)
    os.fsync(file)
    fcntl.lockf(file, fcntl.LOCK_UN)
    rounds += 1
# Python drops the handler while it exits, and the signal would then kill it.
signal.setitimer(signal.ITIMER_REAL, 0)
print(rounds)
"""


def number(account: str) -> int:
    return FIRST_ID + int(sid(account).rpartition("-")[2])


def make_workstation(linux: Linux) -> None:
    """Gives the guest a computer account, the names of the domain's users, and their tickets."""
    own = folder("workstation")
    for command in ("computer create guest", "user setpassword guest$ --random-password", f"domain exportkeytab {own}/keytab --principal=GUEST$"):
        tool(command)
    (own / "passwd").write_text("root:x:0:0::/:\n" + "".join(f"{user}:x:{number(user)}:{number(user)}::/:\n" for user in ("alice", "bob")))
    (own / "group").write_text(f"root:x:0:\nengineers:x:{number('engineers')}:\n")
    (own / "idmapd.conf").write_text("[General]\nDomain = example.test\n")
    (own / "count.py").write_text(COUNT)
    linux.run(f"""
        modprobe -qa -d /run cts cbc sha1 rpcsec_gss_krb5 || true
        mkdir -m 1777 /run/tickets /run/pipes
        mount -t rpc_pipefs none /run/pipes
        cp {own}/* {os.environ["KRB5_CONFIG"]} /run
        for name in passwd group idmapd.conf; do mount --bind /run/$name /etc/$name; done
        KRB5_CONFIG=/run/krb5.conf rpc.gssd -fvv -k /run/keytab -p /run/pipes -d /run/tickets >/run/host/gssd 2>&1 &
        until ls -l /proc/$!/fd | grep -q /run/pipes/gssd/; do sleep 0.1; done""")
    for user in ("alice", "bob"):
        kinit(user, "-c", f"FILE:{own}/{user}")
        linux.run(f"install -m 600 -o {user} {own}/{user} /run/tickets/krb5cc_{number(user)}")


@dataclass
class Steps:
    cluster: Cluster
    linux: Linux
    alice: int
    bob: int

    def share(self, name: str, *keys: str) -> Path:
        host = self.cluster.add_share(name, NETWORK, "permissions=unix", *keys)
        host.chmod(0o777)
        return host

    def level_of(self, point: Path) -> str:
        return str(re.findall(r"sec=(\w+)", self.linux.run(f"grep ' {point} ' /proc/mounts"))[0])

    def each_level_carries_data_as_the_real_user(self) -> None:
        host, linux = self.share("any"), self.linux
        linux.run("head -c 200001 /dev/urandom >/run/data")
        for level in LEVELS:
            point = linux.mount(f"{NAS}:/any", f"sec={level},nconnect=2")
            linux.run(f"umask 077; cp /run/data {point}/{level}; dd if={point}/{level} iflag=direct bs=1M status=none | cmp - /run/data", self.alice)
            equal((self.level_of(point), (host / level).stat().st_uid, (host / level).stat().st_size), (level, self.alice, 200001))
            for other in (self.bob, 0):
                assert "Permission denied" in linux.fails(f"cat {point}/{level}", other)
        linux.fails(f"ls {point}", 61001)
        equal(self.level_of(linux.mount(f"{NAS}:/any", "vers=4.2")), "sys")

    def a_share_demands_a_level_and_its_lists_bind(self) -> None:
        host, linux = self.share("team", "nfs_security=krb5p", "encrypt=true", r"allow=EXAMPLE\engineers", "audit=true"), self.linux
        for weaker in ("sys", "krb5i"):
            linux.cannot_mount(f"{NAS}:/team", f"vers=4.2,sec={weaker}")
        point = linux.mount(f"{NAS}:/team", "vers=4.2")
        equal(self.level_of(point), "krb5p")
        linux.run(f"umask 0; cp /run/data {point}/plan; chmod 666 {point}/plan", self.alice)
        until("the machine has closed the user's file", lambda: set(re.findall(r'"opens": *(\d+)', self.cluster.do("session", "list", "-o", "json"))) == {"0"})
        linux.fails(f"cat {point}/plan", self.bob)
        self.cluster.do("share", "set", "team", r"read=EXAMPLE\bob")
        until("bob may read", lambda: linux.call(guest_calls.shell, f"cmp /run/data {linux.mount(f'{NAS}:/team', 'nosharecache')}/plan", self.bob)[0] == 0)
        linux.fails(f"touch {point}/of-bob", self.bob)
        self.cluster.do("share", "set", "team", r"deny=EXAMPLE\alice")
        linux.fails(f"touch {point}/of-alice", self.alice)
        equal([path.name for path in host.glob("of-*")], [])
        until("the audit log names alice", lambda: re.search(r"share_audit.*create.*EXAMPLE\\+alice.*plan", self.cluster.logs()))
        assert r"EXAMPLE\alice,EXAMPLE\bob" in self.cluster.do("session", "list")

    def owners_are_set_by_name(self) -> None:
        host = self.share("owned", "nfs_security=krb5i", r"admins=EXAMPLE\guest$")
        point = self.linux.mount(f"{NAS}:/owned")
        self.linux.run(f"touch {point}/file; chgrp engineers {point}/file; nfs4_setfacl -a A::bob@example.test:R {point}/file", self.alice)
        equal(self.linux.run(f"chown bob {point}/file; stat -c %U:%G {point}/file"), "bob:engineers")
        equal(((host / "file").stat().st_uid, (host / "file").stat().st_gid), (self.bob, number("engineers")))
        assert re.search(rf"user:{self.bob}: \d+", self.linux.run("cat /proc/keys")), "Linux has sent no name"

    def each_user_reaches_only_the_own_home(self) -> None:
        (host := self.cluster.root / "homes").mkdir()
        host.chmod(0o777)
        self.cluster.do("share", "add", "homes", "--path", host / "%U", NETWORK, "nfs_security=krb5i", "permissions=unix", "make_folders=true")
        point, linux = self.linux.mount(f"{NAS}:/homes"), self.linux
        linux.run(f"cd {point}/alice; mkdir notes; echo mine >draft; mv draft notes/diary; chmod -R a+rwx .", self.alice)
        equal(linux.run(f"touch {point}/bob/own; ls {point}", self.bob).split(), ["alice", "bob"])
        for command in ("cat alice/notes/diary", "ls alice", "touch alice/new", "mkdir carol", "mv bob/own .", "mv bob/own alice", "mv alice bob", "rmdir alice"):
            linux.fails(f"cd {point}; {command}", self.bob)
        equal(linux.run(f"cat {linux.mount(f'{SECOND}:/homes/alice')}/notes/diary", self.alice), "mine")

    def a_higher_level_binds_a_mounted_client(self) -> None:
        host, linux = self.share("raised", "nfs_delegations=false"), self.linux
        descriptor = linux.call(os.open, linux.mount(f"{NAS}:/raised", "sec=sys") / "file", os.O_RDWR | os.O_CREAT)
        linux.call(guest_calls.lock, descriptor)
        self.cluster.do("share", "set", "raised", "nfs_security=krb5")
        assert linux.error(guest_calls.write, descriptor, b"late")
        linux.error(os.close, descriptor)
        equal((host / "file").read_bytes(), b"")
        linux.run(f"flock -sn {linux.mount(f'{SECOND}:/raised')}/file true", self.alice)

    def a_waiter_is_called_back(self) -> None:
        (self.share("turns", "nfs_security=krb5i", r"admins=EXAMPLE\guest$") / "file").touch()
        linux, (point, other) = self.linux, (self.linux.mount(f"{name}:/turns") for name in (NAS, SECOND))
        descriptor = linux.call(os.open, other / "file", os.O_RDWR)
        linux.call(guest_calls.lock, descriptor)
        with ThreadPoolExecutor() as threads:
            waiting = threads.submit(linux.run, f"flock -s {point}/file true", self.alice)
            until("the node has refused the lock", lambda: requests(linux, point, "LOCK"))
            linux.call(os.close, descriptor)
            # Linux would ask again after 30 s.
            waiting.result(15)

    def a_lock_outlasts_the_ticket_of_its_user(self) -> None:
        (file := self.share("ending", "nfs_security=krb5i") / "file").touch()
        file.chmod(0o666)
        linux, (point, other) = self.linux, (self.linux.mount(f"{name}:/ending") for name in (NAS, SECOND))
        tool(f"user create carol {PASSWORD}")
        carol, tickets = number("carol"), folder("tickets") / "carol"
        # Samba issues no service ticket in the last two minutes of a user's ticket.
        kinit("carol", "-l", "140s", "-c", f"FILE:{tickets}")
        linux.run(f"echo carol:x:{carol}:{carol}::/: >>/etc/passwd; install -m 600 -o {carol} {tickets} /run/tickets/krb5cc_{carol}")
        linux.run(f"exec 3<>{point}/file; flock 3; sleep 600 >/dev/null 2>&1 </dev/null &", carol)
        until("the ticket has ended", lambda: "ended" in output("sh", "-c", f"sleep 2; klist -s {tickets} || echo ended"), 300)
        equal(linux.fails(f"exec 3<>{other}/file; flock -n 3", self.bob), "")
        linux.run(f"pkill -u {carol} sleep")

    def locks_and_delegations_outlive_their_node(self) -> None:
        def until_counted() -> None:
            before = requests(linux, point, "LOCKU")
            until("the client of the pool's address counts", lambda: requests(linux, point, "LOCKU") > before + 5 or counting[0].done())

        host, linux = self.share("race", "nfs_security=krb5p", r"allow=EXAMPLE\alice,EXAMPLE\bob"), self.linux
        for name, text in (("counter", "0"), ("cached", "old"), ("locked", "")):
            (host / name).write_text(text)
            (host / name).chmod(0o666)
        point, other = (linux.mount(f"{name}:/race", "actimeo=3600") for name in (NAS, SECOND))
        hold = f"exec 3<>{point}/locked 4<{point}/cached; flock 3; touch /run/tickets/held; until [ -e /run/stop ]; do sleep 0.2; done; echo kept >&3"
        with ThreadPoolExecutor() as threads:
            try:
                holding = threads.submit(linux.run, hold, self.alice, 120)
                until("alice has the lock", lambda: linux.call(Path("/run/tickets/held").exists))
                linux.fails(f"exec 3<>{other}/locked; flock -n 3", self.bob)
                counting = [threads.submit(linux.run, f"python3 /run/count.py {at}/counter", user, 120) for at, user in ((point, self.alice), (other, self.bob))]
                until_counted()
                (node,) = holders(V4)
                with self.cluster.fault("kill", node):
                    until("the address has moved", lambda: set(holders(V4)) - {node})
                    until_counted()
                    equal(linux.fails(f"exec 3<>{other}/locked; flock -n 3", self.bob), "")
                    equal(linux.run(f"cat {point}/cached", self.alice), "old")
                    linux.run(f"echo new >{other}/cached", self.bob)
                    equal(linux.run(f"cat {point}/cached", self.alice), "new")
            finally:
                linux.run("touch /run/stop")
            holding.result()
            equal(sum(int(rounds.result()) for rounds in counting), int((host / "counter").read_text()))
        equal(linux.run(f"exec 3<>{other}/locked; flock -w 10 3; cat <&3", self.bob), "kept")


def check_a_workstation_of_the_domain() -> None:
    controller(hides_winbind=True)
    kinit("alice")
    tool("computer delete nas")
    with exporting(f'addresses = ["{V4}/24 on eth0"]', lease=90) as cluster:
        cluster.do(*JOIN, "--host", SECOND, text=PASSWORD)
        cluster.do("idmap", "set", f"schemes=EXAMPLE rid {FIRST_ID}-999999")
        Path("/etc/hosts").write_text(f"{Path('/etc/hosts').read_text()}10.0.0.{holders(V4)[0] % 3 + 1} {SECOND}\n10.0.0.120 guest.example.test guest\n")
        with booted() as linux:
            make_workstation(linux)
            steps = Steps(cluster, linux, number("alice"), number("bob"))
            further = (
                steps.a_share_demands_a_level_and_its_lists_bind,
                steps.owners_are_set_by_name,
                steps.each_user_reaches_only_the_own_home,
                steps.a_higher_level_binds_a_mounted_client,
                steps.a_waiter_is_called_back,
                steps.a_lock_outlasts_the_ticket_of_its_user,
            )
            each(steps.each_level_carries_data_as_the_real_user, *(further if OPTIONS.rounds > 1 else ()), steps.locks_and_delegations_outlive_their_node)
