"""The value `catalog`: the document that the chart makes of it, and the job's own script against a real node."""

import json
import os
import re
import socket
import subprocess
import tempfile
import time
import tomllib
import urllib.request
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

import references
import rules
import yaml
from chart import CHARTS, Chart, Example, Tree

ROOT = CHARTS.parent
BINARY = Path(os.environ.get("TENURE_BINARY") or ROOT / os.environ.get("CARGO_TARGET_DIR", "target") / "debug/tenure").resolve()
HOST = "127.88.0.1"
USERS = '[[user]]\nname = "alice"\npassword = "correct horse"\n'
# Every kind and every type of value, with texts that need escapes. No machine has that interface, so no node takes the address.
AWKWARD: Tree = {
    "complete": ["share", "user"],
    "share": [{"name": "Büro", "id": 12345678, "comment": 'a "b" <c> \\ {{ d }} # 🗂', "browseable": False, "hosts": ["10.0.0.0/16"]}],
    "group": [],
    "user": [{"name": "bob", "groups": ["administrators"]}],
    "address": [{"name": "127.88.1.50/24", "interface": "tenure-none"}, "127.88.1.51/24 on tenure-none"],
    "server": {"min_dialect": "3.0"},
}


class Problem(Exception):
    """What is wrong. Later steps would make no sense."""


def document(example: Example) -> str:
    return str(example.of("ConfigMap")["tenure-catalog"]["data"]["catalog.toml"])


def check_document(chart: Chart) -> list[str]:
    example = chart.render({"catalog": AWKWARD, "networkPolicy": {"enabled": True}, "smb": {"enabled": True, "claims": ["files"]}})
    found = references.check(example)
    if tomllib.loads(document(example)) != AWKWARD:
        found.append(f"the document differs from the value:\n{document(example)}")
    # The chart sets no share_roots, because a new key would restart the nodes, and an older version would refuse it.
    roots = re.findall(r"const SHARE_ROOTS[^=]*=\s*(\[.*?\])", (ROOT / "node/common/src/config/check.rs").read_text(), re.DOTALL)[0]
    if '"/shares"' not in roots:
        found.append(f"the claims are mounted in /shares, which is not among the default share_roots {roots}")
    return found


def check_unix_permissions() -> list[str]:
    """Helm gets this example after an administrator's own values, and would replace their lists."""
    added = yaml.safe_load((CHARTS / "examples/unix-permissions.yaml").read_text())
    return [f"it overrides the administrator's {key}" for key in added if key not in ("podSecurityContext", "securityContext")]


def check_keys() -> list[str]:
    """The schema takes each key that the nodes know, except for secrets."""
    source, schema = (ROOT / "node/catalog/src/keys.rs").read_text(), json.loads((CHARTS / "tenure/values.schema.json").read_text())
    of_share, found = (ROOT / "node/catalog/src/key.rs").read_text().split("share_keys! {")[1].split("}")[0], []
    for kind in ("share", "user", "group", "address", "server"):
        listed = of_share if kind == "share" else re.findall(rf"const OF_{kind.upper()}:.*?\];", source, re.DOTALL)[0]
        keys = [key.lower() for key in re.findall(r'(?:\("|key::)(\w+)', listed)]
        known = schema["definitions"][kind]["properties"]
        found += [f"the schema lacks the key {key} of a {kind}" for key in keys if key not in known and not key.startswith("password")]
    return found


def until(what: str, holds: Callable[[], bool]) -> None:
    end = time.monotonic() + 60
    while not holds():
        if time.monotonic() > end:
            raise Problem(f"no {what} within a minute")
        time.sleep(0.1)


