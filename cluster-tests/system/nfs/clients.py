"""Clients other than Linux': they reclaim, have another's name, or change their address."""

import socket

from harness import raw_nfs
from harness.cluster import EXPORTED, UIDS, Cluster, put
from harness.host import PATIENCE, equal, logged, until
from harness.raw import outcome
from harness.raw_nfs import Nfs, opaque, operation, with_mode, words

WHOLE = bytes(8) + b"\xff" * 8


class Namesake(Nfs):
    verifier = b"its boot"


def check_a_client_keeps_its_lock_at_a_new_address() -> None:
    def move(source: str) -> None:
        client.disconnect()
        client.source = source
        client.dial(PATIENCE)

    def rival_locks() -> str:
        rival = Nfs(UIDS["bob"])
        return outcome(rival.lock, file, rival.open("data", "file", writes=True))

    with Cluster() as cluster:
        cluster.form()
        put(cluster.open_share("data", "nfs=127.0.0.16/28,127.0.0.22(ro)") / "file")
        cluster.open_share("public", "nfs=127.0.0.0/24")
        client = Nfs(UIDS["bob"], name="laptop")
        file, state, first_id = client.handle("data/file"), client.open("data", "file", writes=True), client.client
        client.lock(file, state)
        move("127.0.0.21")
        client.write(file, state)
        # A client that may only read at its new address would lose a lock, so this one has none.
        demoted = Nfs(UIDS["bob"])
        its_state = demoted.open("data", "file", writes=True)
        demoted.disconnect()
        demoted.source = "127.0.0.22"
        demoted.dial(PATIENCE)
        equal(outcome(demoted.write, file, its_state), "ROFS")
        equal(outcome(lambda: Nfs(UIDS["bob"], source="127.0.0.40", name="laptop")), "CLID_INUSE")
        equal(Nfs(UIDS["bob"], source="127.0.0.23", name="laptop", reclaims=True).client, first_id)

        cluster.kill(1)
        cluster.settle(1)
        for source in ("127.0.0.24", "127.0.0.25"):
            move(source)
            client.make_session()
            client.write(file, state)
            equal(rival_locks(), "DENIED")
        move("127.0.0.40")
        equal(outcome(client.write, file, state), "ACCESS")
        until("the lock is free", lambda: rival_locks() == "OK")


def check_a_client_reclaims_what_the_table_holds() -> None:
    def open_as(client: Nfs, place: str, owner: str, how: bytes) -> bytes:
        return client.on(place, raw_nfs.OPEN, words(0, 3, 0), client.client, opaque(owner), how).take(16)

    def lock(client: Nfs, state: bytes, owner: str, reclaims: int) -> None:
        client.on("data/file", raw_nfs.LOCK, words(2, reclaims), WHOLE, words(1, 0), state, words(0), client.client, opaque(owner))

    exclusive, previous = words(1, 3) + b"verifier" + with_mode(0o444) + words(0) + opaque("object"), words(0, 1, 0)
    with Cluster() as cluster:
        cluster.form(3)
        put(cluster.open_share("data", "permissions=unix", EXPORTED) / "file")
        first = Nfs(UIDS["bob"], name="mac")
        lock(first, open_as(first, "data/file", "opener", words(0, 4)), "locker", 0)
        open_as(first, "data", "git", exclusive)
        equal(outcome(lambda: Namesake(UIDS["bob"], source="127.0.0.21", name="mac")), "CLID_INUSE")
        logged(cluster.log, "client=127.0.0.21 holder=127.0.0.20")

        cluster.kill(1)
        cluster.settle(1)
        again = Nfs(UIDS["bob"], name="mac", reclaims=True)
        state = open_as(again, "data/file", "opener", previous)
        lock(again, state, "locker", 1)
        equal([outcome(lock, again, state, "stranger", 1), outcome(open_as, again, "data/file", "stranger", previous)], ["NO_GRACE"] * 2)
        again.call(operation(raw_nfs.RECLAIM_COMPLETE, words(0)))
        # A Mac sends its reclaims only now.
        equal(outcome(open_as, again, "data/file", "opener", previous), "OK")
        equal(outcome(open_as, again, "data", "git", exclusive), "OK")
        other = Nfs(UIDS["bob"], cluster.host(2))
        equal(outcome(lock, other, open_as(other, "data/file", "opener", words(0, 4)), "locker", 0), "DENIED")


def check_an_export_turns_nfs_on_for_the_cluster() -> None:
    def listens(machine: int) -> bool:
        with socket.socket() as probe:
            return probe.connect_ex((f"127.0.0.{machine}", 2049)) == 0

    with Cluster() as cluster:
        cluster.form(3)
        for machine in (2, 3):
            cluster.kill(machine)
            cluster.config(machine).write_text(cluster.config(machine).read_text().partition("[nfs]")[0])
            cluster.settle(machine)
        cluster.open_share("data")
        equal([listens(2), listens(3)], [False, False])
        with socket.create_server(("127.0.0.3", 2049)):
            cluster.do("share", "set", "data", EXPORTED)
            assert listens(2)
            until("doctor names the node", lambda: "cannot listen on 127.0.0.3:2049" in cluster.ask("doctor"))
        until("the node listens", lambda: listens(3) and "cannot listen" not in cluster.ask("doctor"))
