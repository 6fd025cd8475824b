"""Checks that a power cut loses no write of a durable handle in silence, and that a crash loses none at all (docs/outages.md)."""

import fcntl
import os
import struct
from pathlib import Path

from harness import mounts
from harness.host import equal, folder, has, logged, run, until
from harness.machines import NODES

from history.durable import FAILED, DurableFile
from history.lab import POOL, Lab

EXT4_IOC_SHUTDOWN, WITHOUT_FLUSH = 0x8004587D, 2


def files_in_each_state(lab: Lab, name: str) -> tuple[DurableFile, DurableFile, DurableFile]:
    """A handle that is in the middle of a copy, one that has been idle, and one on a continuously available share."""
    copy, idle, available = (DurableFile(share, POOL[0], f"{name}-{kind}") for share, kind in (("plain", "copy"), ("plain", "idle"), ("available", "file")))
    equal([copy.append(), idle.append(), available.append()], ["OK"] * 3)
    until("the node has stored the idle handles", lambda: lab.metric(2, "opens_with_unstored_writes") == 0)
    equal([available.append(), copy.append()], ["OK"] * 2)
    return copy, idle, available


def are_whole(lab: Lab, *files: DurableFile) -> None:
    for file in files:
        equal((file.name, file.finish(), file.reconnects > 0), (file.name, ["OK"] * 3, True))
        equal((lab.points[0] / file.returning.share / file.name).read_bytes(), file.data)


def is_reported(lab: Lab, file: DurableFile) -> None:
    equal(file.finish(), [FAILED] * 3)
    logged(lab.logs, "answered writes to a file may be lost")
    has(lab.ask("doctor"), f"answered writes to '{file.name}' may have been lost")
    equal(max(lab.metric(node, "damaged_opens_total") for node in lab.running), 1)


def serving_on_n2(lab: Lab) -> None:
    lab.serve(["plain", "available"])
    lab.move(POOL[0], 2)


def check_a_local_disk() -> None:
    image, point = folder("image") / "ext4", folder("disk")
    run("truncate", "-s", "32M", image)
    run("mkfs.ext4", "-q", "-b", "4096", image)
    run("mount", "-o", "loop,commit=600", image, point)
    with Lab(lambda _: [point] * 3) as lab:
        serving_on_n2(lab)
        files = files_in_each_state(lab, "crash")
        lab.kill_with_watchers(2)
        lab.settle()
        are_whole(lab, *files)
        lab.move(POOL[0], 2)
        copy, *others = files_in_each_state(lab, "cut")
        top = os.open(point, os.O_RDONLY)
        lab.kill_with_watchers(*NODES)
        fcntl.ioctl(top, EXT4_IOC_SHUTDOWN, struct.pack("I", WITHOUT_FLUSH))
        os.close(top)
        run("umount", point)
        until("the old mount is gone", lambda: not run("losetup", "-j", image))
        run("mount", "-o", "loop", image, point)
        assert (lab.points[0] / "plain" / copy.name).read_bytes() != copy.data, "the power cut has lost nothing"
        lab.settle()
        are_whole(lab, *others)
        is_reported(lab, copy)


def check_a_remote_mount_without_a_fence() -> None:
    backing = folder("backing")
    views: list[Path] = [mounts.view(backing) for _ in NODES]
    with Lab(lambda _: views) as lab:
        serving_on_n2(lab)
        lab.await_fences("fence.command is not set")
        files = files_in_each_state(lab, "crash")
        with lab.fault("kill", 2):
            are_whole(lab, *files)
        lab.move(POOL[0], 2)
        copy, *others = files_in_each_state(lab, "cut")
        lab.kill_with_watchers(2)
        lab.insist("fence", "confirm", "n2", "--yes")
        are_whole(lab, *others)
        is_reported(lab, copy)
