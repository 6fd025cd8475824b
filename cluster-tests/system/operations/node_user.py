"""Nodes with and without root serve one share, as they do while their privileges change."""

import os

from harness.cluster import AS_ROOT, AS_USER, EXPORTED, NODE_UID, UIDS, Cluster, put
from harness.host import equal, run, until
from harness.raw_nfs import Nfs
from harness.raw_smb import Smb


def check_a_node_without_root_serves_what_root_has_made() -> None:
    def restart_as(node: int, user: tuple[str, ...]) -> None:
        cluster.stop(node)
        cluster.user = user
        cluster.settle(node)

    def work(node: int, folder: str) -> None:
        client = Smb("alice", "data", cluster.host(node))
        client.make_folder(folder)
        for name in ("file", "file:note", "deleted"):
            client.put(f"{folder}/{name}", name.encode())
        equal(client.change_name(f"{folder}/deleted"), "OK")
        Nfs(UIDS["alice"], cluster.host(node)).make_folder(f"data/{folder}", "by-nfs")

    with Cluster(user=AS_USER) as cluster:
        top = put(cluster.root / "data", None, 0o755)
        os.chown(top, NODE_UID, NODE_UID)
        cluster.form(3)
        cluster.do("server", "set", f"node_uid={NODE_UID}")
        cluster.open_share("data", "recycle=30d", EXPORTED)
        work(2, "before")
        restart_as(1, AS_ROOT)
        work(1, "by-root")

        other = Smb("alice", "data", cluster.host(2))
        equal([other.get(name) for name in ("by-root/file", "by-root/file:note", ".recycle/alice/by-root/deleted")], [b"file", b"file:note", b"deleted"])
        other.put("by-root/file:more", b"more")
        other.put("by-root/by-nfs/new")
        equal(other.change_name("by-root/file"), "OK")
        until("another node reads root's events", lambda: cluster.json("audit", "data/by-root/deleted", "--action", "delete", on=2)["events"])
        equal(run("find", top, "-uid", "0", "-not", "-type", "l").split(), [])


def check_another_uid_is_named() -> None:
    with Cluster(user=AS_USER) as cluster:
        top = put(cluster.root / "data", None)
        cluster.form(1)
        cluster.open_share("data")
        cluster.stop(1)
        os.chown(top / ".tenure", NODE_UID - 1, -1)
        cluster.start(1)
        until("the status names both", lambda: f"runs as uid {NODE_UID}, and the folder or its .tenure belongs to uid {NODE_UID - 1}" in cluster.ask("status"))
