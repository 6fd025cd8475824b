"""A machine can be retired, a certificate revoked, and the authority replaced (docs/tls.md)."""

import shutil
from pathlib import Path

from harness.cluster import Cluster, put
from harness.host import PATIENCE, equal, logged, start, until
from harness.raw_smb import MAY_WRITE, Smb


def copy_of(cluster: Cluster, machine: int, part: str = "operator") -> Path:
    return Path(shutil.copytree(cluster.state(machine) / "tls" / part, cluster.own / f"copy-{machine}-{part}"))


def is_revoked(cluster: Cluster, certificate: Path, through: int = 1) -> bool:
    ended = cluster.tenure("session", "list", on=through, certificate=certificate)
    return ended.returncode != 0 and "revoked" in ended.stderr


def authorities(cluster: Cluster) -> list[str]:
    return [one["state"] for one in cluster.json("cert", "list")["certificates"] if one["holder"] == "authority"]


def check_a_removed_machine_loses_its_certificates_and_connections() -> None:
    with Cluster() as cluster:
        cluster.form(2)
        operator, node, log = copy_of(cluster, 2), copy_of(cluster, 2, ""), cluster.own / "watch.log"
        watch = start(log, cluster.program, "watch", "--tls", operator, "-e", "127.0.0.1:7101")
        cluster.callback(watch.kill)
        until("the watch shows changes", lambda: cluster.do("group", "add", f"g{len(cluster.json('group', 'list')['groups'])}") and "add group" in log.read_text())
        cluster.fails("is a member", "cert", "revoke", "n2", "--yes")
        assert "certificates are revoked" in cluster.do("member", "remove", "n2")
        cluster.do("group", "add", "later")
        equal(cluster.running.pop(2).wait(PATIENCE), 2)
        logged(log.read_text, "revoked")
        assert "later" not in log.read_text()
        cluster.kill(1)
        cluster.settle(1)
        equal((is_revoked(cluster, operator), is_revoked(cluster, node)), (True, True))


def check_a_token_ends_with_the_key_that_has_made_it() -> None:
    with Cluster() as cluster:
        cluster.form(2)
        of_removed, of_other = cluster.tenure("token", on=1, certificate=copy_of(cluster, 2)).stdout.strip(), cluster.do("token").strip()
        cluster.do("member", "remove", "n2")
        equal(cluster.running.pop(2).wait(PATIENCE), 2)
        cluster.fails("a removed machine has made the token", "join", of_removed, *cluster.place(3), on=3)
        cluster.set_up(3, "join", of_other)


def check_a_node_replaces_a_revoked_key_of_its_operator() -> None:
    with Cluster() as cluster:
        cluster.form(2)
        lost = copy_of(cluster, 2)
        cluster.do("cert", "revoke", lost, "--yes")
        equal([is_revoked(cluster, lost, machine) for machine in (1, 2)], [True, True])
        until("root on that machine has a new key", lambda: cluster.tenure("session", "list", on=2).returncode == 0)
        cluster.fails("is no certificate", "cert", "revoke", "missing", "--yes")


def check_a_second_authority_makes_no_admin() -> None:
    with Cluster() as cluster:
        cluster.form()
        second, trusted = cluster.own / "second", cluster.state(1) / "tls/ca.crt"
        cluster.do("cert", "init", "--cluster", "nas", "--out", second)
        trusted.write_text(trusted.read_text() + (second / "ca.crt").read_text())
        viewer, admin = cluster.own / "viewer", cluster.own / "admin"
        for holder in (viewer, admin):
            cluster.do("cert", "issue", "--authority", second, "--out", holder, holder.name)
            shutil.copy(trusted, holder)
        until("the node trusts the viewer", lambda: cluster.tenure("status", on=1, certificate=viewer).returncode == 0)
        assert cluster.tenure("export", "--secrets", on=1, certificate=admin).returncode != 0
        cluster.do("cert", "rotate", "--prepare")
        shutil.copy(trusted, viewer)
        cluster.do("cert", "rotate", "--yes")
        cluster.tenure("status", on=1, certificate=viewer).check_returncode()
        cluster.do("cert", "revoke", viewer / "tls.crt", "--yes")
        assert is_revoked(cluster, viewer)


def check_an_operator_changes_to_an_own_authority() -> None:
    with Cluster() as cluster:
        cluster.form()
        own, tls = cluster.own / "own", cluster.state(1) / "tls"
        cluster.do("cert", "init", "--cluster", "nas", "--out", own)
        for holder, role in ((tls, "node/n1"), (tls / "operator", "admin")):
            cluster.do("cert", "issue", "--authority", own, "--out", made := own / holder.name, "--days", "90", role)
            (holder / "ca.crt").write_text((own / "ca.crt").read_text() + (holder / "ca.crt").read_text())
            for name in ("tls.key", "tls.crt"):
                shutil.copy(made / name, holder)
        cluster.kill(1)
        cluster.settle(1)
        # The node reports its certificates after it has renewed what it thinks due.
        until("the node has reported the new key", lambda: cluster.do("cert", "list").count("admin") == 2)
        equal([(holder / "tls.crt").read_text() == (own / holder.name / "tls.crt").read_text() for holder in (tls, tls / "operator")], [True, True])


def check_a_rotation_survives_a_kill_at_each_step() -> None:
    with Cluster() as cluster:
        cluster.form(3)
        put(cluster.open_share("data", "permissions=windows") / "f")
        client, old = Smb("bob", "data"), copy_of(cluster, 1)
        file = client.open("f", MAY_WRITE)
        cluster.kill(2)
        cluster.fails("waits for n2", "cert", "rotate", "--prepare", "--wait", "3s")
        client.write(file, b"one")
        cluster.settle(2)
        cluster.do("cert", "rotate", "--prepare")
        cluster.do("leader", "transfer", "--to", "n3")
        cluster.kill(3)
        cluster.fails("the rotation goes on", "cert", "rotate", "--yes", "--wait", "3s")
        until("the cluster signs with the new authority", lambda: cluster.ask("cert", "list").count("previous") == 1)
        client.write(file, b"two")
        cluster.start(3)
        until("the old authority is revoked", lambda: '"revoked"' in cluster.ask("cert", "list", "-o", "json"))
        cluster.kill(2)
        cluster.settle(2)
        client.write(file, b"end")
        equal((authorities(cluster), Smb("bob", "data", cluster.host(2)).get("f")), (["valid", "revoked"], b"end"))
        assert cluster.tenure("status", on=1, certificate=old).returncode != 0
        cluster.set_up(4, "join", cluster.do("token", on=3).strip())
