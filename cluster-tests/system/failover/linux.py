"""Linux' own SMB client, and the unit's drop-ins under systemd."""

import errno
import os
import time
from contextlib import AbstractContextManager
from pathlib import Path

from harness import writer
from harness.client import CREATE
from harness.cluster import Cluster
from harness.domain_controller import NAS, PASSWORD, controller, kinit, member
from harness.guest import guest
from harness.host import equal, has, until
from harness.kinds import on_machines
from harness.machines import ROOT, V4, holders
from harness.options import OPTIONS

from failover.pool import BARS, connected

ALONE = "it times failovers"
# Linux 6.12 can fail a read with these errors during a failover (docs/clients.md).
READ_ERRORS = (errno.EAGAIN, errno.EHOSTDOWN, errno.ECONNABORTED)
CLIENT = f"""
mkdir /run/m
mount -t cifs //{V4}/share /run/m -o user=alice,pass=secret,vers=3.1.1,persistenthandles,hard
cd /run
going() {{ ! ls /run/host | grep -qx stop; }}
(n=0; while going; do printf '%04096d' $((n++)); sleep 0.02; done | dd of=m/dd bs=4096 iflag=fullblock oflag=direct; echo "dd: $?") &
# fio ends at any error of a write, and at an error of a read that is not in READ_ERRORS.
fio --name=v --filename=m/fio --size=1m --rw=randwrite --direct=1 --fallocate=none --thinktime=5ms --thread \\
    --time_based --runtime=1h --verify=crc32c --verify_backlog=32 --verify_fatal=1 --ignore_error={":".join(map(str, READ_ERRORS))} &
while going; do sleep 1; done
kill -INT $! && echo "fio has run to the end"
wait
dmesg | grep CIFS
echo ended
sleep infinity
"""

KERBEROS = """
cp -a /etc /run/etc && cp {krb5} /run/etc/krb5.conf && mount --bind /run/etc /etc
mount -t tmpfs none /tmp
echo '{password}' | kinit alice
for protection in sign seal; do
    mkdir /run/m && mount -t cifs //{name}/share /run/m -o sec=krb5,$protection && touch /run/m/$protection && umount /run/m && rmdir /run/m
done
dmesg | grep CIFS
echo ended
sleep infinity
"""

# Installs the package's unit and a node with one share.
INSTALL = """
cp -a /etc /run/etc && mount --bind /run/etc /etc
mount -t tmpfs none /var && mkdir -p /var/tmp /var/lib /var/share /etc/tenure /run/units/tenure.service.d
systemd-sysusers {package}/tenure.sysusers
cp {program} /var/tenure
cp {own}/users /etc/tenure
echo 'cluster = "one"
node = "n1"
listen = "127.0.0.1:7101"
data = "/var/lib/tenure"
members = {{ n1 = "127.0.0.1:7101" }}
smb = {{ listen = "0.0.0.0:445", users = "/etc/tenure/users", addresses = ["{address}/24 on vec0"] }}
share = [{{ id = 1, name = "share", path = "/var/share", permissions = "{permissions}" }}]' >/etc/tenure/tenure.toml
chown tenure /var/share /etc/tenure/users
cd /run/units
sed s,/usr/bin/tenure,/var/tenure, {package}/tenure.service >tenure.service
cp {package}/*.conf /run && rm /run/devices.conf
printf '%s\\n' [Unit] DefaultDependencies=no [Service] StandardOutput=append:/run/log ReadWritePaths=/var/share \\
    {{AmbientCapabilities,CapabilityBoundingSet}}=CAP_NET_BIND_SERVICE >tenure.service.d/shares.conf
mount -t tmpfs none /tmp
(
{steps}
    cat /run/log
    echo ended
) &
SYSTEMD_UNIT_PATH=/run/units SYSTEMD_GENERATOR_PATH=/run/none exec /lib/systemd/systemd --unit=tenure.service
"""

POOL = f"""
    until grep -s 'needs CAP_NET_ADMIN' /run/log; do sleep 0.2; done
    cp /run/addresses.conf tenure.service.d
    systemctl daemon-reload && systemctl restart tenure
    until [ -s /var/share/kill ]; do sleep 0.2; done
    node=$(systemctl show --property MainPID --value tenure)
    grep -E 'CapEff|Seccomp:' /proc/$node/status
    kill -KILL $node
    sleep 1
    echo "left after the kill: [$(ip -o addr show to {V4})]"
"""

# The node has run as the user tenure before it gets the drop-in, as on docs/from-samba.md.
UNIX_PERMISSIONS = """
    until grep -s 'node privileges unix' /run/log; do sleep 0.2; done
    echo alice:x:61001:61001::/:/bin/false >>/etc/passwd
    install -d -m 2770 -o 61001 -g 62001 /var/share/team
    chmod 755 /var/share
    cp /run/*.conf tenure.service.d
    systemctl daemon-reload && systemctl restart tenure
    until [ -s /var/share/team/made/file ]; do sleep 0.2; done
    grep CapEff /proc/$(systemctl show --property MainPID --value tenure)/status
    stat --format '%n %u %g %a' /var/share/team/made{,/file}
"""

