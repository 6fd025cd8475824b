"""No session has both GMAC and several channels, because its key would sign with one nonce twice."""

import struct
import uuid

from harness.host import equal
from harness.kinds import administered
from harness.raw import Connection
from harness.raw_posix import PREAUTH, negotiate_context
from harness.raw_smb import MULTI_CHANNEL

CMAC, GMAC = 1, 2
SIGNING = 8


def negotiate(host: str, capabilities: int, algorithms: list[int]) -> tuple[int, bool]:
    """The algorithm that the server chooses, and whether it announces multichannel."""
    header = struct.pack("<4sH58x", b"\xfeSMB", 64)
    body = struct.pack("<HHH2xI16sIH2xH2x", 36, 1, 1, capabilities, uuid.uuid4().bytes, 104, 2, 0x311)
    offers = negotiate_context(PREAUTH, struct.pack("<HHH32x", 1, 32, 1)) + negotiate_context(SIGNING, struct.pack(f"<{len(algorithms) + 1}H", len(algorithms), *algorithms))
    connection = Connection(host, 445)
    connection.socket.sendall(struct.pack(">I", len(header + body + offers)) + header + body + offers)
    response = connection.message()
    connection.disconnect()
    # The server answers the contexts in their order, so the algorithm ends the response.
    return int.from_bytes(response[-2:], "little"), bool(response[88] & MULTI_CHANNEL)


def check_gmac_is_only_for_one_channel() -> None:
    with administered() as cluster:
        equal(negotiate(cluster.host(1), MULTI_CHANNEL, [GMAC, CMAC]), (CMAC, True))
        equal(negotiate(cluster.host(1), 0, [GMAC, CMAC]), (GMAC, False))
        equal(negotiate(cluster.host(1), MULTI_CHANNEL, [GMAC]), (GMAC, False))
