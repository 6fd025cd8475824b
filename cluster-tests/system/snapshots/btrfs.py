"""Snapshots of a real btrfs, by Snapper, by btrbk and by the nodes, which run as the package's user."""

import os
import re
import time
from pathlib import Path

from harness.cluster import AS_USER, NODE_UID, Cluster
from harness.host import equal, folder, has, run, until

COMMANDS = """[snapshots]
create = ["/usr/bin/btrfs", "subvolume", "snapshot", "{path}", "{path}/.snapshots/{name}"]
remove = ["/usr/bin/btrfs", "subvolume", "delete", "{path}/.snapshots/{name}"]"""


def subvolume(cluster: Cluster, name: str) -> Path:
    """A subvolume of the node's user with one file, on a new btrfs at the cluster's root."""
    if not cluster.root.is_mount():
        run("mkfs.btrfs", "-q", "--mixed", disk := sparse_file())
        run("mount", "-o", "loop", disk, cluster.root)
    run("btrfs", "subvolume", "create", top := cluster.root / name)
    (top / "file").write_text("old")
    run("chown", "-R", f"{NODE_UID}:{NODE_UID}", top)
    return top


def sparse_file() -> Path:
    run("truncate", "-s", "200M", disk := folder("disk") / "image")
    return disk


def versions(cluster: Cluster, share: str, machine: int = 1) -> list[str]:
    return sorted(set(re.findall(r"^@GMT-[0-9.-]+", cluster.smbclient(share, "allinfo file", node=machine), re.MULTILINE)))


def shows_one_version(cluster: Cluster, share: str, top: Path, begun: float) -> None:
    (top / "file").write_text("new")
    until("the version shows", lambda: versions(cluster, share))
    [label] = versions(cluster, share)
    assert time.strftime("@GMT-%Y.%m.%d-%H.%M.%S", time.gmtime(begun - 1)) <= label <= time.strftime("@GMT-%Y.%m.%d-%H.%M.%S", time.gmtime()), label
    has(cluster.smbclient(share, f"get {label}/file -"), "old")


def check_the_snapshots_of_other_tools() -> None:
    with Cluster(user=AS_USER) as cluster:
        by_snapper, by_btrbk = subvolume(cluster, "docs"), subvolume(cluster, "plans")
        cluster.form()
        # Snapper keeps its settings in /etc.
        upper, work = folder("upper"), folder("work")
        run("mount", "-t", "overlay", "none", "/etc", "-o", f"lowerdir=/etc,upperdir={upper},workdir={work}")
        run("snapper", "--no-dbus", "-c", "docs", "create-config", by_snapper)
        cluster.do("share", "add", "docs", "--path", by_snapper, "snapshots=.snapshots")
        until("doctor says that the node cannot read them", lambda: "ALLOW_USERS" in cluster.ask("doctor"))
        run("setfacl", "-m", f"u:{NODE_UID}:rx", by_snapper / ".snapshots")
        begun = time.time()
        run("snapper", "--no-dbus", "-c", "docs", "create")
        shows_one_version(cluster, "docs", by_snapper, begun)
        until("doctor is content", lambda: "ALLOW_USERS" not in cluster.ask("doctor"))

        (cluster.root / "old").mkdir()
        (settings := folder("btrbk") / "conf").write_text(f"timestamp_format long-iso\nvolume {cluster.root}\n snapshot_dir old\n subvolume plans\n")
        cluster.do("share", "add", "plans", "--path", by_btrbk, f"snapshots={cluster.root}/old/plans.*")
        begun = time.time()
        run("env", "TZ=Asia/Kolkata", "btrbk", "-c", settings, "snapshot")
        shows_one_version(cluster, "plans", by_btrbk, begun)

        run("btrfs", "subvolume", "snapshot", "-r", by_snapper, cluster.root / "frozen")
        cluster.do("share", "add", "frozen", "--path", cluster.root / "frozen", "read_only=true")
        has(cluster.smbclient("frozen", "get file -; mkdir new"), "new", "NT_STATUS_")


def check_a_schedule_that_cannot_remove_says_so() -> None:
    def failing(machine: int) -> list[str]:
        return re.findall(r"^tenure_share_schedule_failing\{.*\} (\S+)", cluster.page(machine, "/metrics"), re.MULTILINE)

    with Cluster(COMMANDS, user=AS_USER) as cluster:
        top = subvolume(cluster, "docs")
        (top / ".snapshots").mkdir()
        os.chown(top / ".snapshots", NODE_UID, NODE_UID)
        cluster.form(2)
        cluster.do("share", "add", "docs", "--path", top, "snapshots=.snapshots", "snapshot_every=10s", "snapshot_keep=1")
        # The schedule can first fail for another reason, while no node serves the new share yet.
        until("doctor says that a snapshot stays", lambda: "stays" in cluster.ask("doctor", on=2))
        until("both nodes show the failure", lambda: [failing(1), failing(2)] == [["1"]] * 2)
        run("mount", "-o", "remount,user_subvol_rm_allowed", cluster.root)
        until("the schedule works", lambda: [failing(1), failing(2)] == [["0"]] * 2)
        until("one snapshot is left", lambda: len(os.listdir(top / ".snapshots")) == 1)
        equal("stays" in cluster.ask("doctor", on=2), False)


def check_snapshots_without_a_time_of_their_own_all_show() -> None:
    with Cluster(user=AS_USER) as cluster:
        top = subvolume(cluster, "docs")
        copies = {"copy-a": 1706702400, "copy-b": 1706702401, "copy-c": 1706702400}
        for name, seconds in copies.items():
            (copy := top / ".snapshots" / name).mkdir(parents=True)
            (copy / "file").write_text(name)
            os.utime(copy, (seconds, seconds))
        cluster.form()
        cluster.do("share", "add", "docs", "--path", top, "snapshots=.snapshots")
        os.utime(top, (10**9, 10**9))
        for name in (taken := ("monday", "tuesday", "before-upgrade")):
            (top / "file").write_text(name)
            run("btrfs", "subvolume", "snapshot", "-r", top, top / ".snapshots" / name)
        for label, name in zip(versions(cluster, "docs"), (*copies, *taken), strict=True):
            has(cluster.smbclient("docs", f"get {label}/file -"), name)
