"""Previous versions in dated folders, and snapshots that a command of the nodes takes."""

import calendar
import os
import re
import struct
import time
from collections.abc import Callable
from functools import partial
from pathlib import Path

from domain.torture import as_alice
from harness.client import (
    ALL,
    CREATE,
    NOT_FOUND,
    OK,
    OPEN,
    OVERWRITE_IF,
    READ,
    Client,
    File,
    status,
)
from harness.cluster import DENIED, Cluster
from harness.contexts import control, create, lease
from harness.guest import Linux, booted
from harness.host import each, equal, folder, has, output, run, until
from harness.kinds import administered

LABEL, OLDER = "@GMT-2015.10.31-19.40.30", "@GMT-2014.01.02-03.04.05"
ENUMERATE_SNAPSHOTS, WRITE_PROTECTED = 0x00144064, 0xC00000A2
CIFS = "username=alice,password=secret,vers=3.1.1"
# Copies the share. For the shares `failing` and `hanging` it does as they are called.
SCRIPT = """#!/bin/sh
case $1 in failing) echo no pool >&2; exit 3;; hanging) sleep 600;; esac
mkdir "$3/.$2" && tar c --xattrs --exclude=.snapshots -C "$3/.." . | tar x --xattrs -C "$3/.$2" && mv "$3/.$2" "$3/$2"
"""


def labels(client: Client, name: str = "") -> list[str]:
    with client.open(name, access=READ) as file:
        return re.findall("@[^\0]+", control(file, ENUMERATE_SNAPSHOTS)[12:].decode("utf-16le"))


def file_time(label: str) -> int:
    return (calendar.timegm(time.strptime(label, "@GMT-%Y.%m.%d-%H.%M.%S")) + 11644473600) * 10**7


def version(client: Client, name: str, label: str, how: int = OPEN, access: int = READ) -> File:
    return create(client, name, {b"TWrp": struct.pack("<Q", file_time(label))}, how, access)[0]


def old(client: Client, name: str, label: str = LABEL) -> bytes:
    with version(client, name, label) as file:
        return file.read()


def pass_smbtorture(client: Client, share: str, take: Callable[[], str]) -> None:
    """`take` makes a snapshot, and returns its label."""
    client.mkdir("subdir")
    for name, data in (("foo", b"old"), ("foo:bar", b"baz"), (r"subdir\hardlink", b"")):
        client.put(name, data)
    label = take()
    client.put("foo", b"newer")
    equal([old(client, "foo", label), old(client, "foo:bar", label), status(client.get, "foo:bar")], [b"old", b"baz", NOT_FOUND])
    found = as_alice(share, "smb2.twrp", twrp_file="foo", twrp_stream="bar", twrp_stream_size=3, twrp_snapshot=label)
    equal(list((found | as_alice(share, "smb2.ioctl.shadow_copy")).values()), ["success"] * 5)


def copy(host: Path, to: Path) -> None:
    """Copies a share as a backup program would, with extended attributes and with other inodes."""
    to.mkdir(parents=True)
    run("cp", "-a", *(entry for entry in host.iterdir() if entry.name != ".snapshots"), to)


def dated(cluster: Cluster, name: str, *keys: str) -> tuple[Path, Client]:
    host = cluster.add_share(name, *keys)
    (host / ".snapshots").mkdir()
    cluster.do("share", "set", name, "snapshots=.snapshots")
    return host, cluster.connect(1, name)


