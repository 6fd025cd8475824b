"""Nodes are killed while clients work."""

import itertools
import random
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from harness.client import COLLISION, CREATE, OK, status
from harness.host import equal
from harness.kinds import serving
from harness.machines import NODES
from smbprotocol.exceptions import SMBException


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
