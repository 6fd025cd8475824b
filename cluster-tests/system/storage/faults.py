"""Storage that fails late, shows old data or has control folders, and nodes whose settings differ. Each check starts its own nodes."""

import os

from harness.client import (
    CREATE,
    DENIED,
    FOLDER,
    NOT_FOUND,
    OK,
    PATH_NOT_FOUND,
    Client,
    File,
    status,
)
from harness.cluster import Cluster
from harness.host import equal, folder, run, until
from harness.kinds import serving
from harness.machines import NODES
from harness.mounts import below, gluster_volume, view

from storage.folders import established
from storage.three_clients import case_changes_are_notified

DISK_FULL = 0xC000007F
STALE = "does not show what another node has written"


def doctor_says(nodes: Cluster, *words: str) -> None:
    until(f"doctor says {words}", lambda: any(all(word in line for word in words) for line in nodes.ask("doctor").splitlines()))


def reconfigure(nodes: Cluster, node: int, old: str, new: str) -> None:
    nodes.kill(node)
    nodes.edit(node, old, new)
    nodes.start(node)


def check_late_errors_reach_the_client() -> None:
    path = folder("share")
    with serving([view(path)]) as nodes:
        client = nodes.client(1)

        def failing(name: str, call: str) -> File:
            file = client.open(name, CREATE)
            file.write(b"answered")
            os.setxattr(path / name, f"user.fail-{call}", b"")
            return file

        with failing("write", "close") as file:
            equal([status(file.write, b"lost"), status(file.write, b"kept")], [DISK_FULL, OK])
        with failing("flush", "fsync") as file:
            # The second sync succeeds on the host, although the data is gone.
            equal([status(file.open.flush), status(file.open.flush)], [DISK_FULL] * 2)
        equal(status(failing("close", "close").open.close), DISK_FULL)
        client.open("close", shared=0).open.close()


def check_changes_are_notified_after_the_journal_could_not_be_made() -> None:
    path = folder("share")
    (path / "d").mkdir()
    with serving([view(path, "late-journal"), view(path, "late-journal")]) as nodes:
        case_changes_are_notified(nodes.client(1), nodes.client(2), nodes.client(2), "d")


def check_one_stale_read_counts_until_the_mount_changes() -> None:
    path = established()
    points = [view(path), view(path, "stale-once")]
    with serving(points) as nodes:
        nodes.until_problem(2, STALE)
        nodes.client(1).put("g", b"new")
        # The node decides anew each time that the other one starts, and every later probe would pass.
        nodes.kill(1)
        nodes.start(1)
        nodes.client(1)
        nodes.until_problem(2, STALE)
        assert not Client().connect(nodes.host(2))
        run("mount", "--bind", view(path), points[1])
        equal(nodes.client(2).get("g"), b"new")


def check_a_node_that_starts_on_a_full_disk_tries_it_later() -> None:
    path = folder("small")
    run("mount", "-t", "tmpfs", "-o", "size=1m", "none", path)
    (path / ".tenure/streams").mkdir(parents=True)
    (path / "large").write_bytes(bytes(1 << 20))
    with serving([path]) as nodes:
        doctor_says(nodes, "too full to be tried")
        doctor_says(nodes, "BAD", "'share' has 0 % free")
        nodes.client(1).delete("large")
        doctor_says(nodes, "ok", "bytes fit")


