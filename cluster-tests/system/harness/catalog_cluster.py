"""A cluster that an operator changes through its catalog, and clients of it."""

import json
import subprocess
import uuid
from pathlib import Path
from typing import Any

from smbprotocol.connection import Connection
from smbprotocol.session import Session
from smbprotocol.tree import TreeConnect

from harness.client import Client
from harness.domain_controller import has, output
from harness.host import PATIENCE, folder
from harness.machines import NODES, Cluster

WORKS, DENIED, NO_SHARE, NO_LOGON = "blocks of size", "NT_STATUS_ACCESS_DENIED", "NT_STATUS_BAD_NETWORK_NAME", "NT_STATUS_LOGON_FAILURE"


class Administered(Cluster):
    def __init__(self, smb: str = "", more: str = "") -> None:
        """Three running nodes whose files have the share `share` and the user alice."""
        super().__init__(smb, more)
        self.root = folder("root")
        for node in NODES:
            self.edit(node, "members =", f'share_roots = ["{self.root}", "{self.own}"]\nmembers =')
        self.settle()

    def ask(self, *command: str | Path, through: int = 1, text: str = "secret\n") -> subprocess.CompletedProcess[str]:
        where = ("--tls", str(self.own / "admin"), "-e", f"10.0.0.{through}:7100")
        return subprocess.run([self.program, *command, *where], input=text, capture_output=True, text=True, timeout=PATIENCE, check=False)

    def do(self, *command: str | Path, through: int = 1, text: str = "secret\n") -> str:
        ended = self.ask(*command, through=through, text=text)
        assert ended.returncode == 0, f"{command}: {ended.stdout}{ended.stderr}"
        return ended.stdout

    def json(self, *command: str) -> Any:
        return json.loads(self.do(*command, "-o", "json"))

    def refused(self, why: str, *command: str | Path, text: str = "secret\n") -> None:
        """The command fails with this cause, and changes nothing."""
        before, ended = self.do("export"), self.ask(*command, text=text)
        assert ended.returncode in (1, 2), f"{command}: {ended}"
        has(ended.stderr, why)
        assert self.do("export") == before, command

    def add_share(self, name: str, *keys: str, through: int = 1) -> Path:
        (self.root / name).mkdir()
        added = self.do("share", "add", name, "--path", self.root / name, *keys, through=through)
        assert "warning" not in added, added
        return self.root / name

    def logs(self) -> str:
        return "".join(map(self.log, NODES))


def smbclient(share: str, command: str = "ls", *options: str, node: int = 1, user: str = "alice%secret") -> str:
    return output("smbclient", f"//10.0.0.{node}/{share}", "--use-kerberos=off", "-U", user, "-c", command, *options)


def logon(node: int, user: str = "alice") -> Session:
    connection = Connection(uuid.uuid4(), f"10.0.0.{node}", 445)
    connection.connect(timeout=PATIENCE)
    session = Session(connection, user, "secret", require_encryption=False, auth_protocol="ntlm")
    session.connect()
    return session


def connect(session: Session, share: str) -> Client:
    client = Client()
    client.tree = TreeConnect(session, rf"\\nas\{share}")
    client.tree.connect()
    return client
