"""A reconnect succeeds although it reaches its node before the former node has noticed the old connection's end (docs/stranded.md)."""

from harness.host import equal, until
from harness.kinds import administered
from harness.raw_smb import (
    CREATE,
    MAY_WRITE,
    NEW,
    OPEN,
    SHARE_ALL,
    Smb,
    create_request,
    durable_lease,
    successful,
)

READ_WRITE_HANDLE = 7


def check_a_reconnect_overtakes_the_end_of_the_old_connection() -> None:
    with administered() as cluster:
        top = cluster.open_share("data")
        old, contexts = Smb("alice", "data", cluster.host(1)), durable_lease(READ_WRITE_HANDLE)
        file = old.open("file", MAY_WRITE, NEW, contexts)
        new = Smb("alice", "data", cluster.host(2), guid=old.guid)
        again = {b"DH2C": file + contexts[b"DH2Q"][16:] + bytes(4), b"RqLs": contexts[b"RqLs"]}
        until("the table has the open", lambda: "file" in cluster.do("file", "list"))
        reconnect = new.send(CREATE, create_request("file", (MAY_WRITE, SHARE_ALL, OPEN, 0), again))
        # The table has refused the reconnect by the time that it answers this later request.
        Smb("alice", "data", cluster.host(2))
        old.reset()
        successful(new.receive(reconnect))
        new.write(file, b"back")
        equal((top / "file").read_text(), "back")
