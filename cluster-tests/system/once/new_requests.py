"""The cases that the sweep lacks. Above all, a new request is carried out although it equals one from before a failover."""

import os
import socket
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path

from harness.cluster import AS_USER, EXPORTED, NODE_UID, Cluster, put
from harness.host import PATIENCE, equal, run, suspend, until
from harness.raw import outcome
from harness.raw_nfs import opaque, with_mode, words
from harness.raw_smb import (
    CREATE,
    DELETE_ON_CLOSE,
    DISPOSITION,
    MAY_DELETE,
    MAY_WRITE,
    OPEN,
    OPEN_OR_NEW,
    RENAME,
    SAME_FILE,
    SET,
    SHARE_ALL,
    Smb,
    create_request,
    new_name,
    setting,
)

from once.clients import (
    ACL_ATTRIBUTE,
    CLOSING,
    PLACEHOLDER,
    UNCHECKED,
    Linux,
    Mac,
    NfsClient,
    Place,
    Result,
    Windows,
    patiently,
    turning_into_link,
)
from once.sweep import NEXT, RIVAL, SHARES, VICTIM, Sweep

# A node sees within this time that TCP has delivered a reply.
DELIVERY_SEEN_SECONDS = 4
# Nothing shows that a rename waits for a deletion. If it arrives later than this, it fails too.
RENAME_ARRIVES_SECONDS = 0.3
PLACE = Place("alice", "strict", "folder", VICTIM)
WITH_EARLY_ANSWERS = Place("alice", "plain", "folder", VICTIM)


@contextmanager
def rotated_folder(place: Place = PLACE) -> Iterator[tuple[Sweep, Path]]:
    """The folder has the file `old`. In the end `new` must have the text `second`."""
    with Sweep() as cluster:
        cluster.form(3)
        folder = put(cluster.open_share(place.share, EXPORTED, *SHARES[place.share]) / place.folder, None)
        put(folder / "old", "first")
        yield cluster, folder
        equal({entry.name: entry.read_text() for entry in folder.iterdir()}, {"new": "second"})


def check_nfs_has_not_sent_it_in_its_old_slot() -> None:
    with rotated_folder() as (cluster, folder):
        client = NfsClient(PLACE)
        client.rename()
        cluster.kill(VICTIM)
        put(folder / "old", "second")
        client.move_to(NEXT)
        client.nfs.renew_session()
        client.rename()


def check_a_rename_fails_if_rm_has_already_opened_the_file() -> None:
    with rotated_folder() as (cluster, folder), ThreadPoolExecutor(1) as pool:

        def race(rename: Callable[[], None]) -> str:
            put(folder / "old", "first")
            file = remover.open("folder/old", MAY_DELETE, options=DELETE_ON_CLOSE)
            renaming = pool.submit(outcome, rename)
            wait([renaming], timeout=RENAME_ARRIVES_SECONDS)
            remover.close(file)
            status = renaming.result()
            until("the file is deleted", lambda: not (folder / "old").exists())
            return status

        put(folder / "new", "second")
        remover = Smb("alice", PLACE.share, cluster.host(RIVAL))
        for kind in (Linux, Mac):
            assert race(kind(PLACE).rename) in ("DELETE_PENDING", "NAME_NOT_FOUND")
        assert race(NfsClient(PLACE).rename) in ("NOENT", "ACCESS")


def check_a_rename_goes_ahead_if_a_program_keeps_its_delete_on_close_open() -> None:
    with rotated_folder() as (cluster, folder):
        put(folder / "old", "second")
        holder = Smb("alice", PLACE.share, cluster.host(RIVAL))
        holder.open("folder/old", MAY_DELETE, options=DELETE_ON_CLOSE)
        Linux(PLACE).rename()


def check_tcp_has_delivered_the_first_reply() -> None:
    with rotated_folder() as (cluster, folder):
        client = Linux(PLACE)
        client.rename()
        time.sleep(DELIVERY_SEEN_SECONDS)
        cluster.kill(VICTIM)
        put(folder / "old", "second")
        client.move_to(NEXT)
        client.rename()


def check_a_folder_that_serves_as_a_lock_is_made_once() -> None:
    for kind in (Linux, Mac):
        with Sweep() as cluster:
            cluster.form(3)
            put(cluster.open_share(PLACE.share, *SHARES[PLACE.share]) / PLACE.folder, None)
            client = kind(PLACE)
            client.mkdir()
            time.sleep(DELIVERY_SEEN_SECONDS)
            cluster.kill(VICTIM)
            client.move_to(NEXT)
            equal(outcome(client.mkdir), "NAME_COLLISION")


