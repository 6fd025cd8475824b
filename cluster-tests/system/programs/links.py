"""Each kind of client reads through the links of a share, and none empties their targets (docs/links.md)."""

import os
import shutil
import struct
import tarfile
from functools import partial
from pathlib import Path

import smbclient
import smbclient.shutil
from harness import raw_smb as smb
from harness.cluster import Cluster, put
from harness.host import each, equal, has, output, run
from harness.kinds import administered
from harness.raw import outcome
from harness.raw_smb import (
    MAY_DELETE,
    MAY_LOOK,
    MAY_READ,
    MAY_WRITE,
    SYMLINK,
    Smb,
    symlink,
)
from macs.failover import mac, reconnect

from programs.reparse import DATA_INVALID, FILE_LINK, FOLDER_LINK

FILM = b"a film"
SOCKET = 0x80000023
SNAPSHOT = "@GMT-2020.01.01-00.00.00"
SNAPSHOT_SECONDS = 1577836800


def with_films(cluster: Cluster, share: str, *keys: str) -> Path:
    """A share whose folder `best` has links to a film, and to the folder of all films."""
    host = cluster.open_share(share, *keys)
    put(host / "films", None)
    put(host / "films/one", FILM.decode())
    put(host / "best", None)
    (host / "best/one").symlink_to("../films/one")
    (host / "best/all").symlink_to("../films")
    return host


def windows(cluster: Cluster, node: int, share: str) -> Smb:
    client = Smb("alice", share, cluster.host(node))
    client.close(client.open("", MAY_LOOK, contexts={b"MxAc": b"", b"QFid": b""}))
    return client


def entries(client: Smb, path: str, contexts: dict[bytes, bytes] | None = None) -> dict[str, tuple[int, int, int]]:
    """The attributes, the field EaSize and the size of each entry."""
    with client.opened(path, contexts=contexts) as folder:
        rest = client.listing(folder)[72:]
    found = {}
    while rest:
        step, size, attributes, name_bytes, tag = struct.unpack_from("<I36xQ8xIII", rest)
        found[rest[104 : 104 + name_bytes].decode("utf-16le")] = (attributes, tag, size)
        rest = rest[step:] if step else b""
    return found


def sambas_client_uses_links(cluster: Cluster) -> None:
    host = with_films(cluster, "samba")
    backup = cluster.own / "backup.tar"
    cluster.smbclient("samba", f"tar c {backup}")
    with tarfile.open(backup) as archive:
        sizes = {member.name: member.size for member in archive if member.isfile()}
    equal(sizes, dict.fromkeys(["./best/one", "./best/all/one", "./films/one"], len(FILM)))
    cluster.smbclient("samba", f"cd best/all; put {backup} part; rename part two; cd /best; rename one first")
    equal(os.readlink(host / "best/first"), "../films/one")
    assert "NT_STATUS" not in cluster.smbclient("samba", f"cd best/all; put {backup} two.part; del two; rename two.part two")
    has(cluster.smbclient("samba", "rmdir best"), "NOT_EMPTY")
    cluster.smbclient("samba", f"put {backup} best/all/three; deltree best")
    cluster.smbclient("samba", "rmdir best/all; deltree best")
    assert not (host / "best").exists()
    equal(sorted(os.listdir(host / "films")), ["one", "three", "two"])
    assert "looks empty" not in cluster.logs()


def rclone_uses_links(cluster: Cluster) -> None:
    host = with_films(cluster, "rclone")
    remote = f":smb,host={cluster.host(2)},user=alice,pass={run('rclone', 'obscure', 'secret').strip()}:rclone"
    rclone = ("rclone", "--config", "/dev/null", "--retries", "1", "--low-level-retries", "1")
    run(*rclone, "copy", f"{remote}/best", cluster.own / "copy")
    equal([(cluster.own / "copy" / path).read_bytes() for path in ("one", "all/one")], [FILM, FILM])
    output(*rclone, "purge", f"{remote}/best")
    assert not (host / "best/one").is_symlink()
    equal((host / "films/one").read_bytes(), FILM)


def smbprotocol_uses_links(cluster: Cluster) -> None:
    host = with_films(cluster, "python")
    smbclient.register_session(cluster.host(3), "alice", "secret", auth_protocol="ntlm")
    best = rf"\\{cluster.host(3)}\python\best"
    smbclient.symlink("all", rf"{best}\again", target_is_directory=True)
    equal({entry.name for entry in smbclient.scandir(best) if entry.is_symlink()}, {"one", "all", "again"})
    with smbclient.open_file(rf"{best}\again\one", "rb") as file:
        equal(file.read(), FILM)
    put(host / "films/two")
    smbclient.remove(rf"{best}\all\two")
    smbclient.shutil.rmtree(best)
    smbclient.reset_connection_cache()
    assert not (host / "best").exists()
    equal(os.listdir(host / "films"), ["one"])


