"""The cases of `clients` for smbprotocol, which has leases, durable handles and compounds."""

import contextlib
import os
import queue
import shutil
import struct
import threading
import uuid
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import smbclient
import smbclient.shutil
from harness.client import DENIED, status
from harness.cluster import Cluster
from harness.contexts import UNSOLICITED, Acknowledgement
from harness.host import PATIENCE, equal, until
from smbprotocol.change_notify import (
    ChangeNotifyFlags,
    CompletionFilter,
    FileAction,
    FileSystemWatcher,
)
from smbprotocol.connection import Connection
from smbprotocol.create_contexts import (
    LeaseState,
    SMB2CreateContextRequest,
    SMB2CreateDurableHandleReconnectV2,
    SMB2CreateDurableHandleRequestV2,
    SMB2CreateRequestLeaseV2,
    SMB2CreateResponseLeaseV2,
)
from smbprotocol.exceptions import NoMoreFiles, SMBResponseException
from smbprotocol.file_info import FileInformationClass
from smbprotocol.open import (
    CreateDisposition,
    CreateOptions,
    FilePipePrinterAccessMask,
    ImpersonationLevel,
    Open,
    RequestedOplockLevel,
    ShareAccess,
)
from smbprotocol.session import Session
from smbprotocol.structure import IntField
from smbprotocol.tree import TreeConnect

RH = LeaseState.SMB2_LEASE_READ_CACHING | LeaseState.SMB2_LEASE_HANDLE_CACHING
RWH = RH | LeaseState.SMB2_LEASE_WRITE_CACHING
ALL_ACCESS = FilePipePrinterAccessMask.GENERIC_READ | FilePipePrinterAccessMask.GENERIC_WRITE | FilePipePrinterAccessMask.DELETE
SHARED = ShareAccess.FILE_SHARE_READ | ShareAccess.FILE_SHARE_WRITE | ShareAccess.FILE_SHARE_DELETE
PERSISTENT = 2
# Files of the large directory.
MANY = 3000


class Breaks:
    """smbprotocol looks for the request that a message answers.

    This object stands in for the request of all break notifications.
    """

    def __init__(self, connection: Connection) -> None:
        self.session_id, self.message = None, {"reserved": IntField(size=4, default=0)}
        self.response_event, self.response_event_lock = threading.Event(), threading.Lock()
        self.told: queue.Queue[bytes] = queue.Queue()
        connection.outstanding_requests[UNSOLICITED] = self

    @property
    def response(self) -> Any:
        return None

    @response.setter
    def response(self, header: Any) -> None:
        self.told.put(header["data"].get_value())

    def next(self, size: int, fields: str) -> tuple[Any, ...]:
        body = self.told.get(timeout=PATIENCE)
        equal(struct.unpack_from("<H", body), (size,))
        return struct.unpack_from(fields, body)

    def lease(self) -> tuple[Any, ...]:
        """The lease's key, its state, and its new state."""
        return self.next(44, "<8x16sII")

    def oplock(self) -> tuple[Any, ...]:
        """The oplock's new level, and its open."""
        return self.next(24, "<2xB5x16s")


class Client:
    """One machine, connected to one node."""

    def __init__(self, cluster: Cluster, node: int, share: str = "share", guid: uuid.UUID | None = None, signs: bool = True) -> None:
        self.guid = guid or uuid.uuid4()
        self.connection = Connection(self.guid, cluster.host(node), 445, require_signing=signs)
        self.connection.connect()
        self.breaks = Breaks(self.connection)
        session = Session(self.connection, "bob", "secret", require_encryption=False)
        session.connect()
        self.tree = TreeConnect(session, rf"\\{cluster.host(node)}\{share}")
        self.tree.connect()

    def open(self, name: str, *contexts: object, oplock: int = 0, options: int = 0, sent: bool = True) -> tuple[Open, Any]:
        opened = Open(self.tree, name)
        disposition = CreateDisposition.FILE_OPEN_IF
        wanted = (ImpersonationLevel.Impersonation, ALL_ACCESS, 0, SHARED, disposition, options, list(contexts), oplock)
        answer = opened.create(*wanted, send=sent)
        return opened, answer

    def leased(self, name: str, *contexts: object, key: bytes = b"") -> tuple[Open, bytes, Any]:
        """Asks for RWH. Returns the open, the key and the granted lease."""
        key = key or uuid.uuid4().bytes
        lease = SMB2CreateRequestLeaseV2()
        lease["lease_key"], lease["lease_state"] = key, RWH
        lease["parent_lease_key"], lease["epoch"] = bytes(16), bytes(2)
        opened, answer = self.open(name, context(lease), *contexts, oplock=RequestedOplockLevel.SMB2_OPLOCK_LEVEL_LEASE)
        return opened, key, next(told for told in answer if isinstance(told, SMB2CreateResponseLeaseV2))

    def ask(self, message: object) -> None:
        self.connection.receive(self.connection.send(message, self.tree.session.session_id, self.tree.tree_connect_id))

    def vanish(self) -> None:
        """Loses the connection, without a word."""
        self.connection.disconnect(close=False)


