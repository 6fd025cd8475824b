"""Break notifications, which smbprotocol does not know: it looks for the request that a message answers, and nobody has sent one."""

import queue
import struct
import threading
from collections import OrderedDict

from smbprotocol.header import Commands
from smbprotocol.structure import BytesField, IntField, Structure

# The message id of what answers no request (MS-SMB2 2.2.23).
UNSOLICITED = 0xFFFFFFFFFFFFFFFF
# How long a notification may take, in seconds.
LIMIT = 10


class LeaseAck(Structure):
    """MS-SMB2 2.2.24.2."""

    COMMAND = Commands.SMB2_OPLOCK_BREAK

    def __init__(self):
        self.fields = OrderedDict(
            [
                ("structure_size", IntField(size=2, default=36)),
                ("reserved", IntField(size=2)),
                ("flags", IntField(size=4)),
                ("lease_key", BytesField(size=16)),
                ("lease_state", IntField(size=4)),
                ("lease_duration", IntField(size=8)),
            ]
        )
        super().__init__()


class OplockAck(Structure):
    """MS-SMB2 2.2.24.1."""

    COMMAND = Commands.SMB2_OPLOCK_BREAK

    def __init__(self):
        self.fields = OrderedDict(
            [
                ("structure_size", IntField(size=2, default=24)),
                ("oplock_level", IntField(size=1)),
                ("reserved", IntField(size=1)),
                ("reserved2", IntField(size=4)),
                ("file_id", BytesField(size=16)),
            ]
        )
        super().__init__()


class Breaks:
    """Stands in a connection's table of requests for the one that every notification answers."""

    def __init__(self, connection):
        self.session_id = None
        self.message = {"reserved": IntField(size=4, default=0)}
        self.response_event = threading.Event()
        self.response_event_lock = threading.Lock()
        self._told = queue.Queue()
        connection.outstanding_requests[UNSOLICITED] = self

    @property
    def response(self):
        return None

    @response.setter
    def response(self, header):
        self._told.put(header["data"].get_value())

    def lease(self):
        """The next notification, which has to be of a lease: its key, what it is, and what it becomes."""
        size, _, _, key, current, new = struct.unpack("<HHI16sII", self._told.get(timeout=LIMIT)[:32])
        assert size == 44, f"a notification of {size} bytes"
        return key, current, new

    def oplock(self):
        """The next notification, which has to be of an oplock: its open, and what it becomes."""
        size, level, _, _, file_id = struct.unpack("<HBBI16s", self._told.get(timeout=LIMIT)[:24])
        assert size == 24, f"a notification of {size} bytes"
        return file_id, level

    def none(self):
        """Whether nothing has been told that nobody has asked for."""
        return self._told.empty()
