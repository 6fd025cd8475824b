"""The plan of each random change says what real opens then show, for each user and network."""

import contextlib
import itertools
import random
import re

from harness.cluster import UIDS, Cluster, put
from harness.host import equal
from harness.options import OPTIONS
from harness.raw import Refused
from harness.raw_nfs import Nfs
from harness.raw_smb import Smb

CHANGES = 60
NOTHING, READ, WRITE = range(3)
LEVELS = {"can read and write": WRITE, "can read": READ, "can no longer write": READ, "can no longer get in": NOTHING}
# No list names dave, who stands for every other user.
USERS = UIDS | {"carol": 1003, "dave": 1004}
NAMES = ("", "alice", "bob", "carol", "staff", "interns")
# Each network with the address of one client.
NETWORKS = {"127.0.1.0/24": "127.0.1.1", "127.0.2.0/24": "127.0.2.1"}
OPTIONS_OF_EXPORT = ("", "(ro)", "(all_squash)", "(ro,all_squash)")


def random_change(chance: random.Random) -> str:
    of_list = f"share set data {chance.choice(('allow', 'read', 'deny', 'write', 'deny_write'))}{chance.choice(('=', '+=', '-='))}{chance.choice(NAMES)}"
    return chance.choice(
        [
            *[of_list] * 4,
            f"share set data nfs+={chance.choice(list(NETWORKS))}{chance.choice(OPTIONS_OF_EXPORT)}",
            f"share set data {chance.choice(('read_only=true', 'read_only=false smb=true', 'smb=false', 'allow= deny= write='))}",
            f"group set {chance.choice(NAMES[4:])} members={','.join(chance.sample(NAMES[1:4], 2))}",
        ]
    )


def level_over_smb(user: str) -> int:
    level = NOTHING
    with contextlib.suppress(Refused):
        client = Smb(user, "data")
        with contextlib.closing(client.socket):
            client.get("file")
            level = READ
            client.put("file")
            level = WRITE
    return level


def level_over_nfs(client: Nfs, user: str) -> int:
    level, client.uid = NOTHING, USERS[user]
    with contextlib.suppress(Refused):
        client.read("data/file")
        level = READ
        client.write("data/file")
        level = WRITE
    return level


def promised(steps: list[str], who: str, way: str) -> list[int]:
    """The levels that the plan gives somebody on a way, which is SMB or a network."""
    found = (re.fullmatch(rf"share 'data': {who} ({'|'.join(LEVELS)}) over (.*)", step) for step in steps)
    return [LEVELS[step[1]] for step in found if step and way in step[2]]


def check_plans_agree_with_real_opens() -> None:
    chance = random.Random(OPTIONS.seed)
    with Cluster() as cluster:
        cluster.form()
        for user in ("carol", "dave"):
            cluster.do("user", "add", user, f"uid={USERS[user]}", f"gid={USERS[user]}")
        cluster.do("group", "add", "staff", "members=alice,bob", "gid=2001")
        cluster.do("group", "add", "interns", "members=bob")
        put(cluster.open_share("data", "permissions=unix", f"nfs={','.join(NETWORKS)}") / "file")
        clients = {network: Nfs(0, source=address) for network, address in NETWORKS.items()}
        levels = dict.fromkeys(itertools.product(USERS, ("SMB", *NETWORKS)), WRITE)
        shifts = 0
        for _ in range(CHANGES):
            change = random_change(chance)
            steps = [step["text"] for step in cluster.json(*change.split())["plan"]]
            for (user, way), before in levels.items():
                now = level_over_smb(user) if way == "SMB" else level_over_nfs(clients[way], user)
                own, of_others = promised(steps, f"user '{user}'", way), promised(steps, "every (?:other )?user", way)
                said = own or (of_others if now != before or user == "dave" else [])
                equal((change, steps, user, way, said), (change, steps, user, way, [now] * (now != before)))
                levels[user, way] = now
                shifts += now != before
        assert shifts > CHANGES / 2, shifts
