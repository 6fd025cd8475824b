"""Linux keeps a cached lock if its network stalls after a failover, while a rival wants the file."""

import os
import time
from concurrent.futures import ThreadPoolExecutor

from harness.guest import GUEST, booted
from harness.host import PATIENCE, equal, until
from harness.machines import NODES, holders, ip
from harness.raw import outcome
from harness.raw_smb import MAY_WRITE, Smb
from harness.runner import Checks
from history.lab import POOL, STORAGES, Lab

from rolling import programs

MOUNT = "user=alice,pass=secret,vers=3.1.1,hard"
# This is twice as long as the table waits for a silent client.
STALL_SECONDS = 4


def linux_keeps_its_lock() -> None:
    with Lab(STORAGES["local"]) as lab:
        lab.serve(["plain"])
        with ThreadPoolExecutor() as calls, booted() as linux:
            point = linux.mount(f"//{POOL[0]}/plain", MOUNT, "cifs")
            linux.call(programs.keep_idle, point / "idle")
            next_node, rivals_node = (node for node in NODES if node not in holders(POOL[0]))
            lab.move(POOL[0], next_node)
            until("the address has moved", lambda: holders(POOL[0]) == [next_node])
            until("Linux is back", lambda: not linux.error(os.statvfs, point))
            rival = Smb("bob", "plain", lab.host(rivals_node))
            # The node reports the client's return 100 ms after its tree connect.
            time.sleep(1)

            ip(f"link set tap{GUEST} nomaster")
            rivals_open = calls.submit(rival.open, "idle", MAY_WRITE)
            time.sleep(STALL_SECONDS)
            ip(f"link set tap{GUEST} master lan")

            equal(outcome(rival.lock, rivals_open.result(PATIENCE)), "LOCK_NOT_GRANTED")
            linux.call(programs.end_idle, point / "idle")
        equal((lab.points[0] / "plain/idle").read_text(), "first,second")


def checks() -> Checks:
    yield "Linux keeps its lock", linux_keeps_its_lock
