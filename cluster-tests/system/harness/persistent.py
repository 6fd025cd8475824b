"""A client that writes through a persistent handle, and reconnects it when its connection breaks."""

import socket
import struct
import threading
import time
import uuid
from collections.abc import Callable
from pathlib import Path
from typing import Self

from smbprotocol.connection import Connection
from smbprotocol.create_contexts import SMB2CreateContextRequest
from smbprotocol.exceptions import SMBException, SMBResponseException
from smbprotocol.open import Open
from smbprotocol.session import Session
from smbprotocol.tree import TreeConnect

from harness.client import ALL, CREATE, OPEN
from harness.host import PATIENCE, equal, until

PERSISTENT = 0x2


def block(number: int) -> bytes:
    return b"%08d" % number * 64


def as_alice(connection: Connection) -> Session:
    return Session(connection, "alice", "secret", require_encryption=False, auth_protocol="ntlm")


class PersistentWriter:
    def __init__(self, share: Path, host: str, timeout: int = PATIENCE, logon: Callable[[Connection], Session] = as_alice) -> None:
        """Gives a request up after `timeout` seconds. With the default, only a reset ends a wait in time."""
        self.host, self.timeout, self.logon, self.guid = host, timeout, logon, uuid.uuid4()
        self.path, self.file_id, self.written, self.tries, self.stops = share / str(self.guid), b"", 0, 0, False
        self.steps = 0
        # When the first write of each connection was answered, and each status other than success.
        self.connected: list[float] = []
        self.refusals: list[str] = []
        self.error: Exception | None = None
        self.thread = threading.Thread(target=self.run, daemon=True)

    def __enter__(self) -> Self:
        self.thread.start()
        self.goes_on()
        return self

    def __exit__(self, failed: object, *_: object) -> None:
        self.stops = True
        if not failed:
            self.thread.join(PATIENCE)
            equal(self.path.read_bytes(), b"".join(map(block, range(self.written))))

    def goes_on(self) -> None:
        before = self.steps
        try:
            until("the client writes", lambda: self.steps > before + 10)
        except AssertionError as waited:
            self.stops = True
            raise waited from self.error

    def addresses(self) -> list[str]:
        """The addresses that the client tries in turn."""
        return sorted({str(found[4][0]) for found in socket.getaddrinfo(self.host, 445)})

    def create(self, file: Open, disposition: int, durable: SMB2CreateContextRequest) -> None:
        file.create(2, ALL, 0, 0, disposition, 0, [durable])

    def open(self, kept_seconds: int = 0) -> Open:
        """`kept_seconds` is the durable timeout of a new handle. With 0 the server chooses."""
        addresses = self.addresses()
        self.tries += 1
        connection = Connection(self.guid, addresses[self.tries % len(addresses)], 445)
        connection.connect(timeout=2)
        session = self.logon(connection)
        session.connect()
        tree = TreeConnect(session, r"\\nas\share")
        tree.connect()
        context, file = SMB2CreateContextRequest(), Open(tree, self.path.name)
        if self.file_id:
            context["buffer_name"], context["buffer_data"] = b"DH2C", self.file_id + self.guid.bytes + struct.pack("<I", PERSISTENT)
        else:
            context["buffer_name"], context["buffer_data"] = b"DH2Q", struct.pack("<II8x", 1000 * kept_seconds, PERSISTENT) + self.guid.bytes
        self.create(file, OPEN if self.file_id else CREATE, context)
        self.file_id = file.file_id
        return file

    def write(self, file: Open) -> None:
        request, _ = file.write(block(self.written), self.written * len(block(0)), send=False)
        tree = file.tree_connect
        file.connection.receive(file.connection.send(request, tree.session.session_id, tree.tree_connect_id), timeout=self.timeout)
        self.written += 1

    def step(self, file: Open) -> None:
        """The work that the client repeats while it is connected."""
        self.write(file)

    def run(self) -> None:
        while not self.stops:
            try:
                file = self.open()
                self.step(file)
                self.connected.append(time.monotonic())
                while not self.stops:
                    time.sleep(0.01)
                    self.step(file)
                    self.steps += 1
            except (OSError, ValueError, SMBException) as error:
                self.error = error
                if isinstance(error, SMBResponseException):
                    self.refusals.append(hex(error.status))
                time.sleep(0.005)
