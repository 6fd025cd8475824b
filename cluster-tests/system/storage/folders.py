"""What operators and programs of the host do to a share's folder. Each check starts its own nodes."""

import os
import shutil
import subprocess
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from harness.client import (
    ALL,
    CREATE,
    DENIED,
    NOT_EMPTY,
    OPEN,
    SHARING_VIOLATION,
    TOO_LONG,
    Client,
    status,
)
from harness.cluster import Cluster
from harness.host import PATIENCE, equal, folder, logged, pgrep, run, suspend, until
from harness.kinds import serving
from harness.machines import NODES
from harness.mounts import view

OTHER_FOLDER = "its folder is not the one of"


def established() -> Path:
    """A folder that has been a share, with the file `f` and its stream."""
    path = folder("share")
    with serving([path]) as nodes:
        client = nodes.client(1)
        client.put("f", b"data")
        client.put("f:tags", b"red")
    return path


def restored(path: Path) -> Path:
    backup, new = folder("backup") / "share.tar", folder("restored")
    # tar ends with 1 if a file's times change while it reads, and they seem to when GlusterFS refreshes its cache.
    assert subprocess.call(["tar", "--xattrs", "--warning=no-file-changed", "-C", path, "-cf", backup, "."]) in (0, 1)
    run("tar", "--xattrs", "-C", new, "-xf", backup)
    return new


def tried(nodes: Cluster) -> subprocess.CompletedProcess[str]:
    return subprocess.run([nodes.program, "serve", "--check", "--config", nodes.config(1)], capture_output=True, text=True, timeout=PATIENCE, check=False)


def check_a_node_waits_for_its_mount() -> None:
    real, point = established(), folder("mount-point")
    with serving([real, point, real]) as nodes:
        nodes.client(1).put("letter", b"written")
        nodes.client(3)
        nodes.until_problem(2, OTHER_FOLDER)
        assert not Client().connect(nodes.host(2))
        assert "Degraded, a share is not served by n2" in nodes.ask("status")
        assert any("BAD" in line and OTHER_FOLDER in line for line in nodes.ask("doctor").splitlines())
        logged(lambda: nodes.log(2), OTHER_FOLDER)
        equal(nodes.metric(2, "shares_unserved"), 1)
        equal(os.listdir(point), [])
        run("mount", "--bind", real, point)
        equal(nodes.client(2).get("letter"), b"written")
        run("umount", "--lazy", point)
        nodes.until_problem(2, OTHER_FOLDER)


def check_a_node_without_the_share_passes_a_deletion_on() -> None:
    real = established()
    with serving([folder("mount-point"), real, real]) as nodes:
        until("the rules are raised", lambda: "newer lease rules" in nodes.logs())
        nodes.client(2)
        nodes.client(3).open("f").set(13, b"\1")
        # The table picks the live server with the lowest id.
        nodes.kill(3)
        until("the file is deleted", lambda: not (real / "f").exists())


def check_an_empty_folder_needs_all_nodes() -> None:
    real, missing = folder("share"), folder("parent") / "share"
    with serving([real, real, missing]) as nodes:
        nodes.until_problem(1, OTHER_FOLDER)
        nodes.until_problem(3, "cannot be used")
        missing.symlink_to(real)
        nodes.client(3).put("f", b"data")
        equal(nodes.client(1).get("f"), b"data")


def check_a_backup_is_not_the_share() -> None:
    real = established()
    with serving([restored(real), real, real]) as nodes:
        equal(nodes.client(2).get("f"), b"data")
        nodes.until_problem(1, OTHER_FOLDER)


def check_a_restored_share_has_its_ids_streams_and_lists() -> None:
    path = established()
    with serving([path]) as nodes, nodes.client(1).open("f", access=ALL) as file:
        file.set_access_list(500)
        before = file.facts().id
    with serving([restored(path)] * 3) as nodes:
        for client in [nodes.client(node) for node in NODES]:
            with client.open("f") as file:
                equal((file.facts().id, file.access_list(), client.get("f:tags")), (before, 500, b"red"))


def check_mounts_with_and_without_times_of_birth_agree() -> None:
    path = folder("share")
    with serving([path, view(path), path]) as nodes:
        a, b = nodes.client(1), nodes.client(2)
        for name, one, two in (("f", a, b), ("g", b, a)):
            with one.open(name, CREATE, shared=0):
                equal(status(two.open, name, OPEN, 0, ALL, 0), SHARING_VIOLATION)


