"""Moves a Samba server to three nodes and back, with the commands of docs/from-samba.md, and compares what each user may do and see."""

import os
import re
import shutil
import socket
import subprocess
from collections.abc import Iterator
from functools import partial
from pathlib import Path

from harness import client as smb
from harness import mounts
from harness.client import CREATE, DENIED, OK, OPEN, READ, Client, File, status
from harness.cluster import Cluster
from harness.host import PATIENCE, equal, folder, isolate, run, start, until
from harness.kinds import serving
from harness.options import OPTIONS, require_known
from harness.runner import Checks
from smbprotocol.change_notify import FileSystemWatcher

PAGE = Path(__file__).resolve().parents[3] / "docs/from-samba.md"
SAMBA, STAFF = "127.0.200.1", 62001
USERS = {"boss": 61000, "ann": 61001, "ben": 61002, "visitor": 61003}
SHARES = ("ann", "team", "inner", "lists", "mac")
WRITE, READ_WRITE, DELETE, DELETE_ON_CLOSE = 0x2, 0x12019F, 0x10000, 0x1000
SIZE_CHANGES = 0x8
CONFIGURATION = """[global]
interfaces = {samba}/8
bind interfaces only = yes
smb ports = 445
admin users = boss
{folders}
[homes]
valid users = %S
writable = yes
create mask = 0600
[team]
path = {top}/team
writable = yes
create mask = 0664
directory mask = 0775
veto files = /*.tmp/
delete veto files = yes
[inner]
path = {top}/team/inner
write list = @staff boss
force group = staff
hide unreadable = yes
[lists]
path = {top}/lists
writable = yes
vfs objects = acl_xattr streams_xattr
acl_xattr:ignore system acls = {ignore}
[mac]
path = {top}/mac
writable = yes
vfs objects = catia fruit streams_xattr
fruit:encoding = native
"""


class User(Client):
    """A client that asks only for the rights that it needs."""

    def open(self, name: str, how: int = OPEN, options: int = 0, access: int | None = READ_WRITE, shared: int = 7) -> File:
        return super().open(name, how, options, access, shared)

    def delete(self, name: str) -> None:
        with self.open(name, access=DELETE) as file:
            file.set(13, b"\1")

    def rename(self, old: str, new: str, replace: bool = False) -> None:
        with self.open(old, access=DELETE) as file:
            file.rename(new, replace)


class Samba:
    def __init__(self, top: Path) -> None:
        """A server with four users, whose accounts only this program's mount namespace has."""
        isolate()
        self.top, self.own = top, folder("samba")
        self.file = self.own / "smb.conf"
        for path in ("homes/ann", "team/inner", "team/closed", "team/drop", "lists", "mac"):
            (top / path).mkdir(parents=True)
        for above in (self.own, *self.own.parents[:-2], *top.parents[:-2]):
            above.chmod(above.stat().st_mode | 0o011)
        has_acls = subprocess.run(["setfacl", "-m", "u:61003:r", top / "mac"], capture_output=True, check=False).returncode == 0
        kinds = ("lock directory", "state directory", "cache directory", "private dir", "pid directory", "ncalrpc dir")
        folders = "".join(f"{kind} = {self.own}\n" for kind in kinds) + f"log file = {self.own}/log"
        self.own.chmod(0o755)
        self.file.write_text(CONFIGURATION.format(samba=SAMBA, folders=folders, top=top, ignore="no" if has_acls else "yes"))
        accounts = {"passwd": "".join(f"{name}:x:{uid}:{uid}::{top}/homes/{name}:/bin/false\n" for name, uid in USERS.items())}
        accounts["group"] = "".join(f"{name}:x:{uid}:\n" for name, uid in USERS.items()) + f"staff:x:{STAFF}:ann,ben\n"
        for name, lines in accounts.items():
            kept = [line for line in Path("/etc", name).read_text().splitlines(keepends=True) if line.split(":")[0] not in (*USERS, "staff")]
            (self.own / name).write_text("".join(kept) + lines)
            run("mount", "--bind", self.own / name, f"/etc/{name}")
        for name in USERS:
            subprocess.run(["pdbedit", "-s", self.file, "-t", "-a", "-u", name], input=b"secret\nsecret\n", capture_output=True, check=True)
        self.start()

    def start(self) -> None:
        self.process = start(self.own / "out", "smbd", "-s", self.file, "--foreground")
        until("smbd listens", lambda: socket.socket().connect_ex((SAMBA, 445)) == 0)

    def stop(self) -> None:
        self.process.terminate()
        self.process.wait(PATIENCE)

    def fill(self) -> None:
        top = self.top
        for path, uid, gid, mode in (("homes/ann", 61001, 61001, 0o700), ("team", 0, STAFF, 0o2775), ("team/inner", 0, STAFF, 0o775), ("team/closed", 61001, STAFF, 0o700)):
            os.chown(top / path, uid, gid)
            (top / path).chmod(mode)
        for path, mode in (("team/drop", 0o1777), ("lists", 0o777), ("mac", 0o777)):
            (top / path).chmod(mode)
        allow(SAMBA, "boss", "lists", "", f"ACL:S-1-22-2-{STAFF}:ALLOWED/OI|CI/CHANGE,ACL:S-1-1-0:ALLOWED/0/READ")
        files = {"ann": ["diary"], "team": ["plan", "closed\\letter", "drop\\mine", "inner\\open", "inner\\secret"], "lists": ["report", "report:note"]}
        files["mac"] = ["12\uf02230", "12\uf02230:AFP_Resource", "12\uf02230:tag\uf022s"]
        for share, names in files.items():
            for name in names:
                connect(SAMBA, "ann", share).put(name, name.encode())
        connect(SAMBA, "ann", "mac").put("12\uf02230:AFP_AfpInfo", b"AFP\0\0\0\1\0\0\0\0\0\x80\0\0\0TEXTttxt".ljust(60, b"\0"))
        with connect(SAMBA, "ann", "team").open("plan") as file:
            file.set_basic(created=128753390450000000, attributes=0x6)
        (top / "team/inner/secret").chmod(0o600)
        (top / "team/left.tmp").touch()
        (top / "team/link").symlink_to("closed/letter")


