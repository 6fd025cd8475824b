"""The help desk gets a file back, finds who has deleted it, and sees who uses the space."""

import csv
import gzip
import io
import os
import random
import time
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path
from typing import Any

from harness import mounts
from harness.browser import browsing
from harness.cluster import (
    AS_ROOT,
    AS_USER,
    EXPORTED,
    NODE_UID,
    UIDS,
    WORKS,
    Cluster,
    put,
)
from harness.guest import booted
from harness.host import each, equal, has, run, until
from harness.kinds import exporting, mounted
from harness.raw import outcome
from harness.raw_nfs import Nfs
from harness.raw_smb import MAY_SET_LIST, Smb, unix_user
from harness.runner import Checks

FULL = 0x1F01FF
SNAPSHOT = "2024.01.31-12.00.00"


def tasks(permissions: str) -> None:
    def versions(*search: str) -> list[Any]:
        return list(cluster.json("file", "versions", *search, on=2)["versions"])

    def events(*search: str, on: int = 3) -> list[tuple[str, str, str]]:
        return [(event["user"], event["action"], event["path"]) for event in cluster.json("audit", *search, on=on)["events"]]

    def delete(client: Smb, path: str) -> None:
        equal(client.change_name(path), "OK")

    def only_for(path: str, *users: str) -> None:
        with alice.opened(path, MAY_SET_LIST) as file:
            alice.set_list(file, *[(unix_user(UIDS[user]), FULL) for user in users])

    def a_file_comes_back_from_a_bin() -> None:
        alice.make_folder("plans")
        for text in (b"first", b"second"):
            alice.put("plans/budget.txt", text)
            alice.put("plans/budget.txt:note", text.upper())
            only_for("plans/budget.txt", "alice")
            delete(alice, "plans/budget.txt")
        delete(alice, "plans")
        found = sorted(versions("data", "--find", "BUDG"), key=lambda version: version["bytes"])
        equal([(one["path"], one["bytes"], one["bin"], one["present"]) for one in found], [("data/plans/budget.txt", size, "alice", "gone") for size in (5, 6)])
        has(cluster.do("file", "restore", r"\\nas\data\plans\budget.txt", "--version", found[1]["id"], on=3), "as 'data/plans/budget.txt'")
        equal((alice.get("plans/budget.txt"), alice.get("plans/budget.txt:note")), (b"second", b"SECOND"))
        equal(outcome(bob.get, "plans/budget.txt"), "ACCESS_DENIED")

        first = ("file", "restore", "data/plans/budget.txt", "--version", found[0]["id"])
        has(cluster.do(*first), "budget (restored).txt")
        with alice.opened("plans/budget.txt"):
            cluster.fails("a client has the present file open", *first, "--replace", "--yes", on=2)
        cluster.do(*first, "--replace", "--yes", on=2)
        equal((alice.get("plans/budget.txt"), sorted(os.listdir(top / "plans"))), (b"first", ["budget (restored).txt", "budget.txt"]))
        assert ("replaced-by-restore", 6) in [(one["bin"], one["bytes"]) for one in versions("data/plans/budget.txt")]
        until("the restores are audited", lambda: len(events("data/plans", "--action", "restore")) == 3)

    def a_user_cannot_offer_a_file_for_another_place() -> None:
        alice.make_folder("own")
        alice.put("own/offer", b"planted")
        delete(alice, "own/offer")
        equal(alice.change_name(".recycle/alice/own/offer", ".recycle/alice/planted"), "OK")
        cluster.fails("by hand", "file", "restore", "data/planted")
        alice.put("own/linked")
        os.link(top / "own/linked", top / ".recycle/alice/linked")
        delete(alice, "own/linked")
        cluster.fails("by hand", "file", "restore", "data/linked")

    def a_file_gets_no_more_open_folder_and_no_setuid_bit() -> None:
        if permissions != "unix":
            return
        past = snapshots / "2022.01.01-00.00.00"
        put(past / "hr/pay").chmod(0o644)
        put(past / "tool").chmod(0o4755)
        past.chmod(top.stat().st_mode)
        (past / "hr").chmod(0o700)
        bob.make_folder("hr")
        cluster.fails("whom its former ones kept out", "file", "restore", "data/hr/pay")
        delete(bob, "hr")
        cluster.do("file", "restore", "data/hr/pay")
        equal(outcome(bob.get, "hr/pay"), "ACCESS_DENIED")
        cluster.fails("old permissions give rights", "file", "restore", "data/tool")

        # A later deletion gives the bin's folder today's permissions.
        put(top / "open/pay").parent.chmod(0o700)
        delete(alice, "open/pay")
        put(top / "open/menu").parent.chmod(0o755)
        delete(alice, "open/menu")
        cluster.fails("whom its former ones kept out", "file", "restore", "data/open/pay")

    def a_folder_with_a_number_in_the_bin_keeps_its_name() -> None:
        alice.put("twice")
        delete(alice, "twice")
        for folder in ("twice", "twice (2)"):
            alice.make_folder(folder)
            alice.put(f"{folder}/in", folder.encode())
            delete(alice, f"{folder}/in")
        for folder in ("twice", "twice (2)"):
            cluster.do("file", "restore", f"data/{folder}/in")
            equal(alice.get(f"{folder}/in"), folder.encode())

    def a_folder_comes_back_from_a_snapshot() -> None:
        for folder in ("docs", "docs/deep", "docs/empty"):
            alice.make_folder(folder)
        for name in ("docs/a.txt", "docs/deep/b.txt", "docs/deep:note", "docs/pay.txt"):
            alice.put(name, name.encode())
        (top / "docs/link").symlink_to("a.txt")
        only_for("docs/pay.txt", "alice", "bob")
        run("cp", "-a", top, snapshots / SNAPSHOT)
        alice.put("docs/a.txt", b"spoilt, and longer")
        only_for("docs/pay.txt", "alice")

        cluster.fails("data/docs/pay.txt: its old permissions give rights", "file", "restore", "data/docs")
        copy = "docs (restored)"
        equal(sorted(os.listdir(top / copy)), ["a.txt", "deep", "empty", "link"])
        equal([alice.get(f"{copy}/{name}") for name in ("a.txt", "deep/b.txt", "deep:note")], [b"docs/a.txt", b"docs/deep/b.txt", b"docs/deep:note"])
        equal((top / copy / "a.txt").stat().st_mtime_ns, (snapshots / SNAPSHOT / "docs/a.txt").stat().st_mtime_ns)
        cluster.do("file", "restore", "data/docs", "--replace", "--old-rights", "--yes")
        equal((alice.get("docs/a.txt"), bob.get("docs/pay.txt")), (b"docs/a.txt", b"docs/pay.txt"))

    def a_long_search_misses_nothing() -> None:
        for number in range(1200):
            put(snapshots / "2023.01.01-00.00.00" / f"many/{number % 3}/scan-{number}")
        equal(len({version["path"] for version in versions("data/many", "--find", "scan")}), 1200)

    def the_space_has_its_users() -> None:
        homes = put(cluster.root / "homes", None)
        cluster.do("share", "add", "homes", "--path", homes / "%U", "make_folders=true", "size=1M", f"permissions={permissions}")
        home = Smb("bob", "homes", cluster.host(2))
        for number in range(20):
            home.put(f"part-{number}", bytes(1 << 16))
        space = cluster.json("share", "space", "homes", "--scan", on=3)
        equal((space["users"], space["folders"]), ([{"name": "bob", "bytes": 20 << 16, "files": 20}],) * 2)
        until("the cluster warns", lambda: "'bob' at 125 %" in cluster.ask("status"), seconds=90)
        equal(max(cluster.metric(node, 'share_fullest_quota_percent{share="homes"}') for node in cluster.nodes), 125)

    def a_user_changes_her_password() -> None:
        cluster.do("user", "add", "eve")
        cluster.fails("present password is wrong", "user", "change-password", "eve", text="guess\nnew\n")
        cluster.do("user", "change-password", "eve", text="secret\r\nnew\r\n")
        has(cluster.smbclient("IPC$", "help", node=2, user="eve%new"), "allinfo")

    def the_help_desk_does_it_in_a_browser() -> None:
        cluster.do("user", "add", "hal")
        cluster.do("server", "set", "help_desk+=hal")
        cluster.do("web", "enable")
        alice.put("=offer.txt", b"offer")
        delete(alice, "=offer.txt")
        with browsing(cluster.host(2)) as web:
            web.log_on("hal")
            web.follow("Audit")
            until("the page has the deletion", lambda: "delete" in web.submit("Search", text="offer", user="ALICE") and web.column("action")[:1] == ["delete"])
            web.look("audit")
            with web.page.expect_download() as download:
                web.page.get_by_role("link", name="Export as CSV").click()
            rows = list(csv.DictReader(io.StringIO(Path(download.value.path()).read_text("utf-8-sig"))))
            equal((rows[0]["action"], rows[0]["path"]), ("delete", "data/=offer.txt"))
            has(web.follow("Versions"), "bin of alice")
            web.look("versions")
            web.click(web.page.locator("td").get_by_role("link", name="Restore"))
            web.look("restore")
            assert "old rights" not in web.text()
            has(web.submit("Restore"), "Restored 1 file")
            equal(alice.get("=offer.txt"), b"offer")
            until("the first scan is complete", lambda: cluster.json("share", "space", "data")["scanned"])
            has(web.visit("/space?share=data"), "alice", "from a scan")
            web.look("space")
            has(web.submit("Scan now"), "Started a scan")
        until("the event names the person", lambda: ("hal", "restore", "data/=offer.txt") in events("--user", "hal"))

    def events_outlive_their_node() -> None:
        alice.put("by-nfs")
        Nfs(UIDS["bob"], cluster.host(1)).remove("data", "by-nfs")
        deletion = [(f"bob (uid {UIDS['bob']})", "delete", "data/by-nfs")]
        until("another node has the event", lambda: events("data/by-nfs", "--action", "delete") == deletion)
        assert outcome(alice.get, ".tenure/audit") != "OK"
        cluster.kill(1)
        cluster.leader()
        equal(events("--user", "bob", "--find", "BY nfs", "--since", "1h", on=2), deletion)
        equal(events("--until", "2020-01-01"), [])
        has(cluster.do("file", "restore", "data/by-nfs", on=2), "Restored 1 file")

        # A finished file with events from yesterday and from before the retention.
        times = [int(time.time() - days * 86400) * 10**6 + number for days in (100, 1) for number in range(12000)]
        lines = "".join(f"{micros}\twrite\tok\tzoe\t10.0.0.7:1\tn9\tdata\told\t\t\n" for micros in times)
        (top / f".tenure/audit/{times[0]}-1-{times[-1]}.tsv.gz").write_bytes(gzip.compress(lines.encode()))
        equal(len(set(cluster.do("audit", "data/old", "--csv", on=2).splitlines())), 1 + 12000)

    with Cluster(user=AS_ROOT if permissions == "unix" else AS_USER) as cluster:
        top, snapshots = put(cluster.root / "data", None), put(cluster.root / "snapshots", None)
        os.chown(top, NODE_UID, NODE_UID)
        cluster.form(3)
        cluster.open_share("data", f"permissions={permissions}", "recycle=30d", f"snapshots={snapshots}", "allow=alice,bob", EXPORTED)
        alice, bob = Smb("alice", "data", cluster.host(1)), Smb("bob", "data", cluster.host(2))
        each(
            a_file_comes_back_from_a_bin,
            a_user_cannot_offer_a_file_for_another_place,
            a_folder_with_a_number_in_the_bin_keeps_its_name,
            a_file_gets_no_more_open_folder_and_no_setuid_bit,
            a_folder_comes_back_from_a_snapshot,
            a_long_search_misses_nothing,
            the_space_has_its_users,
            a_user_changes_her_password,
            the_help_desk_does_it_in_a_browser,
            events_outlive_their_node,
        )


