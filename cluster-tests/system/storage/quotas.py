"""Disk quotas of users and projects on ext4. The node runs in a guest, because a host's kernel may lack quotas."""

import os
import re
from pathlib import Path

from harness.cluster import AS_ROOT
from harness.guest import booted
from harness.host import PATIENCE, each, equal, folder, has, run
from harness.machines import bridge

MIB = 1 << 20
# The capabilities with the drop-in for quotas.
NODE = " ".join(AS_ROOT) + ",+setuid,+setgid"
SET_UP = """
modprobe -qa -d /run loop quota_v2 ext4; mount -t tmpfs none /srv; mkdir /srv/q; cp {disk} /run/disk
mount -o loop,usrquota,prjquota /run/disk /srv/q; cd /srv/q; mkdir small; chmod 777 . small
setquota -u 1001 4096 4096 0 0 /srv/q; chattr +P -p 7 small; setquota -P 7 2048 2048 0 0 /srv/q
head -c 8M /dev/urandom > /run/big; head -c 1500K /run/big > /run/part
{program} init --cluster nas --listen 127.0.0.1 --config /run/n.toml --state /run/n
sed -i '1i segment = "4MiB"' /run/n.toml; printf '[nfs]\\nlisten = "127.0.0.1:2049"\\n' >> /run/n.toml
{node} {program} serve --config /run/n.toml > /run/host/log 2>&1 &
export TENURE_CONFIG=/run/n.toml
until {program} share list; do sleep 0.5; done
echo secret | {program} user add alice uid=1001 gid=1001; echo secret | {program} user add bob uid=1002 gid=1002
{program} share add q --path /srv/q permissions=unix nfs=127.0.0.0/8
"""


def check_quotas_hold_and_show() -> None:
    def smb(user: str, command: str) -> str:
        return linux.run(f"cd /run; smbclient //127.0.0.1/q -s /dev/null -U {user}%secret -c '{command}' || true")

    def free(user: str, place: str = "/") -> int:
        [(size, blocks)] = re.findall(r"blocks of size (\d+)\. (\d+) blocks available", smb(user, f"cd {place}; ls"))
        return int(size) * int(blocks)

    def streams_count_for_their_user() -> None:
        assert 3 * MIB < free("alice") <= 4 * MIB < 40 * MIB < free("bob")
        smb("alice", "put part f; put part f:s")
        assert free("alice") < 1.2 * MIB
        has(smb("alice", "put part f:more"), "NT_STATUS_DISK_FULL")
        smb("alice", "del f")
        assert free("alice") > 3 * MIB

    def a_project_limits_its_folder() -> None:
        assert 1.5 * MIB < free("bob", "small") <= 2 * MIB
        smb("bob", "cd small; put n.toml f; put part f:s")
        assert free("bob", "small") < 0.6 * MIB
        has(smb("bob", "cd small; put part f:more"), "NT_STATUS_DISK_FULL")
        has(smb("bob", "cd small; put part g"), "NT_STATUS_DISK_FULL")

    def nfs_names_the_quota() -> None:
        point = linux.mount("127.0.0.1:/q")
        has(linux.fails(f"dd if=/run/big of={point}/big bs=1M conv=fsync", uid=1001), "Disk quota exceeded")

    def a_size_is_only_shown() -> None:
        has(linux.run(f"TENURE_CONFIG=/run/n.toml {program} share set q size=1M"), "only shown")
        equal(free("bob") <= MIB, True)

    program, disk = Path(os.environ["TENURE_BINARY"]), folder("disk") / "image"
    run("mkfs.ext4", "-q", "-I", "256", "-O", "quota,project", disk, "100M")
    bridge()
    with booted() as linux:
        # Each start of the unoptimised program takes several seconds in the guest.
        linux.run(SET_UP.format(disk=disk, program=program, node=NODE), seconds=5 * PATIENCE)
        each(streams_count_for_their_user, a_project_limits_its_folder, nfs_names_the_quota, a_size_is_only_shown)
