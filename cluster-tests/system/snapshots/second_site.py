"""Runs the commands of docs/second-site.md on two Ceph clusters, with the real cephfs-mirror."""

import json
import os
import re
import stat
import subprocess
from pathlib import Path

from harness.ceph_site import CephSite
from harness.client import ALL, READ
from harness.cluster import AS_ROOT, AS_USER, NODE_UID, UIDS, Cluster, token_in
from harness.host import PATIENCE, equal, has, run, until
from harness.raw import outcome
from harness.raw_smb import MAY_SET_LIST, Smb, unix_user, version

PAGE = Path(__file__).resolve().parents[3] / "docs/second-site.md"
MOUNT, SHARE = Path("/mnt/cephfs"), "projects"
# The nodes: one at the first site, one for the drill, and two that take over.
FIRST, DRILL, SECOND, JOINER = 1, 2, 3, 4
ODD_NAME = 'odd, "name"\nwith a line.txt'


def block(heading: str, number: int = 0) -> list[str]:
    """The commands of one block in a section of the page."""
    section = PAGE.read_text().split(f"\n## {heading}\n")[1].split("\n## ")[0]
    return str(re.findall(r"(?s)```sh\n(.*?)```", section)[number]).replace("\\\n", "").splitlines()


class Sites:
    def __init__(self, cluster: Cluster, first: CephSite, second: CephSite) -> None:
        self.cluster, self.first, self.second = cluster, first, second

    def shell(self, node: int, command: str) -> subprocess.CompletedProcess[str]:
        """Runs a command as root on a node's machine, which has its site's mount and /etc/ceph."""
        site = self.first if node == FIRST else self.second
        machine = f'set -e; mount --bind {site.point} {MOUNT}; mount --bind {site.etc} /etc/ceph; tenure() {{ {self.cluster.program} "$@"; }}'
        environment = {**self.cluster.environment(node), "TENURE_ASSUME_YES": "true"}
        words = ["unshare", "--mount", "bash", "-c", f"{machine}; {command}"]
        return subprocess.run(words, env=environment, cwd=self.cluster.own, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=3 * PATIENCE, check=False)

    def do(self, node: int, command: str) -> str:
        ended = self.shell(node, command)
        assert ended.returncode == 0, f"{command}: {ended.stdout}{ended.stderr}"
        return ended.stdout

    def insist(self, node: int, command: str) -> str:
        """The manager needs some time to load its module, and to see a change of the file system."""
        return until(command, lambda: ended if (ended := self.shell(node, command)).returncode == 0 else None).stdout

    def fails(self, node: int, command: str, why: str) -> None:
        ended = self.shell(node, command)
        assert ended.returncode != 0, ended
        has(ended.stderr, why)

    def follow(self, node: int, commands: list[str], token: str = "") -> str:
        """The machines have no systemd, and keep their nodes' files in the test's folder."""
        cluster, said = self.cluster, ""
        for command in commands:
            if command.startswith("tenure restore") and not cluster.config(node).exists():
                said += self.do(node, f"{command} {' '.join(map(str, cluster.place(node)))}")
                cluster.config(node).write_text(f"{cluster.config(node).read_text()}\n{cluster.more}\n")
            elif command == "systemctl stop tenure":
                cluster.stop(node)
            elif command.startswith("systemctl"):
                cluster.start(node)
                until("the node answers", lambda: cluster.tenure("share", "list", on=node).returncode == 0)
            elif command.startswith("ceph fs snapshot mirror"):
                said += self.insist(node, command.replace("TOKEN", token))
            else:
                own_files = command.replace("/etc/tenure/tenure.toml", str(cluster.config(node))).replace("/var/lib/tenure", str(cluster.state(node)))
                said += self.do(node, own_files + " >/dev/null 2>&1" * command.startswith("cephfs-mirror"))
        return said

    def start_mirror(self, source: int, target: int) -> None:
        token = json.loads(self.follow(target, block("Start the mirror")))["token"]
        self.follow(source, block("Start the mirror", 1) + block("Start the mirror", 2), token)
        self.await_mirror()

    def await_mirror(self) -> None:
        def is_current() -> bool:
            folders = [site.point / SHARE / ".snap" for site in (self.first, self.second)]
            names = [sorted(os.listdir(folder)) if folder.exists() else [] for folder in folders]
            return names[0] == names[1] and any(name.startswith("mirror-") for name in names[0])

        until("both sites have the same snapshots", is_current, seconds=240)


def on_host(top: Path) -> dict[str, object]:
    """The content, owners, mode and attributes of each entry. A node gives a file's id a new inode, so only the id counts."""
    found: dict[str, object] = {}
    for path in (top, *top.rglob("*")):
        if ".tenure" not in path.parts and not path.is_fifo():
            facts = path.lstat()
            attributes = {} if path.is_symlink() else {name: os.getxattr(path, name) for name in os.listxattr(path)}
            attributes = {name: value[:16] + value[32:] if name == "user.tenure.file" else value for name, value in attributes.items()}
            content = os.readlink(path) if path.is_symlink() else path.is_file() and (path.read_bytes(), facts.st_mtime_ns)
            found[str(path.relative_to(top))] = (content, facts.st_uid, facts.st_gid, stat.filemode(facts.st_mode), attributes)
    return found


