"""Checks the replay of a CREATE that the table has granted, and that its node has not finished."""

import contextlib
import os
import struct
import uuid
from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path

from harness.host import equal, start, until
from harness.raw import outcome
from harness.raw_smb import (
    CREATE,
    MAY_DELETE,
    MAY_WRITE,
    NEW,
    OPEN,
    OPEN_OR_NEW,
    OVERWRITE_OR_NEW,
    REPLAY,
    SHARE_ALL,
    H,
    R,
    Returning,
    Smb,
    W,
    create_request,
    durable_lease,
)
from harness.runner import Checks

from history.lab import HOSTS, STORAGES, Lab

OLD = b"the old and longer contents"
# Values of CreateAction in a response.
CREATED, OVERWRITTEN = 2, 3


def persistent() -> dict[bytes, bytes]:
    return {b"DH2Q": struct.pack("<4xI8x", 2) + uuid.uuid4().bytes}


def overwrite(path: Path, contexts: dict[bytes, bytes]) -> bytes:
    """Fills the file, and returns a request that overwrites it."""
    Returning(path.parent.name, HOSTS[2]).surely(partial(Smb.put, path=path.name, data=OLD))
    return create_request(path.name, (MAY_WRITE, SHARE_ALL, OVERWRITE_OR_NEW, 0), contexts)


@contextlib.contextmanager
def stalled_create(lab: Lab, path: Path, request: bytes, call: str = "ftruncate") -> Iterator[Smb]:
    """Sends the request to node 1, and holds that node's system `call` back during the block."""
    client, trace = Returning(path.parent.name, HOSTS[0]).connected(), lab.own / f"{path.name}.trace"
    only_this_call = (f"--trace={call}", f"--trace-path={lab.root / path.parent.name / path.name}")
    tracer = start(trace, "strace", "--follow-forks", *only_this_call, f"--inject={call}:delay_enter=600s", f"--attach={lab.running[1].pid}")
    try:
        until("strace is attached", lambda: "attached" in trace.read_text())
        client.send(CREATE, request)
        until(f"the node calls {call}", lambda: f"{call}(" in trace.read_text())
        yield client
    finally:
        tracer.kill()
        tracer.wait()


def replay_after_kill(lab: Lab, path: Path, request: bytes, call: str = "ftruncate", meanwhile: Callable[[], None] = lambda: None) -> int:
    """Kills node 1 before its `call`, replays the request at node 2, and writes to the file.
    Returns the CreateAction of the response.
    """
    with stalled_create(lab, path, request, call) as first:
        meanwhile()
        lab.running[1].kill()
    lab.running.pop(1).wait()
    lab.settle()
    second = Smb("alice", first.share, HOSTS[1], guid=first.guid, previous=first.session)
    response = second.call(CREATE, request, REPLAY)
    second.write(response[128:144], b"new")
    second.close(response[128:144])
    return int.from_bytes(response[68:72], "little")


def file_is_emptied(lab: Lab, path: Path, contexts: dict[bytes, bytes]) -> None:
    equal(replay_after_kill(lab, path, overwrite(path, contexts)), OVERWRITTEN)
    equal(path.read_bytes(), b"new")


def renamed_file_is_kept(lab: Lab, path: Path) -> None:
    def rename() -> None:
        equal(Smb("bob", path.parent.name, HOSTS[2]).change_name(path.name, "backup"), "OK")

    equal(outcome(replay_after_kill, lab, path, overwrite(path, persistent()), "ftruncate", rename), "UNEXPECTED_IO_ERROR")
    equal((path.with_name("backup").read_bytes(), path.exists()), (OLD, False))


def deleted_file_is_made_again(lab: Lab, path: Path) -> None:
    action = replay_after_kill(lab, path, overwrite(path, persistent()), meanwhile=path.unlink)
    equal((action, path.read_bytes()), (CREATED, b"new"))


def own_rename_loses_nothing(path: Path) -> None:
    """The client acts as if it had missed the response to a compound of a CREATE and a rename."""
    for disposition, expected in ((OPEN, "NAME_NOT_FOUND"), (OPEN_OR_NEW, "OK")):
        request = create_request(path.name, (MAY_DELETE, 0, disposition, 0), persistent())
        first = Returning(path.parent.name, HOSTS[0]).connected()
        first.put(path.name, OLD)
        first.name(first.call(CREATE, request)[128:144], f"saved{disposition}")
        second = Smb("alice", first.share, HOSTS[1], guid=first.guid, previous=first.session)
        equal(outcome(second.call, CREATE, request, REPLAY), expected)
        assert not path.exists(), "the replay has made an empty file, which its rename would put in the place of the saved one"


def new_file_gets_its_attributes(lab: Lab, path: Path) -> None:
    attribute = struct.pack("<IBBH", 0, 0, 5, 4) + b"COLOR\0blue"
    request = create_request(path.name, (MAY_WRITE, SHARE_ALL, NEW, 0), persistent() | {b"ExtA": attribute})
    # After the grant, the node first removes the CreateGuid with which it has marked the file.
    equal(replay_after_kill(lab, path, request, "fremovexattr"), CREATED)
    assert any(b"blue" in os.getxattr(path, name) for name in os.listxattr(path)), "the extended attribute is lost"


def replay_does_not_overtake(lab: Lab, path: Path) -> None:
    request = overwrite(path, durable_lease(R | H | W) | persistent())
    with stalled_create(lab, path, request) as client:
        equal(outcome(client.call, CREATE, request, REPLAY), "FILE_NOT_AVAILABLE")
    client.close(client.receive()[128:144])
    equal(path.read_bytes(), b"")


def checks() -> Checks:
    with Lab(STORAGES["local"]) as lab:
        lab.serve(["plain", "available"])
        lab.insist("share", "set", "plain", "early_answers=false")
        plain, available = lab.points[0] / "plain", lab.points[0] / "available"
        for name, share, contexts in (
            ("persistent", available, persistent()),
            ("leased persistent", available, durable_lease(R | H | W) | persistent()),
            ("durable", plain, durable_lease(R | H | W)),
        ):
            yield f"the replay of a {name} overwrite empties the file", partial(file_is_emptied, lab, share / name, contexts)
        yield "a replay does not overwrite a file that has been renamed", partial(renamed_file_is_kept, lab, available / "renamed")
        yield "a replay makes a file again that the host has deleted", partial(deleted_file_is_made_again, lab, available / "deleted")
        yield "a replay after the client's own rename makes no new file", partial(own_rename_loses_nothing, available / "draft")
        yield "a replay gives a new file its extended attributes", partial(new_file_gets_its_attributes, lab, available / "new")
        yield "a replay does not overtake the first request", partial(replay_does_not_overtake, lab, available / "overtaken")