def each_kind_has_its_listing(cluster: Cluster) -> None:
    host = with_films(cluster, "kinds")
    (host / "best/far").symlink_to("/srv/data/")
    file = (FILE_LINK, SYMLINK, 0)
    folder = (FOLDER_LINK, SYMLINK, 0)
    linux = Smb("alice", "kinds", cluster.host(1))
    for listed, expected in (
        (entries(mac(cluster, 1, "kinds"), "best"), [file, file, file]),
        (entries(linux, "best", {b"QFid": b""}), [file, file, folder]),
        (entries(windows(cluster, 1, "kinds"), "best"), [(FILE_LINK, SYMLINK, len(FILM)), folder, file]),
    ):
        equal([listed[name] for name in ("one", "all", "far")], expected)
    equal(outcome(linux.get, "best/one", MAY_READ, {b"QFid": b""}), "STOPPED_ON_SYMLINK")


def newer_clients_make_special_files(cluster: Cluster) -> None:
    host = with_films(cluster, "newer")
    client = Smb("alice", "newer", cluster.host(1))
    client.make_link("socket", struct.pack("<I4x", SOCKET))
    assert (host / "socket").is_socket()
    client.make_link("best/hosts", symlink("/etc/hosts").replace(b"\\\0", b"/\0"))
    equal(os.readlink(host / "best/hosts"), "/etc/hosts")
    equal(outcome(client.make_link, "garbled", symlink("/??c/:osts", relative=False)), DATA_INVALID)


def only_windows_deletes_behind_a_link(cluster: Cluster) -> None:
    host = with_films(cluster, "deleting")
    library = Smb("alice", "deleting", cluster.host(1))
    desktop = windows(cluster, 2, "deleting")
    equal(library.change_name("best/all/one"), "STOPPED_ON_SYMLINK")
    equal(library.change_name("best/all/one", "moved"), "ACCESS_DENIED")
    equal(outcome(partial(desktop.open, "best/one", MAY_DELETE | MAY_READ, options=smb.DELETE_ON_CLOSE)), "STOPPED_ON_SYMLINK")
    for client, path in ((library, "best/all/one"), (library, "best/one"), (desktop, "best/one")):
        with client.opened(path, MAY_DELETE | MAY_READ) as file:
            equal(outcome(client.set, file, smb.DISPOSITION, b"\1"), "ACCESS_DENIED")
    with desktop.opened("best/one", MAY_DELETE | MAY_READ) as file:
        equal(outcome(desktop.name, file, "moved"), "ACCESS_DENIED")
    equal(desktop.change_name("best/all/one", "best/all/two"), "OK")
    equal(desktop.change_name("best/all/two"), "OK")
    equal(os.listdir(host / "films"), [])


def a_library_deletes_only_what_it_saves(cluster: Cluster) -> None:
    host = with_films(cluster, "saving")
    library = Smb("alice", "saving", cluster.host(1))
    # rclone syncs so: it uploads the new files, and then deletes the others.
    library.put("best/all/new")
    equal(library.change_name("best/all/one"), "STOPPED_ON_SYMLINK")
    equal(library.change_name("best/all/new"), "OK")
    # GNOME first tries to create the file.
    equal(outcome(library.open, "best/all/one", MAY_WRITE, smb.NEW), "NAME_COLLISION")
    equal(library.change_name("best/all/one"), "OK")
    # libsmbclient first tries to rename its temporary file.
    put(host / "films/two")
    library.put("best/all/new", b"saved")
    with library.opened("best/all/new", MAY_DELETE) as file:
        equal(outcome(library.name, file, "best/all/two"), "NAME_COLLISION")
        equal(library.change_name("best/all/two"), "OK")
        library.name(file, "best/all/two")
    equal({file.name: file.read_bytes() for file in (host / "films").iterdir()}, {"two": b"saved"})