def check_previous_versions() -> None:
    def clients_find_them() -> None:
        def take() -> str:
            copy(host, host / ".snapshots" / LABEL)
            return LABEL

        pass_smbtorture(client, "dated", take)
        has(cluster.smbclient("dated", f"allinfo foo; get {LABEL}/foo -", node=3), LABEL, "old")
        # mount.cifs, which the guest lacks, makes this number of a label.
        point = linux.mount("//10.0.0.3/dated", f"{CIFS},snapshot={file_time(LABEL)}", "cifs")
        equal(linux.run(f"cd {point}; ls; cat foo").split(), ["foo", "subdir", "old"])
        linux.fails(f"touch {point}/new")

    def nothing_changes_them() -> None:
        run("tar", "c", "--xattrs", "--pax-option=delete=atime", "-C", host / ".snapshots", "-f", cluster.own / "before", ".")
        equal([status(version, client, name, LABEL, how, ALL) for name, how in (("new", CREATE), ("foo", OVERWRITE_IF))], [WRITE_PROTECTED] * 2)
        with version(client, "foo", LABEL, access=ALL) as file:
            changes = (partial(file.write, b"x"), partial(file.set, 13, b"\1"), partial(file.set, 20, bytes(8)), partial(file.set_basic, written=1))
            more = (partial(file.rename, "moved"), partial(file.rename, "linked", link=True), partial(file.set_access_list, 1))
            equal([status(change) for change in changes + more], [WRITE_PROTECTED] * 7)
            equal(status(file.lock, True), OK)
            assert file.facts().id != client.facts("foo").id
        run("tar", "c", "--xattrs", "--pax-option=delete=atime", "-C", host / ".snapshots", "-f", cluster.own / "after", ".")
        assert (cluster.own / "before").read_bytes() == (cluster.own / "after").read_bytes()
        equal(status(version, client, "foo", OLDER), NOT_FOUND)

    def the_live_lease_stays() -> None:
        with create(client, "foo", lease())[0]:
            equal(old(cluster.connect(2, "dated"), "foo"), b"old")
            until("the table has the whole lease", lambda: "RWH" in cluster.do("file", "who", host / "foo"))

    def their_folder_is_hidden() -> None:
        assert ".snapshots" not in client.listing("")
        assert all(status(client.open, name) != OK for name in (".snapshots", ".SNAPSHOTS", rf".snapshots\{LABEL}\foo"))
        assert status(client.rename, "subdir", r".snapshots\mine") != OK

    def todays_rights_count_too(permissions: str) -> None:
        share = f"of-{permissions}"
        top = cluster.root / share
        (top / ".snapshots").mkdir(parents=True)
        cluster.do("share", "add", share, "--path", top, f"permissions={permissions}", "snapshots=.snapshots")
        for name in ("closed/kept", "closed/deleted", "open/closed", "open/deleted", "open/opened"):
            (top / name).parent.mkdir(exist_ok=True)
            (top / name).write_text("salaries")

        def close(name: str, is_closed: bool = True) -> None:
            if permissions == "unix":
                (top / name).chmod(0o700 if is_closed else 0o755)
            else:
                who = "S-1-5-32-544" if is_closed else "S-1-1-0"
                rights = f"REVISION:1,ACL:{who}:ALLOWED/3/FULL,ACL:S-1-1-0:ALLOWED/0/0x00060000"
                equal(output("smbcacls", f"//10.0.0.1/{share}", name, "--use-kerberos=off", "-U", "alice%secret", "--set", rights), "")

        close("open/opened")
        copy(top, top / ".snapshots" / LABEL)
        close("open/opened", is_closed=False)
        for name in ("closed", "open"):
            (top / name / "deleted").unlink()
        close("closed")
        close("open/closed")
        has(cluster.smbclient(share, f"get {LABEL}/open/deleted -", user="bob%secret"), "salaries")
        for name in ("closed/kept", "closed/deleted", "open/closed", "open/opened"):
            has(cluster.smbclient(share, f"get {LABEL}/{name} -", user="bob%secret"), DENIED)

    def other_layouts() -> None:
        """Snapper's of the folder above, and copies beside other shares' that only their time of change dates."""
        pool = cluster.root / "pool"
        for path, text in ((".snapshots/7/snapshot/data/file", "snapper"), ("copies/data.0/file", "copy"), ("copies/other.0/file", "foreign")):
            (pool / path).parent.mkdir(parents=True)
            (pool / path).write_text(text)
        (pool / ".snapshots/7/info.xml").write_text("<snapshot>\n  <num>7</num>\n  <date>2014-01-02 03:04:05</date>\n</snapshot>\n")
        (pool / ".snapshots/8/info.xml").mkdir(parents=True)
        os.utime(pool / ".snapshots/8", (0, 10**9))
        os.utime(pool / "copies/data.0", (0, 1446320430))
        (pool / "data").mkdir()
        cluster.do("share", "add", "data", "--path", pool / "data", f"snapshots={pool}/.snapshots")
        data = cluster.connect(3, "data")
        equal((labels(data)[0], old(data, "file", OLDER)), (OLDER, b"snapper"))
        cluster.do("share", "set", "data", f"snapshots={pool}/copies/data.*")
        equal((labels(data), old(data, "file")), ([LABEL], b"copy"))

    def wrong_keys_are_refused() -> None:
        (cluster.root / "link").symlink_to(host / ".snapshots")
        (cluster.root / "staff/pay").mkdir(parents=True)
        cluster.do("share", "add", "pay", "--path", cluster.root / "staff/pay")
        for why, *keys in (
            ("share_roots", "snapshots=/etc"),
            ("without ..", "snapshots=../other"),
            ("does not exist", "snapshots=missing"),
            ("reach them by name", f"snapshots={cluster.add_share('other')}/old"),
            ("reach them by name", f"snapshots={cluster.root}/link"),
            ("reach them by name", f"snapshots={cluster.root}/staff"),
            ("both keys", "snapshot_every=1h"),
            ("10s to 31d", "snapshot_every=1s", "snapshot_keep=1"),
            ("snapshots.create", "snapshot_every=daily", "snapshot_keep=7"),
            ("with its unit", "size=500"),
        ):
            cluster.refused(why, "share", "set", "dated", *keys)
        cluster.refused("[snapshots]", "share", "snapshot", "dated")
        cluster.refused("no share", "share", "snapshot", "unknown")

    def a_thousand_snapshots() -> None:
        top, many = dated(cluster, "many")
        many.put("file", b"")
        for hour in range(1000):
            (own := top / ".snapshots" / time.strftime("auto-%Y-%m-%d_%H-%MZ", time.gmtime(1_700_000_000 + 3600 * hour))).mkdir()
            (own / "file").write_text(str(hour))
        begun = time.monotonic()
        found = labels(many, "file")
        print(f"        listing 1,000 snapshots: {time.monotonic() - begun:.3f} s", flush=True)
        equal((len(found), old(many, "file", found[0]), old(many, "file", found[-1])), (1000, b"999", b"0"))

    with administered() as cluster, booted() as linux:
        cluster.do("user", "add", "bob", "uid=61001", "gid=62001")
        host, client = dated(cluster, "dated")
        each(
            clients_find_them,
            nothing_changes_them,
            the_live_lease_stays,
            their_folder_is_hidden,
            *(partial(todays_rights_count_too, permissions) for permissions in ("windows", "unix")),
            other_layouts,
            wrong_keys_are_refused,
            a_thousand_snapshots,
        )