def a_kill_loses_no_event() -> None:
    def deleted() -> list[str]:
        return sorted(event["path"] for event in cluster.json("audit", "data", "--action", "delete")["events"])

    with Cluster() as cluster:
        cluster.form(1)
        cluster.open_share("data")
        names = []
        for turn in range(5):
            alice = Smb("alice", "data", cluster.host(1))
            batch = [f"{turn}-{number}" for number in range(10)]
            for name in batch:
                alice.put(name)
            equal({alice.change_name(name) for name in batch}, {"OK"})
            cluster.kill(1)
            cluster.settle()
            names += [f"data/{name}" for name in batch]
        until("each deletion is there once", lambda: deleted() == names)
        until("the local copies are gone", lambda: not list(cluster.state(1).glob("**/audit/*.tsv")))


def events_wait_for_hanging_storage() -> None:
    """The events need more room than a node's memory has for them."""

    def renames() -> int:
        found = cluster.tenure("audit", "data", "--action", "rename", "--csv", on=2)
        return len(found.stdout.splitlines()) - 1 if found.returncode == 0 else -1

    with Cluster() as cluster:
        cluster.form(2)
        log = put(cluster.open_share("data") / ".tenure/audit", None, 0o700)
        disk = mounts.ext4()
        run("mount", "--bind", disk, log)
        os.chown(log, NODE_UID, NODE_UID)
        alice, folder = Smb("alice", "data", cluster.host(1)), "."
        for _ in range(14):
            folder = f"{folder}/{'n' * 250}".removeprefix("./")
            alice.make_folder(folder)
        alice.put(f"{folder}/0")
        run("fsfreeze", "--freeze", disk)
        try:
            equal({alice.change_name(f"{folder}/{number}", f"{folder}/{number + 1}") for number in range(1500)}, {"OK"})
            until("the cluster warns", lambda: "cannot store its audit log" in cluster.ask("status"))
            until("a search through another node says so", lambda: renames() == -1)
        finally:
            run("fsfreeze", "--unfreeze", disk)
        until("each event is there once", lambda: renames() == 1500)
        until("the local copies are gone", lambda: not list(cluster.state(1).glob("**/audit/*.tsv")))