def check_a_defect_refuses_a_new_share_and_warns_of_an_old_one() -> None:
    with serving([view(folder("share"), "no-xattrs")]) as nodes:
        nodes.until_problem(1, "user_xattr")
        checked = tried(nodes)
        assert checked.returncode != 0 and "will not be served" in checked.stderr, checked
    old = established()
    with serving([view(old, "no-sync")]) as nodes:
        nodes.until_problem(1, "refuses fsync")
        nodes.kill(1)
        (old / ".tenure/probed").rmdir()
        run("mount", "--bind", view(old, "no-sync"), nodes.paths[0])
        checked = tried(nodes)
        assert checked.returncode == 0 and "will be served with a warning" in checked.stdout, checked
        nodes.start(1)
        equal(nodes.client(1).get("f"), b"data")
    path = established()
    with serving([path, view(path, "own-inodes"), path]) as nodes:
        nodes.until_problem(2, "use_ino")
        equal(nodes.client(1).get("f:tags"), b"red")
        # Older versions do not make this.
        (path / ".tenure/probed").rmdir()
        nodes.until_problem(2, "use_ino", served=True)
        equal(nodes.client(2).get("f"), b"data")


def check_clients_can_make_room_on_a_full_disk() -> None:
    path = folder("small")
    run("mount", "-t", "tmpfs", "-o", "size=1m", "none", path)
    (path / ".tenure/streams").mkdir(parents=True)
    (path / "large").write_bytes(bytes(1 << 20))
    with serving([path] * 3) as nodes:
        nodes.until_problem(1, "the disk is full", served=True)
        nodes.client(1).delete("large")
        until("the folder is confirmed", lambda: "confirmed" not in nodes.ask("status"))


def check_flush_syncs_the_names_too() -> None:
    path = folder("share")
    point = view(path)
    with serving([point], "continuously_available = true") as nodes:
        client = nodes.client(1)
        client.mkdir("d")
        with client.open("d/f", CREATE) as file:
            file.open.flush()
        synced = point.with_suffix(".log").read_text().splitlines()
        equal(sorted(synced[-3:]), [f"fsync {path}{name}" for name in ("", "/d", "/d/f")])


def check_a_close_that_waits_for_the_mount_does_not_stop_the_node() -> None:
    point = view(folder("share"))
    # The node's runtime has a thread for each processor.
    count = len(os.sched_getaffinity(0)) + 1
    with serving([point]) as nodes, ThreadPoolExecutor(count) as pool:
        files = [nodes.client(1).open(str(number), CREATE) for number in range(count)]
        # Only the close of a written file waits for the mount.
        for file in files:
            file.write(b"x")
        until("the table has all files", lambda: nodes.metric(1, "opens") == count)
        suspend(*pgrep("-f", point))
        try:
            closes = [pool.submit(file.open.close) for file in files]
            until("the table has closed all files", lambda: nodes.metric(1, "opens") == 0)
            applied = nodes.metric(1, "applied_index")
            until("the SMB server renews its registration", lambda: nodes.metric(1, "applied_index") > applied)
            assert not any(close.done() for close in closes)
        finally:
            run("pkill", "-CONT", "-f", point)
        for close in closes:
            close.result(PATIENCE)


def check_long_paths() -> None:
    path, name = folder("share"), "書類" * 40
    with serving([path]) as nodes:
        client = nodes.client(1)
        until("the rules are raised", lambda: "newer lease rules" in nodes.log(1))
        for depth in range(1, 17):
            deep = "/".join([name] * depth)
            client.mkdir(deep)
        client.put(f"{deep}/{name}", b"4,096 bytes")
        equal([status(client.mkdir, f"{deep}/{name}x"), status(client.put, f"{deep}/f:{name}", b"")], [TOO_LONG] * 2)
        equal(list(client.listing(deep)), [name])
        equal(status(client.rename, name, f"x{name}"), TOO_LONG)
        (path / name).rename(path / f"x{name}")
        equal(client.get(f"x{deep}/{name}"), b"4,096 bytes")
        # Short names do not shorten this one.
        run("mkdir", "-p", path / ("12345678/" * 470))
        equal(client.listing("/".join(["12345678"] * 470)), {})


def check_what_the_host_has_made() -> None:
    path = established()
    for name in ("odd", "below", "pipes"):
        (path / name).mkdir()
    (path / "odd/12:30?.txt").write_text("odd")
    run("mount", "--bind", view(folder("other")), path / "below")
    (path / "below/g").write_text("mounted")
    (path / "below").chmod(0o755)
    (path / "inside").symlink_to("f")
    (path / "outside").symlink_to(folder("outside"))
    os.mkfifo(path / "pipes/pipe")
    shutil.copy2(path / "f", path / "copy")
    with serving([path], "follow_symlinks = true") as nodes:
        client = nodes.client(1)
        for _ in range(2):
            equal(sorted(client.listing("")), ["below", "copy", "f", "inside", "odd", "pipes"])
        equal([client.get(f"odd/{short}") for short in client.listing("odd")], [b"odd"])
        client.put("below/g:tags", b"green")
        equal((client.get("below/g"), client.get("below/g:tags")), (b"mounted", b"green"))
        equal((client.get("inside"), status(client.delete, "inside")), (b"data", DENIED))
        equal((client.listing("pipes"), status(client.delete, "pipes")), ({}, NOT_EMPTY))
        logged(lambda: nodes.log(1), "looks empty cannot be deleted")
        equal(nodes.log(1).count("leads to no file or folder of the share"), 1)
        client.put("copy:tags", b"blue")
        equal(client.get("f:tags"), b"red")
