"""Who may use a share, required encryption, the audit log, and what operators see of clients."""

import json
import os
import re
from functools import partial

from harness.client import CREATE, NOT_FOUND, OK, connect, logon, status
from harness.cluster import DENIED, NO_LOGON, WORKS
from harness.host import equal, has, logged, output, run, until
from harness.kinds import administered
from harness.machines import NODES, on
from harness.persistent import PersistentWriter

ACCESS_DENIED, SHARE_DELETED, FILE_CLOSED = 0xC0000022, 0xC00000C9, 0xC0000128


def check_lists_and_hosts() -> None:
    with administered() as cluster:
        for user in ("bob", "carol", "dave", "eve"):
            cluster.do("user", "add", user)
        cluster.do("group", "add", "staff", "members=bob,carol,eve")
        cluster.add_share("team", "allow=@Staff, alice", "read=carol", "deny=eve", "comment=Für alle")
        for user, listing, making in (("alice", WORKS, ""), ("bob", WORKS, ""), ("carol", WORKS, DENIED), ("dave", DENIED, DENIED), ("eve", DENIED, DENIED)):
            has(cluster.smbclient("team", node=2, user=f"{user}%secret"), listing)
            equal(DENIED in cluster.smbclient("team", f"mkdir {user}", node=3, user=f"{user}%secret"), bool(making))
        listed = partial(output, "smbclient", "-g", "-L", "10.0.0.1", "--use-kerberos=off", "-U")
        has(listed("bob%secret"), "Disk|team|Für alle")
        assert "team" not in listed("dave%secret")
        has(output("rpcclient", "10.0.0.1", "--use-kerberos=off", "-U", "bob%secret", "-c", "lookupnames staff"), "(Local Group")

        file = cluster.connect(2, "team", "bob").open("a", CREATE)
        cluster.do("share", "set", "team", "read+=bob", "browseable=no")
        equal((status(file.write, b"x"), status(file.read)), (ACCESS_DENIED, OK))
        assert "team" not in listed("bob%secret")
        cluster.do("share", "set", "team", "read=")
        cluster.do("group", "set", "staff", "members-=bob")
        equal(status(file.read), SHARE_DELETED)
        cluster.do("group", "remove", "staff")
        cluster.do("share", "set", "team", "allow-=alice")
        has(cluster.smbclient("team", user="dave%secret"), DENIED)

        cluster.do("share", "set", "team", "allow=", "hosts=10.0.0.0/255.255.255.248 fd00::/8")
        has(cluster.smbclient("team"), DENIED)
        has(output(*on(2), "smbclient", "//10.0.0.1/team", "--use-kerberos=off", "-U", "alice%secret", "-c", "ls"), WORKS)


def check_encryption_dialects_and_guests() -> None:
    with administered() as cluster:
        cluster.add_share("safe")
        cluster.add_share("public", "anonymous=true")
        plain = cluster.connect(2, "safe").open("a", CREATE)
        cluster.do("share", "set", "safe", "encrypt=true")
        equal(status(plain.read), SHARE_DELETED)
        has(cluster.smbclient("safe", "get a /dev/null; ls"), WORKS)
        has(cluster.smbclient("safe", "ls", "-m", "SMB2_10"), DENIED)
        defiant = cluster.connect(3, "safe")
        defiant.put("b", b"x")
        defiant.tree.encrypt_data = False
        equal(status(defiant.get, "b"), ACCESS_DENIED)

        has(cluster.smbclient("public", user="nobody%x"), NO_LOGON)
        cluster.do("server", "set", "unknown_users_as_guests=true", "min_dialect=SMB3")
        has(cluster.smbclient("public", user="nobody%x"), WORKS)
        has(cluster.smbclient("share", user="nobody%x"), DENIED)
        has(cluster.smbclient("public", user="alice%wrong"), NO_LOGON)
        has(cluster.smbclient("share", "ls", "-m", "SMB2_10"), "NT_STATUS_NOT_SUPPORTED")

        cluster.do("server", "set", "encrypt=true", "min_dialect=")
        has(cluster.smbclient("share"), WORKS)
        has(cluster.smbclient("share", "ls", "-m", "SMB2_10") + cluster.smbclient("public", user="%"), DENIED)
        session = logon(cluster.host(2))
        client = connect(session, "share")
        session.encrypt_data = False
        equal(status(client.put, "b", b"x"), ACCESS_DENIED)


def check_a_read_only_mount() -> None:
    with administered() as cluster:
        used, fresh = cluster.add_share("used"), cluster.root / "fresh"
        writer = cluster.connect(1, "used")
        writer.put("a", b"data")
        writer.put("a:note", b"stream")
        cluster.do("share", "remove", "used")
        (fresh / "d").mkdir(parents=True)
        (fresh / "a").write_bytes(b"data")
        for top in (used, fresh):
            run("mount", "--bind", "-o", "ro", top, top)
            cluster.callback(run, "umount", "--lazy", top)
            cluster.refused("set read_only=true", "share", "add", top.name, "--path", top)
            assert "warning" not in cluster.do("share", "add", top.name, "--path", top, "read_only=true")
            for node in NODES:
                equal(cluster.connect(node, top.name).open("a", access=0x120089).read(), b"data")
                has(cluster.smbclient(top.name, "ls; allinfo a; mkdir x", node=node), WORKS, "[::$DATA]", DENIED)
        equal(cluster.connect(2, "used").open("a:note", access=0x120089).read(), b"stream")
        equal(sorted(path.name for path in fresh.iterdir()), ["a", "d"])


