"""Hundreds of idle shares cost few calls to the storage, and the node still defends and checks each."""

import os
import time
from pathlib import Path

from harness.cluster import Cluster
from harness.host import equal, run, until
from harness.raw_smb import Smb

from storage.calls import calls_so_far

SHARES = 500
CALLS_PER_SECOND_MAX = 100
# Another cluster takes a folder over if it gets no answer within this time.
ANSWER_WITHIN = 15


def calls_per_second(cluster: Cluster) -> float:
    """The mean over the longest pause between two reads of a share's claims."""
    before, begun = calls_so_far(cluster).total(), time.monotonic()
    time.sleep(8)
    rate = (calls_so_far(cluster).total() - before) / (time.monotonic() - begun)
    print(f"        {rate:.0f} calls a second", flush=True)
    return rate


def add_shares(cluster: Cluster) -> list[Path]:
    tops = [cluster.root / f"s{number}" for number in range(SHARES)]
    for top in tops:
        top.mkdir()
    cluster.do("apply", "-", text="partial = true\n" + "".join(f'[[share]]\nname = "{top.name}"\npath = "{top}"\n' for top in tops))
    until("all shares are served", lambda: cluster.log().count("the share is served") >= SHARES, seconds=300)
    return tops


def check_idle_shares_cost_few_calls() -> None:
    with Cluster() as cluster:
        run("mount", "-t", "tmpfs", "-o", "size=64m", "none", cluster.root)
        cluster.form()
        asked, replaced, used, *_ = add_shares(cluster)
        until("the node makes few calls", lambda: calls_per_second(cluster) <= CALLS_PER_SECOND_MAX, seconds=120)

        claims = asked / ".tenure/clusters"
        equal(len(list(claims.glob("slow-*"))), 1)
        (claims / "asks-other").touch()
        until("the node answers the other cluster", lambda: not (claims / "asks-other").exists(), seconds=ANSWER_WITHIN)

        replaced.rename(replaced.with_name("moved"))
        until("the node notices that a folder has gone", lambda: "leads to another folder" in cluster.log())

        with (cluster.root / "filler").open("wb") as filler:
            disk = os.statvfs(cluster.root)
            os.posix_fallocate(filler.fileno(), 0, disk.f_bavail * disk.f_frsize)
        until("the node notices the full disk", lambda: " full" in cluster.ask("status"))
        (cluster.root / "filler").unlink()
        until("the node notices the free space", lambda: " full" not in cluster.ask("status"))

        Smb("alice", used.name, cluster.host(1)).put("file")
        equal((used / "file").read_bytes(), b"new")
