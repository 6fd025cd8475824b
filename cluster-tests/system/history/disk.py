"""Checks that an answered change is on the disk. A copy of a loop device's file stands for the disk after a power cut."""

import contextlib
import os
import struct
from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path

from harness.host import folder, run
from harness.raw_nfs import HardMount
from harness.raw_smb import (
    DELETE_ON_CLOSE,
    MAY_DELETE,
    MAY_TOUCH,
    MAY_WRITE,
    NEW,
    SHARE_DATA,
    Returning,
    Smb,
)
from harness.runner import Checks

from history.lab import POOL, SHARES, Lab

SET_ZERO_DATA, BASIC, END_OF_FILE = 0x980C8, 4, 20
# In Unix seconds.
LONG_AGO = 10**9
# Each change returns False if it has no sure outcome. Such a change promises nothing.
Changes = dict[str, Callable[[], bool | None]]


@contextlib.contextmanager
def mounted(image: Path) -> Iterator[Path]:
    point = folder("disk")
    # The journal is written only when a program asks for it.
    run("mount", "-o", "loop,commit=600", image, point)
    try:
        yield point
    finally:
        run("umount", "--lazy", point)


def contents(top: Path) -> dict[str, object]:
    """The names in a folder. The file `disk` comes with its data and its time, and any other with whether it has data."""
    found: dict[str, object] = {path.name: path.is_file() and path.stat().st_size > 0 for path in top.iterdir()}
    disk = top / "disk"
    return found | {"disk": (disk.read_bytes(), disk.stat().st_mtime < LONG_AGO)}


def by_nfs(share: str, top: str) -> Changes:
    client = HardMount(1000, POOL[0])
    place = client.handle(f"{share}/{top}")
    return {
        "a new file": partial(client.put, place, "made"),
        "a new folder": partial(client.make_folder, place, "folder"),
        "a rename": partial(client.rename, place, "draft", "moved"),
        "a rename that replaces": partial(client.rename, place, "moved", "made"),
        "a deletion": partial(client.remove, place, "journal"),
        "a link": partial(client.link, f"{share}/{top}/made", place, "linked"),
    }


def by_smb(share: str, top: str) -> Changes:
    def rename(old: str, new: str, client: Smb) -> None:
        file = client.open(f"{top}/{old}", MAY_DELETE, shared=SHARE_DATA)
        client.name(file, f"{top}/{new}", replace=True)
        client.close(file)

    def change_disk(change: Callable[[Smb, bytes], object], client: Smb) -> None:
        with client.opened(f"{top}/disk", MAY_WRITE | MAY_TOUCH) as file:
            change(client, file)

    attempt = Returning(share, POOL[0]).attempt
    of_disk: dict[str, Callable[[Smb, bytes], object]] = {
        "zeroes": lambda client, file: client.control(file, SET_ZERO_DATA, struct.pack("<qq", 1, 3)),
        "a larger size": lambda client, file: client.set(file, END_OF_FILE, struct.pack("<q", 9)),
        "a smaller size": lambda client, file: client.set(file, END_OF_FILE, struct.pack("<q", 1)),
        "a time": lambda client, file: client.set(file, BASIC, struct.pack("<16xq16x", (11644473600 + LONG_AGO - 1) * 10**7)),
    }
    return {
        **{name: partial(attempt, partial(change_disk, change)) for name, change in of_disk.items()},
        "a new file": partial(attempt, lambda client: client.close(client.open(f"{top}/made", MAY_WRITE, NEW))),
        "a new folder": partial(attempt, lambda client: client.make_folder(f"{top}/folder")),
        "a rename": partial(attempt, partial(rename, "draft", "moved")),
        "a rename that replaces": partial(attempt, partial(rename, "moved", "made")),
        "a deletion": partial(attempt, lambda client: client.close(client.open(f"{top}/journal", MAY_DELETE, shared=SHARE_DATA, options=DELETE_ON_CLOSE))),
    }


def prepare(top: str, client: Smb) -> None:
    client.make_folder(top)
    for name in ("draft", "journal", "disk"):
        client.put(f"{top}/{name}", b"text")


def lost_changes(lab: Lab, image: Path, point: Path) -> Iterator[str]:
    copy = image.with_suffix(".copy")
    # An NFS client sends nothing for the fsync of a folder. An SMB client has that promise only on a continuously available share.
    for share, changes in [*((share, by_nfs) for share in SHARES), ("available", by_smb)]:
        host = lab.points[0] / share / changes.__name__
        Returning(share, POOL[0]).surely(partial(prepare, host.name))
        for change, step in changes(share, host.name).items():
            run("sync", "--file-system", point)
            if step() is not False:
                run("cp", image, copy)
                with mounted(copy) as after:
                    if contents(after / host.relative_to(point)) != contents(host):
                        yield f"{share}, {host.name}: {change}"


def check() -> None:
    image = folder("image") / "ext4"
    image.touch()
    os.truncate(image, 32 << 20)
    run("mkfs.ext4", "-q", "-b", "4096", image)
    with mounted(image) as point, Lab(lambda _: [point] * 3) as lab:
        lab.serve(list(SHARES))
        lost = list(lost_changes(lab, image, point))
    assert not lost, "\n".join(["these answered changes are not on the disk:", *lost])


def checks() -> Checks:
    yield "an answered change is on the disk", check
