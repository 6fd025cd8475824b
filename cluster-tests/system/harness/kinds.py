"""The usual kinds of `Cluster` whose nodes have configuration files."""

import itertools
from pathlib import Path

from harness import mounts
from harness.cluster import NETWORK, Cluster
from harness.host import until
from harness.machines import NODES, POOL, V4

LEASE_SECONDS = 10
LOOPBACK_NETWORKS = itertools.count(1)


def serving(paths: list[Path], share: str = "", top: str = "", program: str | None = None, voters: int | None = None, site: mounts.Site | None = None) -> Cluster:
    """Starts a node for each path, in plain text, and does not wait for them. Nodes beyond the `voters` become learners.

    Without a site the nodes get a loopback network of their own, so that clusters can run side by side.
    """
    cluster, network = Cluster(), next(LOOPBACK_NETWORKS)
    cluster.hosts, cluster.machines = site or ([f"127.0.{network}.{node + 1}" for node in range(len(paths))], ())
    cluster.configure(paths, share, top + "\nplaintext = true" * bool(site), voters=voters)
    for node in cluster.nodes:
        cluster.programs[node] = program or cluster.program
        cluster.start(node)
    for node in cluster.nodes[voters or len(paths) :]:
        cluster.insist("member", "add", f"n{node}", cluster.endpoint(node))
    return cluster


def configure_machines(cluster: Cluster, smb: str, top: str = "") -> Cluster:
    """Each node reaches the continuously available `share` through a link of its own, which a test can bend."""
    links = [cluster.own / f"share{node}" for node in NODES]
    for link in links:
        link.symlink_to(cluster.share)
    cluster.issue_certificates()
    cluster.configure(links, "continuously_available = true", top, smb)
    return cluster


def on_machines(smb: str = POOL, more: str = "") -> Cluster:
    """Three nodes with certificates, not started yet. `smb` are lines of [smb]."""
    return configure_machines(Cluster(more, machines=True), smb)


def administered(smb: str = "", more: str = "", points: list[Path] | None = None) -> Cluster:
    """Three running nodes on machines, which take further shares below `root`."""
    cluster = Cluster(more, machines=True, points=points)
    configure_machines(cluster, smb, f'share_roots = ["{cluster.root}", "{cluster.own}"]').settle()
    return cluster


def exporting(smb: str = "", more: str = "", lease: int = LEASE_SECONDS, points: list[Path] | None = None) -> Cluster:
    """Like `administered`, with NFS."""
    return administered(smb, f'[nfs]\nlisten = "[::]:2049"\nlease_time = "{lease}s"\n{more}', points)


def mounted(points: list[Path]) -> Cluster:
    """Like `exporting`, with a mount for each node and the share `nodes`."""
    # Linux returns the delegations that it has not used within a lease, so this is the default.
    # The nodes have no key for a fence, and would start Ceph's program every 15 s to try one.
    cluster = exporting(f'addresses = ["{V4}/24 on eth0"]', "[fence]\nceph = []", 90, mounts.below(points))
    (cluster.points[0] / "nodes").mkdir()
    cluster.do("share", "add", "nodes", "--path", cluster.root / "nodes", NETWORK, "nfs_root_squash=false", "permissions=unix")
    until("the nodes have probed their mounts", lambda: "still probing" not in cluster.ask("doctor"), seconds=180)
    return cluster
