"""Checks that no write of a lost machine lands after its clients have gone on, and that operators see each fence (docs/fencing.md)."""

import asyncio
import contextlib
import json
import statistics
import time
import uuid
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from typing import Any

from harness import mounts
from harness.host import PATIENCE, equal, logged, run, until
from network.machines import NODES, ip, on, page

from history.client import Unknown
from history.events import History
from history.lab import HOSTS, POOL, STORAGES, Lab
from history.power import Power
from history.smb import Smb

SHARE, WRITERS = "available", 8
# How often each fault strikes.
ROUNDS = 1


class Writers(contextlib.AbstractContextManager["Writers"]):
    """Clients of one node that count up in a file each, and a bystander on another node that makes files in its own folder."""

    def __init__(self, lab: Lab, node: int) -> None:
        self.lab, self.node, self.top, self.history = lab, node, uuid.uuid4().hex, History()
        self.answered: dict[int, int] = {}
        # The longest wait of the writers, and of the bystander.
        self.longest = {"writer": 0.0, "bystander": 0.0}
        self.moved: set[int] = set()
        self.stops = False
        lab.move(POOL[0], node)
        self.running = ThreadPoolExecutor(1).submit(asyncio.run, self.run())
        self.until("all clients write", lambda: len(self.answered) == WRITERS and min(self.answered.values()) > 3)
        self.longest = dict.fromkeys(self.longest, 0.0)

    def __exit__(self, *_: object) -> None:
        self.stops = True
        self.running.result(PATIENCE)

    def until(self, what: str, holds: Callable[[], object]) -> None:
        until(what, lambda: self.running.done() and self.running.result() or holds())

    @contextlib.contextmanager
    def timed(self, who: str) -> Iterator[None]:
        begun = time.monotonic()
        yield
        self.longest[who] = max(self.longest[who], time.monotonic() - begun)

    async def write(self, number: int) -> None:
        client, count = Smb("writer", SHARE, POOL[:1], self.history, patience=PATIENCE), 0
        async with await client.open(f"{self.top}/{number}", write=True, new=True, alone=True, persistent=True) as file:
            first = client.connection
            while not self.stops:
                count += 1
                with self.timed("writer"):
                    await file.write(0, b"%08d" % count)
                if client.connection is not first:
                    self.moved.add(number)
                self.answered[number] = count

    async def stand_by(self, client: Smb) -> None:
        while not self.stops:
            with self.timed("bystander"), contextlib.suppress(Unknown):
                await client.put(f"{self.top}-own/{uuid.uuid4().hex}", b"data")
            await asyncio.sleep(0.2)

    async def run(self) -> None:
        bystander = Smb("bystander", SHARE, [HOSTS[self.node % 3]], self.history, patience=PATIENCE)
        for name in (self.top, f"{self.top}-own"):
            await bystander.make_folder(name)
        await asyncio.gather(self.stand_by(bystander), *map(self.write, range(WRITERS)))

    def go_on_elsewhere(self) -> None:
        """Waits until all have written through another node, and have closed their files."""
        self.until("all clients write through another node", lambda: len(self.moved) == WRITERS)
        counts = dict(self.answered)
        self.until("they write on", lambda: all(self.answered[number] > count for number, count in counts.items()))
        self.__exit__()

    def damaged(self) -> list[int]:
        """The files that do not hold their last answered write."""

        async def read() -> list[int]:
            reader = Smb("reader", SHARE, [HOSTS[self.node % 3]], self.history)
            return [number for number, count in self.answered.items() if int(await reader.get(f"{self.top}/{number}")) != count]

        # A write that waits in the machine's send queue lands at the next retransmission.
        queued = partial(run, *on(self.node), "ss", "-Htn", "dst", mounts.ADDRESS)
        until("the machine has sent everything", lambda: all(line.split()[2] == "0" for line in queued().splitlines()))
        equal(self.history.events, [])
        return asyncio.run(read())


def findings(lab: Lab, check: str) -> list[str]:
    return [one["found"] for one in json.loads(lab.tenure("doctor", "-o", "json").stdout)["findings"] if one["check"] == check]


def fences(lab: Lab) -> list[dict[str, Any]]:
    return list(json.loads(lab.tenure("status", "-o", "json").stdout or '{"fences": []}')["fences"])


def strike(lab: Lab, fault: str, node: int) -> contextlib.AbstractContextManager[None]:
    return lab.paused_mount(node) if fault == "pause-mount" else lab.fault({"cable": "network", "pause": "hang"}.get(fault, fault), node)