def for_clients(cluster: Cluster, node: int, names: list[str]) -> dict[str, object]:
    """Each name's descriptor, and what each user reads there."""
    until("the share is served", lambda: outcome(Smb, "alice", SHARE, cluster.host(node)) == "OK")
    users = [Smb(user, SHARE, cluster.host(node)) for user in UIDS]
    alice = cluster.connect(node, SHARE)
    found: dict[str, object] = {}
    for name in names:
        with alice.open(name.replace("/", "\\"), access=READ | 0x20000) as file:
            reads = [user.get(name) if (status := outcome(user.get, name)) == "OK" else status for user in users]
            found[name] = (file.query(0, kind=3), reads)
    return found


def same(got: dict[str, object], expected: dict[str, object]) -> None:
    differences = {name: (got.get(name), expected.get(name)) for name in got | expected if got.get(name) != expected.get(name)}
    assert not differences, f"{differences!r:.3000}"


def make_private(client: Smb, name: str) -> None:
    with client.opened(name, MAY_SET_LIST) as file:
        client.set_list(file, (unix_user(UIDS["alice"]), ALL))


def fill(cluster: Cluster, top: Path) -> list[str]:
    """Makes files with each kind of stored right. Returns the names that clients compare."""
    alice = Smb("alice", SHARE, cluster.host(FIRST))
    for name in ("payroll", "long list"):
        alice.make_folder(name)
    make_private(alice, "payroll")
    with cluster.connect(FIRST, SHARE).open("long list", access=ALL) as long_list:
        long_list.set_access_list(200)
    names = ["public", "public:fork", "private", "private:fork", "payroll/salaries", "payroll.txt", "long list/inherits", "closed later", "swapped"]
    for name in (*names, "deleted"):
        alice.put(name, name.encode())
    for name in ("private", "deleted"):
        make_private(alice, name)
    # The mode of this file shows the mask of its POSIX ACL, which gives its group nothing.
    (top / ODD_NAME).write_text("of the host")
    os.chown(top / ODD_NAME, UIDS["alice"], UIDS["bob"])
    run("setfacl", "--set", f"u::rw,u:{NODE_UID}:rw,g::-,o::-", top / ODD_NAME)
    os.setxattr(top / ODD_NAME, "user.note", b"\0\n,\xff")
    (top / "link").symlink_to("private")
    os.link(top / "private", top / "second name")
    names += ["second name", "second name:fork"]
    # The mirror leaves a pipe out, and must not stop at it.
    os.mkfifo(top / "pipe")
    return names


def copy_as_the_page_on_backups_says(sites: Sites, snapshot: str, stored: dict[str, object]) -> None:
    text = PAGE.with_name("backup.md").read_text()
    pack, unpack = re.findall(r"(?m)^tar .*", text)[:2]
    rsync = re.findall(r"`(rsync .*?) FROM/ TO/`", text)[0]
    for name, command in (("tar", f"{pack}; {unpack}"), ("rsync", f"{rsync} {MOUNT / SHARE}/.snap/NAME/ /mnt/new/projects/")):
        (copy := sites.first.point / name).mkdir()
        sites.do(FIRST, command.replace("NAME", snapshot).replace("/mnt/new/projects", str(MOUNT / name)))
        same(on_host(copy), stored)
        equal(*[sorted(path.name for path in folder.glob(".tenure/streams/*/*")) for folder in (copy, sites.first.point / SHARE)])


