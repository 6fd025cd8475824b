"""Has Python's smbprotocol use three nodes as one server: what Debian's smbclient does not know. It says a line for each check."""

import argparse
import contextlib
import os
import shutil
import threading
import time
import uuid

import smbclient
import smbclient.shutil
from breaks import Breaks, LeaseAck, OplockAck
from smbprotocol.change_notify import ChangeNotifyFlags, CompletionFilter, FileAction, FileSystemWatcher
from smbprotocol.connection import Connection
from smbprotocol.create_contexts import (
    CreateContextName,
    LeaseState,
    SMB2CreateContextRequest,
    SMB2CreateDurableHandleReconnectV2,
    SMB2CreateDurableHandleRequestV2,
    SMB2CreateRequestLeaseV2,
    SMB2CreateResponseLeaseV2,
)
from smbprotocol.exceptions import AccessDenied, NoMoreFiles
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
from smbprotocol.tree import TreeConnect

RH = LeaseState.SMB2_LEASE_READ_CACHING | LeaseState.SMB2_LEASE_HANDLE_CACHING
RWH = RH | LeaseState.SMB2_LEASE_WRITE_CACHING
ALL_ACCESS = FilePipePrinterAccessMask.GENERIC_READ | FilePipePrinterAccessMask.GENERIC_WRITE | FilePipePrinterAccessMask.DELETE
SHARED = ShareAccess.FILE_SHARE_READ | ShareAccess.FILE_SHARE_WRITE | ShareAccess.FILE_SHARE_DELETE
PERSISTENT = 2
# Files of the large directory.
MANY = 3000
# A sort of patience that ends, in seconds.
LIMIT = 20


class Client:
    """One machine, connected to one node."""

    def __init__(self, arguments, node, share=None, guid=None, signs=True):
        self.guid = guid or uuid.uuid4()
        self.connection = Connection(self.guid, arguments.nodes[node], arguments.port, require_signing=signs)
        self.connection.connect()
        self.breaks = Breaks(self.connection)
        session = Session(self.connection, arguments.user, arguments.password, require_encryption=False)
        session.connect()
        self.tree = TreeConnect(session, rf"\\{arguments.nodes[node]}\{share or arguments.share}")
        self.tree.connect()

    def open(self, name, contexts=(), oplock=RequestedOplockLevel.SMB2_OPLOCK_LEVEL_NONE, options=0, sent=True):
        opened = Open(self.tree, name)
        disposition = CreateDisposition.FILE_OPEN_IF
        wanted = (ImpersonationLevel.Impersonation, ALL_ACCESS, 0, SHARED, disposition, options, list(contexts), oplock)
        answer = opened.create(*wanted, send=sent)
        return opened, answer

    def leased(self, name, *contexts, key=None):
        """An open that asks for RWH: itself, the key, what was granted."""
        key = key or uuid.uuid4().bytes
        lease = SMB2CreateRequestLeaseV2()
        lease["lease_key"], lease["lease_state"] = key, RWH
        lease["parent_lease_key"], lease["epoch"] = bytes(16), bytes(2)
        opened, answer = self.open(name, [context(lease), *contexts], RequestedOplockLevel.SMB2_OPLOCK_LEVEL_LEASE)
        return opened, key, next(told for told in answer if isinstance(told, SMB2CreateResponseLeaseV2))

    def ask(self, message):
        return self.connection.receive(self.connection.send(message, self.tree.session.session_id, self.tree.tree_connect_id))

    def vanish(self):
        """Loses the connection, without a word."""
        self.connection.disconnect(close=False)


def context(structure):
    wrapped = SMB2CreateContextRequest()
    wrapped["buffer_name"], wrapped["buffer_data"] = structure.NAME, structure
    return wrapped


def aside(work):
    """Does something while the caller goes on; what it came to, when it is asked for."""
    outcome = {}

    def run():
        try:
            outcome["done"] = work()
        except Exception as error:  # noqa: BLE001 - it is raised where the outcome is asked for
            outcome["error"] = error

    thread = threading.Thread(target=run, daemon=True)
    thread.start()

    def result():
        thread.join(LIMIT)
        assert outcome, "it does not end"
        if "error" in outcome:
            raise outcome["error"]
        return outcome["done"]

    return result