def check_a_reconnected_handle_spares_the_link_of_another_client() -> None:
    with Sweep() as cluster:
        cluster.form(3)
        folder = put(cluster.open_share(PLACE.share, *SHARES[PLACE.share]) / PLACE.folder, None)
        client = Windows(PLACE)
        client.keep_open("new", PLACEHOLDER)
        client.smb.compound([turning_into_link(client.file)])
        cluster.kill(VICTIM)
        (folder / "new").unlink()
        (folder / "new").symlink_to("other")
        client.move_to(NEXT)
        equal(outcome(client.smb.set, client.file, DISPOSITION, b"\1"), "ACCESS_DENIED")
        equal(outcome(client.smb.compound, [turning_into_link(client.file)]), "ACCESS_DENIED")
        equal(os.readlink(folder / "new"), "other")


def check_linux_has_made_a_file_in_between() -> None:
    for is_made_first in (False, True):
        with rotated_folder() as (cluster, _):
            client = Linux(PLACE)
            client.rename()
            if is_made_first:
                save(client)
            cluster.kill(VICTIM)
            client.move_to(NEXT)
            if not is_made_first:
                save(client)
            client.rename()


def check_an_idle_client_renames_a_file_that_is_newer_than_its_lost_node() -> None:
    with rotated_folder(WITH_EARLY_ANSWERS) as (cluster, _):
        client = Linux(WITH_EARLY_ANSWERS)
        client.use_folder()
        client.remove()
        cluster.kill(VICTIM)
        save(Linux(Place("bob", WITH_EARLY_ANSWERS.share, WITH_EARLY_ANSWERS.folder, RIVAL)))
        client.move_to(NEXT)
        client.rename()


def check_linux_truncates_again_after_it_has_written() -> None:
    with rotated_folder() as (cluster, folder):
        client = Linux(PLACE)
        client.truncate()
        cluster.kill(VICTIM)
        client.move_to(NEXT)
        save(client)
        client.truncate()
        equal((folder / "old").read_text(), "")
        save(client)
        client.rename()


def repeat_after_kill(cluster: Sweep, client: NfsClient, between: Callable[[], object]) -> None:
    """The client's next request gets its reply, but repeats it at the next node as if it had not."""

    def exchange(ask: Callable[[], Result], repeat: Callable[[], Result], prepare_repeat: Callable[[], None]) -> Result:
        ask()
        cluster.kill(VICTIM)
        between()
        client.move_to(NEXT)
        prepare_repeat()
        return repeat()

    setattr(client, "exchange", exchange)  # noqa: B010


def check_a_repeated_chmod_spares_a_later_one() -> None:
    with Sweep() as cluster:
        cluster.form(3)
        folder = put(cluster.open_share(PLACE.share, EXPORTED, *SHARES[PLACE.share]) / PLACE.folder, None)
        client, rival = NfsClient(PLACE), NfsClient(replace(PLACE, node=RIVAL))
        client.save()
        repeat_after_kill(cluster, client, lambda: rival.set_attributes_of("new", with_mode(0o600)))
        client.set_attributes_of("new", with_mode(0o666))
        equal((folder / "new").stat().st_mode & 0o777, 0o600)


def check_a_repeated_chmod_of_a_pipe_spares_a_later_one() -> None:
    with Sweep() as cluster:
        cluster.form(3)
        folder = put(cluster.open_share(PLACE.share, EXPORTED, "permissions=unix") / PLACE.folder, None)
        os.mkfifo(folder / "new", 0o644)
        os.chown(folder / "new", folder.stat().st_uid, folder.stat().st_gid)
        client, rival = NfsClient(PLACE), NfsClient(replace(PLACE, node=RIVAL))
        repeat_after_kill(cluster, client, lambda: rival.set_attributes_of("new", with_mode(0o600)))
        client.set_attributes_of("new", with_mode(0o666))
        equal((folder / "new").stat().st_mode & 0o777, 0o600)


def check_a_repeated_open_does_not_take_a_replaced_file_for_empty() -> None:
    with rotated_folder() as (cluster, folder):
        client = NfsClient(PLACE)
        repeat_after_kill(cluster, client, lambda: put(folder / "next", "second").replace(folder / "old"))
        equal(outcome(client.empty_by_open), "IO")
        (folder / "old").rename(folder / "new")


def check_a_repeated_mkdir_makes_no_second_folder() -> None:
    with Sweep() as cluster:
        cluster.form(3)
        folder = put(cluster.open_share(PLACE.share, EXPORTED, *SHARES[PLACE.share]) / PLACE.folder, None)
        client, rival = NfsClient(PLACE), NfsClient(replace(PLACE, node=RIVAL))
        repeat_after_kill(cluster, client, lambda: patiently(lambda: rival.nfs.rename(rival.folder, "new", "moved"), "DELAY"))
        equal(outcome(client.mkdir), "IO")
        equal(os.listdir(folder), ["moved"])


