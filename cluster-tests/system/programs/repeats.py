"""Linux repeats a change after a failover, and gets no error from that (docs/inside-failover.md)."""

import os
from collections.abc import Callable
from functools import partial
from pathlib import Path

from harness import guest_calls
from harness.cluster import Cluster
from harness.guest import Linux, booted
from harness.host import each, equal

from programs import workloads
from programs.mounts import PLAIN, POSIX, with_ann
from programs.relay import HOST, Loss, Relay

# Each change works in a folder that has the file `old` and the folder `empty`. The error is that of
# a client whose rival was quicker.
CHANGES: dict[str, tuple[Callable[[Path], Callable[[], None]], str]] = {
    "create": (lambda folder: partial(workloads.create, folder / "new"), "EEXIST"),
    "mkdir": (lambda folder: (folder / "new").mkdir, "EEXIST"),
    "symlink": (lambda folder: partial(os.symlink, "old", folder / "new"), "EEXIST"),
    "link": (lambda folder: partial(os.link, folder / "old", folder / "new"), "EEXIST"),
    "rename": (lambda folder: partial(os.rename, folder / "old", folder / "new"), "ENOENT"),
    "unlink": (lambda folder: (folder / "old").unlink, "ENOENT"),
    "rmdir": (lambda folder: (folder / "empty").rmdir, "ENOENT"),
}


class Stage:
    def __init__(self, cluster: Cluster, linux: Linux, options: str, *keys: str) -> None:
        self.cluster, self.linux, self.relay = cluster, linux, Relay()
        share = f"share{self.relay.port}"
        self.host = cluster.open_share(share, *keys)
        self.point = linux.mount(f"//{HOST}/{share}", f"{options},port={self.relay.port}", "cifs")
        self.rival = linux.mount(f"//10.0.0.3/{share}", options, "cifs")

    def attempt(self, folder: str, change: str, loss: Loss) -> str:
        # The relay would swallow the break of a lease, so the client must have none on `old`.
        self.linux.run(f"mkdir -p {self.point}/{folder}/empty; echo text >{self.rival}/{folder}/old")
        self.relay.loss = loss
        error = self.linux.error(CHANGES[change][0](self.point / folder))
        equal(self.relay.loss, None)
        self.cluster.settle()
        return error

    def end_node(self, dies: bool) -> None:
        if dies:
            self.cluster.kill(self.relay.node)

    def own_change(self, change: str, dies: bool) -> None:
        equal((change, self.attempt(f"own-{change}-{dies}", change, Loss(True, partial(self.end_node, dies)))), (change, ""))

    def rivals_change(self, change: str, dies: bool) -> None:
        folder, (make, error) = f"rival-{change}-{dies}", CHANGES[change]

        def overtake() -> None:
            self.end_node(dies)
            self.linux.call(make(self.rival / folder))

        equal((change, self.attempt(folder, change, Loss(False, overtake))), (change, error))

    def sync_of_an_idle_handle(self) -> None:
        """Linux sends the FLUSH without a reconnect."""
        file = self.linux.call(os.open, self.point / "idle", os.O_CREAT | os.O_RDWR)
        self.linux.call(guest_calls.write, file, b"first")
        self.attempt("sync", "mkdir", Loss(False, lambda: None))
        self.linux.call(os.fsync, file)
        self.linux.call(guest_calls.write, file, b"second")
        equal((self.host / "idle").read_text(), "second")

    def abandoned_handles(self) -> None:
        """Linux drops the handles that it has cached. A break that runs out would fail the call."""
        self.linux.run(f"cd {self.point}; for name in document draft gone shared; do echo $name >$name; done")
        self.relay.loss = Loss(False, lambda: None)
        self.linux.run(f"cd {self.point}; mkdir moves; mv draft document; rm gone; echo again >gone; rm {self.rival}/shared")
        equal([(self.host / name).read_text() for name in ("document", "gone")], ["draft\n", "again\n"])


def check_repeats() -> None:
    with with_ann() as cluster, booted() as linux:
        plain, posix = Stage(cluster, linux, PLAIN, "permissions=windows"), Stage(cluster, linux, POSIX, "permissions=unix")
        persistent = Stage(cluster, linux, PLAIN, "permissions=windows", "continuously_available=true")
        each(
            *(stage.abandoned_handles for stage in (plain, posix, persistent)),
            *(partial(step, change, False) for change in CHANGES for step in (plain.own_change, plain.rivals_change)),
            partial(persistent.own_change, "create", False),
            *(partial(posix.own_change, change, True) for change in ("create", "symlink", "rename")),
            *(partial(posix.rivals_change, change, True) for change in ("mkdir", "unlink")),
            plain.sync_of_an_idle_handle,
        )
