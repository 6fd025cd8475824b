"""A file that a client writes through a durable handle, which it reconnects after each loss."""

import struct
from collections.abc import Callable

from harness.raw import Refused
from harness.raw_smb import MAY_WRITE, NEW, H, R, Returning, Smb, W, durable_lease

BLOCK_BYTES = 4096
FAILED = "UNEXPECTED_IO_ERROR"


class DurableFile:
    def __init__(self, share: str, host: str, name: str) -> None:
        self.returning, self.name, self.contexts = Returning(share, host), name, durable_lease(R | W | H)
        self.client = self.returning.connected()
        self.id = self.client.open(name, MAY_WRITE, NEW, self.contexts)
        # The answered writes, and how often the client has had to reconnect.
        self.data, self.reconnects = b"", 0

    def ask(self, request: Callable[[Smb], object]) -> str:
        """The status of a request, which the client repeats until it has an outcome."""

        def attempt(client: Smb) -> None:
            if client is not self.client:
                again = self.id + self.contexts[b"DH2Q"][16:] + struct.pack("<I", 0)
                self.id = client.open(self.name, MAY_WRITE, contexts={b"DH2C": again, b"RqLs": self.contexts[b"RqLs"]})
                self.client, self.reconnects = client, self.reconnects + 1
            request(client)

        try:
            self.returning.surely(attempt)
        except Refused as refusal:
            return str(refusal)
        return "OK"

    def append(self) -> str:
        block = bytes([len(self.data) // BLOCK_BYTES % 255 + 1]) * BLOCK_BYTES
        if (status := self.ask(lambda client: client.write(self.id, block, offset=len(self.data)))) == "OK":
            self.data += block
        return status

    def flush(self) -> str:
        return self.ask(lambda client: client.flush(self.id))

    def finish(self) -> list[str]:
        """The statuses of one more WRITE, a FLUSH and the CLOSE."""
        return [self.append(), self.flush(), self.ask(lambda client: client.close(self.id))]
