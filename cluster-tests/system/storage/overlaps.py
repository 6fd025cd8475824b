"""No two shares reach one file by different paths, because each would have its own locks (docs/shares.md)."""

from pathlib import Path

from harness import mounts
from harness.host import has, run, until
from harness.kinds import administered
from harness.machines import NODES
from harness.runner import Checks

REFUSAL = "overlap through a mount"


def mount(point: Path, *arguments: str | Path) -> None:
    point.mkdir(parents=True)
    run("mount", *arguments, point)


def bind_mounts() -> None:
    with administered() as cluster:
        first, second = cluster.add_share("first"), cluster.add_share("second")
        (first / "inner").mkdir()
        for source, point, share in ((first, "same", "same"), (first / "inner", "inner", "inner"), (first / "inner", "above/below", "above")):
            mount(cluster.root / point, "--bind", source)
            cluster.refused(REFUSAL, "share", "add", "x", "--path", cluster.root / share)
        # The newer share gives way, also to a mount that comes later.
        mount(first / "later", "--bind", second)
        until("the nodes refuse the newer share", lambda: all("reaches files of share 'first'" in cluster.log(node) for node in NODES))
        has(cluster.smbclient("first"), "inner")
        has(cluster.smbclient("second"), "BAD_NETWORK_NAME")
        cluster.do("share", "remove", "second")


def second_mounts_of_gluster() -> None:
    (mounts.gluster(name="twice")[0] / "sales/plans").mkdir(parents=True)
    with administered() as cluster:
        for point, source in (("one", "twice"), ("two", "twice"), ("part", "twice/sales/plans")):
            mount(cluster.root / point, "-t", "glusterfs", f"{mounts.ADDRESS}:/{source}")
        cluster.do("share", "add", "sales", "--path", cluster.root / "one/sales")
        cluster.settle()
        for path in ("two", "two/sales", "two/sales/plans", "part"):
            cluster.refused(REFUSAL, "share", "add", "x", "--path", cluster.root / path)
        cluster.do("share", "add", "beside", "--path", cluster.root / "two/beside", "--mkdir")


def checks() -> Checks:
    yield "bind mounts", bind_mounts
    yield "second mounts of GlusterFS", second_mounts_of_gluster
