"""Nodes are killed or upgraded while clients work."""

import itertools
import random
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from harness.client import ALL, COLLISION, CREATE, OK, OPEN, SHARING_VIOLATION, status
from harness.cluster import Cluster
from harness.host import equal, until
from harness.kinds import serving
from harness.machines import NODES
from smbprotocol.exceptions import SMBException

from storage import early
from storage.folders import restored


def kills(paths: list[Path], share: str, seconds: int) -> None:
    """A client on each node makes files, and renames them to names that all want. Each file that was written has to be there in the end."""
    with serving(paths, share) as nodes:
        end = time.monotonic() + seconds
        written: list[bytes] = []
        won: list[tuple[str, bytes]] = []

        def work(node: int) -> None:
            client, wanted = nodes.client(node), 0
            for number in itertools.takewhile(lambda _: time.monotonic() < end, itertools.count()):
                own, wanted = f"{node}-{number}", max(wanted, len(won))
                try:
                    client.put(own, own.encode(), CREATE)
                    written.append(own.encode())
                    told = status(client.rename, own, f"wanted-{wanted}")
                except (OSError, SMBException):
                    client = nodes.client(node)
                    continue
                if told == OK:
                    won.append((f"wanted-{wanted}", own.encode()))
                wanted += told in (OK, COLLISION)

        dice, killed = random.Random(1), 0
        with ThreadPoolExecutor(3) as pool:
            workers = [pool.submit(work, node) for node in NODES]
            while time.monotonic() < end:
                time.sleep(dice.uniform(1, 3))
                node, killed = dice.choice(NODES), killed + 1
                nodes.kill(node)
                nodes.start(node)
                nodes.client(node)
            for worker in workers:
                worker.result()
        client = nodes.client(1)
        found = {name: client.get(name) for name in client.listing("")}
        equal(set(written) - set(found.values()), set())
        equal([name for name, data in won if found.get(name) != data], [])
        assert won, "no rename has succeeded"
        print(f"        {killed} kills, {len(written)} files, {len(won)} renames")


def upgrade(paths: list[Path], older: str) -> None:
    """A share of an older build keeps ids, streams and lists through a rolling upgrade, the way back, the upgrade for good, and a restore."""
    held = "rule_level = 2"
    with serving(paths, top=held, program=older) as nodes:
        client, ids = nodes.client(1), {}
        for name in ("used", "untouched"):
            client.put(f"{name}:tags", b"red")
            with client.open(name) as file:
                file.set_access_list(20)
                ids[name] = file.facts().id

        def is_whole(cluster: Cluster, node: int, name: str) -> None:
            client = cluster.client(node)
            with client.open(name) as file:
                equal((file.facts().id, file.access_list(), client.get(f"{name}:tags")), (ids[name], 20, b"red"))

        for turn, program in enumerate((None, older, None)):
            for node in NODES:
                if turn == 2:
                    nodes.edit(node, held, "")
                # The older build does not know the key.
                plain = nodes.config(node).read_text().replace(early.EXPLICIT, "")
                nodes.config(node).write_text(plain if program else plain + early.EXPLICIT)
                with nodes.client(node % 3 + 1).open(f"new-{turn}-{node}", CREATE, shared=0):
                    nodes.kill(node)
                    nodes.programs[node] = program or nodes.program
                    nodes.start(node)
                    equal(status(nodes.client(node).open, f"new-{turn}-{node}", OPEN, 0, ALL, 0), SHARING_VIOLATION)
                is_whole(nodes, node, "used")
                assert turn > 0 or nodes.metric(node, "early_opens_total") == 0, "a node answers early under the old rules"
        early.new_folder(nodes, 1, nodes.client(1))
        until("the ids are stored", lambda: "have their ids stored;" in nodes.logs())
    with serving([restored(paths[0])]) as nodes:
        for name in ids:
            is_whole(nodes, 1, name)
