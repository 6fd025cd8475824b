"""A schedule keeps snapshots in tiers, within the storage's limit."""

import os

from harness.cluster import Cluster
from harness.host import equal, has, until

COMMANDS = '[snapshots]\ncreate = ["/bin/mkdir", "{path}/.snapshots/{name}"]\nremove = ["/bin/rmdir", "{path}/.snapshots/{name}"]'
# The first snapshots of two months, and of three days in the second one.
MONTHS, DAYS = ["20200215T060000Z", "20200301T000000Z"], ["20200308T000000Z", "20200309T010000Z", "20200320T230000Z"]
OTHERS = ["20200101T000000Z", "20200215T070000Z", "20200229T000000Z", "20200302T000000Z", "20200308T120000Z", "20200320T235959Z"]


def check_each_tier_keeps_the_first_snapshots_of_its_last_periods() -> None:
    def old() -> list[str]:
        return sorted(name.split("-")[1] for name in os.listdir(snapshots) if name.startswith("scheduled-2020"))

    def await_two_more() -> None:
        """The node takes the second one only after it has cleared up behind the first."""
        seen = set(os.listdir(snapshots))
        for _ in range(2):
            seen.update(until("one more is taken", lambda: set(os.listdir(snapshots)) - seen))

    with Cluster(COMMANDS) as cluster:
        cluster.form()
        (snapshots := cluster.add_share("data") / ".snapshots").mkdir()
        cluster.do("share", "set", "data", "snapshots=.snapshots")
        share = cluster.json("share", "show", "data")["id"]
        for stamp in MONTHS + DAYS + OTHERS:
            (snapshots / f"scheduled-{stamp}-{share}").mkdir()
        # Today is one of the days, and one of the months.
        schedule = ("snapshot_every=10s", "snapshot_keep=1", "snapshot_keep_daily=4", "snapshot_keep_monthly=3")
        cluster.refused("needs a schedule", "share", "set", "data", "snapshot_keep_daily=4")
        cluster.refused("room for 9 snapshots", "share", "set", "data", *schedule, "snapshot_limit=8")
        cluster.refused("mirrored is for the snapshots of CephFS", "share", "set", "data", "mirrored=true")
        cluster.do("share", "set", "data", *schedule, "snapshot_limit=9")
        await_two_more()
        equal(old(), MONTHS + DAYS)

        unconfirmed = cluster.tenure("share", "set", "data", "snapshot_keep_daily=2", agrees=False)
        has(unconfirmed.stdout + unconfirmed.stderr, "snapshot_keep_daily=2", "after a grace")
        cluster.do("share", "set", "data", "snapshot_keep_daily=2")
        await_two_more()
        equal(old(), MONTHS + DAYS)
        cluster.do("share", "set", "data", "retention_grace=10s")
        until("the grace is over", lambda: old() == MONTHS + DAYS[-1:])
