"""The connection of the raw SMB and NFS clients.

Unlike a library's clients, they send what a user may not ask for, and can leave answers unread.
"""

import socket
import struct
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
    def __init__(self, host: str, port: int, source: str = "", patience: float = PATIENCE) -> None:
        """On loopback the client's own address is 127.0.0.20, unless `source` names another."""
        self.host, self.port, self.source = host, port, source or "127.0.0.20" * host.startswith("127.")
        self.dial(patience)

    def dial(self, patience: float) -> None:
        self.socket = socket.create_connection((self.host, self.port), patience, (self.source, 0))
        self.socket.settimeout(PATIENCE)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.incoming = self.socket.makefile("rb")

    def message(self) -> bytes:
        """SMB and ONC RPC both put the length of a message before it."""
        length = int.from_bytes(self.incoming.read(4)[1:])
        if length and len(message := self.incoming.read(length)) == length:
            return message
        raise Refused("CLOSED")

    def disconnect(self) -> None:
        self.incoming.close()
        self.socket.close()

    def reset(self) -> None:
        """Drops what is still unsent, so that no request arrives late."""
        if self.socket.fileno() >= 0:
            self.socket.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        self.disconnect()
