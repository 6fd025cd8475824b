"""The waiting locks of NFS 3 through a failover, and the lock requests of Macs and FreeBSD (docs/inside-nfs3.md)."""

import contextlib
import fcntl
import os
import queue
import socket
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace

from harness.client import status
from harness.cluster import EXPORTED, UIDS, Cluster, put
from harness.guest import booted
from harness.host import PATIENCE, each, equal, has, until
from harness.kinds import exporting
from harness.machines import NODES, V4, holders
from harness.raw import outcome
from harness.raw_nfs import LAST_FRAGMENT, Reader, opaque, words
from harness.raw_nfs3 import (
    GRANTED,
    LOCK,
    LOCK_MSG,
    LOCK_RES,
    MOUNT,
    NLM,
    PORTMAP,
    Lock,
    Nfs3,
    call_of,
    datagram,
)

from nfs.linux import LOCK_NOT_GRANTED
from nfs.locks_3 import CALLED_WITHIN, POOL, locks_on, try_lock

CLIENT = "127.0.0.20"
MANAGER_PORT = 900


def waits(cluster: Cluster, name: str) -> int:
    return sum(lock["waiting"] for lock in locks_on(cluster, name))


@contextlib.contextmanager
def lock_manager(verdict: int = 0) -> Iterator[queue.Queue[tuple[int, bytes]]]:
    """The client's port mapper and lock manager. Yields the procedures that the latter gets, with their arguments."""
    calls: queue.Queue[tuple[int, bytes]] = queue.Queue()

    def answer(call: bytes) -> bytes:
        head = Reader(call)
        xid, _, _, program, _, procedure = (head.word() for _ in range(6))
        if program == NLM:
            calls.put((procedure, call[40:]))
        return words(xid, 1, 0, 0, 0, 0) + (words(MANAGER_PORT) if program == PORTMAP else words(0, verdict))

    def serve_datagrams(own: socket.socket) -> None:
        with contextlib.suppress(OSError):
            while (received := own.recvfrom(4096))[0]:
                own.sendto(answer(received[0]), received[1])

    def serve_streams(own: socket.socket) -> None:
        with contextlib.suppress(OSError):
            while True:
                with own.accept()[0] as link, link.makefile("rb") as incoming:
                    if call := incoming.read(int.from_bytes(incoming.read(4)[1:])):
                        reply = answer(call)
                        link.sendall(words(LAST_FRAGMENT | len(reply)) + reply)

    sockets = []
    for port in (111, MANAGER_PORT):
        for_datagrams = socket.socket(type=socket.SOCK_DGRAM)
        for_datagrams.bind((CLIENT, port))
        sockets += [(for_datagrams, serve_datagrams), (socket.create_server((CLIENT, port)), serve_streams)]
    threads = [threading.Thread(target=serve, args=(own,), daemon=True) for own, serve in sockets]
    for thread in threads:
        thread.start()
    try:
        yield calls
    finally:
        for (own, _), thread in zip(sockets, threads, strict=True):
            # A shutdown wakes the thread, even where it reports that the socket has no peer.
            with contextlib.suppress(OSError):
                own.shutdown(socket.SHUT_RDWR)
            thread.join(PATIENCE)
            own.close()


def check_a_waiter_on_linux_is_called_after_a_failover() -> None:
    with exporting(POOL) as cluster, ThreadPoolExecutor() as threads, booted() as linux:
        cluster.export("locks", "nfs3=true")
        linux.start_lock_services()
        point = linux.mount(f"{V4}:/locks", "vers=3")
        for fault in ("drain", "kill"):
            (node,) = holders(V4)
            descriptor = linux.call(os.open, point / fault, os.O_RDWR | os.O_CREAT)
            with cluster.connect(min(set(NODES) - {node}), "locks").open(fault) as file:
                file.lock(True)
                waiting = threads.submit(linux.call, fcntl.lockf, descriptor, fcntl.LOCK_EX)
                until("the lock waits in the table", lambda name=fault: waits(cluster, name))  # type: ignore[misc]
                with cluster.fault(fault, node):
                    until("another node has the address", lambda former=node: set(holders(V4)) - {former})  # type: ignore[misc]
                    file.lock(False)
                    waiting.result(CALLED_WITHIN)
                    equal(status(file.lock, True), LOCK_NOT_GRANTED)