def with_linux() -> None:
    """Linux caches the file through two nodes, while a third one restores it."""

    def restore(name: str) -> str:
        return cluster.do("file", "restore", f"team/{name}", "--replace", "--yes", on=3)

    def copies() -> list[Path]:
        return list(top.glob("restoring-*"))

    with exporting() as cluster, booted() as linux, ThreadPoolExecutor() as threads:
        top = cluster.export("team", "recycle=30d")
        by_smb = linux.mount("//10.0.0.1/team", "username=alice,password=secret,vers=3.1.1", "cifs")
        by_nfs = linux.mount("10.0.0.2:/team")
        linux.run(f"echo right >{by_smb}/text; rm {by_smb}/text; echo wrong >{by_smb}/text; cat {by_smb}/text {by_nfs}/text")
        until("the deletion is in the log", lambda: cluster.json("audit", "team/text", "--action", "delete", on=3)["events"])
        restore("text")
        for point in (by_smb, by_nfs):
            until("Linux reads the restored file", partial(lambda point: linux.run(f"cat {point}/text") == "right", point))

        large = random.Random(1).randbytes(1 << 20) * 400
        for fault in ("drain", "kill"):
            linux.run(f"touch {by_smb}/{fault}")
            (top / fault).write_bytes(large)
            linux.run(f"rm {by_smb}/{fault}; echo present >{by_smb}/{fault}")
            version = ("--version", cluster.json("file", "versions", f"team/{fault}")["versions"][0]["id"])
            restoring = threads.submit(cluster.tenure, "file", "restore", f"team/{fault}", *version, "--replace", "--yes", on=3)
            while not copies() and not restoring.done():
                time.sleep(0.002)
            with cluster.fault(fault, 3):
                has_succeeded = restoring.result().returncode == 0
            assert (top / fault).read_bytes() in ([large] if has_succeeded else [large, b"present\n"])
            cluster.do("file", "restore", f"team/{fault}", *version, "--replace", "--yes", on=3)
            assert (top / fault).read_bytes() == large
            assert len("present\n") in [one["bytes"] for one in cluster.json("file", "versions", f"team/{fault}")["versions"]]