def context(structure: Any) -> SMB2CreateContextRequest:
    wrapped = SMB2CreateContextRequest()
    wrapped["buffer_name"], wrapped["buffer_data"] = structure.NAME, structure
    return wrapped


def case_a_lease_breaks_between_two_nodes(cluster: Cluster) -> None:
    holder, rival = Client(cluster, 1), Client(cluster, 2)
    opened, key, lease = holder.leased("lease.txt")
    assert lease["lease_state"].get_value() == RWH, lease
    opening = ThreadPoolExecutor(1).submit(lambda: rival.leased("lease.txt"))
    told = holder.breaks.lease()
    assert told == (key, RWH, RH), told
    # What it kept to itself is written before it gives W up.
    opened.write(b"kept until now", 0)
    holder.ask(Acknowledgement(struct.pack("<H6x16sI8x", 36, key, RH)))
    other, _, lease = opening.result(PATIENCE)
    assert lease["lease_state"].get_value() == RH, lease
    assert other.read(0, 64) == b"kept until now"
    other.write(b"now by the other", 0)
    assert holder.breaks.lease()[2] == 0, "R goes when another writes"
    assert opened.read(0, 64) == b"now by the other"


def case_an_oplock_breaks_between_two_nodes(cluster: Cluster) -> None:
    holder, rival = Client(cluster, 2), Client(cluster, 3)
    batch, shared = RequestedOplockLevel.SMB2_OPLOCK_LEVEL_BATCH, RequestedOplockLevel.SMB2_OPLOCK_LEVEL_II
    opened, _ = holder.open("oplock.txt", oplock=batch)
    assert opened.oplock_level == batch, opened.oplock_level
    opening = ThreadPoolExecutor(1).submit(lambda: rival.open("oplock.txt", oplock=batch))
    told = holder.breaks.oplock()
    assert told == (shared, opened.file_id), told
    holder.ask(Acknowledgement(struct.pack("<HB5x16s", 24, shared, opened.file_id)))
    assert opening.result(PATIENCE)[0].oplock_level == shared


def kept(cluster: Cluster, share: str, flags: int) -> None:
    def reconnect() -> tuple[Open, bytes, Any] | None:
        # The first node may not know yet that the connection is gone.
        with contextlib.suppress(SMBResponseException):
            return again.leased("durable.txt", context(back), key=key)
        return None

    guid = uuid.uuid4()
    client = Client(cluster, 1, share)
    request = SMB2CreateDurableHandleRequestV2()
    request["create_guid"], request["flags"], request["timeout"] = guid, flags, 60000
    opened, key, _ = client.leased("durable.txt", context(request))
    opened.write(b"before", 0)
    client.vanish()
    back = SMB2CreateDurableHandleReconnectV2()
    back["file_id"], back["create_guid"], back["flags"] = opened.file_id, guid, flags
    again = Client(cluster, 2, share, client.guid)
    reopened, _, lease = until("the handle is back", reconnect)
    assert reopened.file_id == opened.file_id and lease["lease_state"].get_value() == RWH, lease
    assert reopened.read(0, 64) == b"before"
    reopened.close()


def case_a_durable_handle_comes_back_through_another_node(cluster: Cluster) -> None:
    kept(cluster, "share", 0)


def case_a_persistent_handle_comes_back_through_another_node(cluster: Cluster) -> None:
    kept(cluster, "available", PERSISTENT)


