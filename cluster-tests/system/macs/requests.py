"""Samba's tests for Macs, and requests as Apple's client sends them (SMBClient-494)."""

import os
import struct
import unicodedata
import uuid
from typing import Any, NamedTuple
from xml.etree import ElementTree

from domain.torture import as_alice
from harness.client import (
    CREATE,
    LOOK,
    NO_MORE_FILES,
    NOT_FOUND,
    OK,
    READ,
    Client,
    status,
)
from harness.cluster import Cluster
from harness.contexts import control, create, lease
from harness.host import PATIENCE, each, equal
from harness.kinds import administered
from smbprotocol.open import SMB2FlushRequest
from snapshots.cephfs import size_and_free

# A Mac asks for all three parts of the answer, and has all capabilities.
QUERY = {b"AAPL": struct.pack("<I4xQQ", 1, 7, 0x3F)}
FULL_SYNC, ID_BOTH, RESUME_KEY, COPYCHUNK = 4, 37, 0x00140078, 0x001440F2
INFO = b"AFP\0\0\0\1\0\0\0\0\0\x80\0\0\0TEXTttxt\0\4".ljust(60, b"\0")
# docs/conformance.md has the reasons.
FAILING = {
    "vfs.fruit.OS X AppleDouble file conversion",
    "vfs.fruit.OS X AppleDouble file conversion without embedded xattr",
    "vfs.fruit.invalid AFP_AfpInfo",
    "vfs.fruit_file_id.zero file id if AAPL negotiated",
}


class Entry(NamedTuple):
    maximal: int
    has_no_streams: int
    fork: int
    info: bytes
    mode: int


def mount(cluster: Cluster, share: str, node: int = 1) -> tuple[Client, tuple[int, ...]]:
    """Also returns the capabilities of the server and of the volume."""
    client = cluster.connect(node, share)
    root, answered = create(client, "", QUERY, access=LOOK)
    root.open.close()
    return client, struct.unpack_from("<QQ", answered[b"AAPL"], 16)


def listing(client: Client, name: str, pattern: str = "*") -> tuple[dict[str, Entry], int]:
    """Also returns the number of QUERY_DIRECTORY requests."""
    entries: dict[str, Entry] = {}
    requests = 0
    with client.open(name, access=READ) as folder:
        while True:
            request, _ = folder.open.query_directory(pattern, ID_BOTH, max_output=1 << 16, send=False)
            pages: list[Any] = []
            requests += 1
            if status(lambda: pages.append(send(client, request))) == NO_MORE_FILES:  # noqa: B023 - called at once
                return entries, requests
            page, step = pages[0][8:], 1
            while step:
                step, length, *fields = struct.unpack_from("<I56xIIHQ16sH", page)
                entries[page[104 : 104 + length].decode("utf-16le")], page = Entry(*fields), page[step:]


def send(client: Client, request: object) -> bytes:
    connection = client.tree.session.connection
    return bytes(connection.receive(connection.send(request, client.tree.session.session_id, client.tree.tree_connect_id), timeout=PATIENCE)["data"].get_value())


def check_sambas_tests() -> None:
    with administered() as cluster:
        # Most of them demand that the server announces Unix modes.
        host = cluster.add_share("fruit", "mac_modes=true")
        cluster.do("share", "add", "plain", "--path", host, "mac_streams=false")
        cluster.add_share("tm", "mac_modes=true", "time_machine=true")
        cluster.do("share", "set", "tm", "size=32K")
        found = as_alice("fruit", "vfs.fruit", localdir=host, share2="plain") | as_alice("fruit", "vfs.fruit_file_id") | as_alice("tm", "vfs.fruit_timemachine")
        print(f"        {list(found.values()).count('success')} of {len(found)} pass", flush=True)
        assert len(found) > 30
        equal({name for name, verdict in found.items() if verdict != "success"}, FAILING)


