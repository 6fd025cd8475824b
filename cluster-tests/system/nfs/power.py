"""Checks that the disk has each answered change of attributes, because no client repeats it."""

import os
import shutil
import stat
from collections.abc import Callable
from functools import partial
from pathlib import Path

from harness import raw_nfs3
from harness.cluster import EXPORTED, UIDS, Cluster, put
from harness.host import equal, folder, run
from harness.raw_nfs import NO_OPEN, SETATTR, Nfs, opaque, words
from harness.raw_nfs3 import Nfs3
from harness.runner import Checks

ALICE, SETXATTR, SECONDS = UIDS["alice"], 73, 1_000_000_000
# These are bits in the two words of an NFS 4 attribute mask.
ACL, TIME_MODIFY_SET = 1 << 12, 1 << 22


def facts_of(entry: Path) -> object:
    facts = entry.lstat()
    attributes = {name: os.getxattr(entry, name) for name in os.listxattr(entry)}
    return stat.filemode(facts.st_mode), facts.st_mtime_ns, attributes


def survives_power_cut(image: Path, top: Path, name: str, change: Callable[[], object]) -> None:
    """A copy of the loop device's file has what the disk would have after a power cut."""
    run("sync", "--file-system", top)
    before = facts_of(top / name)
    change()
    copy, point = image.with_name("copy"), folder("after")
    shutil.copyfile(image, copy)
    assert facts_of(top / name) != before, "the request has changed nothing"
    run("mount", "-o", "loop", copy, point)
    try:
        equal(facts_of(point / top.name / name), facts_of(top / name))
    finally:
        run("umount", point)
        copy.unlink()


def checks() -> Checks:
    image = folder("image") / "ext4"
    run("truncate", "-s", "32M", image)
    run("mkfs.ext4", "-q", "-b", "4096", image)
    with Cluster() as cluster:
        run("mount", "-o", "loop,commit=600", image, cluster.root)
        cluster.callback(run, "umount", "--lazy", cluster.root)
        cluster.form()
        top = cluster.open_share("data", EXPORTED, "permissions=unix", "nfs3=true")
        put(top / "file")
        put(top / "folder", None)
        os.mkfifo(top / "pipe")
        os.chown(top / "pipe", ALICE, ALICE)
        new, old = Nfs(ALICE, cluster.host(1)), Nfs3(ALICE, cluster.host(1))
        file, old_file = new.handle("data/file"), old.handle("data/file")
        time = words(2, 0, TIME_MODIFY_SET) + opaque(words(1, 0, SECONDS, 0))
        acl = words(1, ACL) + opaque(words(1, 0, 0, 0x1F01FF) + opaque("OWNER@"))
        changes: list[tuple[str, str, Callable[[], object]]] = [
            ("a mode", "file", partial(new.chmod, file, 0o640)),
            ("a folder's mode", "folder", partial(new.chmod, "data/folder", 0o700)),
            ("a pipe's mode", "pipe", partial(new.chmod, "data/pipe", 0o600)),
            ("a time", "file", partial(new.on, file, SETATTR, NO_OPEN, time)),
            ("an ACL", "file", partial(new.on, file, SETATTR, NO_OPEN, acl)),
            ("an attribute", "file", partial(new.on, file, SETXATTR, words(0), opaque("tag"), opaque("red"))),
            ("a mode over NFS 3", "file", partial(old.on, old_file, raw_nfs3.SETATTR, raw_nfs3.settings(0o604), words(0))),
        ]
        for what, name, change in changes:
            yield f"{what} survives a power cut", partial(survives_power_cut, image, top, name, change)
