"""A file's attributes and streams come into a share with the file."""

import os

from harness.cluster import AS_USER, EXPORTED, NODE_UID, UIDS, Cluster, put
from harness.host import equal, folder, has, run
from harness.raw_nfs import Nfs, opaque, words
from harness.raw_smb import Smb

GETXATTR, SETXATTR, REMOVEXATTR = 72, 73, 75


def check_clients_use_the_attributes_of_the_host() -> None:
    def on_host() -> dict[str, bytes]:
        return {name: os.getxattr(file, name) for name in os.listxattr(file) if not name.startswith("user.tenure.")}

    with Cluster() as cluster:
        cluster.form()
        put(file := cluster.root / "data/file")
        for name in ("colour", "origin", "gone", "SAMBA_PAI"):
            os.setxattr(file, f"user.{name}", b"old")
        cluster.open_share("data", EXPORTED)
        nfs = Nfs(UIDS["alice"])
        equal(nfs.on("data/file", GETXATTR, opaque("colour")).opaque(), b"old")
        has(listed := cluster.smbclient("data", "geteas file"), "colour", "origin")
        assert "tenure" not in listed and "SAMBA" not in listed, listed
        cluster.smbclient("data", "setea file COLOUR smb; setea file SAMBA_PAI smb; setea file added smb")
        nfs.on("data/file", SETXATTR, words(2), opaque("origin"), opaque("nfs"))
        nfs.on("data/file", REMOVEXATTR, opaque("gone"))
        equal(on_host(), {"user.colour": b"smb", "user.origin": b"nfs", "user.SAMBA_PAI": b"old"})

        cluster.do("convert", "samba")
        nfs.on("data/file", REMOVEXATTR, opaque("origin"))
        listed = cluster.smbclient("data", "geteas file")
        equal([listed.count(name) for name in ("colour", "added", "origin", "gone")], [1, 1, 0, 0])


def check_a_command_restores_the_streams_of_single_files() -> None:
    with Cluster(user=AS_USER) as cluster:
        cluster.form()
        (top := cluster.root / "data").mkdir()
        os.chown(top, NODE_UID, NODE_UID)
        cluster.open_share("data")
        smb, old, archive = Smb("alice", "data"), folder("old"), folder("backup") / "tar"
        smb.make_folder("plans")
        streams = ("plans:tags", "plans/lost:tags", "plans/kept:tags")
        for stream in streams:
            smb.put(stream, stream.encode())
        run("tar", "--xattrs", "-C", top, "-cf", archive, ".")
        cluster.smbclient("data", "del plans/lost")
        for stream in ("plans/kept:tags", "plans/kept:newer", "plans/newer"):
            smb.put(stream)

        old.chmod(0o700)
        run("tar", "--xattrs", "-C", old, "-xf", archive, "./plans")
        run("cp", "-a", old / "plans/lost", top / "plans")
        one = ("file", "restore-streams", top / "plans/lost", "--from", old / "plans/lost")
        cluster.fails(".tenure/streams", *one)
        run("tar", "--xattrs", "-C", old, "-xf", archive, "./.tenure/streams")
        has(cluster.do(*one), "1 stream of 1 file")
        equal(smb.get("plans/lost:tags"), b"plans/lost:tags")
        equal((top / "plans/lost").stat().st_mtime, (old / "plans/lost").stat().st_mtime)
        has(cluster.do("file", "restore-streams", top, "--from", old), "3 streams of 3 files")
        equal([smb.get(stream).decode() for stream in (*streams, "plans/kept:newer")], [*streams, "new"])
        smb.put("plans/lost:tags")
        cluster.fails("in no share", "file", "restore-streams", old, "--from", old)
