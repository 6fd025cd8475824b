"""SMB, NFS and `tenure share why` give each user the same answers, for random trees, permissions and keys of the share.

The protocols differ on purpose in a few rules, which `docs/modes.md` and `docs/nfs.md` state. The
random permissions leave those out: a file that may only be executed, and a folder that may be
listed but not traversed.
"""

import os
import random
from collections.abc import Callable
from functools import partial
from pathlib import Path

from harness.client import ALL
from harness.cluster import AS_ROOT, EXPORTED, UIDS, Cluster, put
from harness.options import OPTIONS
from harness.raw import Refused, outcome
from harness.raw_nfs import CREATE, Nfs, opaque, words
from harness.raw_smb import DISPOSITION as MARK
from harness.raw_smb import (
    FOLDER,
    LINK_ITSELF,
    MAY_DELETE,
    MAY_LOOK,
    MAY_READ,
    MAY_SET_LIST,
    MAY_TOUCH,
    MAY_WRITE,
    NEW,
    Smb,
    symlink,
    unix_user,
)
from harness.runner import Checks

SEEDS = 12
USERS = {**UIDS, "carol": 1003}
STAFF = 2001
READLINK, SYMLINK, BASIC_INFORMATION = 27, 5, 4
READING, CHANGING, ADDING = 0x1200A9, 0x1301BF, 0x1200AF
LISTS = ("allow", "read", "deny", "write", "deny_write")


class Pair:
    """One user's clients. Each has a tree of its own, so that both meet the same files."""

    def __init__(self, user: str) -> None:
        self.nfs = Nfs(USERS[user])
        self.nfs.groups = (STAFF,) * (user != "carol")
        self.user = user
        self.connected: Smb | None = None

    @property
    def smb(self) -> Smb:
        self.connected = self.connected or Smb(self.user, "data")
        return self.connected

    def remove_by_smb(self, path: str) -> None:
        file = self.smb.open(path, MAY_DELETE, options=LINK_ITSELF)
        try:
            self.smb.set(file, MARK, b"\1")
        finally:
            self.smb.close(file)

    def rename_by_smb(self, path: str) -> None:
        if (status := self.smb.change_name(path, f"{path}-moved")) != "OK":
            raise Refused(status)

    def write_with_open(self, folder: str) -> None:
        self.nfs.write(f"{folder}/file", self.nfs.open(folder, "file", writes=True))

    def ways(self, by_smb: str, by_nfs: str) -> dict[str, list[Callable[[], object]]]:
        """For each request in a folder, its way over SMB and then its ways over NFS."""
        nfs, file = self.nfs, f"{by_nfs}/file"
        return {
            "read": [lambda: self.smb.get(f"{by_smb}/file"), lambda: nfs.read(file), lambda: nfs.read(file, nfs.open(by_nfs, "file"))],
            "write": [lambda: self.smb.close(self.smb.open(f"{by_smb}/file", 2)), lambda: nfs.write(file), lambda: self.write_with_open(by_nfs)],
            "list": [lambda: self.smb.close(self.smb.open(by_smb, MAY_READ)), lambda: nfs.listing(by_nfs)],
            "read the link": [lambda: self.smb.read_link(f"{by_smb}/link"), lambda: nfs.on(f"{by_nfs}/link", READLINK)],
            "create": [lambda: self.smb.close(self.smb.open(f"{by_smb}/new", MAY_WRITE, NEW)), lambda: nfs.open(by_nfs, "new", True, 0o644)],
            "mkdir": [lambda: self.smb.close(self.smb.open(f"{by_smb}/sub", MAY_LOOK, NEW, options=FOLDER)), lambda: nfs.make_folder(by_nfs, "sub")],
            "symlink": [lambda: self.smb.make_link(f"{by_smb}/own", symlink("file")), lambda: nfs.on(by_nfs, CREATE, words(SYMLINK), opaque("file"), opaque("own"), words(0, 0))],
            "rename": [lambda: self.rename_by_smb(f"{by_smb}/other"), lambda: nfs.rename(by_nfs, "other", "other-moved")],
            "remove": [lambda: self.remove_by_smb(f"{by_smb}/last"), lambda: nfs.remove(by_nfs, "last")],
            "remove the link": [lambda: self.remove_by_smb(f"{by_smb}/link"), lambda: nfs.remove(by_nfs, "link")],
        }


