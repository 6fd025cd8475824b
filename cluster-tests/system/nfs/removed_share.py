"""An NFS 4 client keeps its opens and locks while its share is removed and added again."""

from harness.cluster import EXPORTED, UIDS, Cluster, put
from harness.host import equal, until
from harness.raw import outcome
from harness.raw_nfs import Nfs


def check_a_lock_outlasts_the_removal() -> None:
    with Cluster() as cluster:
        cluster.form(1)
        top = cluster.open_share("data", EXPORTED)
        put(top / "file")
        holder, rival = (Nfs(UIDS["alice"], cluster.host(1), name=name) for name in ("holder", "rival"))
        file = holder.handle("data/file")
        state = holder.open("data", "file", writes=True)
        holder.lock(file, state)
        cluster.do("share", "remove", "data")
        equal(outcome(holder.write, file, state), "STALE")
        cluster.open_share("data", EXPORTED)
        until("the holder writes through its open", lambda: outcome(holder.write, file, state) == "OK")
        equal(outcome(rival.lock, file, rival.open("data", "file", writes=True)), "DENIED")
