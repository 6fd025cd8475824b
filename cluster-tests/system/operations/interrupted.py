"""An administrator's commands, when a node dies just before or in the middle of them."""

import os
from concurrent.futures import ThreadPoolExecutor
from functools import partial

from harness.cluster import Cluster, put
from harness.host import each, equal, folder, has, until
from harness.persistent import PersistentWriter
from smbprotocol.session import Session


def check_commands_while_a_node_dies() -> None:
    def open_files() -> list[tuple[str, str | None]]:
        return sorted((one["user"], one["node"]) for one in cluster.json("file", "list")["opens"])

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
            logon = partial(Session, username=user, password="secret", require_encryption=False, auth_protocol="ntlm")
            PersistentWriter(top, cluster.host(3), logon=logon).open()
        cluster.kill(3)
        cluster.do("user", "disable", "alice")
        equal(open_files(), [("bob", None), ("carol", None)])
        cluster.do("user", "remove", "carol")
        equal(open_files(), [("bob", None)])
        cluster.fails("1 disconnected open", "session", "end", "--user", "bob", "--address", "127.0.0.1", "--yes")
        has(cluster.do("session", "end", "--user", "bob", "--yes"), "Ended 1 NFS or durable open")

    marks = folder("marks")
    # The removal waits for the file `go`, so that the test can kill its node in the middle.
    remove = f"echo $0 >>{marks}/runs; until [ -e {marks}/go ]; do sleep 0.1; done"
    commands = f'[snapshots]\ncreate = ["/bin/mkdir", "{{path}}/../snapshots/{{name}}"]\nremove = ["/bin/sh", "-c", "{remove}", "{{name}}"]'
    with Cluster(commands) as cluster:
        cluster.form(3)
        snapshots = put(cluster.root / "snapshots", None)
        top = cluster.open_share("share", "continuously_available=true", f"snapshots={snapshots}")
        cluster.open_share("other", f"snapshots={snapshots}")
        each(a_share_deletes_only_its_own_snapshots, a_deletion_runs_once_and_is_audited, barred_users_lose_their_disconnected_handles)