def check_linux_gets_no_refusal_after_which_it_deletes_the_target() -> None:
    with Sweep() as cluster:
        cluster.form(3)
        folder = put(cluster.open_share(PLACE.share, *SHARES[PLACE.share]) / PLACE.folder, None, 0o1777, "bob")
        put(folder / "old", "of another user", 0o644, "bob")
        # The node knows the kernel's client by its request for the file's id.
        opening = (CREATE, create_request("folder/old", (MAY_DELETE, SHARE_ALL, OPEN, 0), {b"QFid": b""}))
        rename = [opening, (SET, setting(SAME_FILE, RENAME, new_name("folder/new", True))), CLOSING]
        equal(outcome(Linux(PLACE).smb.compound, rename), "ACCESS_DENIED")
        Linux(PLACE).save()
        equal(outcome(Linux(PLACE).smb.compound, rename), "SHARING_VIOLATION")


def check_a_repeat_spares_a_file_that_was_made_through_the_lost_node() -> None:
    with Sweep() as cluster:
        cluster.form(3)
        folder = put(cluster.open_share("plain", *SHARES["plain"]) / "folder", None)
        put(folder / "old", "first")
        rival = Linux(Place("bob", "plain", "folder", VICTIM))
        client = Linux(WITH_EARLY_ANSWERS)
        client.use_folder()
        # The node's packets to the client get lost, so TCP never delivers the reply.
        port = client.smb.socket.getsockname()[1]
        run("nft", f"table ip lost {{ chain input {{ type filter hook input priority 0; tcp dport {port} drop; }}; }}")
        client.after = lambda: NEXT
        renaming = cluster.calls.submit(client.rename)
        until("the node has renamed the file", (folder / "new").exists)
        until("the rival has made the name anew", lambda: outcome(rival.refill) == "OK")
        cluster.kill(VICTIM)
        client.before = lambda _: setattr(client, "after", lambda: None)
        client.smb.socket.shutdown(socket.SHUT_RDWR)
        renaming.result(PATIENCE)
        run("nft", "delete table ip lost")
        equal({entry.name: entry.read_text() for entry in folder.iterdir()}, {"new": "first", "old": "bob"})


def save(client: Linux) -> None:
    with client.smb.opened(client.path("old"), MAY_WRITE, OPEN_OR_NEW) as file:
        client.smb.write(file, b"second")


def check_a_users_sticky_file_opens() -> None:
    with Sweep() as cluster:
        cluster.form(3)
        folder = put(cluster.open_share(PLACE.share, EXPORTED, *SHARES[PLACE.share]) / PLACE.folder, None)
        put(folder / "old", "", 0o1644)
        Linux(Place("alice", PLACE.share, PLACE.folder, NEXT)).create()
        Linux(PLACE).overwrite()
        equal((folder / "old").read_text(), "alice")


def check_a_node_that_is_not_root_removes_an_unfinished_folder() -> None:
    with Cluster(user=AS_USER) as cluster:
        cluster.form(3)
        top = cluster.open_share("windows")
        client = Linux(Place("alice", "windows", "folder", VICTIM))
        client.smb.make_folder("folder")
        # The table now knows that the node makes files in this folder.
        client.save()
        suspend(cluster.running[VICTIM].pid)
        left = top / "folder" / "left"
        left.mkdir()
        os.chown(left, NODE_UID, NODE_UID)
        left.chmod(0o1655)
        cluster.kill(VICTIM)
        until("another node has removed the folder", lambda: not left.exists())
        put(top / "inheriting", None, 0o2777)
        Linux(Place("alice", "windows", "inheriting", NEXT)).mkdir()
        equal((top / "inheriting" / "new").stat().st_mode & 0o3100, 0o2100)


def check_nfs_refuses_at_once_and_makes_nothing() -> None:
    with Sweep() as cluster:
        cluster.form(3)
        folder = put(cluster.open_share(PLACE.share, EXPORTED, *SHARES[PLACE.share]) / PLACE.folder, None)
        client = NfsClient(PLACE)
        of_stranger = words(1, ACL_ATTRIBUTE) + opaque(words(1, 0, 0, 1) + opaque("stranger"))
        equal(outcome(client.write_file, "new", words(UNCHECKED), of_stranger), "BADOWNER")
        sticky = put(folder / "sticky", None, 0o1677)
        equal(outcome(NfsClient(Place("bob", PLACE.share, "folder/sticky", NEXT)).mkdir), "ACCESS")
        equal(list(folder.rglob("*")), [sticky])
