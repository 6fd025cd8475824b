"""An administrator's everyday commands, on three nodes that run as the package's user."""

import os
import re
import socket
import ssl
import sys

from harness.client import CREATE, OK, status
from harness.cluster import (
    AS_USER,
    EXPORTED,
    NO_LOGON,
    NODE_UID,
    UIDS,
    WORKS,
    Cluster,
    put,
)
from harness.forms import PORT, Forms
from harness.host import each, equal, has, logged, output, run, start, until
from harness.raw import outcome
from harness.raw_nfs import Nfs

SNAPSHOTS = '[snapshots]\ncreate = ["/bin/mkdir", "{path}/.snapshots/{name}"]\nremove = ["/bin/rmdir", "{path}/.snapshots/{name}"]'


def check_everyday_tasks() -> None:
    def open_files(*words: str) -> list[tuple[str, ...]]:
        return sorted((one["path"], one["user"], one["protocol"]) for one in cluster.json("file", "list", *words)["opens"])

    def status_begins_with_shares_and_counts_real_clients() -> None:
        for node, user in ((2, "alice"), (3, "bob")):
            cluster.connect(node, "data", user).put(user, b"text")
        start = "Healthy: n1, n2 and n3 serve 1 share, and the service survives 1 failure\n\nSHARE"
        until("the shares come first", lambda: cluster.ask("status").startswith(start))
        until("the clients are named", lambda: "2 clients are connected: alice and bob" in cluster.ask("status"))
        until("JSON has the same number", lambda: cluster.status()["table"]["clients"] == 2)
        assert "member add" not in cluster.logs()

    def all_tools_agree_on_a_full_share() -> None:
        def verdicts() -> tuple[object, ...]:
            is_full = "Degraded, a share is full ('data')" in cluster.ask("status")
            return is_full, cluster.web(2, "/healthz")[0], cluster.metric(cluster.leader(), "degraded")

        (top / "large").write_bytes(bytes(os.statvfs(top).f_bavail * os.statvfs(top).f_frsize - 100_000))
        until("the share is full", lambda: verdicts() == (True, 503, 1))
        cluster.fails("checks failed", "doctor")
        cluster.insist("upgrade", "check")
        has(cluster.ask("upgrade", "check"), "'data' has 0 % free")
        (top / "large").unlink()
        until("the share has room", lambda: verdicts() == (False, 200, 0))

    def keys_are_few_and_suggested() -> None:
        assert "veto" not in cluster.do("share", "show", "data") and "veto" in cluster.json("share", "show", "data")
        has(cluster.do("share", "show", "data", "--all"), "veto")
        cluster.refused("did you mean size?", "share", "set", "data", "quota=1G")

    def a_users_files_are_listed_and_closed() -> None:
        files = [cluster.connect(node, "data", user).open(f"f{node}", CREATE) for node, user in ((1, "alice"), (2, "alice"), (3, "bob"))]
        state = (nfs := Nfs(UIDS["alice"], cluster.host(3))).open("data", "n", True, 0o666)
        equal(open_files(), [("f1", "alice", "SMB"), ("f2", "alice", "SMB"), ("f3", "bob", "SMB"), ("n", "alice", "NFS")])
        equal([open_files("--user", "BOB"), open_files(r"\\nas\DATA\f3")], [[("f3", "bob", "SMB")]] * 2)
        assert cluster.json("file", "list", "--limit", "3")["more"]
        equal(open_files("--user", "nfs:127.0.0.20"), [("n", "alice", "NFS")])
        until("file who takes the listed path", lambda: "bob" in cluster.ask("file", "who", "data/f3"))
        cluster.fails("there is no share 'date'", "file", "list", "date")
        cluster.fails("name the user", "session", "end", "--user", " ", "--yes")
        has(cluster.do("session", "end", "--user", "Alice", "--yes", on=3), "Ended 3 SMB sessions and 1 NFS or durable open")
        equal([status(file.write, b"x") == OK for file in files], [False, False, True])
        assert outcome(nfs.write, "data/n", state) != "OK"

    def a_disabled_user_is_out_and_comes_back() -> None:
        file = cluster.connect(3, "data", "bob").open("bob")
        cluster.do("server", "set", "unknown_users_as_guests=true")
        cluster.do("user", "disable", "bob")
        assert status(file.read) != OK
        has(cluster.smbclient("data", node=2, user="bob%secret"), NO_LOGON)
        has(cluster.do("user", "list"), "disabled=true")
        cluster.do("user", "enable", "bob")
        has(cluster.smbclient("data", node=2, user="bob%secret"), WORKS)
        logged(cluster.logs, "(disabled=true)", "(disabled=false)")

    def snapshots_are_listed_and_deleted() -> None:
        for name in ("daily-2024-01-31", "all%2024-01-30"):
            put(top / ".snapshots" / name, None)
        taken = cluster.json("share", "snapshot", "data")["name"]
        equal([one["name"] for one in cluster.json("share", "snapshots", "DATA", on=2)["snapshots"]], [taken, "daily-2024-01-31", "all%2024-01-30"])
        for name, why in (("..", "no snapshot of that name"), ("all%2024-01-30", "could misread")):
            cluster.fails(why, "share", "delete-snapshot", "data", name, "--yes")
        for name in (taken, "daily-2024-01-31"):
            cluster.do("share", "delete-snapshot", "data", name, "--yes", on=3)
        equal(os.listdir(top / ".snapshots"), ["all%2024-01-30"])

    def each_home_is_listed_once() -> None:
        homes = [put(cluster.root / f"homes/u{number:04}", None).name for number in range(600)]
        put(cluster.root / "homes/no-folder")
        os.chown(cluster.root / "homes", NODE_UID, NODE_UID)
        cluster.open_share("homes", path="homes/%U")
        equal([one["home"] for one in cluster.json("share", "usage")["folders"]], [None, *homes])
        put(cluster.root / "homes/bob", None)
        with cluster.connect(2, "homes", "bob").open("notes", CREATE):
            equal(open_files("homes/bob"), [("bob/notes", "bob", "SMB")])

    def the_pages_admit_only_administrators() -> None:
        with socket.socket() as probe:
            assert probe.connect_ex((cluster.host(1), PORT)) != 0, "the pages are off by default"
        cluster.do("web", "enable")
        cluster.do("user", "set", "alice", "groups=administrators")
        web, form = Forms(cluster.host(1)), {"action": "add", "kind": "group", "name": "new"}
        equal((web.log_on("bob"), web.log_on("alice", "wrong"), web.log_on("nobody"), web.send("/groups", form)), (False, False, False, 403))
        assert web.log_on()
        for origin in ("https://example.test", f"https://{web.host}", "null", ""):
            equal(web.send("/groups", form, origin), 403)
        equal((web.send("/groups", {**form, "token": ""}), cluster.json("group", "list")["groups"]), (403, []))
        for node, message in ((2, "Added"), (3, "sent before")):
            web.host = cluster.host(node)
            equal(web.send("/groups", form), 200)
            has(web.text, message)
        cookie = web.cookie
        web.send("/", {"action": "log-off"})
        web.host, web.cookie = cluster.host(1), cookie
        assert not web.is_logged_on() and web.log_on()
        equal(web.send("/shares?name=homes&after=u0199"), 200)
        assert "homes/u0199" not in web.text
        has(web.text, "homes/u0200", "after=u0399")
        has(cluster.do("session", "end", "--user", "alice", "--yes"), "1 browser logon")
        assert not web.is_logged_on() and web.log_on()
        cluster.do("user", "disable", "alice")
        cluster.do("user", "enable", "alice")
        assert not web.is_logged_on() and web.log_on()
        cluster.do("user", "add", "alice", text="another\n")
        assert not web.is_logged_on() and web.log_on("ALICE", "another")
        cluster.do("user", "set", "alice", "groups=")
        assert not web.is_logged_on()
        until("the guesser has to wait", lambda: web.send("/logon", {"user": "alice", "password": "guess"}) == 429)

    def the_pages_take_an_own_certificate() -> None:
        certificate, key = cluster.own / "web.crt", cluster.own / "web.key"
        run("openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-days", "5", "-subj", "/CN=nas", "-keyout", key, "-out", certificate)
        cluster.refused("does not belong", "web", "enable", "--certificate", certificate, "--key", cluster.state(1) / "tls/tls.key")
        cluster.refused("another service", "web", "enable", "--port", "445")
        cluster.do("web", "enable", "--certificate", certificate, "--key", key, "--port", "443")
        equal(ssl.get_server_certificate((cluster.host(3), 443)), certificate.read_text())
        has(cluster.do("doctor"), "the certificate of the administration pages expires in", "run tenure web enable")
        cluster.do("web", "disable")
        assert "the administration pages" not in cluster.do("doctor")
        with socket.socket() as probe:
            assert probe.connect_ex((cluster.host(3), 443)) != 0

    def doctor_names_a_taken_port_of_the_pages() -> None:
        other = start(cluster.own / "other.log", sys.executable, "-u", "-m", "http.server", "--bind", cluster.host(2), str(PORT))
        logged((cluster.own / "other.log").read_text, "Serving")
        cluster.fails("not served by n2", "web", "enable")
        has(cluster.do("doctor"), "the administration pages are not served: cannot listen on")
        other.kill()
        other.wait()
        until("n2 takes the port", lambda: "cannot listen" not in cluster.do("doctor"))

    def a_mount_that_turns_read_only_is_bad() -> None:
        os.chown(frozen := put(cluster.root / "frozen", None), NODE_UID, NODE_UID)
        run("mount", "--bind", frozen, frozen)
        cluster.open_share("frozen")
        # The kernel refuses while a node has a file open for writing.
        until("the mount is read-only", lambda: not output("mount", "-o", "remount,ro,bind", frozen))
        until("status says so", lambda: "BAD: n2 serves share 'frozen', but its mount has turned read-only" in cluster.ask("status"))
        cluster.do("share", "remove", "frozen")

    def a_command_asks_another_node() -> None:
        cluster.kill(1)
        until("another node answers", lambda: "Degraded, n1 down: n2 and n3 serve" in cluster.ask("status", on=1))
        cluster.do("user", "add", "carol", on=1)
        equal(cluster.fails("no node runs there", "status", "-e", cluster.endpoint(1), "--timeout", "1s"), 3)
        cluster.kill(2)
        until("no share is served without a majority", lambda: re.search(r"(?m)^data +no node ", cluster.ask("status", on=3)))
        assert "' is served" not in cluster.ask("doctor", on=3)

    with Cluster(SNAPSHOTS, user=AS_USER) as cluster:
        run("mkfs.ext4", "-q", "-I", "256", disk := cluster.own / "disk", "32M")
        run("mount", "-o", "loop", disk, cluster.root)
        cluster.callback(run, "umount", "--lazy", cluster.root)
        cluster.form(3)
        top = put(cluster.root / "data/.snapshots", None).parent
        os.chown(top, NODE_UID, NODE_UID)
        cluster.open_share("data", EXPORTED, "snapshots=.snapshots")
        each(
            status_begins_with_shares_and_counts_real_clients,
            all_tools_agree_on_a_full_share,
            keys_are_few_and_suggested,
            a_users_files_are_listed_and_closed,
            a_disabled_user_is_out_and_comes_back,
            snapshots_are_listed_and_deleted,
            each_home_is_listed_once,
            the_pages_admit_only_administrators,
            the_pages_take_an_own_certificate,
            doctor_names_a_taken_port_of_the_pages,
            a_mount_that_turns_read_only_is_bad,
            a_command_asks_another_node,
        )
