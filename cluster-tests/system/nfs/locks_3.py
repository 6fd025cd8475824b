"""The locks of NFS 3: beside SMB and NFS 4, through a failover, and after a client's reboot."""

import fcntl
import os
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from pathlib import Path
from typing import Any

from harness import guest_calls
from harness.client import OK, status
from harness.cluster import EXPORTED, UIDS, Cluster, put
from harness.guest import GUEST, booted
from harness.host import each, equal, has, until
from harness.kinds import LEASE_SECONDS, exporting
from harness.machines import NODES, V4, holders
from harness.raw import outcome
from harness.raw_nfs import opaque, words
from harness.raw_nfs3 import NSM, SM_NOTIFY, Lock, Nfs3, call_of, datagram

from nfs.linux import LOCK_NOT_GRANTED

POOL = f'addresses = ["{V4}/24 on eth0"]'
# Without a call of the node, Linux asks again only after 30 s.
CALLED_WITHIN = 10
# The files of rpc.statd, which a real client keeps on its disk.
STATE = Path("/run/state.tar")


def try_lock(cluster: Cluster, node: int, name: str) -> int:
    with cluster.connect(node, "locks").open(name) as file:
        return status(file.lock, True)


def locks_on(cluster: Cluster, name: str) -> list[dict[str, Any]]:
    return [lock for file in cluster.json("file", "who", f"locks/{name}")["files"] for lock in file["locks"]]


def check_linux_locks_beside_smb_and_nfs_4() -> None:
    def opened(name: str) -> int:
        return linux.call(os.open, point / name, os.O_RDWR | os.O_CREAT)

    def smb_binds_and_is_bound() -> None:
        descriptor = opened("smb")
        with smb.open("smb") as file:
            file.lock(True)
            equal(linux.error(guest_calls.lock, descriptor), "EAGAIN")
            equal(linux.call(guest_calls.lock_in_the_way, descriptor), (0, 8))
            linux.call(guest_calls.lock, descriptor, 8, 8)
            file.lock(False)
            linux.call(guest_calls.lock, descriptor)
            equal(linux.call(guest_calls.lock_in_the_way, descriptor), None)
            linux.call(guest_calls.write, descriptor, b"under its own lock")
            equal(status(file.lock, True), LOCK_NOT_GRANTED)
            linux.call(os.close, descriptor)
            equal(status(file.lock, True), OK)

    def a_share_mode_refuses_a_lock() -> None:
        descriptor = opened("alone")
        with smb.open("alone", shared=0):
            equal(linux.error(guest_calls.lock, descriptor), "EAGAIN")
        linux.call(guest_calls.lock, descriptor)

    def other_mounts_bind_and_are_bound() -> None:
        """Linux gives processes on mounts of different addresses the same numbers."""
        for version in ("3", "4.1"):
            own = opened(version)
            other = linux.call(os.open, linux.mount("10.0.0.2:/locks", f"vers={version}") / version, os.O_RDWR)
            for holder, rival in ((own, other), (other, own)):
                linux.call(guest_calls.lock, holder)
                equal(linux.error(guest_calls.lock, rival), "EAGAIN")
                linux.call(guest_calls.unlock, holder)

    def a_waiter_is_called() -> None:
        descriptor = opened("awaited")
        with smb.open("awaited") as file:
            file.lock(True)
            waiting = threads.submit(linux.call, fcntl.lockf, descriptor, fcntl.LOCK_EX)
            until("the lock waits in the table", lambda: any(lock["waiting"] for lock in locks_on(cluster, "awaited")))
            assert not waiting.done()
            file.lock(False)
            waiting.result(CALLED_WITHIN)
            equal(status(file.lock, True), LOCK_NOT_GRANTED)

    def a_waiter_that_gives_up_gets_nothing() -> None:
        smb.put("cancelled", b"")
        with smb.open("cancelled") as file:
            file.lock(True)
            linux.fails(f"flock --timeout 1 {point}/cancelled true")
            until("the lock no longer waits", lambda: len(locks_on(cluster, "cancelled")) == 1)
        equal(try_lock(cluster, 3, "cancelled"), OK)

    with exporting(POOL) as cluster, ThreadPoolExecutor() as threads, booted() as linux:
        cluster.export("locks", "nfs3=true")
        linux.start_lock_services()
        point, smb = linux.mount(f"{V4}:/locks", "vers=3"), cluster.connect(2, "locks")
        each(smb_binds_and_is_bound, a_share_mode_refuses_a_lock, other_mounts_bind_and_are_bound, a_waiter_is_called, a_waiter_that_gives_up_gets_nothing)


