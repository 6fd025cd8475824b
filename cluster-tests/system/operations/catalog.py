"""Changes of the catalog while clients are connected and nodes fail."""

import contextlib
import itertools
import json
import threading
from pathlib import Path

from harness.client import CREATE, OK, connect, logon, status
from harness.cluster import NO_LOGON, NO_SHARE, SECRET, WORKS
from harness.host import PATIENCE, equal, folder, has, output, run, start, until
from harness.kinds import administered
from harness.machines import NODES, POOL, V4, holders, on
from harness.writer import Writer
from smbprotocol.exceptions import SMBException

DENIED, SHARE_DELETED, SESSION_DELETED, DELETE_ON_CLOSE = 0xC0000022, 0xC00000C9, 0xC0000203, 0x1000


def check_a_change_reaches_open_handles_and_no_other_client() -> None:
    with administered() as cluster:
        session = logon(cluster.host(2))
        steady = connect(session, "share").open("steady", CREATE)
        top = cluster.add_share("new", "continuously_available=true", on=3)
        for node in NODES:
            has(cluster.smbclient("NEW", node=node), WORKS)
        client = connect(session, "new")
        file, doomed = client.open("a", CREATE), client.open("doomed", CREATE, DELETE_ON_CLOSE)
        cluster.do("share", "set", "new", "read_only=yes")
        equal((status(file.write, b"x"), status(file.rename, "b"), status(file.read)), (DENIED, DENIED, OK))
        cluster.do("share", "set", "new", "read_only=")
        file.write(b"x")
        cluster.do("share", "remove", "new")
        equal((status(file.read), status(doomed.read)), (SHARE_DELETED, SHARE_DELETED))
        has(cluster.smbclient("new", node=3), NO_SHARE)
        equal(sorted(path.name for path in top.iterdir()), [".tenure", "a", "doomed"])
        # The folder can be a share again at once, under its old id. Nothing of it is open any more.
        has(cluster.do("share", "add", "new", "--path", top), "id: 1001")
        cluster.connect(3, "new").open("a", shared=0)

        (other := cluster.root / "other").mkdir()
        (warning,) = [line for line in cluster.do("share", "set", "new", f"path={other}").splitlines() if "warning" in line]
        has(warning, f"the files in '{other}'")
        has(cluster.smbclient("new", "mkdir d; ls"), WORKS)
        assert (other / "d").exists()

        cluster.do("user", "add", "bob")
        of_bob = cluster.connect(3, "new", "bob").open("b", CREATE)
        cluster.do("user", "remove", "BOB")
        equal(status(of_bob.read), SESSION_DELETED)
        has(cluster.smbclient("new", node=2, user="bob%secret"), NO_LOGON)
        steady.write(b"still here")


def check_wrong_changes_are_refused() -> None:
    with administered() as cluster:
        top = cluster.add_share("one")
        (cluster.root / "etc").symlink_to("/etc")
        (cluster.root / "twin").symlink_to(top)
        for why, path in (
            ("share_roots", "/etc"),
            ("share_roots", cluster.root / "etc"),
            ("without ..", cluster.root / ".." / "x"),
            ("data folder", cluster.own / "data1" / "log"),
            ("on n2", cluster.own / "data2"),
            ("certificates", cluster.own / "node"),
            ("does not exist", cluster.root / "missing"),
            ("overlap", cluster.root),
            ("overlap", cluster.root / "twin"),
        ):
            cluster.refused(why, "share", "add", "x", "--path", path)
        cluster.refused("did you mean read_only", "share", "set", "one", "readonly=true")
        cluster.refused("has a user or group 'staf'", "share", "set", "one", "allow=staf")
        cluster.refused("import files", "share", "set", "share", "comment=x")
        cluster.refused("import files", "user", "add", "Alice")
        # A folder that becomes a way out later is not served either.
        top.rename(cluster.root / "moved")
        top.symlink_to(outside := folder("outside"))
        until("the nodes refuse it", lambda: all("share_roots" in cluster.log(node) for node in NODES))
        equal(list(outside.iterdir()), [])


def check_the_files_move_into_the_catalog() -> None:
    with administered(POOL) as cluster:
        users = cluster.own / "users"
        users.write_text(f"{users.read_text()}bob:{SECRET}:S-1-5-21-1-2-3-1001:S-1-5-32-544\n")
        before = run(cluster.program, "user", "list", "--config", cluster.config(1), "-o", "json")
        cluster.refused("the path of share 'share' differs between n1 and n2", "import", "files")
        for node in NODES:
            cluster.edit(node, f'path = "{cluster.own}/share{node}"', f'path = "{cluster.share}"')
            with cluster.fault("stop", node):
                pass
        with Writer(cluster.share, V4) as writer:
            has(cluster.do("import", "files", on=2), "added share 'share'\n    id: 1\n", "added user 'bob'", f"added address '{V4}/24'", "to share_roots")
            writer.goes_on()
            equal(len(writer.connected), 1)
        after = json.loads(cluster.do("user", "list", "--config", cluster.config(1), "-o", "json"))["users"]
        equal(after, [user | {"uid": None, "gid": None, "disabled": False} for user in json.loads(before)["users"]])
        has(cluster.ask("doctor"), "[[share]] in the configuration is ignored for 'share'", f"smb.users ({users}) is ignored")
        with cluster.fault("kill", 3):
            cluster.do("user", "remove", "bob", "--config", cluster.config(1))
        has(users.read_text(), "bob")
        has(cluster.smbclient("share", node=3, user="bob%secret"), NO_LOGON)
        has(cluster.smbclient("share", node=3), WORKS)