class Machine:
    """A folder in place of the pods' file systems, and free ports in place of their addresses."""

    def __init__(self, folder: Path) -> None:
        self.folder, self.log = folder, folder / "job.log"
        with ExitStack() as stack:
            ports = [stack.enter_context(socket.create_server((HOST, 0))).getsockname()[1] for _ in range(4)]
        self.listen, self.admin, self.http, self.smb = (f"{HOST}:{port}" for port in ports)
        for name in ("bin", "catalog", "secret", "shares/files"):
            (folder / name).mkdir(parents=True)
        (folder / "bin/tenure").symlink_to(BINARY)
        (folder / "secret/catalog.toml").write_text(USERS)
        self.env = {"PATH": f"{folder}/bin:{os.defpath}", "TENURE_CONFIG": f"{folder}/none.toml"}
        self.run("cert", "init", "--cluster", "tenure", "--out", "authority")
        for name, role in (("tls", "node/n1"), ("operator", "admin")):
            self.run("cert", "issue", "--authority", "authority", "--out", name, role)

    def run(self, *words: str) -> str:
        done = subprocess.run([BINARY, *words], cwd=self.folder, env=self.env, capture_output=True, text=True, check=False)
        if done.returncode:
            raise Problem(f"tenure {' '.join(words)}: {done.stderr}")
        return done.stdout

    def export(self) -> Tree:
        return dict(json.loads(self.run("export", "--secrets", "-o", "json", "--endpoint", self.admin, "--tls", "operator")))

    @contextmanager
    def started(self, command: list[str], env: dict[str, str], log: Path) -> Iterator[subprocess.Popen[bytes]]:
        with log.open("w") as output, subprocess.Popen(command, env=self.env | env, stdout=output, stderr=output) as process:
            try:
                yield process
            finally:
                process.terminate()

    @contextmanager
    def node(self) -> Iterator[None]:
        config = self.folder / "node.toml"
        config.write_text(
            f'cluster = "tenure"\nnode = "n1"\nlisten = "{self.listen}"\nmembers = {{ n1 = "{self.listen}" }}\ndata = "{self.folder}/data"\n'
            f'tls = "{self.folder}/tls"\nshare_roots = ["{self.folder}/shares"]\nadmin.listen = "{self.admin}"\nhttp.listen = "{self.http}"\n'
            f'smb.listen = "{self.smb}"\n'
        )
        with self.started([str(BINARY), "serve"], {"TENURE_CONFIG": str(config)}, self.folder / "node.log"):
            yield

    @contextmanager
    def job(self, example: Example) -> Iterator[subprocess.Popen[bytes]]:
        (container,) = example.of("Job")["tenure-catalog"]["spec"]["template"]["spec"]["containers"]
        (self.folder / "catalog/catalog.toml").write_text(document(example).replace('"/shares/', f'"{self.folder}/shares/'), "utf-8")
        env = {one["name"]: one["value"].replace("/etc/tenure", str(self.folder)) for one in container["env"]}
        command = [word.replace("/etc/tenure", str(self.folder)) for word in container["command"]]
        with self.started(command, env | {"TENURE_ENDPOINTS": self.admin}, self.log) as process:
            yield process

    def ends(self, job: subprocess.Popen[bytes], code: int, words: str) -> None:
        until("end of the job", lambda: job.poll() is not None)
        if job.returncode != code or words not in self.log.read_text():
            raise Problem(f"the job should end with {code} and say '{words}', and has ended with {job.returncode}")

    def apply(self, example: Example, code: int, words: str) -> None:
        with self.job(example) as job:
            self.ends(job, code, words)

    def metrics(self) -> str:
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(f"http://{self.http}/metrics", timeout=10) as answer:
            return str(answer.read().decode())


def lifetime(chart: Chart, machine: Machine) -> Iterator[str]:
    """An install that has to wait, an upgrade without a change, one that is refused, and one that changes every kind."""
    values = yaml.safe_load((CHARTS / "examples/smb.yaml").read_text())
    example = chart.render(values)
    with ExitStack() as stack:
        job = stack.enter_context(machine.job(example))
        (machine.folder / "shares").rename(machine.folder / "unmounted")
        with machine.node():
            until("refusal for the missing folder", lambda: "cannot be used" in machine.log.read_text())
        (machine.folder / "unmounted").rename(machine.folder / "shares")
        stack.enter_context(machine.node())
        machine.ends(job, 0, "added share 'share'")
        first = machine.export()
        if first["user"][0].get("groups") != ["staff"] or "password_hash" not in first["user"][0] or "correct horse" in machine.log.read_text():
            yield "alice lacks her group or her password, or the job has logged it"
        machine.apply(example, 0, "No record differs")

        wrong = {"catalog": {"share": [{"name": "a", "path": "/shares/none/below"}]}, "catalogJob": {"retrySeconds": 1}}
        machine.apply(chart.render(values | wrong), 1, "cannot be used")
        if machine.export() != first:
            yield "a job that has failed has changed the catalog"

        share = AWKWARD["share"][0] | {"path": "/shares/files"}
        machine.apply(chart.render({"catalog": AWKWARD | {"share": [share]}}), 0, "removed share 'share'")
        if machine.export()["share"] != [share | {"path": f"{machine.folder}/shares/files"}]:
            yield f"the shares differ from the value: {machine.export()['share']}"

        until("metric of an address", lambda: "tenure_address_held{" in machine.metrics())
        text = machine.metrics()
        for name, kind, *labels in rules.listed():
            if f"# TYPE {name} {kind}\n" not in text or not all(re.search(rf"^{name}\w*\{{.*\b{label}=", text, re.MULTILINE) for label in labels):
                yield f"the node has no {kind} {name} with the labels {labels}"


def check_job(chart: Chart) -> list[str]:
    if not BINARY.is_file():
        return [f"{BINARY} is not there: build it, or set TENURE_BINARY"]
    with tempfile.TemporaryDirectory() as folder:
        try:
            return list(lifetime(chart, Machine(Path(folder).resolve())))
        except Problem as problem:
            return [str(problem), *(f"{log.name}: {log.read_text()[-2000:]}" for log in Path(folder).glob("*.log"))]
