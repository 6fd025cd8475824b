"""Checks that an answered change of names is on the disk. A copy of a loop device's file stands for the disk after a power cut."""

import asyncio
import contextlib
import os
from collections.abc import Iterator
from functools import partial
from pathlib import Path

from harness.host import equal, folder, run
from harness.runner import Checks

from history.client import Client
from history.events import History, Wrong
from history.lab import SHARES, Lab
from history.loops import Loops, Step
from history.nfs import Nfs
from history.world import World


@contextlib.contextmanager
def mounted(image: Path) -> Iterator[Path]:
    point = folder("disk")
    # The journal is written only when a program asks for it.
    run("mount", "-o", "loop,commit=600", image, point)
    try:
        yield point
    finally:
        run("umount", "--lazy", point)


def contents(top: Path) -> dict[str, bool]:
    """The names in a folder, and whether each has data."""
    return {path.name: path.is_file() and path.stat().st_size > 0 for path in top.iterdir()}


def changes(client: Client, top: str) -> dict[str, Step]:
    steps: dict[str, Step] = {
        "a new file": partial(client.put, f"{top}/made"),
        "a new folder": partial(client.make_folder, f"{top}/folder"),
        "a rename": partial(client.rename, f"{top}/draft", f"{top}/moved"),
        "a rename that replaces": partial(client.rename, f"{top}/moved", f"{top}/made"),
        "a deletion": partial(client.remove, f"{top}/journal"),
    }
    return steps | {"a link": partial(client.link, f"{top}/made", f"{top}/linked")} if isinstance(client, Nfs) else steps


async def lost_changes(lab: Lab, image: Path, point: Path) -> list[str]:
    lost, copy = [], image.with_suffix(".copy")
    for share in SHARES:
        world = World(share, Loops(History(), 1))
        # An NFS client sends nothing for the fsync of a folder. An SMB client has that promise only on a continuously available share.
        for client in [world.nfs("saver", 0), *[world.admin] * world.is_available]:
            host = lab.points[0] / share / type(client).__name__
            await world.make_folders(host.name)
            for name in ("draft", "journal"):
                await world.make_file(f"{host.name}/{name}", b"text")
            for change, step in changes(client, host.name).items():
                run("sync", "--file-system", point)
                # A change without a sure outcome promises nothing.
                if await world.loops.attempt(step):
                    run("cp", image, copy)
                    with mounted(copy) as after:
                        if contents(after / host.relative_to(point)) != contents(host):
                            lost.append(f"{client}: {change}")
        equal(world.history.of(Wrong), [])
    return lost


def check() -> None:
    image = folder("image") / "ext4"
    image.touch()
    os.truncate(image, 32 << 20)
    run("mkfs.ext4", "-q", "-b", "4096", image)
    with mounted(image) as point, Lab(lambda _: [point] * 3) as lab:
        lab.serve(list(SHARES))
        lost = asyncio.run(lost_changes(lab, image, point))
    assert not lost, "\n".join(["these answered changes are not on the disk:", *lost])


def checks() -> Checks:
    yield "an answered change of names is on the disk", check
