"""Snapshots of a real btrfs, by Snapper, by btrbk and by the nodes, which run as the package's user."""

import os
import re
import time
from pathlib import Path

from harness.domain_controller import has
from harness.host import equal, folder, run, until
from harness.package_cluster import NODE_UID, Packaged, smbclient

COMMANDS = """[snapshots]
create = ["/usr/bin/btrfs", "subvolume", "snapshot", "{path}", "{path}/.snapshots/{name}"]
remove = ["/usr/bin/btrfs", "subvolume", "delete", "{path}/.snapshots/{name}"]"""


def subvolume(cluster: Packaged, name: str) -> Path:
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


def versions(share: str, machine: int = 1) -> list[str]:
    return sorted(set(re.findall(r"^@GMT-[0-9.-]+", smbclient("alice", share, "allinfo file", machine=machine), re.MULTILINE)))


def shows_one_version(share: str, top: Path, begun: float) -> None:
    (top / "file").write_text("new")
    until("the version shows", lambda: versions(share))
    [label] = versions(share)
    assert time.strftime("@GMT-%Y.%m.%d-%H.%M.%S", time.gmtime(begun - 1)) <= label <= time.strftime("@GMT-%Y.%m.%d-%H.%M.%S", time.gmtime()), label
    has(smbclient("alice", share, f"get {label}/file -"), "old")


def check_the_snapshots_of_other_tools() -> None:
    with Packaged() as cluster:
        by_snapper, by_btrbk = subvolume(cluster, "docs"), subvolume(cluster, "plans")
        cluster.form()
        # Snapper keeps its settings in /etc.
        upper, work = folder("upper"), folder("work")
        run("mount", "-t", "overlay", "none", "/etc", "-o", f"lowerdir=/etc,upperdir={upper},workdir={work}")
        run("snapper", "--no-dbus", "-c", "docs", "create-config", by_snapper)
        cluster.do("share", "add", "docs", "--path", by_snapper, "snapshots=.snapshots")
        until("doctor says that the node cannot read them", lambda: "ALLOW_USERS" in cluster.doctor())
        run("setfacl", "-m", f"u:{NODE_UID}:rx", by_snapper / ".snapshots")
        begun = time.time()
        run("snapper", "--no-dbus", "-c", "docs", "create")
        shows_one_version("docs", by_snapper, begun)
        until("doctor is content", lambda: "ALLOW_USERS" not in cluster.doctor())

        (cluster.root / "old").mkdir()
        (settings := folder("btrbk") / "conf").write_text(f"timestamp_format long-iso\nvolume {cluster.root}\n snapshot_dir old\n subvolume plans\n")
        cluster.do("share", "add", "plans", "--path", by_btrbk, f"snapshots={cluster.root}/old/plans.*")
        begun = time.time()
        run("env", "TZ=Asia/Kolkata", "btrbk", "-c", settings, "snapshot")
        shows_one_version("plans", by_btrbk, begun)

        run("btrfs", "subvolume", "snapshot", "-r", by_snapper, cluster.root / "frozen")
        cluster.do("share", "add", "frozen", "--path", cluster.root / "frozen", "read_only=true")
        has(smbclient("alice", "frozen", "get file -; mkdir new"), "new", "NT_STATUS_")


def check_a_schedule_that_cannot_remove_says_so() -> None:
    def failing(machine: int) -> list[str]:
        return re.findall(r"^tenure_share_schedule_failing\{.*\} (\S+)", cluster.page("/metrics", machine)[1], re.MULTILINE)

    with Packaged(COMMANDS) as cluster:
        top = subvolume(cluster, "docs")
        (top / ".snapshots").mkdir()
        os.chown(top / ".snapshots", NODE_UID, NODE_UID)
        cluster.form(2)
        cluster.do("share", "add", "docs", "--path", top, "snapshots=.snapshots", "snapshot_every=10s", "snapshot_keep=1")
        until("both nodes show the failure", lambda: [failing(1), failing(2)] == [["1"]] * 2)
        has(cluster.doctor(2), "stays")
        run("mount", "-o", "remount,user_subvol_rm_allowed", cluster.root)
        until("the schedule works", lambda: [failing(1), failing(2)] == [["0"]] * 2)
        until("one snapshot is left", lambda: len(os.listdir(top / ".snapshots")) == 1)
        equal("stays" in cluster.doctor(2), False)
