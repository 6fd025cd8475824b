"""Rules of access on a file system whose daemon caches permissions."""

from harness import mounts
from harness.host import equal
from harness.joined_cluster import UIDS, Cluster, put

from access.connection import outcome
from access.nfs_client import Nfs
from access.rules import EXPORTED
from access.smb_client import Smb

ROUNDS = 30


def check_a_chmod_binds_the_other_node_at_once() -> None:
    points = mounts.gluster()
    with Cluster() as cluster:
        for machine, point in enumerate(points, 1):
            cluster.through[machine] = ("unshare", "--mount", "sh", "-c", f'mount --bind {point} {cluster.root} && exec "$@"', "sh")
        cluster.form(2)
        for name in ("f", "d/f"):
            put(points[0] / "data" / name)
        cluster.do("share", "add", "data", "--path", cluster.root / "data", "permissions=unix", EXPORTED)
        owner, smb, nfs = Nfs(UIDS["alice"], 1), Smb("bob", "data", 2), Nfs(UIDS["bob"], 2)
        for changed, read in [("f", "f"), ("d", "d/f")] * (ROUNDS // 2):
            for mode, expected in ((0o755, ("OK", "OK")), (0o700, ("ACCESS_DENIED", "ACCESS"))):
                owner.chmod(f"data/{changed}", mode)
                equal((outcome(smb.get, read), outcome(nfs.read, f"data/{read}")), expected)
