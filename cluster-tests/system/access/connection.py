"""The connection of the blocking SMB and NFS clients. Unlike a library's clients, they send what a user may not ask for, and can leave answers unread."""

import socket
from collections.abc import Callable

from harness.host import PATIENCE


class Refused(Exception):
    """The server's status."""


def outcome(action: Callable[..., object], *arguments: object) -> str:
    try:
        action(*arguments)
    except Refused as refusal:
        return str(refusal)
    return "OK"


class Connection:
    def __init__(self, machine: int, port: int, source: str) -> None:
        self.machine, self.socket = machine, socket.create_connection((f"127.0.0.{machine}", port), PATIENCE, (source, 0))
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.incoming = self.socket.makefile("rb")

    def message(self) -> bytes:
        """SMB and ONC RPC both put the length of a message before it."""
        if message := self.incoming.read(int.from_bytes(self.incoming.read(4)[1:])):
            return message
        raise Refused("CLOSED")

    def disconnect(self) -> None:
        self.incoming.close()
        self.socket.close()