# The mount names no domain, and the guest's node has no user bob.
JOIN = f"""
    printf 'nameserver 10.0.0.10\\n' >/etc/resolv.conf
    until /var/tenure share list &>/dev/null; do sleep 0.2; done
    echo '{PASSWORD}' | /var/tenure domain join example.test --user Administrator --name guest
    mkdir /run/m && mount -t cifs //127.0.0.1/share /run/m -o 'user=bob,pass={PASSWORD}' && touch /run/m/first
    /var/tenure domain change-password
    /var/tenure idmap lookup 'EXAMPLE\\engineers'
    echo "the node is $(stat --format %U /proc/$(systemctl show --property MainPID --value tenure)), and has $(ls /var/share)"
"""


def under_systemd(number: int, files: Cluster, permissions: str, steps: str) -> AbstractContextManager[Path]:
    script = INSTALL.format(package=ROOT / "node/package", program=files.program, own=files.own, address=V4, permissions=permissions, steps=steps)
    return guest(number, script)


def check_dd_and_fio_go_on() -> None:
    def size() -> int:
        return (cluster.share / "dd").stat().st_size if (cluster.share / "dd").exists() else 0

    def goes_on(blocks: int) -> None:
        before = size()
        until("dd writes", lambda: size() >= before + blocks * 4096)

    with on_machines() as cluster:
        cluster.settle()
        with guest(110, CLIENT) as own:
            until("fio has begun", (cluster.share / "fio").exists)
            for fault in BARS:
                times = []
                for _ in range(OPTIONS.rounds):
                    goes_on(30)
                    (node,), begun = holders(V4), time.monotonic()
                    with cluster.fault(fault, node):
                        until("the address has moved", lambda: set(holders(V4)) - {node})  # noqa: B023 - `until` returns within this turn
                        goes_on(1)
                        times.append(time.monotonic() - begun)
                writer.summary(fault, times)
            (own / "stop").touch()
            until("the programs have ended", lambda: "\nended" in (own / "output").read_text())
        output = (own / "output").read_text()
        assert all(words in output for words in ("dd: 0", "fio has run to the end")), output
        assert any(f"err={error:2}" in output for error in (0, *READ_ERRORS)), output
        equal((cluster.share / "dd").read_bytes(), b"".join(b"%04096d" % number for number in range(size() // 4096)))


def check_a_mount_with_kerberos() -> None:
    with member() as cluster:
        cluster.settle()
        with guest(112, KERBEROS.format(krb5=os.environ["KRB5_CONFIG"], password=PASSWORD, name=NAS)) as own:
            until("the guest has ended", lambda: "ended" in (own / "output").read_text())
        assert sorted(file.name for file in cluster.share.glob("s*")) == ["seal", "sign"], (own / "output").read_text()


def check_the_drop_in_under_systemd() -> None:
    with on_machines() as files, under_systemd(111, files, "windows", POOL) as own:
        until("the node says what it lacks", lambda: "needs CAP_NET_ADMIN" in (own / "output").read_text())
        connected(V4).open("kill", CREATE).write(b"now")
        until("the node was killed", lambda: "\nended" in (own / "output").read_text())
        output = (own / "output").read_text()
        # CAP_NET_BIND_SERVICE, CAP_NET_ADMIN and CAP_NET_RAW, under the unit's filter of system calls.
        assert all(words in output for words in ("0000000000003400", "Seccomp:\t2", "left after the kill: []")), output
        assert "could not announce" not in output, output


def check_unix_permissions_under_systemd() -> None:
    with on_machines() as files, under_systemd(113, files, "unix", UNIX_PERMISSIONS) as own:
        until("the node says what it lacks", lambda: "node privileges unix" in (own / "output").read_text())
        client = connected(V4)
        client.mkdir("team\\made")
        client.put("team\\made\\file", b"new")
        until("the guest has ended", lambda: "\nended" in (own / "output").read_text())
        # The four capabilities for files, the two for ids, and the three for the network.
        has((own / "output").read_text(), "00000000000034db", "made 61001 62001 2755", "file 61001 62001 744")


def check_a_join_and_a_default_mount_under_systemd() -> None:
    controller()
    kinit("alice")
    with on_machines() as files, under_systemd(114, files, "windows", JOIN) as own:
        until("the guest has ended", lambda: "\nended" in (own / "output").read_text(), 180)
        has((own / "output").read_text(), "has joined", "have the new password", r"EXAMPLE\engineers  EXAMPLE\engineers", "the node is tenure, and has first")
