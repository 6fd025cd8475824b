"""Mounts that accept a call without its effect. The client gets the effect or an error, and the operator a warning."""

import time
from pathlib import Path

from harness import mounts
from harness.client import ALL
from harness.cluster import AS_ROOT, Cluster, put
from harness.host import equal, folder, has, run, until
from harness.raw import outcome
from harness.raw_smb import DISPOSITION, Smb


def check_a_folder_on_mergerfs_is_deleted_after_its_rename() -> None:
    with Cluster(user=AS_ROOT) as cluster:
        branch = put(folder("branch") / "data/old", None).parent
        run("mergerfs", "-o", "allow_other,use_ino,inodecalc=hybrid-hash,minfreespace=1M", f"{branch.parent}:{folder('branch')}", cluster.root)
        cluster.form()
        cluster.open_share("data", "permissions=windows")
        alice = Smb("alice", "data")
        with alice.opened("old", ALL) as file:
            alice.name(file, "new")
            # The kernel keeps the folder's old inode number for a second.
            time.sleep(1.2)
            alice.set(file, DISPOSITION, b"\1")
        equal([path.name for path in branch.iterdir()], [".tenure"])
        until("doctor names the option", lambda: "inodecalc=devino-hash" in cluster.ask("doctor"))


def check_a_mount_that_ignores_chown_gives_nobody_a_file_of_root() -> None:
    with Cluster(user=AS_ROOT) as cluster:
        top = put(folder("backing") / "data", None)
        run("mount", "--bind", mounts.view(top.parent, "no-chown"), cluster.root)
        cluster.form()
        cluster.open_share("data", "permissions=unix")
        until("doctor warns", lambda: "ignores or refuses chown" in cluster.ask("doctor"))
        assert outcome(Smb("alice", "data").put, "file") != "OK"
        equal([path.name for path in top.iterdir()], [".tenure"])


def is_sharded(point: Path) -> bool:
    try:
        return "features/shard" in (point / ".meta/graphs/active/volfile").read_text()
    except OSError:
        # While the mount switches to its new graph, the open or the read fails.
        return False


def check_a_sharded_gluster_volume_is_refused_by_its_translators() -> None:
    points = mounts.gluster_volume("sharded", [folder("brick")], 2)
    run(*mounts.GLUSTER_VOLUME, "set", "sharded", "features.shard", "on")
    until("the mounts have the translator", lambda: all(map(is_sharded, points)))
    with Cluster(points=points) as cluster:
        cluster.form(2)
        put(points[0] / "data", None)
        added = cluster.tenure("share", "add", "data", "--path", cluster.root / "data")
        has(added.stdout + added.stderr + cluster.ask("doctor"), "features.shard")
        assert [outcome(Smb, "alice", "data", host) for host in cluster.hosts[:2]].count("OK") < 2
