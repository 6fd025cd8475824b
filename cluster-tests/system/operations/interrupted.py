"""An administrator's commands, when a node dies just before or in the middle of them."""

import os
import re
import signal
from concurrent.futures import ThreadPoolExecutor
from functools import partial

from harness.cluster import Cluster, put
from harness.host import each, equal, folder, has, suspend, until
from harness.persistent import PersistentWriter
from smbprotocol.session import Session


def check_commands_while_a_node_dies() -> None:
    def open_files() -> list[tuple[str, str | None]]:
        return sorted((one["user"], one["node"]) for one in cluster.json("file", "list")["opens"])

    def open_as(user: str, node: int) -> None:
        logon = partial(Session, username=user, password="secret", require_encryption=False, auth_protocol="ntlm")
        PersistentWriter(top, cluster.host(node), logon=logon).open(kept_seconds=300)

    def a_share_deletes_only_its_own_snapshots() -> None:
        taken = cluster.json("share", "snapshot", "share")["name"]
        cluster.fails("it belongs to share 'share'", "share", "delete-snapshot", "other", taken, "--yes")
        equal(os.listdir(snapshots), [taken])

    def a_deletion_runs_once_and_is_audited() -> None:
        [taken] = os.listdir(snapshots)
        with ThreadPoolExecutor(1) as pool:
            # With a certificate, the command gets the endpoints of all nodes.
            deleting = pool.submit(cluster.tenure, "share", "delete-snapshot", "share", taken, "--yes", certificate=cluster.state(1) / "tls/operator")
            until("the storage's command runs", (marks / "runs").exists)
            line = f"has started a command what=\"delete the snapshot '{taken}' of share 'share'"
            asked = until("the audit log has the start", lambda: next((node for node in cluster.nodes if line in cluster.log(node)), None))
            cluster.kill(asked)
            (marks / "go").touch()
            equal(deleting.result().returncode, 3)
            has(deleting.result().stderr, "may or may not be deleted")
        equal((marks / "runs").read_text().split(), [taken])
        cluster.settle()

    def barred_users_lose_their_disconnected_handles() -> None:
        cluster.do("user", "add", "carol")
        for user in ("alice", "bob", "carol"):
            open_as(user, 3)
        cluster.kill(3)
        cluster.do("user", "disable", "alice")
        equal(open_files(), [("bob", None), ("carol", None)])
        cluster.do("user", "remove", "carol")
        equal(open_files(), [("bob", None)])
        cluster.fails("1 disconnected open", "session", "end", "--user", "bob", "--address", "127.0.0.1", "--yes")
        has(cluster.do("session", "end", "--user", "bob", "--yes"), "Ended 1 NFS or durable open")

    def handles_close_although_the_asked_node_dies(verb: str, user: str) -> None:
        cluster.settle()
        for name in (f"{user}-colleague", user):
            cluster.do("user", "add", name)
            open_as(name, 3)
        cluster.kill(3)
        cluster.settle()
        until("the handles are disconnected", lambda: (user, None) in open_files())
        leader = cluster.leader()
        asked, paused = (node for node in cluster.nodes if node != leader)
        users = cluster.do("user", "list", on=leader)
        # The asked node waits for the paused one before it closes any handle for the command.
        suspend(cluster.running[paused].pid)
        with ThreadPoolExecutor(1) as pool:
            command = pool.submit(cluster.tenure, "user", verb, user, "--timeout", "2s", on=asked)
            until("the change is made", lambda: cluster.ask("user", "list", on=leader) not in ("", users))
            cluster.kill(asked)
            cluster.running[paused].send_signal(signal.SIGCONT)
            # On a busy machine the command can finish before the kill.
            if "Every serving node follows" not in command.result().stdout:
                assert re.search("may still be carried out|has not confirmed", command.result().stderr), command.result()
        cluster.settle()
        until("the handle is closed", lambda: (user, None) not in open_files())
        assert (f"{user}-colleague", None) in open_files()

    marks = folder("marks")
    # The removal waits for the file `go`, so that the test can kill its node in the middle.
    remove = f"echo $0 >>{marks}/runs; until [ -e {marks}/go ]; do sleep 0.1; done"
    commands = f'[snapshots]\ncreate = ["/bin/mkdir", "{{path}}/../snapshots/{{name}}"]\nremove = ["/bin/sh", "-c", "{remove}", "{{name}}"]'
    with Cluster(commands) as cluster:
        cluster.form(3)
        snapshots = put(cluster.root / "snapshots", None)
        top = cluster.open_share("share", "continuously_available=true", f"snapshots={snapshots}")
        cluster.open_share("other", f"snapshots={snapshots}")
        each(
            a_share_deletes_only_its_own_snapshots,
            a_deletion_runs_once_and_is_audited,
            barred_users_lose_their_disconnected_handles,
            partial(handles_close_although_the_asked_node_dies, "disable", "dave"),
            partial(handles_close_although_the_asked_node_dies, "remove", "erin"),
        )
