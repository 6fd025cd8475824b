"""One command restores a cluster from a table that it has saved by itself (docs/recovery.md)."""

import shutil
from pathlib import Path

from harness.cluster import Cluster, put, token_in
from harness.host import PATIENCE, equal, has, until
from harness.raw import outcome
from harness.raw_smb import Smb

from operations.certificates import copy_of, is_revoked


def saved_table(cluster: Cluster) -> Path:
    """A copy of a table that the first node saves from now on."""
    folder = cluster.state(1) / "data/saved"
    seen = set(folder.glob("n1-*.snapshot"))
    until("the node has saved twice", lambda: len(set(folder.glob("n1-*.snapshot")) - seen) >= 2)
    return Path(shutil.copy(max(folder.glob("n1-*.snapshot")), cluster.own))


def check_a_new_machine_restores_the_cluster_and_the_lost_ones_stay_out() -> None:
    with Cluster('[backup]\nevery = "1s"') as cluster:
        cluster.form(3)
        put(cluster.open_share("data", "permissions=unix") / "f")
        saved, operator, node = saved_table(cluster), copy_of(cluster, 2), copy_of(cluster, 2, "")
        cluster.fails("still has a leader", "restore", saved, *cluster.place(4), on=4)
        cluster.kill_all()
        cluster.set_up(5, "join", token_in(cluster.set_up(4, "restore", saved)))
        equal(Smb("bob", "data", cluster.host(5)).get("f"), b"old")
        equal([is_revoked(cluster, lost, 4) for lost in (operator, node)], [True, True])

        # A survivor joins anew at its address, where a lost machine still looks for it.
        cluster.config(1).unlink()
        shutil.rmtree(cluster.state(1))
        cluster.set_up(1, "join", cluster.do("token", on=5).strip())
        cluster.start(2)
        equal(cluster.running.pop(2).wait(PATIENCE), 2)
        assert "restored without it" in cluster.log(2)
        cluster.insist("status", "--expect-voters", "3")


def check_a_survivor_restores_the_cluster_and_keeps_its_settings() -> None:
    with Cluster('[backup]\nevery = "1s"\nkeep = 2') as cluster:
        cluster.form()
        put(cluster.open_share("data", "permissions=unix") / "f")
        saved = saved_table(cluster)
        cluster.fails("still runs", "restore", saved)
        cluster.kill(1)
        cluster.do("restore", saved)
        cluster.settle(1)
        equal((Smb("bob", "data").get("f"), cluster.json("status")["leader"]), (b"old", "n2"))
        assert "keep = 2" in cluster.config(1).read_text()
        cluster.do("cert", "rotate", "--yes")
        cluster.set_up(2, "join", cluster.do("token").strip())


def check_of_two_restored_clusters_only_one_serves() -> None:
    with Cluster('[backup]\nevery = "1s"') as cluster:
        cluster.form()
        top = cluster.open_share("data", "permissions=unix")
        saved = saved_table(cluster)
        cluster.kill(1)
        cluster.set_up(2, "restore", saved)
        cluster.do("restore", saved, *cluster.place(3), on=3)
        cluster.start(3)
        until("doctor names the other cluster", lambda: "another cluster serves" in cluster.ask("doctor", on=3))
        assert outcome(Smb, "bob", "data", cluster.host(3)) != "OK"
        Smb("bob", "data", cluster.host(2)).put("f")

        cluster.kill(2)
        (claim,) = top.glob(".tenure/clusters/serves-*")
        has(cluster.ask("doctor", on=3), claim.name)
        claim.unlink()
        until("the second cluster serves", lambda: outcome(Smb, "bob", "data", cluster.host(3)) == "OK")