def no_link_leads_out_or_past_a_right(cluster: Cluster) -> None:
    host = with_films(cluster, "fenced", "permissions=unix", "veto=*.key")
    outside = put(host.parent / "outside")
    put(host / "door.key")
    put(host / "closed", None, 0o700, "bob")
    put(host / "closed/letter")
    put(host / "private", "text", 0o600, "bob")
    (host / "closed/film").symlink_to("../films/one")
    (host / "link.key").symlink_to("films/one")
    cluster.do("user", "add", "carol", "uid=1003", "gid=1003")
    client = Smb("carol", "fenced", cluster.host(1))
    outcomes = {
        f"{host}/films/one": "OK",
        f"../{host.name}/films/one": "OK",
        "best/all/../films/./one": "OK",
        str(outside): "STOPPED_ON_SYMLINK",
        "../outside": "STOPPED_ON_SYMLINK",
        "best/all/../../outside": "STOPPED_ON_SYMLINK",
        "link": "STOPPED_ON_SYMLINK",
        "closed/letter": "ACCESS_DENIED",
        "closed/film": "ACCESS_DENIED",
        "closed/missing": "ACCESS_DENIED",
        "private": "ACCESS_DENIED",
        "door.key": "NAME_NOT_FOUND",
        "link.key": "NAME_NOT_FOUND",
        ".tenure": "NAME_NOT_FOUND",
    }
    for target, expected in outcomes.items():
        client.make_link("link", symlink(target, relative=not target.startswith("/")))
        equal((target, outcome(client.get, "link")), (target, expected))
        equal((target, entries(client, "")["link"]), (target, (FILE_LINK, SYMLINK, len(FILM) if expected == "OK" else 0)))
        equal(client.change_name("link"), "OK")
    client.make_link("best/private", symlink("../private"))
    cluster.do("share", "set", "fenced", "hide_unreadable=true")
    equal(set(entries(client, "best")), {".", "..", "one", "all"})
    cluster.do("share", "add", "inner", "--path", host / "best", "permissions=unix")
    equal(outcome(Smb("carol", "inner", cluster.host(1)).get, "one"), "STOPPED_ON_SYMLINK")


def a_vetoed_link_goes_with_its_folder(cluster: Cluster) -> None:
    host = with_films(cluster, "vetoed", "veto=all", "delete_vetoed=true")
    has(cluster.smbclient("vetoed", "rmdir best"), "NOT_EMPTY")
    cluster.smbclient("vetoed", "deltree best")
    assert not (host / "best").exists()
    equal(os.listdir(host / "films"), ["one"])


def a_link_in_a_snapshot_leads_to_the_old_file(cluster: Cluster) -> None:
    copies = put(cluster.root / "copies", None)
    host = with_films(cluster, "versions", f"snapshots={copies}")
    shutil.copytree(host, copies / SNAPSHOT, symlinks=True, ignore=shutil.ignore_patterns(".tenure"))
    client = windows(cluster, 1, "versions")
    client.put("best/one", b"a remake")
    equal(client.get("films/one"), b"a remake")
    equal(client.get("best/all/one", contexts=smb.version(SNAPSHOT_SECONDS)), FILM)


def an_open_outlasts_its_link_and_its_node(cluster: Cluster) -> None:
    for fault in ("stop", "kill"):
        host = with_films(cluster, fault)
        first = windows(cluster, 3, fault)
        rival = windows(cluster, 1, fault)
        asked = smb.durable_lease(smb.R | smb.W | smb.H)
        request = smb.create_request("best/all/one", (MAY_WRITE | MAY_DELETE, 0, smb.OPEN, 0), asked)
        file = first.call(smb.CREATE, request)[128:144]
        equal(first.call(smb.CREATE, request, smb.REPLAY)[128:144], file)
        equal(rival.change_name("best/all"), "OK")
        with cluster.fault(fault, 3):
            cluster.running[3].wait()
            second = Smb("alice", fault, cluster.host(2), guid=first.guid, previous=first.session)
            again = second.open("best/all/one", MAY_WRITE, contexts=reconnect(file, asked), shared=0)
            second.write(again, b"a remake")
            second.name(again, "remake")
            second.close(again)
        equal((host / "remake").read_bytes(), b"a remake")


def check_links() -> None:
    steps = (
        sambas_client_uses_links,
        rclone_uses_links,
        smbprotocol_uses_links,
        each_kind_has_its_listing,
        newer_clients_make_special_files,
        only_windows_deletes_behind_a_link,
        a_library_deletes_only_what_it_saves,
        no_link_leads_out_or_past_a_right,
        a_vetoed_link_goes_with_its_folder,
        a_link_in_a_snapshot_leads_to_the_old_file,
        an_open_outlasts_its_link_and_its_node,
    )
    with administered() as cluster:
        each(*(partial(step, cluster) for step in steps))