def check_control_folders_are_hidden_only_on_their_file_system() -> None:
    names = [".snap", "d/.snap", ".snaps", "d/.snaps", ".meta", "d/.meta", ".zfs"]
    for kind, hidden in (("ceph-fuse", names[:2]), ("glusterfs", names[2:5]), ("other", [])):
        path = folder("share")
        for name in names:
            (path / name).mkdir(parents=True)
            (path / name / "f").write_text("old")
        (path / "file").touch()
        (path / "link").symlink_to(f"{names[1]}/f")
        with serving([view(path, f"-osubtype={kind}")], "follow_symlinks = true") as nodes:
            client = nodes.client(1)
            equal([name for name in names if status(client.get, f"{name.upper()}/f") == PATH_NOT_FOUND], hidden)
            equal(status(client.get, "link"), DENIED if kind == "ceph-fuse" else OK)
            for name in hidden:
                tried = status(client.facts, name), status(client.open, name, CREATE, FOLDER), status(client.rename, "file", name)
                equal(tried, (NOT_FOUND, DENIED, DENIED))
            equal(set(client.listing("")) & set(hidden), set())


def check_a_node_with_another_id_does_not_serve() -> None:
    with serving([established()] * 3) as nodes:
        for node in NODES:
            nodes.client(node)
        reconfigure(nodes, 2, "id = 1", "id = 7")
        nodes.until_problem(2, "its id is 7 here and 1 on n1 and n3")
        assert "Degraded" in nodes.ask("status")
        reconfigure(nodes, 2, 'name = "share"', 'name = "renamed"')
        nodes.until_problem(2, "serves its folder as share 'share' with id 1")
        doctor_says(nodes, "'share' is missing on n2")


def check_doctor_names_settings_and_users_that_differ() -> None:
    with serving([established()] * 2) as nodes:
        own = nodes.own / "other-users"
        own.touch(0o600)
        own.write_text(f"alice:{'0' * 32}\nbob:{'0' * 32}\n")
        reconfigure(nodes, 2, '/users"\n\n[[share]]', '/other-users"\n[[share]]\nread_only = true\nforce_shared_delete = true')
        doctor_says(nodes, "differs in read_only: false on n1, true on n2")
        doctor_says(nodes, "differs in force_shared_delete")
        doctor_says(nodes, "n2 has another password, SID or groups for 'ALICE', also has 'BOB'")


def check_a_dispersed_gluster_volume_needs_its_caches_off() -> None:
    points = gluster_volume("dispersed", [folder("brick") for _ in range(3)], 2, "disperse", "3", "redundancy", "1")
    new, old = below(points, "new"), below(points, "old")
    # Older versions leave these folders.
    for name in ("streams", "probed"):
        (old[0] / ".tenure" / name).mkdir(parents=True)
    with serving(old) as nodes:
        nodes.until_problem(1, "performance.quick-read and performance.stat-prefetch", served=True)
        doctor_says(nodes, "BAD", "dispersed")
        assert "BAD: n1 serves share 'share'" in nodes.ask("status")
    with serving(new) as nodes:
        for node in (1, 2):
            nodes.until_problem(node, "dispersed")
        for option in ("quick-read", "stat-prefetch"):
            run("gluster", "volume", "set", "dispersed", f"performance.{option}", "off")
        files = [nodes.client(1).open("f", CREATE), nodes.client(2).open("f")]
        for turn in range(10):
            files[turn % 2].write(b"%d" % turn, turn)
            equal(files[1 - turn % 2].read(), b"0123456789"[: turn + 1])


def check_a_full_gluster_volume_loses_no_answered_write() -> None:
    brick, block = folder("brick"), 1 << 16
    run("truncate", "--size", "32M", brick.with_suffix(".img"))
    run("mkfs.ext4", "-q", "-b", "4096", "-m", "0", brick.with_suffix(".img"))
    run("mount", "-o", "loop", brick.with_suffix(".img"), brick)
    with serving(below(gluster_volume("small", [brick / "data"], 2), "share")) as nodes:
        client, answered = nodes.client(1), 0
        with client.open("f", CREATE) as file:
            while (told := status(file.write, b"x" * block, answered * block)) == OK:
                answered += 1
        equal(told, DISK_FULL)
        equal((brick / "data/share/f").read_bytes()[: answered * block].count(b"x"), answered * block)
        other = nodes.client(2)
        equal(other.get("f"), b"x" * block)
        other.delete("f")
