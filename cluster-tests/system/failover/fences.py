"""Checks that no write of a lost machine lands after its clients have gone on, and that operators see each fence (docs/fencing.md)."""

import base64
import json
import os
import shutil
import stat
import statistics
import struct
import time
from functools import partial
from typing import Any

from harness import mounts
from harness.host import (
    PATIENCE,
    equal,
    folder,
    has,
    logged,
    output,
    run,
    suspend,
    until,
)
from harness.machines import NODES, ip, on
from harness.options import OPTIONS, require_known
from harness.raw_smb import Returning
from history.lab import HOSTS, LOSSES, POOL, STORAGES, Lab
from history.writers import Writers

from failover.power import Power

ALONE = "it times failovers"
SHARE = "available"


def validate() -> None:
    require_known("--faults", OPTIONS.faults, LOSSES)


def writers_on(lab: Lab, node: int) -> Writers:
    lab.move(POOL[0], node)
    return Writers(SHARE, POOL[0], node)


def findings(lab: Lab, check: str) -> list[str]:
    return [one["found"] for one in json.loads(lab.tenure("doctor", "-o", "json").stdout)["findings"] if one["check"] == check]


def fences(lab: Lab) -> list[dict[str, Any]]:
    return list(lab.status().get("fences", []))


def no_file_is_damaged(lab: Lab, fault: str) -> None:
    waits = []
    for number in range(OPTIONS.rounds):
        # The leader in one round of three.
        node = (lab.leader() + number) % 3 + 1
        with writers_on(lab, node) as writers, lab.loss(fault, node):
            writers.go_on_elsewhere()
        equal(writers.damaged(), [])
        waits.append(writers.longest)
    times = (f"{who} {statistics.median(one[who] for one in waits):.1f} s (longest {max(one[who] for one in waits):.1f})" for who in waits[0])
    print(f"        {fault}, median of {OPTIONS.rounds}: {', '.join(times)}", flush=True)


def stalled_mount_is_evicted_when_all_nodes_hang(lab: Lab) -> None:
    """A chmod of the share's folder waits for a capability of the paused mount, and every other mount waits for the chmod."""
    before = {node: len(lab.log(node)) for node in NODES}
    with writers_on(lab, 2) as writers, lab.paused_mount(2):
        begun, top = time.monotonic(), lab.points[0] / SHARE
        # Ceph's client answers a chmod to the same mode by itself.
        mode = top.stat().st_mode
        top.chmod(mode ^ stat.S_IROTH)
        waited = time.monotonic() - begun
        top.chmod(mode)
        writers.go_on_elsewhere()
    print(f"        a paused mount that blocks all others: chmod {waited:.1f} s, writer {writers.longest['writer']:.1f} s", flush=True)
    equal((writers.damaged(), [node for node in NODES if "has asked for its fence" in lab.log(node)[before[node] :]]), ([], [2]))


def set_up_key(lab: Lab) -> None:
    """The harness' Ceph asks for no key, so the nodes could evict without this one."""
    keyring = lab.own / "fence.keyring"
    for _ in range(2):
        has(run(lab.program, "fence", "setup", "--write-to", keyring, "--owner", "root"), "works for CephFS 'shared'", "each other node")
        has(keyring.read_text(), run("ceph", "auth", "get-key", "client.tenure-fence"))
    equal(stat.S_IMODE(keyring.stat().st_mode), 0o600)
    has(run("ceph", "auth", "get", "client.tenure-fence"), 'mds = "allow *"', "blocklistop=rm")


def init_sets_the_key_up() -> None:
    own, etc = folder("node"), folder("etc")
    etc.chmod(0o755)
    shutil.copyfile(os.environ["CEPH_CONF"], etc / "ceph.conf")
    with_ceph = ("unshare", "--mount", "sh", "-c", f'mount --bind {etc} /etc/ceph && exec "$@"', "sh")
    place = ("--listen", "127.0.0.1", "--config", own / "tenure.toml", "--state", own / "state")
    has(run(*with_ceph, os.environ["TENURE_BINARY"], "init", *place), "its key for the fence on CephFS")
    has((etc / "ceph.client.tenure-fence.keyring").read_text(), run("ceph", "auth", "get-key", "client.tenure-fence"))