def check_raw_waits() -> None:
    client: Nfs3

    def new_lock(name: str) -> Lock:
        return Lock(client.handle(f"locks/{put(host / name).name}"), host=name)

    def a_cancel_at_a_new_node_leaves_the_shared_lock() -> None:
        nonlocal client
        shared = replace(new_lock("upgraded"), exclusive=False)
        alone = replace(shared, exclusive=True)
        client.lock(shared)
        rival.lock(shared)
        equal(outcome(client.lock, alone, True), "BLOCKED")
        cluster.stop(1)
        rival.unlock(shared)
        cluster.settle(1)
        client = Nfs3(UIDS["alice"])
        until("the resumed wait has the lock", lambda: outcome(rival.test, shared) == "DENIED")
        equal([outcome(client.cancel, alone) for _ in range(2)], ["OK"] * 2)
        equal([outcome(rival.test, lock) for lock in (shared, alone)], ["OK", "DENIED"])

    def a_refused_callback_leaves_the_shared_lock() -> None:
        shared = replace(new_lock("refused"), exclusive=False)
        client.lock(shared)
        rival.lock(shared)
        with lock_manager(verdict=1) as calls:
            equal(outcome(client.lock, replace(shared, exclusive=True), True), "BLOCKED")
            rival.unlock(shared)
            equal(calls.get(timeout=PATIENCE)[0], GRANTED)
            until("the exclusive lock is gone", lambda: outcome(rival.test, shared) == "OK")
        equal(outcome(rival.test, replace(shared, exclusive=True)), "DENIED")

    def a_waiter_behind_a_share_mode_is_called() -> None:
        lock = new_lock("alone")
        with lock_manager() as calls:
            with cluster.connect(2, "locks").open("alone", shared=0):
                equal([outcome(client.lock, lock, True), outcome(client.cancel, lock), outcome(client.lock, lock, True)], ["BLOCKED", "OK", "BLOCKED"])
            equal(calls.get(timeout=PATIENCE)[0], GRANTED)
        equal(try_lock(cluster, 2, "alone"), LOCK_NOT_GRANTED)

    def two_machines_at_one_address_get_no_callback_that_fits_both() -> None:
        first = new_lock("doubled")
        second = replace(first, host="other")
        rival.lock(first)
        with lock_manager() as calls:
            for count, lock in enumerate((first, second), 1):
                equal(outcome(client.lock, lock, True), "BLOCKED")
                until("the lock waits in the table", lambda wanted=count: waits(cluster, "doubled") == wanted)  # type: ignore[misc]
            rival.unlock(first)
            equal([outcome(client.lock, lock, True) for lock in (second, first)], ["BLOCKED", "OK"])
            assert calls.empty()
            client.unlock(first)
            has(calls.get(timeout=PATIENCE)[1].decode("latin-1"), "other")

    def locks_and_mounts_work_over_udp() -> None:
        lock = new_lock("datagrams")
        locking = opaque("cookie") + words(0, 1) + lock.encoded() + words(0, 1)
        equal((datagram(cluster.host(1), 2049, call_of(MOUNT, 3, 1, opaque("/locks")), CLIENT) or b"")[24:], words(0) + opaque(client.mount("/locks")) + words(1, 1))
        equal((datagram(cluster.host(1), 2049, call_of(NLM, 4, LOCK, locking, UIDS["alice"]), CLIENT) or b"")[24:], opaque("cookie") + words(0))
        equal(outcome(rival.test, lock), "DENIED")
        with lock_manager() as calls:
            datagram(cluster.host(1), 2049, call_of(NLM, 4, LOCK_MSG, locking, UIDS["alice"]), CLIENT)
            equal(calls.get(timeout=PATIENCE), (LOCK_RES, opaque("cookie") + words(0)))

    def the_list_of_open_files_has_the_locked_file() -> None:
        client.lock(new_lock("listed"))
        until("only the lock is listed", lambda: len(cluster.json("file", "list", "--find", "listed")["opens"]) == 1)
        (entry,) = cluster.json("file", "list", "--find", "listed")["opens"]
        equal((entry["address"], entry["protocol"], entry["path"]), (CLIENT, "NFS", "listed"))
        cluster.do("file", "close", entry["open"], "--yes")
        equal(locks_on(cluster, "listed"), [])

    with Cluster() as cluster:
        cluster.form(3)
        host = cluster.open_share("locks", EXPORTED, "nfs3=true")
        client, rival = Nfs3(UIDS["alice"]), Nfs3(UIDS["bob"], cluster.host(2), "127.0.0.21")
        until("n1 takes datagrams", lambda: datagram(cluster.host(1), 2049, call_of(NLM, 4, 0, b"")))
        each(
            a_refused_callback_leaves_the_shared_lock,
            a_waiter_behind_a_share_mode_is_called,
            two_machines_at_one_address_get_no_callback_that_fits_both,
            locks_and_mounts_work_over_udp,
            the_list_of_open_files_has_the_locked_file,
            a_cancel_at_a_new_node_leaves_the_shared_lock,
        )