def no_file_is_damaged(lab: Lab, fault: str) -> None:
    waits = []
    for number in range(ROUNDS):
        # The leader in one round of three.
        node = (lab.leader() + number) % 3 + 1
        with Writers(lab, node) as writers, strike(lab, fault, node):
            writers.go_on_elsewhere()
        equal(writers.damaged(), [])
        waits.append(writers.longest)
    times = (f"{who} {statistics.median(one[who] for one in waits):.1f} s (longest {max(one[who] for one in waits):.1f})" for who in waits[0])
    print(f"        {fault}, median of {ROUNDS}: {', '.join(times)}", flush=True)


def check_ceph_evicts_a_lost_mount_and_the_node_comes_back() -> None:
    with Lab(STORAGES["ceph"]) as lab:
        lab.serve([SHARE])
        lab.await_fences("Ceph evicts client.")
        for fault in ("kill", "cable", "pause", "pause-mount"):
            no_file_is_damaged(lab, fault)
        with Writers(lab, 2) as writers:
            assert "Ceph has evicted 1 mount" in lab.tenure("fence", "test", "n2", "--yes").stdout
            writers.go_on_elsewhere()
        lab.settle()
        equal((writers.damaged(), findings(lab, "late write")), ([], []))


def check_gluster_without_a_fence_resets_its_connections_and_reports_a_late_write() -> None:
    with Lab(partial(mounts.gluster, name="unfenced")) as lab:
        lab.serve([SHARE])
        lab.await_fences("fence.command is not set")
        assert "has no fence" in lab.tenure("fence", "test", "n2", "--yes").stderr
        no_file_is_damaged(lab, "cable")
        with Writers(lab, 2) as writers, lab.paused_mount(2):
            until("status names the files that wait", lambda: [fence["state"] for fence in fences(lab)] == ["waiting"])
            writers.go_on_elsewhere()
        logged(partial(lab.log, 2), "a change has landed late")
        assert any(f"a write of 8 bytes at offset 0 has landed late in '{writers.top}" in found for found in findings(lab, "late write"))
        assert "tenure_late_changes_total 0" not in page(2, "/metrics")


def check_gluster_with_a_command_that_turns_the_machine_off() -> None:
    def turn_on(node: int) -> None:
        until("the machine is off", power.off(node).exists)
        power.off(node).unlink()
        lab.running.pop(node).wait(PATIENCE)
        run("umount", "--lazy", lab.points[node - 1].parent)
        run(*on(node), "mount", "-t", "glusterfs", f"{mounts.ADDRESS}:/fenced", lab.points[node - 1].parent)
        lab.settle()

    with Lab(partial(mounts.gluster, name="fenced")) as lab:
        power = Power()
        for node in NODES:
            lab.config(node).write_text(lab.config(node).read_text() + power.config())
        lab.serve([SHARE])
        lab.await_fences("the leader runs /usr/sbin/fence_ipmilan")
        # No controller runs yet, so the fence fails.
        with Writers(lab, 2) as writers:
            ip("link set port2 nomaster")
            until("status shows the failure", lambda: [(fence["state"], fence["requests"] > 0) for fence in fences(lab)] == [("failed", True)])
            assert "tenure fence confirm n2" in page(1, "/") and "tenure_fences_failing 1" in page(lab.leader(), "/metrics")
            equal((lab.tenure("doctor").returncode, writers.moved), (1, set()))
            asyncio.run(Smb("other", SHARE, HOSTS[:1], writers.history).put(f"{writers.top}-own/meanwhile"))
            run(power.switch, "2", "set", "power", "0")
            lab.tenure("fence", "confirm", "n2", "--yes").check_returncode()
            writers.go_on_elsewhere()
        ip("link set port2 master lan")
        turn_on(2)
        equal(writers.damaged(), [])
        for node in NODES:
            power.start_controller(node)
        for number in range(ROUNDS):
            for stopped in (lab.mount_daemon, lambda node: lab.running[node].pid):
                node = (lab.leader() + number) % 3 + 1
                with Writers(lab, node) as writers:
                    run("kill", "-STOP", str(stopped(node)))
                    writers.go_on_elsewhere()
                turn_on(node)
                equal(writers.damaged(), [])
        leader = lab.leader()
        assert "fence_ipmilan has succeeded" in lab.tenure("fence", "test", f"n{leader}", "--yes").stdout
        turn_on(leader)