def check_audit_lines() -> None:
    with administered(more='[log]\nformat = "json"\nfilter = "warn,raft::rules=info"') as cluster:
        cluster.do("user", "add", "bob")
        cluster.add_share("seen", "audit=true", "read=bob")
        cluster.smbclient("share", "mkdir unseen")
        client = cluster.connect(1, "seen")
        with client.open("a\u2028\u00e4 result=x", CREATE) as file:
            file.write(b"x")
            file.write(b"y")
            file.set_access_list(1)
        cluster.smbclient("seen", "mkdir d; put /etc/hosts d/a; get d/a /dev/null; get missing /dev/null; rename d/a d/b; del d/b", node=2)
        cluster.smbclient("seen", "rmdir d", node=2, user="bob%secret")
        cluster.smbclient("seen", node=2, user="%")
        logged(partial(cluster.log, 2), '"user":"anonymous"')

        def lines(node: int) -> list[tuple[str, ...]]:
            audited = [line for line in map(json.loads, cluster.log(node).split("\n")[:-1]) if line["target"] == "share_audit"]
            assert all(line["address"].startswith("10.0.0.100:") and line["share"] == "seen" for line in audited), audited
            return [(line["action"], line["user"], line["path"] + line.get("to", ""), line["result"].removeprefix("STATUS_")) for line in audited]

        equal(lines(1), [("connect", "alice", "", "ok")] + [(action, "alice", "a\u2028\u00e4 result=x", "ok") for action in ("create", "write", "permissions")])
        done = [("connect", ""), ("create", "d"), ("create", r"d\a"), ("write", r"d\a"), ("rename", r"d\ad\b"), ("delete", r"d\b")]
        refused = [("connect", "bob", "", "ok"), ("open", "bob", "d", "ACCESS_DENIED"), ("connect", "anonymous", "", "ACCESS_DENIED")]
        equal(lines(2), [(action, "alice", path, "ok") for action, path in done] + refused)


def check_sessions_metrics_and_closing_an_open() -> None:
    with administered() as cluster:
        cluster.add_share("safe", "encrypt=true")
        file = cluster.connect(2, "share").open("a", CREATE, shared=0)
        file.write(b"12345")
        cluster.connect(3, "safe").put("b", b"x")
        seen = [(one["user"], one["node"], one["shares"], one["dialect"], bool(one["cipher"])) for one in cluster.json("session", "list")["sessions"]]
        equal(sorted(seen), [("alice", "n2", ["share"], "3.1.1", False), ("alice", "n3", ["safe"], "3.1.1", True)])
        has(cluster.do("session", "list"), "10.0.0.100:", "AES-128-GCM")
        cluster.smbclient("share", "get missing /dev/null", node=2)
        metrics = cluster.page(2, "/metrics")
        has(metrics, 'share_written_bytes_total{share="share"} 5', 'share_errors_total{share="share",cause="other"} 1', 'share_request_seconds_bucket{')
        until("the page shows the clients", lambda: re.search(r"<h1>nas</h1>.*Shares.*safe.*Traffic.*Clients.*have \d+ sessions.*Nodes", cluster.page(1, "/"), re.DOTALL))
        assert "alice" not in cluster.page(1, "/") + metrics

        (opened,) = re.findall(r'"open": "(o\d+)"', cluster.do("file", "who", cluster.share / "a", "-o", "json"))
        has(cluster.do("file", "close", opened, "--yes"), r"share\a is closed")
        equal((status(file.read), cluster.connect(3, "share").get("a")), (FILE_CLOSED, b"12345"))
        cluster.refused("no node", "file", "close", opened, "--yes")


def check_a_share_that_all_nodes_lack_stops_no_other() -> None:
    with administered() as cluster:
        lost = cluster.add_share("archive")
        lost.rename(lost.with_name("elsewhere"))
        until("no node serves the share", lambda: not any(cluster.page(node, "/readyz/shares") for node in NODES))
        until("all nodes take clients", lambda: all(cluster.page(node, "/readyz/shares?need=most") for node in NODES))


def check_an_open_that_waits_for_its_client_can_be_closed() -> None:
    with administered() as cluster:
        owner = PersistentWriter(cluster.share, "10.0.0.2")
        owner.open().connection.transport.close()
        until("the client is gone", lambda: not cluster.json("session", "list")["sessions"])
        other = cluster.connect(3, "share")
        assert status(other.get, owner.path.name) != OK
        (opened,) = re.findall(r'"open": "(o\d+)"', cluster.do("file", "who", owner.path, "-o", "json"))
        has(cluster.do("file", "close", opened, "--yes", on=3), owner.path.name)
        equal((status(other.get, owner.path.name), status(owner.open)), (OK, NOT_FOUND))


def check_a_gap_in_the_audit_log_is_recorded() -> None:
    with administered() as cluster:
        cluster.add_share("seen", "audit=true", "read_only=true")
        os.mkfifo(pipe := cluster.own / "pipe")
        cluster.stop(1)
        cluster.start(1, "sh", "-c", f'exec "$@" 2> {pipe}', "sh")
        with pipe.open() as log:
            until("the node serves", lambda: cluster.page(1, "/readyz/shares"))
            # Nobody reads the log, and each refusal takes 4 KiB of it.
            client, long, requests = cluster.connect(1, "seen"), "\\".join(["x" * 250] * 16), 2400
            for _ in range(requests):
                equal(status(client.put, long, b""), ACCESS_DENIED)
            cluster.do("group", "add", "staff")
            seen, lost, others = 0, 0, ""
            while seen + lost < requests:
                line = log.readline()
                seen += 'action="open"' in line
                lost += sum(map(int, re.findall(r'action="gap" dropped=(\d+)', line)))
                others += "" if "share_audit" in line else line
            equal((seen + lost, lost > 0), (requests, True))
            has(others, "add group 'staff'")
            has(cluster.page(1, "/metrics"), f"tenure_audit_lines_dropped_total {lost}")