def check_the_requests_of_a_mac() -> None:
    def a_listing_has_finders_data() -> None:
        (host / "many").mkdir()
        for number in range(1000):
            (host / "many" / f"{number}.txt").touch()
        mac.put(r"many\7.txt:AFP_AfpInfo", INFO)
        mac.put(r"many\7.txt:AFP_Resource", b"fork")
        entries, requests = listing(mount(cluster, "files", 2)[0], "many")
        equal((len(entries), requests), (1002, 3))
        equal([entries["7.txt"], entries["8.txt"]], [Entry(0x1F01FF, 0, 4, b"TEXTttxt\0\4".ljust(16, b"\0"), 0), Entry(0x1F01FF, 1, 0, bytes(16), 0)])

    def names_of_the_host_open() -> None:
        decomposed = unicodedata.normalize("NFD", "Résumé")
        (host / decomposed).mkdir()
        for name in ("what?.txt", "12:30", "end.", decomposed):
            (host / decomposed / name).write_text(name)
        equal(sorted(listing(mac, "Résumé")[0]), [".", "..", "12\uf02230", decomposed, "end.", "what\uf025.txt"])
        for sent, name in (("what\uf025.txt", "what?.txt"), ("12\uf02230", "12:30"), ("end\uf029", "end."), ("RÉSUMÉ", decomposed)):
            equal((mac.get(f"Résumé\\{sent}").decode(), len(listing(mac, "Résumé", sent)[0])), (name, 1))
        mac.put("draft", b"saved")
        mac.rename("draft", "Résumé\\Résumé", replace=True)
        equal(((host / decomposed / decomposed).read_bytes(), len(os.listdir(host / decomposed))), (b"saved", 4))
        equal(status(cluster.connect(1, "files").open, "Résumé"), NOT_FOUND)

    def a_copy_is_whole() -> None:
        data = os.urandom(9 << 20)
        (host / "source").write_bytes(data)
        os.utime(host / "source", (0, 10**9))
        with mac.open("source", access=READ) as source, mac.open("copy", CREATE) as target:
            mac.put("source:AFP_AfpInfo", INFO)
            control(target, COPYCHUNK, control(source, RESUME_KEY)[:24] + bytes(8))
        assert (host / "copy").read_bytes() == data
        equal((mac.get("copy:AFP_AfpInfo"), mac.facts("copy").written), (INFO, mac.facts("source").written))

    def chmod_sets_the_mode() -> None:
        cluster.do("user", "add", "owner", "uid=61001", "gid=62001")
        top = cluster.add_share("modes", "permissions=unix", "mac_modes=true", "force_user=owner")
        top.chmod(0o777)
        client, (server, _) = mount(cluster, "modes")
        sid = bytes.fromhex("0103000000000005") + struct.pack("<3I", 88, 3, 0o750)
        with client.open("script", CREATE) as file:
            # A Mac repeats a chmod that changes nothing, with the entries that it understands.
            for allowed in ([], [], [bytes.fromhex("010100000000000100000000")]):
                entries = [struct.pack("<BBHI", who == sid, 0, 8 + len(who), who != sid) + who for who in (sid, *allowed)]
                file.set(0, struct.pack("<BxH12xIBxHH2x", 1, 0x8004, 20, 2, 8 + sum(map(len, entries)), len(entries)) + b"".join(entries), kind=3)
                assert sid in file.query(0, kind=3)
            with client.open("copy", CREATE) as target:
                control(target, COPYCHUNK, control(file, RESUME_KEY)[:24] + bytes(8))
        equal((server, (top / "copy").stat().st_mode & 0o777, listing(client, "")[0]["script"].mode), (0x1F, 0o750, 0o750))

    def other_clients_keep_their_data() -> None:
        cluster.do("share", "add", "plain", "--path", host, "mac_streams=false")
        cluster.connect(1, "plain").put("odd:AFP_AfpInfo", INFO + b"more")
        windows = cluster.connect(1, "files")
        equal((windows.get("odd:AFP_AfpInfo"), status(mac.open, "odd:AFP_AfpInfo")), (INFO + b"more", NOT_FOUND))

    def time_machine() -> None:
        def granted(client: Client) -> int:
            file, answered = create(client, str(uuid.uuid4()), lease() | {b"DH2Q": struct.pack("<II8x16s", 960_000, 0, uuid.uuid4().bytes)}, CREATE)
            flush = SMB2FlushRequest()
            flush["reserved1"], flush["file_id"] = 0xFFFF, file.open.file_id
            equal(status(send, client, flush), OK)
            return int(struct.unpack_from("<I", answered[b"DH2Q"])[0])

        cluster.refused("time_machine=true", "share", "avahi")
        cluster.add_share("Mum & Dad", "time_machine=true")
        assert "only shown" in cluster.do("share", "set", "Mum & Dad", "size=1GB")
        backup, (_, volume) = mount(cluster, "Mum & Dad", 3)
        equal((capabilities, volume, granted(mac), granted(backup)), ((0x17, 0), FULL_SYNC, 300_000, 960_000))
        (cluster.root / "Mum & Dad/odd.sparsebundle/Info.plist").mkdir(parents=True)
        equal(size_and_free(backup), (10**9 // 1024 * 1024,) * 2)
        announced = ElementTree.fromstring(cluster.do("share", "avahi", "--host", "nas.example.net"))
        equal([text.text for text in announced.iter("txt-record")], ["sys=adVF=0x100", "dk0=adVN=Mum & Dad,adVF=0x82"])

    with administered() as cluster:
        host = cluster.add_share("files")
        mac, capabilities = mount(cluster, "files")
        each(a_listing_has_finders_data, names_of_the_host_open, a_copy_is_whole, chmod_sets_the_mode, other_clients_keep_their_data, time_machine)
