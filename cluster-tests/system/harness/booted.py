"""Machines that boot a Debian with systemd and sshd, each in namespaces of its own."""

import contextlib
import os
import subprocess
import uuid
from collections.abc import Iterator
from pathlib import Path

from harness.host import PATIENCE, folder, run, start, until
from harness.machines import ROOT, bridge, machine

# `.ci/long ansible` installs this. Each machine writes to an overlay of it.
DEBIAN = ROOT / "target/debian-machine"
CGROUPS = Path("/sys/fs/cgroup")
# The user as whom the machines are managed. It needs sudo, as on most sites.
USER = "operator1"


class Booted:
    """The machine 10.0.0.NUMBER, with `storage` mounted at /mnt/cephfs."""

    def __init__(self, number: int, storage: Path, key: Path, cgroup: Path) -> None:
        self.address, self.own = f"10.0.0.{number}", folder(f"m{number}")
        self.root = self.own / "root"
        for part in ("root", "changes", "overlay"):
            (self.own / part).mkdir()
        run("mount", "-t", "overlay", "-o", f"lowerdir={DEBIAN},upperdir={self.own}/changes,workdir={self.own}/overlay", "none", self.root)
        (self.root / "etc/machine-id").write_text(f"{uuid.uuid4().hex}\n")
        (self.root / "etc/hosts").write_text(f"127.0.0.1 localhost m{number}\n")
        run("chroot", self.root, "useradd", "--create-home", "--password", "*", USER)
        (self.root / "etc/sudoers.d/tests").write_text(f"{USER} ALL=(ALL) NOPASSWD: ALL\n")
        (self.root / "etc/ssh/keys").write_text(key.with_suffix(".pub").read_text())
        (self.root / "etc/ssh/sshd_config.d/tests.conf").write_text("AuthorizedKeysFile /etc/ssh/keys\n")
        self.ssh_options = ["-F", "none", "-i", str(key), "-o", f"UserKnownHostsFile={key.parent}/known", "-o", "StrictHostKeyChecking=accept-new"]
        cgroup.mkdir()
        self.container = start(
            self.own / "console",
            *("sh", "-c", 'echo 0 >"$0/cgroup.procs" && exec "$@"', cgroup),
            *("systemd-nspawn", "--register=no", "--keep-unit", "--link-journal=no", "--resolv-conf=off", "--console=pipe"),
            *(f"--machine=m{number}", f"--directory={self.root}", f"--network-namespace-path=/run/netns/m{number}"),
            *(f"--bind={storage}:/mnt/cephfs", "--capability=CAP_NET_ADMIN", "/lib/systemd/systemd"),
        )

    def shell(self, line: str) -> subprocess.CompletedProcess[str]:
        """Runs a command as root."""
        command = ["ssh", *self.ssh_options, f"{USER}@{self.address}", "sudo", "sh", "-e"]
        return subprocess.run(command, input=line, capture_output=True, text=True, timeout=PATIENCE, check=False)

    def do(self, line: str) -> str:
        ended = self.shell(line)
        assert ended.returncode == 0, f"{self.address}: {line}: {ended.stdout}{ended.stderr}"
        return ended.stdout

    def is_up(self) -> bool:
        assert self.container.poll() is None, (self.own / "console").read_text()
        return self.shell("true").returncode == 0


@contextlib.contextmanager
def own_cgroup() -> Iterator[Path]:
    """A cgroup below the test's. Unlike its mounts, cgroups would outlast the test's namespaces."""
    run("mount", "-t", "cgroup2", "none", CGROUPS)
    present = Path("/proc/self/cgroup").read_text().rpartition("0::/")[2].strip()
    cgroup = CGROUPS / present / f"tenure-machines-{uuid.uuid4().hex}"
    cgroup.mkdir()
    try:
        yield cgroup
    finally:
        (cgroup / "cgroup.kill").write_text("1")
        until("the machines' processes have ended", lambda: "populated 0" in (cgroup / "cgroup.events").read_text())
        for path, _, _ in os.walk(cgroup, topdown=False):
            os.rmdir(path)
        run("umount", CGROUPS)


@contextlib.contextmanager
def booted(count: int, storage: Path) -> Iterator[list[Booted]]:
    bridge()
    key = folder("ssh") / "key"
    run("ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", key)
    with own_cgroup() as cgroup, contextlib.ExitStack() as stack:
        machines = []
        for number in range(1, count + 1):
            stack.enter_context(machine(number))
            machines.append(Booted(number, storage, key, cgroup / f"m{number}"))
        for one in machines:
            until(f"{one.address} has booted", one.is_up, 3 * PATIENCE)
        yield machines