def case_a_change_through_one_node_is_told_through_another(cluster: Cluster) -> None:
    watcher, changer = Client(cluster, 1), Client(cluster, 3)
    directory, _ = watcher.open("watched", options=CreateOptions.FILE_DIRECTORY_FILE)
    watch = FileSystemWatcher(directory)
    watch.start(CompletionFilter.FILE_NOTIFY_CHANGE_FILE_NAME, ChangeNotifyFlags.SMB2_WATCH_TREE)
    changer.open(r"watched\new.txt")[0].close()
    assert watch.response_event.wait(PATIENCE), "nothing is told"
    (change,) = watch.wait()
    told = (change["action"].get_value(), change["file_name"].get_value())
    assert told == (FileAction.FILE_ACTION_ADDED, "new.txt"), told
    endless = FileSystemWatcher(directory)
    endless.start(CompletionFilter.FILE_NOTIFY_CHANGE_FILE_NAME)
    endless.cancel()
    assert endless.response_event.wait(PATIENCE), "CANCEL is not answered"


def case_a_compound_creates_writes_reads_and_closes(cluster: Cluster) -> None:
    client = Client(cluster, 2)
    opened, (create, created) = client.open("compound.txt", sent=False)
    steps = [
        (create, created),
        opened.write(b"all in one", 0, send=False),
        opened.read(0, 10, send=False),
        opened.close(send=False),
    ]
    session = client.tree.session.session_id
    requests = client.connection.send_compound([step[0] for step in steps], session, client.tree.tree_connect_id, related=True)
    answers = [step[1](request) for step, request in zip(steps, requests)]
    assert answers[1:3] == [10, b"all in one"], answers


def case_eight_mebibytes_at_once(cluster: Cluster) -> None:
    writer, reader = Client(cluster, 1), Client(cluster, 2)
    size = writer.connection.max_write_size
    data = os.urandom(size)
    # Credits come with answers: as many as the largest request costs.
    for client in (writer, reader):
        client.connection.echo(sid=client.tree.session.session_id, credit_request=size // 65536 + 1)
    opened, _ = writer.open("large.bin")
    assert opened.write(data, 0) == size
    assert reader.open("large.bin")[0].read(0, size) == data
    equal(size, 8 << 20)


def case_what_is_not_signed_is_refused_where_it_has_to_be(cluster: Cluster) -> None:
    client = Client(cluster, 3, signs=False)
    assert client.connection.require_signing, "it does not say so"
    client.open("signed.txt")
    client.tree.session.signing_required = False
    equal(status(client.open, "signed.txt"), DENIED)


def case_a_directory_with_thousands_of_entries(cluster: Cluster) -> None:
    names = {f"entry {number:05} of many.txt" for number in range(MANY)}
    (cluster.share / "many").mkdir()
    for name in names:
        (cluster.share / "many" / name).touch()
    client = Client(cluster, 3)
    directory, _ = client.open("many", options=CreateOptions.FILE_DIRECTORY_FILE)
    listed = []
    with contextlib.suppress(NoMoreFiles):
        while True:
            for entry in directory.query_directory("*", FileInformationClass.FILE_ID_BOTH_DIRECTORY_INFORMATION):
                listed.append(entry["file_name"].get_value().decode("utf-16-le"))
    assert len(listed) == MANY + 2 and set(listed) == names | {".", ".."}, f"{len(listed)} entries"


def case_a_tree_by_the_functions_of_a_program(cluster: Cluster) -> None:
    for number, node in enumerate(cluster.hosts):
        smbclient.register_session(node, "bob", "secret")
        top = rf"\\{node}\share\program{number}"
        smbclient.makedirs(rf"{top}\a\b")
        with smbclient.open_file(rf"{top}\a\b\text.txt", mode="w") as file:
            file.write("one\ntwo\n" * 1000)
        with (
            smbclient.open_file(rf"{top}\a\b\text.txt", mode="r") as file,
            smbclient.open_file(rf"{top}\a\copy.txt", mode="w") as copy,
        ):
            shutil.copyfileobj(file, copy)
        smbclient.utime(rf"{top}\a\copy.txt", times=(1e9, 1e9))
        assert smbclient.stat(rf"{top}\a\copy.txt").st_mtime == 1e9
        smbclient.rename(rf"{top}\a\copy.txt", rf"{top}\a\b\moved.txt")
        walked = [(folders, sorted(files)) for _, folders, files in smbclient.walk(top)]
        assert walked == [(["a"], []), (["b"], []), ([], ["moved.txt", "text.txt"])], walked
        sizes = {entry.name: entry.stat().st_size for entry in smbclient.scandir(rf"{top}\a\b")}
        assert sizes == {"moved.txt": 8000, "text.txt": 8000}, sizes
        smbclient.shutil.rmtree(top)
        assert not (cluster.share / f"program{number}").exists()
