"""A relay between Linux and the nodes, which loses a chosen request or its answer."""

import contextlib
import select
import socket
import struct
import threading
from collections.abc import Callable
from typing import NamedTuple

from harness.raw_smb import CREATE, NEW, PENDING, SET

HOST, DELETE = "10.0.0.100", 0x10000


class Loss(NamedTuple):
    # The node gets the request, and only its answer is lost.
    arrives: bool
    meanwhile: Callable[[], object]


def read_frame(link: socket.socket) -> bytes:
    prefix = link.recv(4, socket.MSG_WAITALL)
    if len(prefix) < 4:
        raise ConnectionResetError
    return prefix + link.recv(int.from_bytes(prefix), socket.MSG_WAITALL)


def changes_a_name(message: bytes) -> bool:
    command, following = struct.unpack_from("<H6xI", message, 12)
    if command != CREATE:
        return False
    access, disposition = struct.unpack_from("<I8xI", message, 88)
    return bool(access & DELETE or disposition == NEW or message[following + 12] == SET)


def is_final_create(message: bytes) -> bool:
    status, command = struct.unpack_from("<IH", message, 8)
    return bool(command == CREATE and status != PENDING)


class Relay:
    """After each loss it leads to the other one of two nodes."""

    def __init__(self) -> None:
        self.listener, self.node = socket.create_server((HOST, 0)), 1
        self.port: int = self.listener.getsockname()[1]
        # The next change of a name meets this loss.
        self.loss: Loss | None = None
        threading.Thread(target=self.serve, daemon=True).start()

    def serve(self) -> None:
        while True:
            with self.listener.accept()[0] as client, contextlib.suppress(OSError), socket.create_connection((f"10.0.0.{self.node}", 445)) as server:
                self.pass_on(client, server)

    def pass_on(self, client: socket.socket, server: socket.socket) -> None:
        while True:
            source = select.select([client, server], [], [])[0][0]
            frame = read_frame(source)
            if source is client and (loss := self.loss) and changes_a_name(frame[4:]):
                break
            (server if source is client else client).sendall(frame)
        if loss.arrives:
            server.sendall(frame)
            while not is_final_create(read_frame(server)[4:]):
                pass
        server.close()
        loss.meanwhile()
        self.loss, self.node = None, 3 - self.node