def check_a_node_that_was_away_or_is_cut_off() -> None:
    with administered() as cluster:
        cluster.do("user", "add", "bob")
        with cluster.fault("kill", 3):
            cluster.add_share("new")
            cluster.do("user", "remove", "bob")
            has(cluster.smbclient("new", node=2), WORKS)
        has(cluster.smbclient("new", node=3), WORKS)
        has(cluster.smbclient("new", node=3, user="bob%secret"), NO_LOGON)

        file = cluster.connect(3, "new").open("a", CREATE)
        cluster.tenure("leader", "transfer", "--to", "n1")
        for other in (1, 2):
            run(*on(3), "ip", "route", "add", "blackhole", f"10.0.0.{other}")
        cluster.do("share", "set", "new", "read_only=true")
        with contextlib.suppress(OSError, SMBException):
            file.write(b"late")
        equal((cluster.root / "new/a").read_bytes(), b"")


def check_addresses_come_and_go() -> None:
    with administered() as cluster:
        cluster.do("address", "add", f"{V4}/24")
        until("a node has it", lambda: holders(V4))
        with Writer(cluster.share, V4) as writer:
            cluster.do("address", "add", "10.0.0.51/24", "on", "eth0")
            until("a node has the second one", lambda: holders("10.0.0.51"))
            cluster.do("address", "remove", "10.0.0.51")
            equal(holders("10.0.0.51"), [])
            writer.goes_on()
            equal(len(writer.connected), 1)
            cluster.settle()
            with cluster.fault("kill", holders(V4)[0]):
                writer.goes_on()
        cluster.refused("machine's own address", "address", "add", "10.0.0.2/24")


def check_the_catalog_survives_kills_and_a_restore() -> None:
    with administered() as cluster:
        added, stop = [], threading.Event()

        def add_groups() -> None:
            for number in itertools.takewhile(lambda _: not stop.is_set(), itertools.count()):
                added.append(cluster.tenure("group", "add", f"g{number}", "--timeout", "30s"))

        adding = threading.Thread(target=add_groups, daemon=True)
        adding.start()
        for _ in range(3):
            count = len(added)
            with cluster.fault("kill", cluster.leader()):
                until("changes go on", lambda: len(added) > count + 3)  # noqa: B023
        stop.set()
        adding.join(PATIENCE)
        equal([ended.stderr for ended in added if ended.returncode], [])
        equal(len(cluster.json("group", "list")["groups"]), len(added))

        cluster.do("user", "add", "bob", "groups=g0")
        top = cluster.add_share("kept", "allow=g0")
        exported = cluster.do("export", "--secrets")
        cluster.do("snapshot", "save", saved := cluster.own / "saved")
        equal(saved.stat().st_mode & 0o777, 0o600)
        cluster.kill_all()
        restored = cluster.own / "restored.toml"
        restored.write_text(
            f'cluster = "again"\nnode = "n1"\nlisten = "127.0.0.1:7101"\ndata = "{cluster.own}/again"\nshare_roots = ["{top}"]\n'
            'members = { n1 = "127.0.0.1:7101" }\n[smb]\nlisten = "10.0.0.100:445"\n'
        )
        run(cluster.program, "snapshot", "restore", saved, "--config", restored)
        node = start(cluster.own / "restored.log", cluster.program, "serve", "--config", restored)
        cluster.callback(node.kill)
        equal(run(cluster.program, "export", "--secrets", "--timeout", "30s"), exported)
        until("the restored cluster serves", lambda: WORKS in output("smbclient", "//10.0.0.100/kept", "--use-kerberos=off", "-U", "bob%secret", "-c", "ls"))


def check_secrets_stay_secret() -> None:
    with administered(more='[log]\nfilter = "debug,raft=trace,rpc=trace,tenure=trace,smb=trace"') as cluster:
        cluster.do("user", "add", "bob")
        cluster.refused("32 hexadecimal digits", "apply", "-", text=f'[[user]]\nname = "eve"\npassword_hash = "{SECRET}0"')
        cluster.refused("no TOML", "apply", "-", text=f'[[user]]\nname = "eve"\npassword_hash = "{SECRET}')
        has(cluster.do("export", "--secrets"), SECRET)
        cluster.do("bundle", bundle := cluster.own / "bundle.json")
        shown = [cluster.do(*command.split()) for command in ("export", "user list -o json", "user show bob -o json", "watch --past")]
        for text in (*shown, bundle.read_text(), cluster.page(1, "/"), cluster.page(1, "/metrics"), cluster.logs()):
            assert text and SECRET not in text, text[:200]
        run(cluster.program, "cert", "issue", "--authority", cluster.own / "ca", "--out", cluster.own / "admin", "viewer")
        cluster.refused("only the role admin", "export", "--secrets")
        cluster.refused("may not call ChangeWithPlan", "group", "add", "staff")


def check_a_cluster_in_plain_text_takes_no_secrets() -> None:
    with administered() as cluster:
        config = Path(cluster.own, "plain.toml")
        config.write_text(
            f'cluster = "plain"\nnode = "n1"\nlisten = "0.0.0.0:7101"\nplaintext = true\ndata = "{cluster.own}/plain"\nmembers = {{ n1 = "10.0.0.100:7101" }}\n'
        )
        cluster.callback(start(cluster.own / "plain.log", cluster.program, "serve", "--config", config).kill)
        run(cluster.program, "group", "add", "staff", "--timeout", "30s")
        for endpoint, why in (("127.0.0.1", "the cluster talks plain text"), ("10.0.0.100", "would go to 10.0.0.100:7101 in plain text")):
            has(run("sh", "-c", f"! echo secret | {cluster.program} user add bob -e {endpoint}:7101 2>&1"), why)
