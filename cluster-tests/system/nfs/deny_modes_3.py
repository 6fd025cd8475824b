"""The deny modes that the NFS client of Windows sends with NLM (docs/inside-nfs3.md)."""

from concurrent.futures import ThreadPoolExecutor

from harness.client import OK, status
from harness.cluster import EXPORTED, NETWORK, UIDS, Cluster, put
from harness.host import each, equal, until
from harness.kinds import exporting
from harness.machines import POOL, V4, holders
from harness.raw import outcome
from harness.raw_nfs import opaque, words
from harness.raw_nfs3 import FREE_ALL, NLM, Nfs3, call_of

NOTHING, READING, WRITING, BOTH = range(4)
SHARING_VIOLATION = 0xC0000043


def check_deny_modes() -> None:
    windows: Nfs3

    def new_file(name: str) -> bytes:
        return windows.handle(f"office/{put(host / name).name}")

    def smb_writes(name: str) -> int:
        return status(smb.put, name, b"by SMB")

    def it_binds_others_and_not_its_own_machine() -> None:
        file = new_file("letter")
        windows.write(file, b"one")
        windows.share(file, BOTH, WRITING)
        windows.write(file, b"two")
        equal([windows.read(file), rival.read(file)], [b"two"] * 2)
        equal([outcome(rival.write, file), outcome(rival.share, file, WRITING, NOTHING), outcome(rival.share, file, READING, WRITING)], ["ACCESS", "DENIED", "DENIED"])
        equal(smb_writes("letter"), SHARING_VIOLATION)
        rival.share(file, READING, NOTHING)
        windows.unshare(file)
        equal(smb_writes("letter"), OK)

    def an_smb_open_refuses_it() -> None:
        file = new_file("taken")
        with smb.open("taken"):
            equal([outcome(windows.share, file, READING, WRITING), outcome(windows.share, file, READING, NOTHING)], ["DENIED", "OK"])

    def a_further_request_of_its_owner_replaces_it() -> None:
        file = new_file("replaced")
        for denied, expected in ((WRITING, SHARING_VIOLATION), (WRITING, SHARING_VIOLATION), (NOTHING, OK)):
            windows.share(file, READING, denied)
            equal(smb_writes("replaced"), expected)

    def it_stays_if_its_replacement_is_refused() -> None:
        file = new_file("narrow")
        windows.share(file, READING, WRITING)
        rival.share(file, READING, NOTHING)
        equal(outcome(windows.share, file, READING, BOTH), "DENIED")
        equal(smb_writes("narrow"), SHARING_VIOLATION)

    def a_port_that_the_share_refuses_cannot_end_it() -> None:
        """The raw client has a port above 1023, like any user of a machine."""
        file = new_file("secure")
        windows.share(file, READING, WRITING)
        cluster.open_share("other", EXPORTED, "nfs3=true")
        cluster.do("share", "set", "office", f"{EXPORTED}(secure)", "--yes")
        assert outcome(windows.unshare, file) != "OK"
        cluster.do("share", "set", "office", EXPORTED, "--yes")
        windows.unshare(file)
        equal(smb_writes("secure"), OK)

    def an_operator_or_a_reboot_ends_it() -> None:
        for name in ("closed", "rebooted"):
            windows.share(new_file(name), BOTH, BOTH)
        (entry,) = cluster.json("file", "list", "--find", "closed")["opens"]
        cluster.do("file", "close", entry["open"], "--yes")
        until("the file is free", lambda: smb_writes("closed") == OK)
        equal(smb_writes("rebooted"), SHARING_VIOLATION)
        windows.exchange(call_of(NLM, 4, FREE_ALL, opaque("client") + words(0)))
        until("the other file is free", lambda: smb_writes("rebooted") == OK)

    def it_outlives_its_node() -> None:
        nonlocal windows
        file = new_file("kept")
        windows.share(file, BOTH, BOTH)
        for fault in ("stop", "kill"):
            with cluster.fault(fault, 1):
                until("the cluster refuses the rival", lambda: smb_writes("kept") == SHARING_VIOLATION)
            windows = Nfs3(UIDS["alice"])
            windows.write(file, fault.encode())
            equal(smb_writes("kept"), SHARING_VIOLATION)
        windows.unshare(file)
        equal(smb.get("kept"), b"kill")

    with Cluster() as cluster:
        cluster.form(3)
        host = cluster.open_share("office", EXPORTED, "nfs3=true")
        windows, rival = Nfs3(UIDS["alice"]), Nfs3(UIDS["bob"], cluster.host(2), "127.0.0.21")
        smb = cluster.connect(2, "office")
        each(it_binds_others_and_not_its_own_machine, an_smb_open_refuses_it, a_further_request_of_its_owner_replaces_it, it_stays_if_its_replacement_is_refused)
        each(an_operator_or_a_reboot_ends_it, it_outlives_its_node, a_port_that_the_share_refuses_cannot_end_it)


def check_its_holder_writes_while_the_next_node_takes_it_over() -> None:
    def write(file: bytes) -> None:
        Nfs3(UIDS["alice"], V4).write(file)

    def move_the_address() -> None:
        other = holders(V4)[0] % 3 + 1
        cluster.move(V4, other)
        until("the address has moved", lambda: holders(V4) == [other])

    with exporting(POOL) as cluster:
        host = cluster.add_share("office", f"{NETWORK}(insecure)", "nfs3=true")
        until("a node has the address", lambda: holders(V4))
        windows = Nfs3(UIDS["alice"], V4)
        files = [windows.handle(f"office/{put(host / str(number)).name}") for number in range(20)]
        for file in files:
            windows.share(file, BOTH, BOTH)
        for _ in range(3):
            move_the_address()
            with ThreadPoolExecutor(len(files)) as pool:
                list(pool.map(write, files))