def a_lease_breaks_between_two_nodes(arguments):
    holder, rival = Client(arguments, 0), Client(arguments, 1)
    opened, key, lease = holder.leased("lease.txt")
    assert lease["lease_state"].get_value() == RWH, lease
    opening = aside(lambda: rival.leased("lease.txt"))
    told = holder.breaks.lease()
    assert told == (key, RWH, RH), told
    # What it kept to itself is written before it gives W up.
    opened.write(b"kept until now", 0)
    ack = LeaseAck()
    ack["lease_key"], ack["lease_state"] = key, RH
    holder.ask(ack)
    other, _, lease = opening()
    assert lease["lease_state"].get_value() == RH, lease
    assert other.read(0, 64) == b"kept until now"
    other.write(b"now by the other", 0)
    assert holder.breaks.lease()[2] == 0, "R goes when another writes"
    assert opened.read(0, 64) == b"now by the other"


def an_oplock_breaks_between_two_nodes(arguments):
    holder, rival = Client(arguments, 1), Client(arguments, 2)
    batch, shared = RequestedOplockLevel.SMB2_OPLOCK_LEVEL_BATCH, RequestedOplockLevel.SMB2_OPLOCK_LEVEL_II
    opened, _ = holder.open("oplock.txt", oplock=batch)
    assert opened.oplock_level == batch, opened.oplock_level
    opening = aside(lambda: rival.open("oplock.txt", oplock=batch))
    told = holder.breaks.oplock()
    assert told == (opened.file_id, shared), told
    ack = OplockAck()
    ack["oplock_level"], ack["file_id"] = shared, opened.file_id
    holder.ask(ack)
    assert opening()[0].oplock_level == shared


def kept(arguments, share, flags):
    guid = uuid.uuid4()
    client = Client(arguments, 0, share)
    request = SMB2CreateDurableHandleRequestV2()
    request["create_guid"], request["flags"], request["timeout"] = guid, flags, 60000
    opened, key, _ = client.leased("durable.txt", context(request))
    opened.write(b"before", 0)
    client.vanish()
    back = SMB2CreateDurableHandleReconnectV2()
    back["file_id"], back["create_guid"], back["flags"] = opened.file_id, guid, flags
    again = Client(arguments, 1, share, client.guid)
    until = time.monotonic() + LIMIT
    while True:
        try:
            reopened, _, lease = again.leased("durable.txt", context(back), key=key)
            break
        except Exception:  # noqa: BLE001 - the first node may not know yet that the connection is gone
            if time.monotonic() > until:
                raise
            time.sleep(0.05)
    assert reopened.file_id == opened.file_id and lease["lease_state"].get_value() == RWH, lease
    assert reopened.read(0, 64) == b"before"
    reopened.close()


def a_durable_handle_comes_back_through_another_node(arguments):
    kept(arguments, arguments.share, 0)


def a_persistent_handle_comes_back_through_another_node(arguments):
    kept(arguments, arguments.available, PERSISTENT)


def a_change_through_one_node_is_told_through_another(arguments):
    watcher, changer = Client(arguments, 0), Client(arguments, 2)
    directory, _ = watcher.open("watched", options=CreateOptions.FILE_DIRECTORY_FILE)
    watch = FileSystemWatcher(directory)
    watch.start(CompletionFilter.FILE_NOTIFY_CHANGE_FILE_NAME, ChangeNotifyFlags.SMB2_WATCH_TREE)
    changer.open(r"watched\new.txt")[0].close()
    assert watch.response_event.wait(LIMIT), "nothing is told"
    (change,) = watch.wait()
    told = (change["action"].get_value(), change["file_name"].get_value())
    assert told == (FileAction.FILE_ACTION_ADDED, "new.txt"), told
    endless = FileSystemWatcher(directory)
    endless.start(CompletionFilter.FILE_NOTIFY_CHANGE_FILE_NAME)
    endless.cancel()
    assert endless.response_event.wait(LIMIT), "CANCEL is not answered"


