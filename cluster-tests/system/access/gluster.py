"""Rules of access on a file system whose daemon caches permissions."""

from harness import mounts
from harness.cluster import EXPORTED, UIDS, Cluster, put
from harness.host import equal
from harness.raw import outcome
from harness.raw_nfs import Nfs
from harness.raw_smb import Smb

ROUNDS = 30


def check_a_chmod_binds_the_other_node_at_once() -> None:
    points = mounts.gluster()
    with Cluster(points=points) as cluster:
        cluster.form(2)
        for name in ("f", "d/f"):
            put(points[0] / "data" / name)
        cluster.do("share", "add", "data", "--path", cluster.root / "data", "permissions=unix", EXPORTED)
        owner, smb, nfs = Nfs(UIDS["alice"], cluster.host(1)), Smb("bob", "data", cluster.host(2)), Nfs(UIDS["bob"], cluster.host(2))
        for changed, read in [("f", "f"), ("d", "d/f")] * (ROUNDS // 2):
            for mode, expected in ((0o755, ("OK", "OK")), (0o700, ("ACCESS_DENIED", "ACCESS"))):
                owner.chmod(f"data/{changed}", mode)
                equal((outcome(smb.get, read), outcome(nfs.read, f"data/{read}")), expected)