def connect(host: str, user: str, share: str) -> Client:
    return smb.connect(smb.logon(host, user), share, User)


def allow(host: str, user: str, share: str, path: str, entries: str) -> None:
    run("smbcacls", f"//{host}/{share}", path or "/", "-U", f"{user}%secret", "--use-kerberos=off", "--numeric", "--set", f"REVISION:1,{entries}")


def may(client: Client, name: str, access: int, how: int = OPEN, options: int = 0) -> bool:
    return status(lambda: client.open(name, how, options, access).open.close()) == OK


def seen(client: Client, path: str) -> Iterator[tuple[str, object]]:
    """The rights, attributes and streams of all that a client finds below a folder."""
    yield f"{path} create", may(client, f"{path}new", WRITE | DELETE, CREATE, DELETE_ON_CLOSE)
    if not may(client, path[:-1], READ):
        return
    for name in (path + name for name in sorted(client.listing(path[:-1])) if name != ".tenure"):
        yield f"{name} rights", [may(client, name, access) for access in (READ, WRITE, DELETE)]
        if not may(client, name, READ):
            continue
        with client.open(name, access=READ) as file:
            basic, streams = file.query(4), re.findall(r":[^:\0]+(?=:\$DATA)", file.query(22).decode("utf-16le", "replace"))
        if basic[32] & 0x10:
            yield from seen(client, f"{name}\\")
        else:
            yield f"{name} data", (basic[:8], basic[16:24], basic[32:36], {stream: client.get(name + stream) for stream in ("", *streams)})


def everything(host: str) -> dict[str, object]:
    found: dict[str, object] = {}
    for user in USERS:
        for share in SHARES:
            if status(connect, host, user, share) == OK:
                found |= {f"{user} {share} {key}": value for key, value in seen(connect(host, user, share), "")}
    return found


def assert_same(before: dict[str, object], after: dict[str, object]) -> None:
    differences = {key: (before.get(key), after.get(key)) for key in before | after if before.get(key) != after.get(key)}
    assert len(before) > 80, before
    equal(differences, {})


def follow(heading: str, nodes: Cluster, samba: Samba) -> None:
    """Runs the commands of one section. This program starts and stops the servers itself, in place of systemd."""
    section = PAGE.read_text().split(f"\n## {heading}\n")[1].split("\n## ")[0]
    for line in "".join(re.findall(r"(?s)```sh\n(.*?)```", section)).splitlines():
        if line == "tenure node privileges unix":
            # These nodes run as root already, without systemd. operations/ansible_role runs the command.
            continue
        if line.startswith("tenure "):
            ended = nodes.tenure(*line.replace("/etc/samba/smb.conf", str(samba.file)).split()[1:], on=1)
            assert ended.returncode == 0, f"{line}: {ended}"
            assert "left out" not in ended.stdout, ended.stdout
        elif line == "systemctl disable --now smbd":
            samba.stop()
        elif line == "systemctl enable --now smbd":
            samba.start()
        elif line == "systemctl disable --now tenure":
            for node in list(nodes.running):
                nodes.stop(node)
        elif line.startswith("rm -r "):
            for hidden in samba.top.glob("*/.tenure"):
                shutil.rmtree(hidden)
        else:
            raise AssertionError(f"the test cannot follow: {line}")


