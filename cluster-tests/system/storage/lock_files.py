"""Two clients take turns with a lock file through two nodes on GlusterFS."""

import os
from concurrent.futures import ThreadPoolExecutor
from functools import partial

from harness import mounts, raw_nfs, raw_nfs3
from harness.cluster import EXPORTED, UIDS, Cluster, put
from harness.host import equal
from harness.raw import outcome
from harness.raw_nfs import opaque, words

TRIES = 100


def turns_over_nfs_3(host: str) -> set[str]:
    client, seen = raw_nfs3.Nfs3(UIDS["alice"], host), set()
    top = client.handle("data")
    for _ in range(TRIES):
        answer = outcome(client.on, top, raw_nfs3.CREATE, opaque("lock3"), words(raw_nfs3.EXCLUSIVE), os.urandom(8))
        seen.add(answer)
        if answer == "OK":
            client.on(top, raw_nfs3.REMOVE, opaque("lock3"))
    return seen


def turns_over_nfs_4(host: str) -> set[str]:
    client, seen = raw_nfs.HardMount(UIDS["alice"], host), set()
    top = client.handle("data")
    for _ in range(TRIES):
        answer = outcome(partial(client.put, top, "lock4"))
        seen.add(answer)
        if answer == "OK":
            client.remove(top, "lock4")
    return seen


def check_an_exclusive_creation_succeeds_or_finds_the_name_taken() -> None:
    points = mounts.gluster()
    with Cluster(points=points) as cluster, ThreadPoolExecutor() as threads:
        cluster.form(2)
        put(points[0] / "data", None)
        cluster.do("share", "add", "data", "--path", cluster.root / "data", "permissions=unix", "nfs3=true", EXPORTED)
        for turns in (turns_over_nfs_3, turns_over_nfs_4):
            first, second = threads.map(turns, [cluster.host(1), cluster.host(2)])
            equal((first | second) - {"DELAY"}, {"OK", "EXIST"})
