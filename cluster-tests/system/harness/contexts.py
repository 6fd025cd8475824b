"""Requests that smbprotocol lacks: a CREATE with any contexts, controls and acknowledgements."""

import struct
import uuid

from smbprotocol.create_contexts import SMB2CreateContextRequest
from smbprotocol.header import Commands
from smbprotocol.ioctl import SMB2IOCTLRequest, SMB2IOCTLResponse
from smbprotocol.open import Open

from harness.client import ALL, OPEN, Client, File
from harness.host import PATIENCE

LEASE, RWH, UNSOLICITED = 0xFF, 7, 2**64 - 1


class Acknowledgement(bytes):
    """The body of a break's acknowledgement (MS-SMB2 2.2.24)."""

    COMMAND = Commands.SMB2_OPLOCK_BREAK

    def pack(self) -> bytes:
        return bytes(self)


def create(client: Client, name: str, contexts: dict[bytes, bytes], how: int = OPEN, access: int = ALL) -> tuple[File, dict[bytes, bytes]]:
    """Also returns the contexts of the response."""
    chain = []
    for own, data in contexts.items():
        chain.append(SMB2CreateContextRequest())
        chain[-1]["buffer_name"], chain[-1]["buffer_data"] = own, data
    opened, connection = Open(client.tree, name), client.tree.session.connection
    request, _ = opened.create(2, access, 0, 7, how, 0, chain, LEASE if b"RqLs" in contexts else 0, send=False)
    sent = connection.send(request, client.tree.session.session_id, client.tree.tree_connect_id)
    body = connection.receive(sent, timeout=PATIENCE)["data"].get_value()
    # smbprotocol hangs up on a break, unless a request has the break's message id.
    connection.outstanding_requests[UNSOLICITED] = sent
    opened.file_id, opened._connected = body[64:80], True
    client.tree.session.open_table[opened.file_id] = opened
    answered, (at, step) = {}, struct.unpack_from("<II", body, 80)
    at -= 64
    while step:
        step, name_at, name_length, data_at, data_length = struct.unpack_from("<IHH2xHI", body, at)
        answered[body[at + name_at :][:name_length]] = body[at + data_at :][:data_length]
        at += step
    return File(opened), answered


def lease() -> dict[bytes, bytes]:
    """Asks for all caching. smbprotocol answers no break."""
    return {b"RqLs": struct.pack("<16sI12x", uuid.uuid4().bytes, RWH)}


def control(file: File, code: int, data: bytes = b"", room: int = 1 << 16) -> bytes:
    request, response = SMB2IOCTLRequest(), SMB2IOCTLResponse()
    for name, value in {"ctl_code": code, "file_id": file.open.file_id, "max_output_response": room, "flags": 1, "buffer": data}.items():
        request[name] = value
    tree, connection = file.open.tree_connect, file.open.connection
    response.unpack(connection.receive(connection.send(request, tree.session.session_id, tree.tree_connect_id), timeout=PATIENCE)["data"].get_value())
    return bytes(response["buffer"].get_value())
