"""Three clients on three nodes. Each acts right after another's answer, with the old state in its node's caches.

Each check gets the clients and a new folder.
"""

import os
import struct
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path

from harness.client import (
    ALL,
    COLLISION,
    CREATE,
    DENIED,
    LOCK_CONFLICT,
    NOT_EMPTY,
    NOT_FOUND,
    OK,
    OPEN,
    PATH_NOT_FOUND,
    READ,
    SHARING_VIOLATION,
    TOO_LONG,
    Client,
    File,
    status,
)
from harness.cluster import NOBODY
from harness.host import equal, until
from smbprotocol.change_notify import FileSystemWatcher

# Two FILETIMEs. The second is in 2032, because a mount of GlusterFS never lets the time of a folder go back.
CREATED, WRITTEN = 130_000_000_000_000_000, 136_100_000_000_000_000
RACES = 16
# Seconds: one for the node's cache, one for that of the mount, and the rest for a busy machine.
HOST_SHOWS_WITHIN = 10


def at_once(*actions: Callable[[], object], gap: float = 0) -> list[int]:
    """The status of each action. The last begins `gap` seconds after the others, or before them if that is negative."""

    def delayed(action: Callable[[], object]) -> int:
        time.sleep(max(0, gap if action is actions[-1] else -gap))
        return status(action)

    with ThreadPoolExecutor(len(actions)) as pool:
        return list(pool.map(delayed, actions))


def case_close_then_open_elsewhere(a: Client, b: Client, c: Client, d: str) -> None:
    for turn, size in enumerate((5, 6, 6, 60_000, 1, 4096)):
        data = bytes([turn + 1]) * size
        (a, b, c)[turn % 3].put(f"{d}/f", data)
        for client in (a, b, c):
            equal((client.facts(f"{d}/f").size, client.get(f"{d}/f")), (size, data))


