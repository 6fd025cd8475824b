"""Checks that a client can repeat a request whose answer was lost in a failover."""

import itertools
import re
import socket
import struct
import time
from functools import partial

from harness import mounts, raw_nfs, raw_smb
from harness.host import equal
from harness.machines import NODES
from harness.raw import outcome
from harness.raw_nfs import HardMount, Reader, opaque, operation, to, words
from harness.raw_smb import MAY_WRITE, OPEN_OR_NEW, Returning, Smb
from harness.runner import Checks

from history.lab import HOSTS, POOL, STORAGES, Lab

SHARE = "plain"


class Repeating(HardMount):
    """Ignores the first answer to each operation in `repeated`, and asks again after its address
    has moved.
    """

    def __init__(self, lab: Lab) -> None:
        self.lab, self.nodes = lab, itertools.cycle(NODES)
        self.repeated, self.renews_verifiers = [raw_nfs.OPEN, raw_nfs.LOCK], False
        lab.move(POOL[0], next(self.nodes))
        super().__init__(1000, POOL[0])

    def move(self) -> None:
        self.lab.move(self.host, next(self.nodes))
        self.reset()

    def call(self, *operations: bytes) -> Reader:
        if (last := int.from_bytes(operations[-1][:4])) in self.repeated:
            super().call(*operations)
            # A client without an answer sends its request again under the same number.
            self.sequences[0] -= 1
            self.move()
            if last == raw_nfs.OPEN and self.renews_verifiers:
                # Linux chooses another verifier for the second try of an exclusive creation.
                renewed, count = re.subn(rb"(?s)(?<=\0\0\0\x01\0\0\0\x03).{8}(?=\0{12})", b"verifier", operations[-1])
                equal(count, 1)
                operations = (*operations[:-1], renewed)
        return super().call(*operations)


def is_free(name: str, client: Smb) -> None:
    file = client.open(name, MAY_WRITE, shared=0)
    client.lock(file)
    equal(client.read(file), b"text")
    client.close(file)


def repeat_opens_and_locks(client: Repeating) -> None:
    top, other = client.handle(SHARE), Returning(SHARE, HOSTS[0])
    for number, (new, alone) in enumerate(itertools.product((False, True), repeat=2)):
        name = f"file{number}"
        if not new:
            other.surely(partial(Smb.put, path=name, data=b""))
        with client.opened(top, name, new, alone) as (file, state):
            client.lock(file, state)
            client.write(file, state, b"text")
        other.surely(partial(is_free, name))


def repeat_changes_of_names(client: Repeating) -> None:
    client.repeated, client.renews_verifiers = [raw_nfs.OPEN, raw_nfs.CREATE, raw_nfs.LINK, raw_nfs.RENAME, raw_nfs.REMOVE], True
    make_folder = partial(client.make_folder, client.handle(SHARE), "folder")
    make_folder()
    folder = client.handle(f"{SHARE}/folder")
    rename, remove = partial(client.rename, folder, "second", "third"), partial(client.remove, folder, "first")
    client.put(folder, "first", b"text")
    client.link(f"{SHARE}/folder/first", folder, "second")
    rename()
    remove()
    client.repeated = []
    equal((client.listing(folder), client.read(f"{SHARE}/folder/third")), (["third"], b"text"))
    # The client has shown that it has the replies, so the same requests are new ones now, even at the next node.
    client.move()
    equal([outcome(change) for change in (make_folder, rename, remove)], ["EXIST", "NOENT", "NOENT"])


def check() -> None:
    with Lab(STORAGES["local"]) as lab:
        lab.serve([SHARE])
        client = Repeating(lab)
        repeat_opens_and_locks(client)
        repeat_changes_of_names(client)


def late_first_tries() -> None:
    with Lab(STORAGES["gluster"]) as lab:
        lab.serve([SHARE])
        lab.move(POOL[0], 2)
        client = HardMount(1000, POOL[0])
        top, names = client.handle(SHARE), ["emptied", "removed", "renamed"]
        for name in names:
            client.put(top, name, b"text")
        requests = [
            [*to(f"{SHARE}/emptied"), operation(raw_nfs.SETATTR, raw_nfs.NO_OPEN, words(1, 1 << 4), opaque(bytes(8)))],
            [*to(top), operation(raw_nfs.REMOVE, opaque("removed"))],
            [*to(top), operation(raw_nfs.SAVEFH), operation(raw_nfs.RENAME, opaque("renamed"), opaque("other"))],
            [*to(top), operation(raw_nfs.CREATE, words(2), opaque("made"), raw_nfs.with_mode(0o755))],
        ]
        with lab.paused_mount(2):
            for slot, request in enumerate(requests, 1):
                client.send(*request, slot=slot)
            # The node reads requests in order, so this answer shows that it has begun the others.
            client.call(operation(raw_nfs.PUTROOTFH))
            lab.move(POOL[0], 1)
            client.reset()
            equal(sorted(client.listing(top)), names)
        # A node that stops in order finishes its requests.
        lab.stop(2)
        equal({name: client.read(f"{SHARE}/{name}") for name in client.listing(top)}, dict.fromkeys(names, b"text"))


def interrupted_reconnect() -> None:
    """The write that hangs makes the node report the lost connection late. The handle is on the
    local share, so its reconnect goes on meanwhile.
    """
    with Lab(partial(mounts.gluster, name="second")) as lab:
        lab.serve([SHARE])
        first, contexts = Smb("alice", "share", HOSTS[0]), raw_smb.durable_lease(raw_smb.R | raw_smb.H)
        file = first.open("durable", MAY_WRITE, OPEN_OR_NEW, contexts)
        again = {b"DH2C": file + contexts[b"DH2Q"][16:] + bytes(4), b"RqLs": contexts[b"RqLs"]}
        second = Smb("alice", SHARE, HOSTS[1], guid=first.guid, previous=first.session)
        stuck = second.open("stuck", MAY_WRITE, OPEN_OR_NEW, raw_smb.durable_lease(raw_smb.R | raw_smb.H | raw_smb.W))
        second.write(stuck)
        with lab.paused_mount(2):
            second.send(raw_smb.WRITE, struct.pack("<HHIQ16s16x", 49, 112, 4, 0, stuck) + b"text")
            second.connect("share")
            second.send(raw_smb.CREATE, raw_smb.create_request("durable", (MAY_WRITE, raw_smb.SHARE_ALL, raw_smb.OPEN, 0), again))
            second.socket.shutdown(socket.SHUT_WR)
            # The next logon would end the session before a wrong close could reach the table.
            time.sleep(0.5)
        third = Smb("alice", "share", HOSTS[2], guid=first.guid, previous=second.session)
        third.write(third.open("durable", MAY_WRITE, contexts=again))


def checks() -> Checks:
    yield "an NFS client repeats its requests on the next node, and leaves nothing open", check
    yield "requests that wake after their client has moved change nothing", late_first_tries
    yield "a handle survives a connection that is lost during its reconnect", interrupted_reconnect
