"""Machines on one Ethernet, each a network namespace. The clients are on the bridge itself."""

import contextlib
import functools
import http.client
import json
import os
import signal
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from harness.host import PATIENCE, folder, hide_run, run, start, until

ROOT = Path(__file__).resolve().parents[3]
NODES = (1, 2, 3)
V4, V6 = "10.0.0.50", "fd00::50"
POOL = f'addresses = ["{V4}/24 on eth0", "{V6}/64 on eth0"]'


def ip(*commands: str) -> str:
    return "".join(run("ip", *command.split()) for command in commands)


def on(machine: int) -> tuple[str, ...]:
    """The words before a command that is to run on a machine."""
    return ("nsenter", f"--net=/run/netns/m{machine}")


@functools.cache
def bridge() -> None:
    hide_run()
    ip("link add lan address 02:00:00:00:00:64 type bridge mcast_snooping 0", "link set lan up")
    ip("addr add 10.0.0.100/24 dev lan", "addr add fd00::100/64 dev lan nodad")


@contextlib.contextmanager
def machine(number: int) -> Iterator[None]:
    """The machine 10.0.0.NUMBER. Its processes end with it."""
    bridge()
    ip(f"netns add m{number}", f"link add port{number} type veth peer name eth0 netns m{number}", f"link set port{number} master lan up")
    for command in ("link set lo up", "link set eth0 up", f"addr add 10.0.0.{number}/24 dev eth0", f"addr add fd00::{number}/64 dev eth0 nodad"):
        ip(f"-n m{number} {command}")
    try:
        yield
    finally:
        for process in ip(f"netns pids m{number}").split():
            with contextlib.suppress(ProcessLookupError):
                os.kill(int(process), signal.SIGKILL)
        ip(f"link del port{number}", f"netns del m{number}", "neigh flush dev lan")


def holders(address: str) -> list[int]:
    """The nodes whose kernels have an address."""
    return [node for node in NODES if ip(f"-n m{node} -o addr show to {address}")]


def page(node: int, path: str, timeout: int = PATIENCE) -> str:
    """Empty unless the node answers with 200."""
    with contextlib.suppress(OSError), contextlib.closing(http.client.HTTPConnection(f"10.0.0.{node}", 7180, timeout=timeout)) as web:
        web.request("GET", path)
        answer = web.getresponse()
        return answer.read().decode() if answer.status == 200 else ""
    return ""


class Cluster(contextlib.ExitStack):
    def __init__(self, smb: str = POOL, more: str = "") -> None:
        """Three machines with certificates and a configuration each. `smb` are lines of [smb], and `more` follows the share."""
        super().__init__()
        self.own, self.share, self.program = folder("nodes"), folder("share"), os.environ["TENURE_BINARY"]
        self.running: dict[int, subprocess.Popen[bytes]] = {}
        (self.own / "users").touch(0o600)
        (self.own / "users").write_text("alice:878d8014606cda29677a44efa1353fc7\n")
        run(self.program, "cert", "init", "--cluster", "nas", "--out", self.own / "ca")
        for role in ("admin", *(f"node/n{node}" for node in NODES)):
            run(self.program, "cert", "issue", "--authority", self.own / "ca", "--out", self.own / role, role)
        members = ", ".join(f'n{node} = "10.0.0.{node}:7100"' for node in NODES)
        for node in NODES:
            self.enter_context(machine(node))
            (self.own / f"share{node}").symlink_to(self.share)
            self.config(node).write_text(
                f'cluster = "nas"\nnode = "n{node}"\nlisten = "10.0.0.{node}:7100"\ndata = "{self.own}/data{node}"\n'
                f'tls = "{self.own}/node/n{node}"\nmembers = {{ {members} }}\n[http]\nlisten = "0.0.0.0:7180"\nplaintext = true\n'
                f'[smb]\nlisten = "0.0.0.0:445"\nusers = "{self.own}/users"\n{smb}\n'
                f'[[share]]\nid = 1\nname = "share"\npath = "{self.own}/share{node}"\ncontinuously_available = true\n{more}\n'
            )

    def config(self, node: int) -> Path:
        return self.own / f"n{node}.toml"

    def edit(self, node: int, old: str, new: str) -> None:
        self.config(node).write_text(self.config(node).read_text().replace(old, new))

    def log(self, node: int) -> str:
        return self.config(node).with_suffix(".log").read_text()

    def start(self, node: int, *through: str) -> None:
        self.running[node] = start(self.config(node).with_suffix(".log"), *on(node), *through, self.program, "serve", "--config", self.config(node))

    def tenure(self, *command: str) -> subprocess.CompletedProcess[str]:
        where = ("--tls", str(self.own / "admin"), "-e", ",".join(f"10.0.0.{node}:7100" for node in NODES))
        return subprocess.run([self.program, *command, *where], capture_output=True, text=True, timeout=PATIENCE, check=False)

    def addresses(self) -> list[dict[str, Any]]:
        return list(json.loads(self.tenure("address", "list", "-o", "json").stdout or '{"addresses": []}')["addresses"])

    def leader(self) -> int:
        return int(json.loads(self.tenure("status", "-o", "json").stdout)["leader"][1:])

    def move(self, address: str, node: int) -> None:
        until(f"n{node} has {address}", lambda: self.tenure("address", "move", address, f"n{node}").returncode == 0)

    def settle(self) -> None:
        """Starts the nodes that do not run, and waits until all serve and can take each address."""
        stopped = set(NODES) - set(self.running)
        for node in stopped:
            self.start(node)
        try:
            until("all nodes serve", lambda: all(page(node, "/readyz/shares") for node in NODES))
        except AssertionError as error:
            for node in NODES:
                error.add_note(f"n{node} has the exit code {self.running[node].poll()}, and its log ends with: {self.log(node)[-600:]}")
            raise
        until("the rules are raised", lambda: any("newer lease rules" in self.log(node) for node in NODES))
        until("all nodes offer all addresses", lambda: all(one["node"] and len(one["standby"]) == 2 for one in self.addresses()))
        if stopped:
            # The first node takes all addresses. Those that move to a later node reset their connections.
            until("the addresses are spread", self.is_spread)

    def is_spread(self) -> bool:
        owners = [one["node"] for one in self.addresses()]
        counts = [owners.count(f"n{node}") for node in NODES]
        return all(owners) and max(counts) - min(counts) <= 1

    def watchers(self, node: int) -> list[int]:
        found = subprocess.run(["pgrep", "--parent", str(self.running[node].pid)], capture_output=True, check=False)
        return [int(process) for process in found.stdout.split()]

    @contextlib.contextmanager
    def fault(self, kind: str, node: int) -> Iterator[None]:
        """Does something to a node, and mends it afterwards."""
        process = self.running[node]
        if kind == "drain":
            self.tenure("node", "drain", f"n{node}").check_returncode()
            yield
            self.tenure("node", "resume", f"n{node}").check_returncode()
        elif kind == "network":
            # The interface stays up, so the node learns nothing.
            ip(f"link set port{node} nomaster")
            yield
            ip(f"link set port{node} master lan")
        elif kind == "hang":
            process.send_signal(signal.SIGSTOP)
            yield
            process.send_signal(signal.SIGCONT)
        else:
            if kind == "kill-all":
                for watcher in self.watchers(node):
                    os.kill(watcher, signal.SIGKILL)
            process.send_signal(signal.SIGTERM if kind == "stop" else signal.SIGKILL)
            yield
            assert self.running.pop(node).wait(PATIENCE) == (0 if kind == "stop" else -signal.SIGKILL)
        self.settle()
