"""A power cut on CephFS must not change the owner of a new file (docs/outages.md)."""

import os
import signal
from functools import partial

from harness import raw_smb
from harness.cluster import UIDS, put
from harness.host import PATIENCE, equal

from once.clients import patiently
from once.sweep import NEXT, SHARES, VICTIM, Sweep

ALONE = "the power has to fail before the mount stores its changes"
TEAM = 3000


def check_closed_files_keep_their_owner() -> None:
    with Sweep("ceph") as cluster:
        cluster.form(3)
        cluster.do("group", "add", "team", f"gid={TEAM}", "members=alice")
        top = cluster.open_share("plain", *SHARES["plain"])
        put(top / "own", None, 0o700)
        # alice may write here only through a supplementary group.
        os.chown(put(top / "team", None, 0o770), 0, TEAM)
        paths = ["own/file", "team/file"]
        cluster.await_fences()

        first = patiently(lambda: raw_smb.Smb("alice", "plain", cluster.host(VICTIM)))
        machine = [*cluster.machine_of(VICTIM), cluster.running[VICTIM].pid]
        for path in paths:
            first.put(path, b"first")
        for process in machine:
            os.kill(process, signal.SIGKILL)
        cluster.running.pop(VICTIM).wait(PATIENCE)

        second = raw_smb.Smb("alice", "plain", cluster.host(NEXT))
        for path in paths:
            patiently(partial(second.put, path, b"second"), "FILE_NOT_AVAILABLE")
            equal(((top / path).stat().st_uid, (top / path).read_text()), (UIDS["alice"], "second"))