def cached_writes_are_in_it(cluster: Cluster, linux: Linux, share: str) -> None:
    """Linux has unwritten data under an RWH lease of n3, and n1 takes the snapshot."""
    client, data = cluster.connect(2, share), os.urandom(8 << 20)
    descriptor = linux.call(os.open, linux.mount(f"//10.0.0.3/{share}", CIFS, "cifs") / "cached", os.O_RDWR | os.O_CREAT)
    linux.call(os.pwrite, descriptor, data, 0)
    equal(client.facts("cached").size, 0)
    taken = cluster.json("share", "snapshot", share)
    equal((taken["node"], taken["late"], taken["warnings"]), ("n1", [], []))
    linux.call(os.pwrite, descriptor, b"later", 0)
    linux.call(os.close, descriptor)
    cluster.smbclient(share, f"get {labels(client)[0]}/cached {cluster.own}/cached", node=2)
    assert (cluster.own / "cached").read_bytes() == data


def check_the_nodes_take_snapshots() -> None:
    def a_silent_client_is_named() -> None:
        _, client = dated(cluster, "silent")
        cluster.do("share", "set", "silent", "break_timeout=10s")
        create(client, "held", lease(), CREATE)
        has(cluster.do("share", "snapshot", "silent", on=2), "has taken the snapshot manual-", "1 client that did not answer", "alice", "held")

    def commands_can_fail() -> None:
        for share, why in (("failing", "no pool"), ("hanging", "was killed")):
            dated(cluster, share)
            cluster.refused(why, "share", "snapshot", share)
        cluster.do("share", "set", "failing", "snapshot_every=10s", "snapshot_keep=1")
        ending, snapshots = cluster.json("share", "show", "failing")["id"], cluster.root / "failing/.snapshots"
        for year in (2020, 2021):
            (snapshots / f"scheduled-{year}0101T000000Z-{ending}").mkdir()
        until("a schedule that fails removes what is too many", lambda: len(os.listdir(snapshots)) == 1)
        until("the command's child has ended too", lambda: "sleep 600" not in run("ps", "-eo", "args"))

    def a_schedule_outlives_its_leader() -> None:
        def intervals() -> list[int]:
            stamps = re.findall(r"scheduled-(\w+)-", (own / "taken").read_text())
            return [calendar.timegm(time.strptime(stamp, "%Y%m%dT%H%M%SZ")) // 10 for stamp in stamps]

        host, _ = dated(cluster, "scheduled")
        manual = cluster.json("share", "snapshot", "scheduled")["name"]
        cluster.do("share", "set", "scheduled", "snapshot_every=10s", "snapshot_keep=2")
        until("the first is taken", intervals)
        with cluster.fault("kill", cluster.leader()):
            until("three are taken", lambda: len(intervals()) >= 3)
        # The first can begin at the end of its interval, and then has the next one's time.
        later = intervals()[1:]
        assert len(set(later)) == len(later), intervals()
        until("two are kept", lambda: len(list((host / ".snapshots").glob("scheduled-*"))) == 2)
        assert (host / ".snapshots" / manual).is_dir()

    own = folder("commands")
    (own / "create").write_text(f'{SCRIPT}echo "$2" >>{own}/taken\n')
    (own / "create").chmod(0o755)
    commands = f'create = ["{own}/create", "{{share}}", "{{name}}", "{{path}}/.snapshots"]\nremove = ["/bin/rm", "-r", "{{path}}/.snapshots/{{name}}"]'
    with administered(more=f'[snapshots]\n{commands}\ntimeout = "5s"') as cluster, booted() as linux:
        dated(cluster, "cached")
        each(partial(cached_writes_are_in_it, cluster, linux, "cached"), a_silent_client_is_named, commands_can_fail, a_schedule_outlives_its_leader)