def lose_a_site_and_return(user: tuple[str, ...], keys: list[str], addresses: list[str]) -> None:
    first, second = map(CephSite, addresses)
    for site in (first, second):
        site.mount()
    run("mount", "-t", "tmpfs", "none", MOUNT.parent)
    MOUNT.mkdir()
    with Cluster("[fence]\nceph = []", user=user, points=[first.point, *[second.point] * 3]) as cluster:
        cluster.root = MOUNT
        sites = Sites(cluster, first, second)
        cluster.form()
        (top := first.point / SHARE).mkdir()
        owner = NODE_UID if user == AS_USER else UIDS["alice"]
        os.chown(top, owner, owner)
        cluster.do("share", "add", SHARE, "--path", MOUNT / SHARE, *keys)
        until("the share is served", lambda: outcome(Smb, "alice", SHARE) == "OK")
        names = fill(cluster, top)

        cluster.refused("CephFS allows 100", "share", "set", SHARE, "snapshot_every=1h", "snapshot_keep=168")
        cluster.refused("room for 101", "share", "set", SHARE, "snapshot_every=1h", "snapshot_keep=48", "snapshot_keep_daily=50", "mirrored=true")
        sites.follow(FIRST, block("Prepare the shares"))
        until("the schedule's snapshot has its list", lambda: any(top.glob(".tenure/attribute-lists/*scheduled*.gz")))
        # The turn of the hour must not bring a snapshot between two steps.
        cluster.do("share", "set", SHARE, "snapshot_every=31d")
        until("the catalog has its backup", lambda: "has all changes" in cluster.ask("doctor"))
        sites.start_mirror(FIRST, SECOND)

        # These changes travel in a second, incremental transfer.
        alice = Smb("alice", SHARE)
        make_private(alice, "closed later")
        equal([alice.change_name("deleted"), alice.change_name("swapped")], ["OK"] * 2)
        alice.put("secret", b"in the place of a public file")
        make_private(alice, "secret")
        equal(alice.change_name("secret", "swapped"), "OK")
        seen = for_clients(cluster, FIRST, names)
        equal([name for name in names if "ACCESS_DENIED" in repr(seen[name])], ["private", "private:fork", "payroll/salaries", "closed later", "swapped", "second name", "second name:fork"])
        taken = cluster.json("share", "snapshot", SHARE)
        equal(taken["warnings"], [])
        stored = on_host(top / ".snap" / taken["name"])
        copy_as_the_page_on_backups_says(sites, taken["name"], stored)
        sites.await_mirror()
        mirror = second.point / SHARE
        assert not os.listxattr(mirror / "private"), "this mirror copies attributes, so the test shows nothing"
        sites.fails(FIRST, f"tenure backup restore-mirror {MOUNT / SHARE} --yes", "is a share")

        # The drill.
        before = (cluster.do("export", "--secrets"), on_host(top), on_host(mirror), sorted(mirror.glob(".tenure/**/*")))
        drill = block("A drill")
        sites.follow(DRILL, drill[:1])
        same(on_host(second.point / "drill" / SHARE), stored)
        sites.follow(DRILL, drill[1:-1])
        until("the bare mirror is refused", lambda: "has lost its extended attributes" in cluster.ask("doctor", on=DRILL))
        sites.follow(DRILL, drill[-1:])
        same(for_clients(cluster, DRILL, names), seen)
        equal(cluster.json("share", "show", SHARE, on=DRILL)["snapshot_every"], None)
        Smb("alice", SHARE, cluster.host(DRILL)).put("public", b"of the drill")
        sites.follow(DRILL, block("A drill", 1))
        equal((cluster.do("export", "--secrets"), on_host(top), on_host(mirror), sorted(mirror.glob(".tenure/**/*"))), before)
        same(for_clients(cluster, FIRST, names), seen)

        # The first site is lost in the middle of a transfer.
        cluster.kill(FIRST)
        sites.follow(SECOND, block("Take over"))
        (mirror / "public").write_text("half")
        (mirror / "payroll/half a file").touch()
        (mirror / "private").unlink()
        take_over = block("Take over", 1)
        has(sites.follow(SECOND, take_over[:1]), taken["name"])
        same(on_host(mirror), stored)
        sites.fails(SECOND, take_over[0], "restored already")
        cluster.set_up(JOINER, "join", token_in(sites.follow(SECOND, take_over[1:])))
        # The first site's Ceph and its mirror still run.
        (top / "too late").touch()
        (top / ".snap/too late").mkdir()
        for node in (SECOND, JOINER):
            same(for_clients(cluster, node, names), seen)
        bob = Smb("bob", SHARE, cluster.host(SECOND))
        times = [snapshot["unix_seconds"] for snapshot in cluster.json("share", "snapshots", SHARE, on=SECOND)["snapshots"]]
        assert any(mirror.glob(".snap/*/deleted"))
        equal({outcome(lambda seconds: bob.get("deleted", contexts=version(seconds)), seconds) for seconds in times}, {"NAME_NOT_FOUND"})

        # The way back.
        alice = Smb("alice", SHARE, cluster.host(JOINER))
        for name in ("new at the second site", "new at the second site:fork"):
            alice.put(name, b"new")
            names.append(name)
        make_private(alice, names[-2])
        cluster.do("user", "add", "carol", "uid=1003", "gid=1003", on=SECOND)
        seen = for_clients(cluster, SECOND, names)
        sites.follow(FIRST, block("Return to the first site"))
        sites.start_mirror(SECOND, FIRST)
        last = re.findall(r"manual-\S+", sites.follow(SECOND, block("Return to the first site", 1)))[0]
        stored = on_host(mirror / ".snap" / last)
        assert "too late" not in stored
        sites.await_mirror()
        cluster.kill(SECOND, JOINER)
        sites.follow(FIRST, block("Take over") + take_over[:1])
        same(on_host(top), stored)
        sites.follow(FIRST, take_over[1:] + block("Return to the first site", 2))
        same(for_clients(cluster, FIRST, names), seen)
        Smb("carol", SHARE).get("public")
        Smb("alice", SHARE).put("public", b"at home again")


def check_a_site_is_lost_and_comes_back() -> None:
    lose_a_site_and_return(AS_USER, [], ["10.76.0.11", "10.76.0.12"])


def check_the_same_with_unix_permissions() -> None:
    lose_a_site_and_return(AS_ROOT, ["permissions=unix"], ["10.76.0.13", "10.76.0.14"])