def make_tree(top: Path, name: str, permissions: str, chance: random.Random) -> None:
    """Makes `name/inner` with three files and a link. Equal random numbers give equal trees."""
    maker = Smb("root", "data")
    paths = [put(top / name, None), put(top / name / "inner", None)]
    paths += [put(paths[1] / file) for file in ("file", "other", "last")]
    (link := paths[1] / "link").symlink_to("file")
    os.lchown(link, chance.choice([0, *USERS.values()]), STAFF)
    if chance.random() < 0.2:
        with maker.opened(f"{name}/inner/file", MAY_TOUCH) as file:
            maker.set(file, BASIC_INFORMATION, bytes(32) + (1).to_bytes(8, "little"))
    for path in reversed(paths):
        if permissions == "unix":
            classes = [chance.choice([0, 5, 7, 7] if path.is_dir() else [0, 4, 6]) for _ in range(3)]
            os.chown(path, chance.choice([*USERS.values()]), chance.choice([STAFF, 1003]))
            path.chmod(classes[0] << 6 | classes[1] << 3 | classes[2] | chance.choice([0, 0o1000 * (path.is_dir() and classes[0] > 0)]))
            continue
        # The mode of the node's own file does not count, and every user may give it an ACL.
        os.chown(path, 0, 0)
        if chance.random() < 0.6:
            entries = [(unix_user(uid), chance.choice([READING, CHANGING, ADDING, ALL])) for uid in USERS.values() if chance.random() < 0.7]
            with maker.opened(str(path.relative_to(top)), MAY_SET_LIST) as file:
                maker.set_list(file, (unix_user(1000), ALL), *entries)
    maker.disconnect()


def random_keys(permissions: str, chance: random.Random) -> list[str]:
    def names() -> str:
        return ",".join(chance.sample([*USERS, "staff"], chance.randint(1, 2)))

    keys = [f"{key}={names()}" for key in LISTS if chance.random() < 0.15] + ["read_only=true"] * (chance.random() < 0.05)
    if permissions == "unix":
        keys += [key for key in (f"admins=root,{names()}", "force_user=bob", "force_group=staff") if chance.random() < 0.15]
    return keys


def explained(cluster: Cluster, user: str, folder: str) -> dict[str, str]:
    """The answers that `tenure share why` predicts for some of the requests in a folder."""

    def verdicts(path: str) -> dict[str, str]:
        answer = cluster.json("share", "why", f"data/{path}", "--user", user)
        return {one["action"]: "OK" if one["verdict"] != "no" else one["reason"] for one in answer["verdicts"]}

    file, last, itself = verdicts(f"{folder}/file"), verdicts(f"{folder}/last"), verdicts(folder)
    return {"read": file["read"], "write": file["write"], "remove": last["delete"], "list": itself["read"], "create": itself["write"]}


def compare(permissions: str) -> None:
    with Cluster(user=AS_ROOT) as cluster:
        cluster.form()
        cluster.do("user", "add", "carol", "uid=1003", "gid=1003")
        cluster.do("user", "add", "root", "uid=1000", "gid=1000")
        cluster.do("group", "add", "staff", f"gid={STAFF}", "members=alice,bob")
        top = cluster.open_share("data", f"permissions={permissions}", EXPORTED, "nfs_delegations=false")
        defaults = [f"{key}=" for key in (*LISTS, "read_only")] + ["admins=root", "force_user=", "force_group="] * (permissions == "unix")
        wrong, seen = [], set()
        for seed in range(SEEDS * OPTIONS.rounds):
            cluster.do("share", "set", "data", *defaults)
            for user in USERS:
                for protocol in ("smb", "nfs"):
                    make_tree(top, f"{seed}-{user}-{protocol}", permissions, random.Random(seed))
            keys = random_keys(permissions, random.Random(f"keys {seed}"))
            cluster.do("share", "set", "data", "comment=", *keys)
            for user in USERS:
                pair = Pair(user)
                predicted = explained(cluster, user, f"{seed}-{user}-smb/inner")
                for request, ways in pair.ways(f"{seed}-{user}-smb/inner", f"data/{seed}-{user}-nfs/inner").items():
                    answers = [outcome(way) for way in ways] + ([predicted[request]] if request in predicted else [])
                    seen.add((request, answers[0] == "OK"))
                    if len({answer == "OK" for answer in answers}) > 1:
                        wrong.append(f"seed {seed}, {keys}: {user}, {request}: {answers}")
        assert not wrong, "\n".join(["SMB's answer comes first:", *wrong])
        assert len(seen) == 2 * len({request for request, _ in seen}), f"a request always has the same answer: {sorted(seen)}"


def checks() -> Checks:
    yield from ((f"with {kind} permissions", partial(compare, kind)) for kind in ("unix", "windows"))