def case_a_file_that_all_have_open(a: Client, b: Client, c: Client, d: str) -> None:
    a.put(f"{d}/f", bytes(600))
    with a.open(f"{d}/f") as one, b.open(f"{d}/f") as two, c.open(f"{d}/f") as three:
        files = (one, two, three)
        for turn in range(18):
            if turn == 9:
                # From here on no write changes the time by which caches are validated.
                for file in files:
                    file.set_basic(written=WRITTEN)
            data = bytes([turn + 1]) * (600 + 100 * (turn // 4))
            files[turn % 3].write(data)
            equal([file.read() for file in files], [data] * 3)
        for size in (10, 5000, 0):
            two.set(20, struct.pack("<Q", size))
            equal((one.facts().size, len(three.read())), (size, size))


def case_small_writes_leave_their_neighbours_alone(a: Client, b: Client, c: Client, d: str) -> None:
    def fill(client: Client, lane: int) -> None:
        with client.open(f"{d}/f") as file:
            for offset in range(lane, 60, 3):
                file.read()
                file.write(b"abc"[lane : lane + 1], offset)

    a.put(f"{d}/f", bytes(60))
    equal(at_once(lambda: fill(a, 0), lambda: fill(b, 1), lambda: fill(c, 2)), [OK] * 3)
    equal(b.get(f"{d}/f"), b"abc" * 20)


def case_no_append_is_lost(a: Client, b: Client, c: Client, d: str) -> None:
    def append(client: Client, letter: bytes) -> None:
        with client.open(f"{d}/f", access=0x4) as file:
            for _ in range(10):
                file.write(letter, 2**64 - 1)

    a.put(f"{d}/f", b"")
    equal(at_once(lambda: append(a, b"a"), lambda: append(b, b"b"), lambda: append(c, b"c")), [OK] * 3)
    equal(sorted(a.get(f"{d}/f")), sorted(b"abc" * 10))


def case_times_attributes_and_ids(a: Client, b: Client, c: Client, d: str) -> None:
    with a.open(f"{d}/f", CREATE) as one, b.open(f"{d}/f") as two:
        # The attributes that a node stores with a file are not part of its allocation size.
        equal(two.open.allocation_size, 0)
        new = two.facts()
        equal(c.facts(f"{d}/f"), new)
        one.write(b"data")
        equal((two.facts(), c.facts(f"{d}/f")), (one.facts(),) * 2)
        equal(two.facts().created, new.created)
        two.set_basic(CREATED, WRITTEN, 0x2)
        equal((one.facts(), c.facts(f"{d}/f")), ((CREATED, WRITTEN, 4, 0x2, new.id),) * 2)
    b.facts(d)
    with a.open(d) as folder:
        folder.set_basic(written=WRITTEN)
    equal([client.facts(d).written for client in (a, b, c)], [WRITTEN] * 3)


def case_the_time_of_a_folder(a: Client, b: Client, c: Client, d: str, is_probed: bool = True) -> None:
    """A node that still probes its mount shows the time that the changing node has stored, and the others the file system's own."""
    a.mkdir(f"{d}/in")
    changes: list[Callable[[], None]] = [
        lambda: a.put(f"{d}/in/f", b"1"),
        lambda: a.rename(f"{d}/in/f", f"{d}/f"),
        lambda: a.rename(f"{d}/f", f"{d}/in/g"),
        lambda: a.delete(f"{d}/in/g"),
    ]
    for change in changes:
        with c.open(f"{d}/in") as folder:
            folder.set_basic(written=WRITTEN)
        equal(b.facts(f"{d}/in").written, WRITTEN)
        change()
        times = {client.facts(f"{d}/in").written for client in (b, c, a)}
        assert WRITTEN not in times and (len(times) == 1 or not is_probed), times


def case_a_move_leaves_no_file_out_of_reach(a: Client, b: Client, c: Client, d: str) -> None:
    a.mkdir(f"{d}/t")
    deep = ""
    while len(f"{d}/t{deep}") < 3850 and status(a.mkdir, f"{d}/t{deep}/{'x' * 120}") == OK:
        deep += "/" + "x" * 120
    a.put(f"{d}/t{deep}/f", b"deep")
    # The longest path that the lease table takes. GlusterFS does not.
    longer = "t" * min(255, 4096 - len(f"{d}/{deep}/f"))
    moved = status(a.rename, f"{d}/t", f"{d}/{longer}")
    assert moved in (OK, TOO_LONG), hex(moved)
    equal(b.get(f"{d}/{longer if moved == OK else 't'}{deep}/f"), b"deep")


def case_access_lists_of_any_length(a: Client, b: Client, c: Client, d: str) -> None:
    with a.open(d, access=ALL) as one, b.open(d) as two:
        for entries in (3, 120, 1500, 80):
            one.set_access_list(entries)
            equal(two.access_list(), entries)
            with c.open(f"{d}/{entries}", CREATE) as heir:
                # On ext4 a list of 80 entries has to make room for these.
                heir.set(15, struct.pack("<IBBH", 0, 0, 1, 2500) + b"A\0" + bytes(2500))
                equal(heir.access_list(), entries)


def case_share_modes_and_locks(a: Client, b: Client, c: Client, d: str) -> None:
    with a.open(f"{d}/f", CREATE, shared=0) as alone:
        equal([status(client.open, f"{d}/f", OPEN, 0, ALL, 0) for client in (b, c)], [SHARING_VIOLATION] * 2)
        alone.write(b"0")
    with a.open(f"{d}/f") as one, b.open(f"{d}/f") as two:
        for holder, other in ((one, two), (two, one)) * 4:
            holder.lock(True)
            equal(status(other.read), LOCK_CONFLICT)
            holder.write(b"%d" % (int(holder.read()) + 1))
            holder.lock(False)
    equal(c.get(f"{d}/f"), b"8")


def case_names_come_and_go(a: Client, b: Client, c: Client, d: str) -> None:
    old, new = f"{d}/old", f"{d}/new"
    for one, two in ((a, b), (b, c), (c, a)):
        equal([status(two.get, name) for name in (old, new)], [NOT_FOUND] * 2)
        one.put(old, b"first", CREATE)
        with two.open(old):
            one.rename(old, new)
            equal((status(two.get, old), two.get(new)), (NOT_FOUND, b"first"))
            two.put(old, b"second", CREATE)
        equal((one.get(old), one.get(new)), (b"second", b"first"))
        two.rename(old, new, True)
        equal((one.get(new), status(one.get, old)), (b"second", NOT_FOUND))
        one.rename(new, old)
        two.rename(old, new)
        equal(one.listing(d), {"new": 6})
        one.delete(new)


def case_a_name_goes_to_another_file_or_folder(a: Client, b: Client, c: Client, d: str) -> None:
    for turn in range(3):
        a.mkdir(f"{d}/now")
        for version in (b"draft", b"%d" % turn):
            a.put(f"{d}/now/f", version, CREATE)
            equal([client.get(f"{d}/now/f") for client in (b, c)], [version] * 2)
            a.rename(f"{d}/now/f", f"{d}/now/saved", True)
        a.rename(f"{d}/now", f"{d}/{turn}")
        equal((status(c.get, f"{d}/now/saved"), c.get(f"{d}/{turn}/saved")), (PATH_NOT_FOUND, version))


def case_an_open_follows_a_rename_elsewhere(a: Client, b: Client, c: Client, d: str) -> None:
    with a.open(f"{d}/1", CREATE) as file:
        b.rename(f"{d}/1", f"{d}/2")
        b.put(f"{d}/1", b"bystander")
        file.rename(f"{d}/3")
        c.rename(f"{d}/3", f"{d}/4")
        c.put(f"{d}/3", b"too")
        file.set(13, b"\1")
    equal(b.listing(d), {"1": 9, "3": 3})


def case_hard_links(a: Client, b: Client, c: Client, d: str) -> None:
    a.put(f"{d}/f", b"data")
    c.get(f"{d}/f")
    with a.open(f"{d}/f") as file:
        file.rename(f"{d}/g", link=True)
    equal(b.facts(f"{d}/g").id, b.facts(f"{d}/f").id)
    c.delete(f"{d}/f")
    equal((status(b.get, f"{d}/f"), b.get(f"{d}/g")), (NOT_FOUND, b"data"))


def case_listings_and_deletion(a: Client, b: Client, c: Client, d: str) -> None:
    equal(b.listing(d), {})
    with a.open(f"{d}/f", CREATE) as file:
        for size in (1, 2, 3):
            file.write(bytes(size))
            equal((b.listing(d), c.listing(d, "F")), ({"f": size},) * 2)
    equal(status(b.delete, d), NOT_EMPTY)
    c.delete(f"{d}/f")
    equal(a.listing(d), {})
    b.delete(d)
    equal(status(a.facts, d), NOT_FOUND)
    c.mkdir(d)


def case_named_streams(a: Client, b: Client, c: Client, d: str) -> None:
    a.put(f"{d}/f", b"data")
    equal(status(b.get, f"{d}/f:tags"), NOT_FOUND)
    for colour in (b"red", b"yellow"):
        a.put(f"{d}/f:tags", colour)
        equal(b.get(f"{d}/f:tags"), colour)
    c.rename(f"{d}/f:tags", ":old")
    b.put(f"{d}/f:tags", b"blue", CREATE)
    equal((a.get(f"{d}/f:tags"), a.get(f"{d}/f:old")), (b"blue", b"yellow"))
    c.delete(f"{d}/f:old")
    equal(status(a.get, f"{d}/f:old"), NOT_FOUND)


def case_changes_are_notified(a: Client, b: Client, c: Client, d: str) -> None:
    with a.open(d, access=READ) as folder:
        for turn, client in enumerate((b, c, b)):
            watcher = FileSystemWatcher(folder.open)
            watcher.start(0x1)
            until("the node has taken the request", lambda: watcher._request.async_id)  # noqa: B023 - `until` returns within this turn
            client.put(f"{d}/{turn}", b"")
            until("the client is notified", watcher.response_event.is_set)
            equal([change["file_name"].get_value() for change in watcher.result], [str(turn)])


def made(client: Client, name: str, data: bytes) -> File:
    file = client.open(name, CREATE)
    file.write(data)
    return file


def case_two_renames_and_a_new_file_race_for_a_name(a: Client, b: Client, c: Client, d: str) -> None:
    for race in range(RACES):
        name = f"{d}/wanted{race}"
        with made(a, f"{d}/a{race}", b"a") as one, made(b, f"{d}/b{race}", b"b") as two:
            told = at_once(partial(one.rename, name), partial(two.rename, name), partial(c.put, name, b"c", CREATE), gap=(race - 2) * 0.003)
        equal(sorted(told), [OK, COLLISION, COLLISION])
        equal(a.get(name), (b"a", b"b", b"c")[told.index(OK)])


def case_names_that_differ_in_case_race(a: Client, b: Client, c: Client, d: str) -> None:
    for race in range(RACES):
        told = at_once(partial(a.put, f"{d}/ab{race}", b"", CREATE), partial(b.mkdir, f"{d}/AB{race}"), partial(c.put, f"{d}/Ab{race}", b"", CREATE))
        equal(sorted(told), [OK, COLLISION, COLLISION])
    equal(len(a.listing(d)), RACES)


def case_a_deletion_races_with_a_new_file(a: Client, b: Client, c: Client, d: str) -> None:
    for race in range(RACES):
        name = f"{d}/{race}"
        a.put(name, b"old")
        deleted, created = at_once(partial(a.delete, name), partial(b.put, name, b"new", CREATE), gap=race * 0.004)
        equal(deleted, OK)
        equal(c.listing(d).get(str(race)), 3 if created == OK else None)


def unix_permissions_bind_all_nodes(clients: list[Client], tops: list[Path]) -> None:
    """The clients' user is not root. `tops` has the share on each node's mount."""
    a, b, c = clients
    a.mkdir("d")
    a.put("d/f", b"mine")
    equal((b.get("d/f"), c.get("d/f")), (b"mine", b"mine"))
    facts = (tops[0] / "d/f").stat()
    equal((facts.st_uid, facts.st_gid, facts.st_mode & 0o7777), (NOBODY, NOBODY, 0o744))
    for path, denied in (("d/f", partial(b.get, "d/f")), ("d", partial(c.listing, "d"))):
        os.chown(tops[0] / path, 0, 0)
        (tops[0] / path).chmod(0o700)
        until(f"another node refuses {path}", lambda: status(denied) == DENIED, seconds=HOST_SHOWS_WITHIN)  # noqa: B023 - `until` returns within this turn


def changes_by_the_host_show(client: Client, top: Path) -> None:
    """The client never pauses, so its node keeps its promises. `top` is the share on another node's mount."""
    client.mkdir("host")
    client.put("host/f", b"old")
    with client.open("host/f", access=READ) as file:
        for _ in range(20):
            equal((file.read(), client.listing("host")["f"], status(partial(client.get, "host/g"))), (b"old", 3, NOT_FOUND))
        with (top / "host/f").open("r+b") as on_host:
            on_host.write(b"new")
        (top / "host/g").write_bytes(b"made")
        until("the write shows", lambda: file.read() == b"new", seconds=HOST_SHOWS_WITHIN)
    with client.open("host/f") as file:
        for _ in range(20):
            file.write(b"1234")
            equal(file.read(), b"1234")
        with (top / "host/f").open("r+b") as on_host:
            on_host.write(b"ab")
        file.write(b"cd", 2)
        until("a write between two of the client's shows", lambda: file.read() == b"abcd", seconds=HOST_SHOWS_WITHIN)
    until("the new file shows", lambda: status(partial(client.get, "host/g")) == OK, seconds=HOST_SHOWS_WITHIN)
    (top / "host").rename(top / "moved")
    until("the folder has moved", lambda: status(partial(client.get, "moved/g")) == OK, seconds=HOST_SHOWS_WITHIN)
    until("its old name is free", lambda: status(partial(client.get, "host/g")) == PATH_NOT_FOUND, seconds=HOST_SHOWS_WITHIN)
