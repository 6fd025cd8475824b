"""The raw client of SMB 3.1.1. It offers the POSIX extensions, so a node takes it for Linux."""

import hashlib
import hmac
import struct

from cryptography.hazmat.primitives.ciphers.algorithms import AES
from cryptography.hazmat.primitives.cmac import CMAC

from harness.raw_smb import Smb

PREAUTH, POSIX, SHA_512, SIGNED = 1, 0x100, 1, 8
POSIX_VERSION = bytes.fromhex("93AD25509CB411E7B42383DE968BCD7C")


def negotiate_context(kind: int, data: bytes) -> bytes:
    return struct.pack("<HH4x", kind, len(data)) + data + bytes(-len(data) % 8)


class LinuxSmb(Smb):
    """This dialect demands a signed tree connect (MS-SMB2 3.3.5.7), so the client signs."""

    dialect = 0x311
    signing_key = b""
    # The hash of all messages before the last response of the logon (MS-SMB2 3.2.5.3.1).
    preauth = bytes(64)
    received = b""

    def negotiation(self, capabilities: int) -> bytes:
        contexts = negotiate_context(PREAUTH, struct.pack("<HHH32x", 1, 32, SHA_512)) + negotiate_context(POSIX, POSIX_VERSION)
        return struct.pack("<HHH2xI16sIH2xH2x", 36, 1, 1, capabilities, self.guid, 104, 2, self.dialect) + contexts

    def message(self) -> bytes:
        self.received = super().message()
        return self.received

    def log_on(self, user: str | None, previous: int = 0) -> None:
        super().log_on(user, previous)
        label = struct.pack(">I", 1) + b"SMBSigningKey\0\0" + self.preauth + struct.pack(">I", 128)
        self.signing_key = hmac.digest(self.session_key, label, "sha256")[:16]

    def transmit(self, requests: list[bytes]) -> None:
        if self.signing_key:
            requests = [self.signed(request) for request in requests]
        else:
            for message in filter(None, [self.received, *requests]):
                self.preauth = hashlib.sha512(self.preauth + message).digest()
        super().transmit(requests)

    def signed(self, request: bytes) -> bytes:
        flagged = request[:16] + bytes([request[16] | SIGNED]) + request[17:]
        signature = CMAC(AES(self.signing_key))
        signature.update(flagged)
        return flagged[:48] + signature.finalize() + flagged[64:]
