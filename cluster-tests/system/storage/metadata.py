"""A file's attributes and streams come into a share with the file."""

import os

from harness.cluster import EXPORTED, UIDS, Cluster, put
from harness.host import equal, has
from harness.raw_nfs import Nfs, opaque, words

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
