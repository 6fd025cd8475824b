"""The cluster of all system tests, with its operator and faults. `kinds` has the usual ones."""

import contextlib
import http.client
import json
import os
import re
import signal
import subprocess
from collections import defaultdict
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from harness.client import Client, connect, logon
from harness.host import (
    PATIENCE,
    folder,
    has,
    isolate,
    output,
    run,
    start,
    suspend,
    until,
)
from harness.machines import NODES, ip, machine, on

# The words before a node that give it the rights of the Debian package: with the unit alone, and
# with the unit's drop-in for Unix permissions.
NODE_UID = 990
AS_USER = ("setpriv", f"--reuid={NODE_UID}", f"--regid={NODE_UID}", "--clear-groups", "--inh-caps=+net_bind_service", "--ambient-caps=+net_bind_service")
AS_ROOT = ("setpriv", "--bounding-set=-all,+net_bind_service,+chown,+dac_override,+fowner,+fsetid")
# The users of `form`, and the NT hash of "secret", which is every user's password.
UIDS, SECRET = {"alice": 1001, "bob": 1002}, "878d8014606cda29677a44efa1353fc7"
# The line of a share with Unix permissions. On such a share alice has the uid and gid of a guest.
UNIX, NOBODY = 'permissions = "unix"', 65534
STRICT = "early_answers = false"
UNIX_IDS = f":S-1-5-21-1-2-3-1000:S-1-22-1-{NOBODY},S-1-22-2-{NOBODY}"
# What smbclient says.
WORKS, DENIED, NO_SHARE, NO_LOGON = "blocks of size", "NT_STATUS_ACCESS_DENIED", "NT_STATUS_BAD_NETWORK_NAME", "NT_STATUS_LOGON_FAILURE"
# The share keys that let NFS clients in, on loopback and on the machines' network.
EXPORTED, NETWORK = "nfs=127.0.0.0/8", "nfs=10.0.0.0/24"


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
    """Nodes count from 1.

    Either `configure` writes their files, or `form` runs `tenure init` and `tenure join`.
    """

    def __init__(self, more: str = "", *, machines: bool = False, user: tuple[str, ...] = (), through: tuple[str, ...] = (), points: list[Path] | None = None) -> None:
        """Starts no node yet.

        more: the end of each node's file.
        machines: three nodes run on a machine each, and not on loopback.
        user: AS_USER or AS_ROOT.
        through: further words before each node's command.
        points: a mount for each node, which the node sees at `root`.
        """
        super().__init__()
        isolate()
        self.more, self.user, self.through, self.points = more, user, through, points or []
        self.own, self.root, self.share, self.program = folder("nodes"), folder("root"), folder("share"), os.environ["TENURE_BINARY"]
        self.root.chmod(0o755)
        self.running: dict[int, subprocess.Popen[bytes]] = {}
        # The build that each node starts with. Operators always use `program`.
        self.programs: dict[int, str] = defaultdict(lambda: self.program)
        # These stay empty without `configure`: each node's folder of `share`, and the operator's
        # flags for TLS.
        self.paths: list[Path] = []
        self.tls: tuple[str | Path, ...] = ()
        self.port, self.web_port = 7101, 7102
        self.hosts = [f"10.0.0.{node}" for node in NODES] if machines else [f"127.0.0.{node}" for node in range(1, 10)]
        self.machines = tuple(map(on, NODES)) if machines else ()
        for node in NODES if machines else ():
            self.enter_context(machine(node))
        if user:
            Path(os.environ["TMPDIR"]).chmod(0o755)
            self.own.chmod(0o755)
            # The node's user may not be able to reach the folder of the build.
            (program := self.own / "tenure").touch()
            run("mount", "--bind", self.program, program)
            self.program = str(program)
        self.callback(self.kill_all)

    # Forming the cluster.

    def configure(self, paths: list[Path], share: str = "", top: str = "", smb: str = "", voters: int | None = None) -> None:
        """Writes the file of each node, with the user alice and the share `share` at the node's
        path. The texts are further lines of their tables.
        """
        self.paths, self.hosts, self.port, self.web_port = paths, self.hosts[: len(paths)], 7100, 7180
        (self.own / "users").touch(0o600)
        (self.own / "users").write_text(f"alice:{SECRET}{UNIX_IDS if UNIX in share else ''}\n")
        members = ", ".join(f'n{node} = "{self.endpoint(node)}"' for node in self.nodes[:voters])
        for node, path in enumerate(paths, 1):
            tls, listen = (f'tls = "{self.own}/node/n{node}"', "0.0.0.0") if self.tls else ("", self.host(node))
            self.config(node).write_text(
                f'cluster = "nas"\nnode = "n{node}"\nlisten = "{self.endpoint(node)}"\ndata = "{self.own}/data{node}"\n{tls}\nmembers = {{ {members} }}\n{top}\n'
                f'[http]\nlisten = "{listen}:{self.web_port}"\n{"plaintext = true" if tls else ""}\n'
                f'[smb]\nlisten = "{listen}:445"\nusers = "{self.own}/users"\n{smb}\n'
                f'[[share]]\nid = 1\nname = "share"\npath = "{path}"\n{share}\n{self.more}\n'
            )

    def issue_certificates(self) -> None:
        """Makes `configure` and the operator use TLS."""
        run(self.program, "cert", "init", "--cluster", "nas", "--out", self.own / "ca")
        for role in ("admin", *(f"node/n{node}" for node in NODES)):
            run(self.program, "cert", "issue", "--authority", self.own / "ca", "--out", self.own / role, role)
        self.tls = ("--tls", self.own / "admin")

    def form(self, count: int = 1) -> None:
        """Starts so many nodes, which serve NFS too, and adds the users alice and bob."""
        self.set_up(1, "init", "--cluster", "nas")
        for node in range(2, count + 1):
            self.set_up(node, "join", self.do("token").strip())
        self.insist("status", "--expect-voters", str(min(5, count - 1 + count % 2)))
        for user, uid in UIDS.items():
            self.do("user", "add", user, f"uid={uid}", f"gid={uid}")

    def set_up(self, node: int, *command: str | Path) -> str:
        """Runs `init`, `join` or `restore` for a new node, and waits until the node serves."""
        said = self.do(*command, *self.place(node), on=node)
        nfs = f'[nfs]\nlisten = "{self.host(node)}:2049"\nprivileged_port = false'
        self.config(node).write_text(f"{self.config(node).read_text()}\n{nfs}\n{self.more}\n")
        self.settle(node)
        return said

    def place(self, node: int) -> tuple[str | Path, ...]:
        return ("--listen", self.endpoint(node), "--state", self.state(node), "--share-root", self.root)

    # The nodes.

    @property
    def nodes(self) -> list[int]:
        """The nodes that have a file."""
        return [node for node in range(1, len(self.hosts) + 1) if self.paths or self.config(node).exists()]

    def host(self, node: int) -> str:
        return self.hosts[node - 1]

    def endpoint(self, node: int) -> str:
        return f"{self.host(node)}:{self.port}"

    def state(self, node: int) -> Path:
        return self.own / f"n{node}"

    def config(self, node: int) -> Path:
        return self.own / f"n{node}.toml"

    def edit(self, node: int, old: str, new: str) -> None:
        self.config(node).write_text(self.config(node).read_text().replace(old, new))

    def log(self, node: int = 1) -> str:
        return self.config(node).with_suffix(".log").read_text()

    def logs(self) -> str:
        return "".join(log.read_text() for log in sorted(self.own.glob("n*.log")))

    def start(self, node: int, *through: str) -> None:
        """Like a service, a node has its own session, and so its own share of the processors."""
        if self.user == AS_USER:
            run("chown", "-R", f"{NODE_UID}:{NODE_UID}", self.state(node), self.config(node))
        place = self.machines[node - 1] if self.machines else ()
        # The mount may still be reconnecting to its storage.
        bind = ("unshare", "--mount", "sh", "-c", f'until mount --bind {self.points[node - 1]} {self.root}; do sleep 1; done; exec "$@"', "sh") if self.points else ()
        words = (*place, "setsid", *bind, *self.user, *self.through, *through)
        self.running[node] = start(self.config(node).with_suffix(".log"), *words, self.programs[node], "serve", "--config", self.config(node))

    def stop(self, node: int) -> None:
        """Stops a node in order, as systemd does."""
        process = self.running.pop(node)
        process.terminate()
        assert process.wait(PATIENCE) == 0, f"n{node} has not stopped in order: {self.log(node)[-2000:]}"

    def kill(self, *nodes: int) -> None:
        ended = {node: (code, self.log(node)[-2000:]) for node in nodes if (code := self.running[node].poll()) is not None}
        for node in nodes:
            self.running[node].kill()
        for node in nodes:
            self.running.pop(node).wait(PATIENCE)
        assert not ended, f"nodes have ended by themselves: {ended}"

    def kill_all(self) -> None:
        self.kill(*self.running)

    def settle(self, *nodes: int, seconds: int = PATIENCE) -> None:
        """Starts these nodes unless they run, and waits until they serve.

        Without a node it means all, and waits for the rules and the pool too.
        """

        def serves(node: int) -> bool:
            return bool(self.page(node, "/readyz/shares") and (self.paths or self.tenure("share", "list", on=node).returncode == 0))

        stopped = set(nodes or self.nodes) - set(self.running)
        for node in stopped:
            self.start(node)
        try:
            until("the nodes serve", lambda: all(map(serves, nodes or self.nodes)), seconds=seconds)
        except AssertionError as error:
            for node, process in self.running.items():
                error.add_note(f"n{node} has the exit code {process.poll()}, and its log ends with: {self.log(node)[-600:]}")
            raise
        if nodes:
            return
        until("the rules are raised", lambda: "newer lease rules" in self.logs())
        until("all nodes offer all addresses", lambda: all(one["node"] and len(one["standby"]) == len(self.nodes) - 1 for one in self.addresses()))
        # A node that has just woken up says that it serves, until it learns that it was fenced.
        until("the nodes serve again", lambda: all(map(serves, self.nodes)), seconds=seconds)
        if stopped:
            # The first node takes all addresses. Those that move to a later node reset their connections.
            until("the addresses are spread", self.is_spread)

    # The operator.

    def environment(self, node: int) -> dict[str, str]:
        """What root has on the machine of a node of `form`."""
        return {"PATH": os.environ["PATH"], "TENURE_CONFIG": str(self.config(node))}

    def tenure(self, *command: str | Path, on: int | None = None, text: str = "secret\n", certificate: Path | None = None, agrees: bool = True) -> subprocess.CompletedProcess[str]:
        """Runs a command through the node `on`, or through any.

        `text` is typed. With a `certificate`, the operator's machine has no node. An operator who
        `agrees` confirms each risk of a change of the catalog.
        """
        if self.paths or certificate:
            tls = ("--tls", certificate) if certificate else self.tls
            command, environment = (*command, *tls, "-e", ",".join(map(self.endpoint, [on] if on else self.nodes))), dict(os.environ)
        else:
            environment = self.environment(on or min(self.running, default=1))
        environment["TENURE_ASSUME_YES"] = str(agrees)
        return subprocess.run([self.program, *command], env=environment, input=text, capture_output=True, text=True, timeout=3 * PATIENCE, check=False)

    def ask(self, *command: str | Path, on: int | None = None) -> str:
        """The output of a command, however it ends."""
        return self.tenure(*command, on=on).stdout

    def do(self, *command: str | Path, on: int = 1, text: str = "secret\n") -> str:
        ended = self.tenure(*command, on=on, text=text)
        assert ended.returncode == 0, f"{command}: {ended.stdout}{ended.stderr}"
        return ended.stdout

    def json(self, *command: str | Path, on: int = 1) -> Any:
        return json.loads(self.do(*command, "-o", "json", on=on))

    def insist(self, *command: str) -> None:
        """Repeats an operator's command until it succeeds. A try whose answer was lost may have done the work."""

        def succeeds() -> bool:
            ended = self.tenure(*command)
            return ended.returncode == 0 or command[1] == "add" and "already" in ended.stderr

        until(f"`tenure {' '.join(command)}` succeeds", succeeds)

    def fails(self, why: str, *command: str | Path, on: int = 1, text: str = "secret\n") -> int:
        """The command fails with this cause. Returns its exit code."""
        ended = self.tenure(*command, on=on, text=text)
        assert ended.returncode != 0, ended
        has(ended.stderr, why)
        return ended.returncode

    def refused(self, why: str, *command: str | Path, text: str = "secret\n") -> None:
        """The command fails with this cause, and changes nothing."""
        before = self.do("export")
        assert self.fails(why, *command, text=text) in (1, 2) and self.do("export") == before, command

    def add_share(self, name: str, *keys: str, on: int = 1) -> Path:
        """Adds a share in a new folder of root. All nodes have to serve it at once."""
        (self.root / name).mkdir()
        added = self.do("share", "add", name, "--path", self.root / name, *keys, on=on)
        assert "warning" not in added.replace("warning: no fence protects", ""), added
        return self.root / name

    def open_share(self, name: str, *keys: str, path: str = "") -> Path:
        """Adds a share. A missing folder becomes alice's, and is open to all."""
        top = self.root / (path or name)
        if not top.exists() and "%" not in path:
            put(top, None)
        self.do("share", "add", name, "--path", top, *keys)
        return top

    def export(self, name: str, *keys: str) -> Path:
        """Adds a share on which a guest's root is root."""
        return self.add_share(name, NETWORK, "nfs_root_squash=false", *keys)

    def status(self) -> dict[str, Any]:
        """Empty if no node answers."""
        return dict(json.loads(self.ask("status", "-o", "json") or "{}"))

    def leader(self) -> int:
        return until("a running node leads", lambda: {f"n{node}": node for node in self.running}.get(self.status().get("leader", "")))

    def until_problem(self, node: int, words: str, served: bool = False) -> None:
        """Waits until `tenure status` names a problem of the node's first share."""

        def has_it() -> bool:
            shares = [share for member in self.status().get("members", [])[node - 1 : node] for share in member["shares"]]
            return any(share["served"] == served and words in problem for share in shares[:1] for problem in share["problems"])

        until(f"n{node} says '{words}'", has_it)

    def addresses(self) -> list[dict[str, Any]]:
        return list(json.loads(self.ask("address", "list", "-o", "json") or '{"addresses": []}')["addresses"])

    def is_spread(self) -> bool:
        owners = [one["node"] for one in self.addresses()]
        counts = [owners.count(f"n{node}") for node in self.nodes]
        return all(owners) and max(counts) - min(counts) <= 1

    def move(self, address: str, node: int) -> None:
        self.insist("address", "move", address, f"n{node}")

    def web(self, node: int, path: str, timeout: int = PATIENCE, host: str = "") -> tuple[int, str]:
        """The status and the text of a page. The status is 0 if the node does not answer."""
        with contextlib.suppress(OSError), contextlib.closing(http.client.HTTPConnection(self.host(node), self.web_port, timeout=timeout)) as web:
            web.request("GET", path, headers={"Host": host} if host else {})
            answer = web.getresponse()
            return answer.status, answer.read().decode()
        return 0, ""

    def page(self, node: int, path: str, timeout: int = PATIENCE) -> str:
        """Empty unless the node answers with 200."""
        status, text = self.web(node, path, timeout)
        return text if status == 200 else ""

    def metric(self, node: int, name: str) -> float:
        return float(re.findall(rf"(?m)^tenure_{name} (\S+)", self.page(node, "/metrics"))[0])

    # Clients.

    def connect(self, node: int, share: str, user: str = "alice") -> Client:
        return connect(logon(self.host(node), user), share)

    def client(self, node: int) -> Client:
        """A client of `share`, as soon as the node serves it."""
        client = Client()
        until(f"n{node} serves the share", lambda: client.connect(self.host(node)))
        return client

    def smbclient(self, share: str, command: str = "ls", *options: str, node: int = 1, user: str = "alice%secret") -> str:
        return output("smbclient", f"//{self.host(node)}/{share}", "--use-kerberos=off", "-s", "/dev/null", "-U", user, "-c", command, *options)

    # Faults. Each lasts for its block, and is mended afterwards.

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
            suspend(process.pid)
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

    @contextlib.contextmanager
    def dropping(self, node: int, hooks: list[str], peers: list[str], ports: tuple[str, ...] = ()) -> Iterator[None]:
        """A machine drops the packets from these peers (`input`) or to them (`output`).

        With `ports`, it drops only the packets to these TCP ports.
        """
        side = {"input": "saddr", "output": "daddr"}
        chosen = f"{{ {', '.join(peers)} }}" + f" tcp dport {{ {', '.join(ports)} }}" * bool(ports)
        chains = "".join(f"chain {hook} {{ type filter hook {hook} priority 0; ip {side[hook]} {chosen} drop; }}; " for hook in hooks)
        run(*self.machines[node - 1], "nft", f"table ip cut {{ {chains}}}")
        try:
            yield
        finally:
            run(*self.machines[node - 1], "nft", "delete table ip cut")

    @contextlib.contextmanager
    def partition(self, node: int, hooks: list[str]) -> Iterator[None]:
        """Drops the packets from the other nodes (`input`) or to them (`output`). Clients and the storage still reach the node."""
        with self.dropping(node, hooks, [host for host in self.hosts if host != self.host(node)]):
            yield
        self.settle()

    def mount_daemon(self, node: int) -> int:
        processes = map(int, ip(f"netns pids m{node}").split())
        (daemon,) = [process for process in processes if Path(f"/proc/{process}/exe").resolve().name in ("glusterfsd", "ceph-fuse")]
        return daemon

    @contextlib.contextmanager
    def paused_mount(self, node: int) -> Iterator[None]:
        suspend(daemon := self.mount_daemon(node))
        yield
        os.kill(daemon, signal.SIGCONT)
        self.settle()