def check_setup_names_a_key_that_ceph_cannot_decode() -> None:
    """No release knows this cipher, so each treats the key as an old one treats aes256k."""
    own = folder("ceph")
    secret = base64.b64encode(struct.pack("<HIIH32x", 99, 1, 1, 32)).decode()
    (own / "admin").write_text(f"[client.admin]\nkey = {secret}\n")
    (own / "conf").write_text("[global]\nmon host = 127.0.0.1\n")
    files = ("--ceph-config", own / "conf", "--ceph-keyring", own / "admin", "--write-to", own / "fence")
    said = output(os.environ["TENURE_BINARY"], "fence", "setup", "--owner", "root", *files)
    has(said, "aes256k", "ceph --version")
    assert secret not in said and "admin.keyring" not in said, said


def check_ceph_evicts_a_lost_mount_and_the_node_comes_back() -> None:
    with Lab(STORAGES["ceph"]) as lab:
        init_sets_the_key_up()
        set_up_key(lab)
        lab.serve([SHARE])
        lab.await_fences("Ceph evicts client.")
        for fault in (fault for fault in LOSSES if fault in (OPTIONS.faults or LOSSES)):
            no_file_is_damaged(lab, fault)
        if "pause-mount" in (OPTIONS.faults or LOSSES):
            stalled_mount_is_evicted_when_all_nodes_hang(lab)
        with writers_on(lab, 2) as writers:
            assert "Ceph has evicted 1 mount" in lab.tenure("fence", "test", "n2", "--yes").stdout
            writers.go_on_elsewhere()
        lab.settle()
        equal((writers.damaged(), findings(lab, "late write")), ([], []))


def await_long_wait(lab: Lab) -> None:
    """The wait is longer than any time after which a leader acts on a silent node or a hung call."""
    until("the files have waited for 40 s", lambda: [fence for fence in fences(lab) if fence["waited_ms"] > 40_000], 2 * PATIENCE)


def check_gluster_without_a_fence_keeps_the_files_waiting() -> None:
    with Lab(partial(mounts.gluster, name="unfenced")) as lab:
        lab.serve([SHARE])
        lab.await_fences("fence.command is not set")
        assert "has no fence" in lab.tenure("fence", "test", "n2", "--yes").stderr
        for fault in ("cable", "pause-mount"):
            with writers_on(lab, 2) as writers:
                with lab.loss(fault, 2):
                    await_long_wait(lab)
                    equal((fault, writers.moved), (fault, set()))
                    has(lab.ask("status", on=1), writers.top, "tenure fence confirm n2")
                writers.go_on_elsewhere()
            equal((fault, writers.damaged(), findings(lab, "late write")), (fault, [], []))
        # The operator is wrong here, because the machine still runs.
        with writers_on(lab, 2) as writers, lab.paused_mount(2):
            until("status names the files that wait", lambda: [fence["state"] for fence in fences(lab)] == ["waiting"])
            lab.do("fence", "confirm", "n2", "--yes")
            writers.go_on_elsewhere()
        logged(partial(lab.log, 2), "a change has landed late")
        assert any(f"a write of 8 bytes at offset 0 has landed late in '{writers.top}" in found for found in findings(lab, "late write"))
        assert "tenure_late_changes_total 0" not in lab.page(2, "/metrics")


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
        with writers_on(lab, 2) as writers:
            ip("link set port2 nomaster")
            until("status shows the failure", lambda: [(fence["state"], fence["requests"] > 0) for fence in fences(lab)] == [("failed", True)])
            assert "tenure fence confirm n2" in lab.page(1, "/") and "tenure_fences_failing 1" in lab.page(lab.leader(), "/metrics")
            equal((lab.tenure("doctor").returncode, writers.moved), (1, set()))
            assert Returning(SHARE, HOSTS[0]).attempt(lambda client: client.put(f"{writers.top}-own/meanwhile"))
            run(power.switch, "2", "set", "power", "0")
            lab.tenure("fence", "confirm", "n2", "--yes").check_returncode()
            writers.go_on_elsewhere()
        ip("link set port2 master lan")
        turn_on(2)
        equal(writers.damaged(), [])
        for node in NODES:
            power.start_controller(node)
        for number in range(OPTIONS.rounds):
            for stopped in (lab.mount_daemon, lambda node: lab.running[node].pid):
                node = (lab.leader() + number) % 3 + 1
                with writers_on(lab, node) as writers:
                    suspend(stopped(node))
                    writers.go_on_elsewhere()
                turn_on(node)
                equal(writers.damaged(), [])
        leader = lab.leader()
        assert "fence_ipmilan has succeeded" in lab.tenure("fence", "test", f"n{leader}", "--yes").stdout
        turn_on(leader)
