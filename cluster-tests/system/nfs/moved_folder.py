"""A folder's handle stays valid while another client renames the folder."""

import os
from concurrent.futures import ThreadPoolExecutor
from functools import partial

from harness.cluster import EXPORTED, UIDS, Cluster, put
from harness.host import equal, until
from harness.raw import outcome
from harness.raw_nfs import CREATE, Nfs, opaque, with_mode, words

ENTRIES, SYMBOLIC_LINK = 120, 5


def make_entry(client: Nfs, folder: bytes, number: int) -> bool:
    """Makes a file, a folder or a symbolic link. False if the node asks for a delay."""
    name = str(number)
    match number % 3:
        case 0:
            answer = outcome(client.open, folder, name, True, 0o644)
        case 1:
            answer = outcome(client.make_folder, folder, name)
        case _:
            answer = outcome(client.on, folder, CREATE, words(SYMBOLIC_LINK), opaque("target"), opaque(name), with_mode(0o777))
    assert answer in ("OK", "DELAY"), f"entry {number}: {answer}"
    return answer == "OK"


def make_entries(client: Nfs, folder: bytes) -> None:
    for number in range(ENTRIES):
        until("the entry is made", partial(make_entry, client, folder, number))


def check_entries_are_made_in_a_folder_that_changes_places() -> None:
    with Cluster() as cluster, ThreadPoolExecutor() as pool:
        cluster.form(2)
        top = cluster.open_share("data", "permissions=unix", EXPORTED)
        put(top / "x", None)
        # The other folder has some of the names already, and no open may get one of its files.
        others = {put(top / "y" / str(number)).name for number in range(0, ENTRIES, 6)}
        maker, mover = Nfs(UIDS["alice"]), Nfs(UIDS["alice"], cluster.host(2))
        making = pool.submit(make_entries, maker, maker.handle("data/x"))
        while not making.done():
            for old, new in ("xz", "yx", "zy"):
                mover.rename("data", old, new)
        making.result()
        equal(sorted((set(os.listdir(top / name)) for name in "xy"), key=len), [others, set(map(str, range(ENTRIES)))])


def check_a_folder_with_an_unusual_name_does_not_count_as_moved() -> None:
    with Cluster() as cluster:
        cluster.form()
        top, client = cluster.open_share("data", "permissions=unix", EXPORTED), Nfs(UIDS["alice"])
        for name in ("same", "SAME", "12:30?", "Acme Inc."):
            client.make_folder("data", name)
            assert all(make_entry(client, client.handle(f"data/{name}"), number) for number in range(3)), name
            equal(len(os.listdir(top / name)), 3)
