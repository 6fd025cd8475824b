"""Reparse points as Windows and robocopy use them (docs/links.md)."""

import os
import struct
from functools import partial
from pathlib import Path

from harness import raw_smb as smb
from harness.cluster import Cluster
from harness.host import each, equal, has
from harness.raw import outcome
from harness.raw_smb import (
    FOLDER,
    LINK_ITSELF,
    MAY_DELETE,
    MAY_TOUCH,
    NEW,
    SET_REPARSE_POINT,
    SYMLINK,
    Smb,
    symlink,
    wide,
)

from programs.mounts import with_ann

JUNCTION, ATTRIBUTE_TAG = 0xA0000003, 35
FILE_LINK, FOLDER_LINK = 0x420, 0x410
DATA_INVALID, NOT_EMPTY, TAG_MISMATCH = "0xc0000278", "0xc0000101", "0xc0000277"


def junction(target: str) -> bytes:
    substitute, printed = wide(f"/??/{target}"), wide(target)
    data = struct.pack("<4H", 0, len(substitute), len(substitute) + 2, len(printed)) + substitute + bytes(2) + printed + bytes(2)
    return struct.pack("<IH2x", JUNCTION, len(data)) + data


def attributes_and_tag(client: Smb, path: str) -> tuple[int, ...]:
    return struct.unpack("<II", client.query(client.open(path, options=LINK_ITSELF), ATTRIBUTE_TAG)[-8:])


def links_keep_their_type(host: Path, one: Smb, two: Smb) -> None:
    one.make_folder("d")
    one.put("d/f")
    for name, buffer, options, text, seen in (
        ("file", symlink("d/f"), 0, "d/f", (FILE_LINK, SYMLINK)),
        ("folder", symlink("d"), FOLDER, "d", (FOLDER_LINK, SYMLINK)),
        ("chain", symlink("folder"), FOLDER, "folder", (FOLDER_LINK, SYMLINK)),
        ("junction", junction("C:/data"), FOLDER, "/??/C:/data/.", (FOLDER_LINK, JUNCTION)),
        ("outside", symlink(".."), FOLDER, "..", (FILE_LINK, SYMLINK)),
    ):
        one.make_link(name, buffer, options)
        equal((os.readlink(host / name), two.read_link(name.upper()), attributes_and_tag(two, name)), (text, buffer, seen))
    one.make_link("server", symlink("/??/UNC/nas/home", relative=False), FOLDER)
    equal(attributes_and_tag(two, "server"), (FOLDER_LINK, SYMLINK))


def an_open_stops_at_a_link(host: Path, one: Smb, _: Smb) -> None:
    (host / "etc").symlink_to("/etc")
    for path, options, unparsed in (("etc", 0, ""), ("etc/ssl/certs", 0, "/ssl/certs"), ("etc/hosts", LINK_ITSELF, "/hosts"), ("etc:note", 0, ":note")):
        number = one.send(smb.CREATE, smb.create_request(path, (smb.MAY_READ, smb.SHARE_ALL, smb.OPEN_OR_NEW, options), {}))
        while number not in one.answers:
            one.take_message()
        equal(struct.unpack_from("<4sI2xH8xI8s", one.answers[number], 76), (b"SYML", SYMLINK, len(wide(unparsed)), 0, wide("/etc")))
        equal(outcome(one.receive, number), "STOPPED_ON_SYMLINK")
    equal(outcome(one.write, one.open("etc", smb.MAY_WRITE, options=LINK_ITSELF)), "ACCESS_DENIED")
    equal(outcome(one.name, one.open("source", MAY_DELETE, NEW), "etc/moved"), "PATH_NOT_FOUND")


def only_an_empty_unused_entry_becomes_a_link(host: Path, one: Smb, two: Smb) -> None:
    one.make_folder("full")
    for path in ("full/data", "streams:note"):
        one.put(path)
    two.open("used", smb.MAY_WRITE, NEW)
    for path, refusal in (("full/data", DATA_INVALID), ("streams", DATA_INVALID), ("full", NOT_EMPTY), ("used", "SHARING_VIOLATION"), ("", "ACCESS_DENIED")):
        with one.opened(path, MAY_TOUCH) as file:
            equal((path, outcome(one.control, file, SET_REPARSE_POINT, symlink("d"))), (path, refusal))
        assert not (host / path).is_symlink()


def a_handle_outlasts_each_change_of_its_link(host: Path, one: Smb, _: Smb) -> None:
    file = one.open("first", MAY_TOUCH | MAY_DELETE | smb.MAY_WRITE, NEW, smb.durable_lease(7), options=LINK_ITSELF)
    for target in ("a", "b"):
        one.control(file, SET_REPARSE_POINT, symlink(target))
    one.name(file, "FIRST")
    equal(os.readlink(host / "FIRST"), "b")
    equal(outcome(one.control, file, smb.DELETE_REPARSE_POINT, struct.pack("<I4x", JUNCTION)), TAG_MISMATCH)
    one.control(file, smb.DELETE_REPARSE_POINT, struct.pack("<I4x", SYMLINK))
    equal((host / "FIRST").read_bytes(), b"")
    one.control(file, SET_REPARSE_POINT, symlink("c"))
    one.set(file, smb.DISPOSITION, b"\1")
    one.close(file)
    assert not os.path.lexists(host / "FIRST")


def the_other_name_of_a_deleted_file_opens(host: Path, one: Smb, two: Smb) -> None:
    with one.opened("tmp", smb.MAY_WRITE, NEW) as file:
        one.write(file)
        one.name(file, "delivered", smb.LINK)
    with one.opened("tmp", MAY_DELETE) as file:
        one.set(file, smb.DISPOSITION, b"\1")
        equal(two.get("delivered"), b"new")
    equal((host / "delivered").stat().st_nlink, 1)


def a_file_without_the_key_changes_no_share(cluster: Cluster) -> None:
    cluster.open_share("older", "permissions=windows", "id=77")
    exported = cluster.do("export")
    equal(exported.count("unix_files = true"), 2)
    (cluster.own / "catalog.toml").write_text(exported.replace("unix_files = true", ""))
    cluster.do("apply", cluster.own / "catalog.toml")
    has(cluster.do("export"), exported[exported.index("[[share]]") :])


def check_reparse_points() -> None:
    steps = (links_keep_their_type, an_open_stops_at_a_link, only_an_empty_unused_entry_becomes_a_link, a_handle_outlasts_each_change_of_its_link)
    with with_ann() as cluster:
        for share in ("unix", "windows"):
            host = cluster.open_share(share, f"permissions={share}")
            one, two = (Smb("ann", share, cluster.host(node)) for node in (1, 2))
            each(*(partial(step, host, one, two) for step in (*steps, the_other_name_of_a_deleted_file_opens)))
        a_file_without_the_key_changes_no_share(cluster)