def on_cephfs() -> None:
    with mounted(mounts.ceph()) as cluster:
        (cluster.points[0] / "team").mkdir()
        cluster.do("share", "add", "team", "--path", cluster.root / "team", "recycle=30d")
        until("all nodes serve the share", lambda: all(WORKS in cluster.smbclient("team", node=node) for node in cluster.nodes))
        client = cluster.connect(1, "team")
        client.mkdir("plans")
        client.put(r"plans\q3", b"old")
        client.put(r"plans\q3:note", b"note")
        cluster.do("share", "snapshot", "team")
        client.put(r"plans\q3", b"newer")
        client.delete(r"plans\q3")
        until("another node has the event", lambda: cluster.json("audit", "team/plans", "--action", "delete", on=2)["events"])
        found = cluster.json("file", "versions", "team/plans/q3", on=3)["versions"]
        equal([(one["bytes"], one["bin"]) for one in found], [(5, "alice"), (3, None)])
        for version in reversed(found):
            cluster.do("file", "restore", "team/plans/q3", "--version", version["id"], on=2)
        equal([client.get(rf"plans\{name}") for name in ("q3", "q3:note", "q3 (restored)")], [b"old", b"note", b"newer"])
        equal(cluster.json("share", "space", "team", "--scan", on=3)["users"], [{"name": "alice", "bytes": 13, "files": 3}])


def checks() -> Checks:
    yield from ((f"with {kind} permissions", partial(tasks, kind)) for kind in ("windows", "unix"))
    yield "on CephFS", on_cephfs
    yield "a kill loses no event", a_kill_loses_no_event
    yield "with Linux", with_linux
    yield "events wait for hanging storage", events_wait_for_hanging_storage
