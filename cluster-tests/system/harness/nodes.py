"""Nodes that serve one share, each from the path that it is given."""

import itertools
import json
import os
import subprocess
from http.client import HTTPConnection
from pathlib import Path
from typing import Any, Self

from harness.client import Client
from harness.host import PATIENCE, folder, start, until
from harness.mounts import Site

CLUSTERS = itertools.count(1)
# The line of a share with Unix permissions. On such a share alice has the uid and gid of a guest.
UNIX, NOBODY = 'permissions = "unix"', 65534
UNIX_IDS = f":S-1-5-21-1-2-3-1000:S-1-22-1-{NOBODY},S-1-22-2-{NOBODY}"


class Nodes:
    def __init__(
        self, paths: list[Path], share: str = "", top: str = "", program: str | None = None, voters: int | None = None, site: Site | None = None
    ) -> None:
        """Starts the nodes, on loopback or at a site. `share` and `top` are further lines of their configuration. Nodes beyond the `voters` become learners."""
        self.paths, self.own, self.program = paths, folder("nodes"), os.environ["TENURE_BINARY"]
        number = next(CLUSTERS)
        self.hosts, self.machines = site or ([f"127.0.{number}.{node + 1}" for node in range(len(paths))], ((),) * len(paths))
        top += "\nplaintext = true" if site else ""
        self.running: dict[int, subprocess.Popen[bytes]] = {}
        (self.own / "users").touch(0o600)
        (self.own / "users").write_text(f"alice:878d8014606cda29677a44efa1353fc7{UNIX_IDS if UNIX in share else ''}\n")
        members = ", ".join(f'n{node + 1} = "{host}:7100"' for node, host in enumerate(self.hosts[:voters]))
        for node, host in enumerate(self.hosts):
            self.config(node).write_text(
                f'cluster = "files"\nnode = "n{node + 1}"\nlisten = "{host}:7100"\ndata = "{self.own}/data{node}"\nmembers = {{ {members} }}\n{top}\n'
                f'[http]\nlisten = "{host}:7180"\n[smb]\nlisten = "{host}:445"\nusers = "{self.own}/users"\n'
                f'[[share]]\nid = 1\nname = "share"\npath = "{paths[node]}"\n{share}\n'
            )
            self.start(node, program)
        for node in range(voters or len(paths), len(paths)):
            self.add_learner(node)

    def add_learner(self, node: int) -> None:
        add = ("member", "add", f"n{node + 1}", f"{self.hosts[node]}:7100", "-e", f"{self.hosts[0]}:7100")
        until(f"n{node + 1} is added", lambda: self.tenure(*add).returncode == 0)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        for node in list(self.running):
            self.kill(node)

    def config(self, node: int) -> Path:
        return self.own / f"n{node + 1}.toml"

    def log(self, node: int) -> str:
        return self.config(node).with_suffix(".log").read_text()

    def start(self, node: int, program: str | None = None) -> None:
        self.running[node] = start(self.config(node).with_suffix(".log"), *self.machines[node], program or self.program, "serve", "--config", self.config(node))

    def kill(self, node: int) -> None:
        process = self.running.pop(node)
        assert process.poll() is None, f"a node has ended by itself: {self.log(node)[-2000:]}"
        process.kill()
        process.wait(PATIENCE)

    def stop(self, node: int) -> None:
        """Stops a node in order, as systemd does."""
        process = self.running.pop(node)
        process.terminate()
        assert process.wait(PATIENCE) == 0, f"a node has not stopped in order: {self.log(node)[-2000:]}"

    def tenure(self, *command: str | Path) -> subprocess.CompletedProcess[str]:
        return subprocess.run([self.program, *command], capture_output=True, text=True, timeout=PATIENCE, check=False)

    def ask(self, *command: str) -> str:
        """The output of an operator's command."""
        return self.tenure(*command, "-e", ",".join(f"{host}:7100" for host in self.hosts)).stdout

    def leader(self) -> int:
        return int(json.loads(self.ask("status", "-o", "json"))["leader"][1:]) - 1

    def share(self, node: int) -> dict[str, Any]:
        """The share on one node, as `tenure status` shows it."""
        members = json.loads(self.ask("status", "-o", "json") or "{}").get("members", [])
        return next((share for member in members[node : node + 1] for share in member["shares"]), {"served": False, "problems": []})

    def metric(self, node: int, name: str) -> float:
        web = HTTPConnection(self.hosts[node], 7180, timeout=PATIENCE)
        web.request("GET", "/metrics")
        lines = web.getresponse().read().decode().splitlines()
        web.close()
        return next(float(line.split()[1]) for line in lines if line.startswith(f"tenure_{name} "))

    def until_problem(self, node: int, words: str, served: bool = False) -> None:
        def has_it() -> bool:
            share = self.share(node)
            return share["served"] == served and any(words in problem for problem in share["problems"])

        until(f"n{node + 1} says '{words}'", has_it)

    def client(self, node: int) -> Client:
        """A client of a node, as soon as the node serves the share."""
        client = Client()
        until(f"n{node + 1} serves the share", lambda: client.connect(self.hosts[node]))
        return client
