"""NFS 4.2, ACLs and handles with Linux' client, beside an SMB client on another node."""

import os
import struct
from functools import partial

from harness.client import DENIED, OK, status
from harness.cluster import Cluster
from harness.guest import Linux, booted
from harness.host import each, equal, has
from harness.kinds import exporting

OPTIONS = "vers=4.2,actimeo=0,lookupcache=none"
READ_AND_WRITE_EAS = 0x18
MIB, ANN, BOB = 1 << 20, 1001, 1002


def use_4_2(cluster: Cluster, linux: Linux, permissions: str) -> None:
    def xattrs_are_those_of_smb() -> None:
        linux.run(f"touch {one}/x; chmod 666 {one}/x")
        for name, value in (("user.Colour", b"red"), ("user.colour", b"blue"), ("user.empty", b"")):
            linux.call(os.setxattr, one / "x", name, value)
        equal(sorted(name for name in linux.call(os.listxattr, other / "x") if name.startswith("user.")), ["user.Colour", "user.colour", "user.empty"])
        equal([linux.call(os.getxattr, other / "x", name) for name in ("user.Colour", "user.empty")], [b"red", b""])
        equal(linux.error(os.setxattr, other / "x", "user.empty", b"x", os.XATTR_CREATE), "EEXIST")
        equal(linux.error(os.setxattr, other / "x", "user.no", b"x", os.XATTR_REPLACE), "ENODATA")
        equal(linux.error(os.removexattr, other / "x", "user.no"), "ENODATA")
        linux.call(os.removexattr, one / "x", "user.colour")
        with smb.open("x", access=READ_AND_WRITE_EAS) as file:
            assert b"Colour\0red" in file.query(15) and b"empty" not in file.query(15)
            file.set(15, struct.pack("<IBBH", 0, 0, 3, 2) + b"smb\0hi")
        equal(linux.call(os.getxattr, one / "x", "user.smb"), b"hi")

    def holes_and_space() -> None:
        linux.run(f"fallocate -l 4M {one}/h")
        assert (host / "h").stat().st_size == 4 * MIB <= (host / "h").stat().st_blocks * 512
        linux.run(f"dd if=/dev/urandom of={one}/h bs=1M count=4 conv=notrunc,fsync; fallocate -p -o 1M -l 2M {other}/h")
        equal((host / "h").read_bytes()[MIB : 3 * MIB], bytes(2 * MIB))
        descriptor = linux.call(os.open, one / "h", os.O_RDONLY)
        equal([linux.call(os.lseek, descriptor, *place) for place in ((0, os.SEEK_HOLE), (MIB, os.SEEK_DATA))], [MIB, 3 * MIB])
        equal(linux.error(os.lseek, descriptor, 4 * MIB, os.SEEK_DATA), "ENXIO")
        has(linux.fails(f"fallocate -l 8T {one}/huge"), "No space left")

    def the_server_copies() -> None:
        (host / "source").write_bytes(data := os.urandom(20 * MIB + 5))
        linux.run(f"cp {one}/source {one}/copy")
        assert (host / "copy").read_bytes() == data
        # The counters of this mount: requests, and then other numbers.
        counts = linux.run(f"sed -n '\\|mounted on {one} |,/ COPY:/p' /proc/self/mountstats | awk '/ (READ|COPY):/ {{ print $2 }}'").split()
        assert int(counts[0]) < 5 and int(counts[1]) > 0, counts

    def an_acl_binds_both_protocols() -> None:
        linux.run(f"mkdir {one}/d; echo text > {one}/d/f; chmod 644 {one}/d/f")
        has(linux.run(f"nfs4_getfacl {other}/d/f"), "A::OWNER@:", "A::EVERYONE@:r")
        equal(status(smb.open, r"d\f", 1, 0, 1), OK)
        linux.run(f"nfs4_setfacl -a D::ann:r {one}/d/f")
        has(linux.run(f"nfs4_getfacl {other}/d/f"), f"D::{ANN}:r")
        equal(status(smb.open, r"d\f", 1, 0, 1), DENIED)
        linux.fails(f"cat {other}/d/f", uid=ANN)
        equal(linux.run(f"cat {other}/d/f", uid=BOB), "text")
        linux.fails(f"nfs4_setfacl -s A::EVERYONE@:rwaxtcC {other}/d/f", uid=BOB)
        linux.fails(f"nfs4_setfacl -a A::nobody-has-this-name:r {one}/d/f")
        linux.run(f"nfs4_setfacl -s A:fd:OWNER@:rwaDdxtTnNcCoy,A:fd:{BOB}:rxtncy {one}/d; echo new > {one}/d/g")
        equal(linux.run(f"cat {other}/d/g", uid=BOB), "new")
        linux.fails(f"cat {other}/d/g", uid=ANN)
        with smb.open("of-smb", 2) as file:
            file.set_access_list(1)
        has(linux.run(f"nfs4_getfacl {one}/of-smb"), "EVERYONE@", "S-1-5-21-7-8-9-0")

    def inodes_are_counted() -> None:
        equal(linux.call(os.statvfs, one).f_files, os.statvfs(host).f_files)

    host = cluster.export(permissions, f"permissions={permissions}")
    host.chmod(0o777)
    one, other = (linux.mount(f"10.0.0.{node}:/{permissions}", OPTIONS) for node in (1, 2))
    smb = cluster.connect(3, permissions, "ann")
    each(xattrs_are_those_of_smb, holes_and_space, the_server_copies, an_acl_binds_both_protocols, inodes_are_counted)