def check_a_lock_outlives_its_node_and_ends_with_a_reboot() -> None:
    with exporting(POOL) as cluster:
        cluster.export("locks", "nfs3=true")
        with booted() as linux:
            linux.start_lock_services()
            point = linux.mount(f"{V4}:/locks", "vers=3")
            files = {name: linux.call(os.open, point / name, os.O_RDWR | os.O_CREAT) for name in ("unlocked", "closed", "rebooted")}
            for descriptor in files.values():
                linux.call(guest_calls.lock, descriptor)
            for fault in ("drain", "kill"):
                (node,) = holders(V4)
                with cluster.fault(fault, node):
                    linux.call(guest_calls.write, files["unlocked"], fault.encode())
                    equal(try_lock(cluster, min(set(NODES) - {node}), "unlocked"), LOCK_NOT_GRANTED)
            linux.call(guest_calls.unlock, files["unlocked"])
            equal(try_lock(cluster, 1, "unlocked"), OK)
            linux.run(f"tar cf {STATE} -C /var/lib/nfs .")
            state = linux.call(STATE.read_bytes)
        until("the node has let the silent client go", lambda: "NFSv3" not in cluster.do("session", "list"), seconds=3 * LEASE_SECONDS)
        equal([try_lock(cluster, 1, name) for name in ("closed", "rebooted")], [LOCK_NOT_GRANTED] * 2)

        (lock,) = locks_on(cluster, "closed")
        has(cluster.do("file", "who", "locks/closed"), lock["nfs3"]["id"], f"NFS 3 at 10.0.0.{GUEST}")
        has(cluster.do("file", "close", lock["nfs3"]["id"], "--yes"), "freed")
        equal([try_lock(cluster, 1, name) for name in ("closed", "rebooted")], [OK, LOCK_NOT_GRANTED])
        cluster.fails(lock["nfs3"]["id"], "file", "close", lock["nfs3"]["id"], "--yes")

        cluster.move(V4, holders(V4)[0] % 3 + 1)
        with booted() as linux:
            linux.call(STATE.write_bytes, state)
            linux.run(f"mount -t tmpfs none /var/lib/nfs; tar xf {STATE} -C /var/lib/nfs; sm-notify")
            until("the reboot has freed the lock", lambda: try_lock(cluster, 1, "rebooted") == OK)


def check_raw_lock_requests() -> None:
    def new_lock(name: str) -> Lock:
        return Lock(client.handle(f"locks/{put(host / name).name}"), host=name)

    def is_free(lock: Lock) -> bool:
        return outcome(rival.test, lock) == "OK"

    def notify(lock: Lock, boot: int, source: str = "127.0.0.20") -> None:
        assert datagram(cluster.host(2), 2049, call_of(NSM, 1, SM_NOTIFY, opaque(lock.host) + words(boot)), source)

    def a_notice_frees_only_older_locks_of_its_sender() -> None:
        lock = replace(new_lock("notified"), boot=3)
        client.lock(lock)
        notify(lock, 3)
        notify(lock, 5, "127.0.0.21")
        notify(replace(lock, host="neighbour"), 5)
        cluster.do("share", "set", "locks", f"{EXPORTED}(secure)")
        notify(lock, 5)
        cluster.do("share", "set", "locks", EXPORTED)
        assert not is_free(lock)
        notify(lock, 5)
        assert is_free(lock)

    def a_lock_after_a_reboot_frees_the_older_ones() -> None:
        lock = new_lock("unnotified")
        client.lock(lock)
        client.lock(replace(lock, offset=8, boot=3))
        equal([is_free(lock), is_free(replace(lock, offset=8))], [True, False])

    def a_client_that_cannot_be_called_gets_its_lock_by_asking_again() -> None:
        lock = new_lock("polled")
        rival.lock(lock)
        equal([outcome(client.lock, lock, True) for _ in range(2)], ["BLOCKED"] * 2)
        equal(len(locks_on(cluster, "polled")), 2)
        rival.unlock(lock)
        until("the waiter has the lock", lambda: not is_free(lock))
        client.lock(lock, True)
        equal(outcome(client.cancel, lock), "DENIED")
        client.unlock(lock)
        assert is_free(lock)

    def a_cancelled_lock_is_not_granted() -> None:
        lock = new_lock("cancelled")
        rival.lock(lock)
        equal(outcome(client.lock, lock, True), "BLOCKED")
        client.cancel(lock)
        rival.unlock(lock)
        equal(locks_on(cluster, "cancelled"), [])

    def ranges_follow_posix() -> None:
        whole = replace(new_lock("ranges"), length=0)
        client.lock(whole)
        client.unlock(replace(whole, offset=10, length=10))
        client.lock(replace(whole, offset=20, length=10, exclusive=False))
        shared = [replace(whole, offset=offset, length=1, exclusive=False) for offset in (9, 10, 20, 30, 1 << 62)]
        equal([is_free(lock) for lock in shared], [False, True, True, False, False])

    def a_client_can_unlock_after_it_has_lost_the_share() -> None:
        lock = new_lock("withdrawn")
        client.lock(lock)
        cluster.do("share", "set", "locks", "nfs3=false")
        client.unlock(lock)
        equal(locks_on(cluster, "withdrawn"), [])

    def a_user_needs_the_right_to_the_file() -> None:
        lock = new_lock("private")
        (host / "private").chmod(0o600)
        equal(outcome(rival.lock, lock), "FAILED")

    with Cluster() as cluster:
        cluster.form(2)
        host = cluster.open_share("locks", EXPORTED, "nfs3=true", "permissions=unix")
        client, rival = Nfs3(UIDS["alice"]), Nfs3(UIDS["bob"], cluster.host(2), "127.0.0.21")
        until("n2 takes notices", lambda: datagram(cluster.host(2), 2049, call_of(NSM, 1, 0, b"")))
        each(
            a_notice_frees_only_older_locks_of_its_sender,
            a_lock_after_a_reboot_frees_the_older_ones,
            a_client_that_cannot_be_called_gets_its_lock_by_asking_again,
            a_cancelled_lock_is_not_granted,
            ranges_follow_posix,
            a_user_needs_the_right_to_the_file,
            a_client_can_unlock_after_it_has_lost_the_share,
        )


def check_a_client_behind_a_load_balancer_unlocks_at_another_node() -> None:
    with Cluster("translated = true") as cluster:
        cluster.form(2)
        host = cluster.open_share("locks", EXPORTED, "nfs3=true")
        first, second = (Nfs3(UIDS["alice"], cluster.host(node)) for node in (1, 2))
        lock = Lock(first.handle(f"locks/{put(host / 'file').name}"))
        first.lock(lock)
        second.unlock(lock)
        equal(locks_on(cluster, "file"), [])