def a_compound_creates_writes_reads_and_closes(arguments):
    client = Client(arguments, 1)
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


def eight_mebibytes_at_once(arguments):
    writer, reader = Client(arguments, 0), Client(arguments, 1)
    size = writer.connection.max_write_size
    data = os.urandom(size)
    # Credits come with answers: as many as the largest request costs.
    for client in (writer, reader):
        client.connection.echo(sid=client.tree.session.session_id, credit_request=size // 65536 + 1)
    opened, _ = writer.open("large.bin")
    assert opened.write(data, 0) == size
    assert reader.open("large.bin")[0].read(0, size) == data
    return f"{size >> 20} MiB"


def what_is_not_signed_is_refused_where_it_has_to_be(arguments):
    client = Client(arguments, 2, signs=False)
    assert client.connection.require_signing, "it does not say so"
    client.open("signed.txt")
    client.tree.session.signing_required = False
    try:
        client.open("signed.txt")
    except AccessDenied:
        return
    raise AssertionError("it is taken without a signature")


def a_directory_with_thousands_of_entries(arguments):
    names = {f"entry {number:05} of many.txt" for number in range(MANY)}
    folder = os.path.join(arguments.folder, "many")
    os.mkdir(folder)
    for name in names:
        with open(os.path.join(folder, name), "w"):
            pass
    client = Client(arguments, 2)
    directory, _ = client.open("many", options=CreateOptions.FILE_DIRECTORY_FILE)
    listed = []
    with contextlib.suppress(NoMoreFiles):
        while True:
            for entry in directory.query_directory("*", FileInformationClass.FILE_ID_BOTH_DIRECTORY_INFORMATION):
                listed.append(entry["file_name"].get_value().decode("utf-16-le"))
    assert len(listed) == MANY + 2 and set(listed) == names | {".", ".."}, f"{len(listed)} entries"


def a_tree_by_the_functions_of_a_program(arguments):
    for number, node in enumerate(arguments.nodes):
        session = smbclient.register_session(node, arguments.user, arguments.password, port=arguments.port)
        # Its functions look for connections by the port, which some of them take for the usual one.
        smbclient._pool._SMB_CONNECTIONS[f"{node}:445"] = session.connection
        top = rf"\\{node}\{arguments.share}\program{number}"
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
        assert not os.path.exists(os.path.join(arguments.folder, f"program{number}"))


CHECKS = [
    a_lease_breaks_between_two_nodes,
    an_oplock_breaks_between_two_nodes,
    a_durable_handle_comes_back_through_another_node,
    a_persistent_handle_comes_back_through_another_node,
    a_change_through_one_node_is_told_through_another,
    a_compound_creates_writes_reads_and_closes,
    eight_mebibytes_at_once,
    what_is_not_signed_is_refused_where_it_has_to_be,
    a_directory_with_thousands_of_entries,
    a_tree_by_the_functions_of_a_program,
]


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("nodes", nargs=3, help="addresses of the nodes")
    parser.add_argument("--port", type=int, required=True)
    parser.add_argument("--user", required=True)
    parser.add_argument("--password", required=True)
    parser.add_argument("--share", required=True, help="a share to write to")
    parser.add_argument("--available", required=True, help="another, with persistent handles")
    parser.add_argument("--folder", required=True, help="the folder that the first share shows")
    arguments = parser.parse_args()
    for check in CHECKS:
        name, begun = check.__name__.replace("_", " "), time.monotonic()
        try:
            more = check(arguments)
        except Exception as error:  # noqa: BLE001 - whatever it is, the check has failed
            why = f"{type(error).__name__}: {error}".replace("\n", " ")
            print(f"FAILED  {name} ({time.monotonic() - begun:.1f} s): {why}", flush=True)
        else:
            print(f"ok      {name} ({time.monotonic() - begun:.1f} s){f': {more}' if more else ''}", flush=True)


if __name__ == "__main__":
    main()