def use_handles(cluster: Cluster, linux: Linux) -> None:
    def a_private_link_locks_nobody_out() -> None:
        linux.run(f"cd {one}; mkdir -m 700 private; echo text > shared; ln shared private/link", uid=ANN)
        descriptor = linux.call(os.open, one / "private/link", os.O_RDONLY)
        equal([linux.run(f"cat {point}/shared", uid=BOB) for point in (one, other)], ["text"] * 2)
        linux.fails(f"cat {other}/private/link", uid=BOB)
        linux.call(os.close, descriptor)

    def a_bind_mount_works_below_a_closed_folder() -> None:
        linux.run(f"mkdir -m 700 {one}/volumes; mkdir -m 777 {one}/volumes/pod /run/pod; mount --bind {one}/volumes/pod /run/pod")
        equal(linux.run("cd /run/pod; echo data > file; mv file moved; cat moved; rm moved", uid=BOB), "data")

    def a_folder_without_x_shows_only_names() -> None:
        linux.run(f"mkdir {one}/r; echo text > {one}/r/name; chmod 744 {one}/r")
        equal(linux.run(f"cd {other}; echo r/*", uid=BOB), "r/name")
        linux.fails(f"cat {other}/r/name", uid=BOB)

    def vetoed_files_go_with_their_folder() -> None:
        (host / "v").mkdir()
        (host / "v/Thumbs.db").touch()
        cluster.do("share", "set", "handles", "veto=Thumbs.db")
        equal(linux.error(os.rmdir, one / "v"), "ENOTEMPTY")
        cluster.do("share", "set", "handles", "delete_vetoed=true")
        equal((linux.error(os.rmdir, one / "v"), (host / "v").exists()), ("", False))

    def two_users_of_one_client_get_their_own_listings() -> None:
        cluster.do("share", "set", "handles", "hide_unreadable=true")
        cached = linux.mount("10.0.0.3:/handles", "vers=4.2")
        linux.run(f"mkdir {one}/both; cd {one}/both; touch mine all; chmod 600 mine", uid=ANN)
        equal([linux.run(f"ls {cached}/both", uid=uid).split() for uid in (ANN, BOB, ANN)], [["all", "mine"], ["all"], ["all", "mine"]])

    host = cluster.export("handles", "permissions=unix")
    host.chmod(0o777)
    one, other = (linux.mount(f"10.0.0.{node}:/handles", OPTIONS) for node in (1, 2))
    of_folders = (a_folder_without_x_shows_only_names, vetoed_files_go_with_their_folder, two_users_of_one_client_get_their_own_listings)
    each(a_private_link_locks_nobody_out, a_bind_mount_works_below_a_closed_folder, *of_folders)


def check_features() -> None:
    with exporting() as cluster, booted() as linux:
        cluster.do("user", "add", "ann", f"uid={ANN}", f"gid={ANN}")
        each(*(partial(use_4_2, cluster, linux, permissions) for permissions in ("unix", "windows")), partial(use_handles, cluster, linux))
