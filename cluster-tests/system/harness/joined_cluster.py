"""A cluster of `tenure init` and `tenure join`. Machine N has the address 127.0.0.N."""

import contextlib
import http.client
import json
import os
import re
import subprocess
from pathlib import Path
from typing import Any

from harness.host import PATIENCE, folder, start, until

UIDS = {"alice": 1001, "bob": 1002}


def token_in(text: str) -> str:
    return str(re.findall(r"tenure1-\S+", text)[0])


def put(path: Path, text: str | None = "old", mode: int = 0o777, owner: str = "alice") -> Path:
    """Makes a file on the host, or a folder if there is no text. The folders above it are open to all."""
    if not path.parent.exists():
        put(path.parent, None)
    if text is None:
        path.mkdir()
    else:
        path.write_text(text)
    os.chown(path, UIDS[owner], UIDS[owner])
    path.chmod(mode)
    return path


class Cluster(contextlib.ExitStack):
    def __init__(self, more: str = "", through: tuple[str, ...] = ()) -> None:
        """`more` is the end of each node's file, and `through` are the words before its command."""
        super().__init__()
        self.own, self.root, self.program = folder("nodes"), folder("root"), os.environ["TENURE_BINARY"]
        self.root.chmod(0o755)
        self.more, self.through = more, dict.fromkeys(range(1, 10), through)
        self.running: dict[int, subprocess.Popen[bytes]] = {}
        self.callback(self.kill_all)

    def form(self, machines: int = 1) -> None:
        """Starts the nodes, and adds the users alice and bob."""
        self.set_up(1, "init", "--cluster", "nas")
        for machine in range(2, machines + 1):
            self.set_up(machine, "join", self.do("token").strip())
        voters = str(machines - 1 + machines % 2)
        until("the nodes vote", lambda: self.ask("status", "--expect-voters", voters).returncode == 0)
        for user, uid in UIDS.items():
            self.do("user", "add", user)
            self.do("user", "set", user, f"uid={uid}", f"gid={uid}")

    def state(self, machine: int) -> Path:
        return self.own / f"m{machine}"

    def config(self, machine: int) -> Path:
        return self.state(machine).with_suffix(".toml")

    def log(self, machine: int = 1) -> str:
        return self.state(machine).with_suffix(".log").read_text()

    def place(self, machine: int) -> tuple[str | Path, ...]:
        return ("--listen", f"127.0.0.{machine}:7101", "--state", self.state(machine), "--share-root", self.root)

    def set_up(self, machine: int, *command: str | Path) -> str:
        """Runs `init`, `join` or `restore` on a new machine, and waits until its node serves."""
        said = self.do(*command, *self.place(machine), on=machine)
        nfs = f'[nfs]\nlisten = "127.0.0.{machine}:2049"\nprivileged_port = false'
        self.config(machine).write_text(f"{self.config(machine).read_text()}\n{nfs}\n{self.more}\n")
        self.serve(machine)
        return said

    def start(self, machine: int) -> None:
        self.running[machine] = start(self.state(machine).with_suffix(".log"), *self.through[machine], self.program, "serve", "--config", self.config(machine))

    def serve(self, machine: int) -> None:
        self.start(machine)
        until(f"machine {machine} serves", lambda: self.page("/readyz/shares", machine)[0] == 200 and self.ask("share", "list", on=machine).returncode == 0)

    def kill(self, machine: int) -> None:
        self.running[machine].kill()
        self.running.pop(machine).wait(PATIENCE)

    def kill_all(self) -> None:
        for machine in list(self.running):
            self.kill(machine)

    def environment(self, machine: int) -> dict[str, str]:
        return {"PATH": os.environ["PATH"], "TENURE_CONFIG": str(self.config(machine))}

    def ask(self, *command: str | Path, on: int = 1, text: str = "secret\n") -> subprocess.CompletedProcess[str]:
        """Runs a command as root on a machine."""
        return subprocess.run([self.program, *command], env=self.environment(on), input=text, capture_output=True, text=True, timeout=3 * PATIENCE, check=False)

    def ask_with(self, certificate: Path, *command: str, through: int = 1) -> subprocess.CompletedProcess[str]:
        """Runs a command on a machine that has no node."""
        return self.ask(*command, "--tls", certificate, "-e", f"127.0.0.{through}:7101", on=99)

    def do(self, *command: str | Path, on: int = 1, text: str = "secret\n") -> str:
        ended = self.ask(*command, on=on, text=text)
        assert ended.returncode == 0, f"{command}: {ended.stdout}{ended.stderr}"
        return ended.stdout

    def json(self, *command: str, on: int = 1) -> Any:
        return json.loads(self.do(*command, "-o", "json", on=on))

    def refused(self, why: str, *command: str | Path, on: int = 1) -> None:
        ended = self.ask(*command, on=on)
        assert ended.returncode != 0 and why in ended.stderr, ended

    def share(self, name: str, *keys: str, path: str = "") -> Path:
        top = self.root / (path or name)
        if not top.exists() and "%" not in path:
            put(top, None)
        self.do("share", "add", name, "--path", top, *keys)
        return top

    def page(self, path: str, machine: int = 1, host: str = "localhost") -> tuple[int, str]:
        with contextlib.suppress(OSError), contextlib.closing(http.client.HTTPConnection(f"127.0.0.{machine}", 7102, timeout=PATIENCE)) as web:
            web.request("GET", path, headers={"Host": host})
            answer = web.getresponse()
            return answer.status, answer.read().decode()
        return 0, ""

    def leader(self) -> int:
        until("one node leads", lambda: sum(self.metric("is_leader", machine) for machine in self.running) == 1)
        return max(self.running, key=lambda machine: self.metric("is_leader", machine))

    def logs(self) -> str:
        return "".join(log.read_text() for log in self.own.glob("m*.log"))

    def metric(self, name: str, machine: int = 1) -> float:
        return float(re.findall(rf"^tenure_{name} (\S+)", self.page("/metrics", machine)[1], re.MULTILINE)[0])