def keeps_private_files_without_the_key(nodes: Cluster, top: Path) -> None:
    (top / "other/private").mkdir(0o700, parents=True)
    os.chown(top / "other/private", 61001, 61001)
    nodes.ask("share", "add", "other", "--path", str(top / "other"))
    until("the share is served", lambda: status(connect, nodes.host(2), "alice", "other") == OK)
    assert status(connect(nodes.host(2), "alice", "other").listing, "private") != OK
    nodes.ask("share", "remove", "other")


def keeps_the_host_true(nodes: Cluster, top: Path) -> None:
    ann, ben = connect(nodes.host(1), "ann", "team"), connect(nodes.host(2), "ben", "team")
    ann.mkdir("made")
    ann.put("made\\file", b"new")
    equal([(facts.st_uid, facts.st_gid, facts.st_mode & 0o7777) for facts in ((top / "team/made").stat(), (top / "team/made/file").stat())], [(61001, STAFF, 0o2775), (61001, STAFF, 0o664)])
    (top / "team/made/file").chmod(0o4775)
    ben.put("made\\file", b"changed")
    equal((top / "team/made/file").stat().st_mode & 0o7777, 0o775)
    equal([status(ben.delete, "drop\\mine"), status(ben.get, "closed\\missing"), status(ben.put, "new.tmp", b"")], [DENIED] * 3)
    with ann.open("inner\\open", shared=0):
        assert not may(connect(nodes.host(3), "ben", "inner"), "open", READ), "a file has one set of share modes"
    (top / "team/made/left.tmp").touch()
    for name in ("made\\file", "made", "link"):
        ann.delete(name)
    equal(sorted(path.name for path in (top / "team").iterdir()), [".tenure", "closed", "drop", "inner", "left.tmp", "plan"])
    equal(ann.get("closed\\letter"), b"closed\\letter")
    lists = connect(nodes.host(1), "ann", "lists")
    lists.put("later", b"data")
    lists.put("later:stream", b"more")
    allow(nodes.host(1), "ann", "lists", "later", "ACL:S-1-22-1-61001:ALLOWED/0/FULL,ACL:S-1-22-1-61003:ALLOWED/0/READ")
    equal([may(connect(nodes.host(2), user, "lists"), "later", READ) for user in ("ann", "ben", "visitor")], [True, False, True])
    connect(nodes.host(3), "ann", "mac").rename("12\uf02230", "13\uf02245")


def tells_only_of_readable_files(nodes: Cluster) -> None:
    ann = connect(nodes.host(1), "ann", "inner")
    with connect(nodes.host(2), "ben", "inner").open("", access=READ) as watched:
        watcher = FileSystemWatcher(watched.open)
        watcher.start(SIZE_CHANGES)
        until("the node has taken the request", lambda: watcher._request.async_id)
        for name in ("secret", "open"):
            with ann.open(name) as file:
                file.write(b"longer", 100)
        until("the client is notified", watcher.response_event.is_set)
        equal({change["file_name"].get_value() for change in watcher.result}, {"open"})


def there(nodes: Cluster, samba: Samba) -> None:
    samba.fill()
    before = everything(SAMBA)
    follow("Move", nodes, samba)
    assert_same(before, everything(nodes.host(2)))


def back(nodes: Cluster, samba: Samba) -> None:
    before = everything(nodes.host(1))
    follow("The way back", nodes, samba)
    assert_same(before, everything(SAMBA))
    samba.stop()


def checks_on(top: Path) -> Checks:
    """All nodes use one mount, since a share of the catalog has one path."""
    samba = Samba(top)
    with serving([folder("unused")] * 3, top=f'share_roots = ["{top}"]') as nodes:
        nodes.client(1)
        yield "from Samba: no right is gained or lost", partial(there, nodes, samba)
        yield "from Samba: a folder with permissions needs the key", partial(keeps_private_files_without_the_key, nodes, top)
        yield "from Samba: owners and modes stay true", partial(keeps_the_host_true, nodes, top)
        yield "from Samba: hide unreadable binds notifications", partial(tells_only_of_readable_files, nodes)
        yield "from Samba: the way back", partial(back, nodes, samba)
    run("umount", "--lazy", "/etc/passwd", "/etc/group")


def validate() -> None:
    require_known("--storage", OPTIONS.storage, mounts.KINDS)


def checks() -> Checks:
    for kind in OPTIONS.storage:
        yield from ((f"{kind}: {name}", check) for name, check in checks_on(mounts.KINDS[kind]()[0] / "moved"))
