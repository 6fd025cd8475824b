"""The move from a Samba member: its account, the numbers of a real winbind, and the groups of the ticket."""

import contextlib
import functools
import os
import re
import struct
from collections.abc import Iterator
from pathlib import Path

from harness.client import ALL, File
from harness.cluster import DENIED, WORKS, Cluster, put
from harness.domain_controller import DATABASE, NAS, PASSWORD, directory, sid, tool
from harness.host import PATIENCE, equal, folder, has, output, run, start, until
from smbprotocol.open import (
    SMB2QueryInfoRequest,
    SMB2QueryInfoResponse,
    SMB2SetInfoRequest,
)

from domain.member import (
    ADMINISTRATOR,
    by_address,
    by_ticket,
    cluster_beside,
    connected,
    domain,
    joined,
    new_ticket,
)

USERS = 1000
DEFAULT = "idmap config * : range = 3000-7999\n"
SCHEMES = {
    "rid": f"{DEFAULT}idmap config EXAMPLE : backend = rid\nidmap config EXAMPLE : range = 100000-999999\nidmap config EXAMPLE : base_rid = 500",
    # With slots this small, the users' RIDs lie in two of them.
    "autorid": "idmap config * : backend = autorid\nidmap config * : range = 1000000-1999999\nidmap config * : rangesize = 2000",
    "ad": f"{DEFAULT}idmap config EXAMPLE : backend = ad\nidmap config EXAMPLE : range = 20000-29999",
    "tdb": DEFAULT,
}


def change_directory(ldif: str) -> None:
    has(output("ldbmodify", "-H", DATABASE, typed=ldif, seconds=10 * PATIENCE), "successfully")


def number(account: str, name: str, value: int) -> str:
    return f"dn: CN={account},CN=Users,DC=example,DC=test\nchangetype: modify\nreplace: {name}\n{name}: {value}\n\n"


@functools.cache
def users() -> list[str]:
    """Makes the users, each with a uidNumber, and returns their SIDs."""
    domain()
    made = (f"dn: CN=u{n},CN=Users,DC=example,DC=test\nchangetype: add\nobjectClass: user\nsAMAccountName: u{n}\nuidNumber: {21000 + n * 7 % USERS}\n\n" for n in range(USERS))
    numbers = [("alice", "uidNumber"), ("Administrator", "uidNumber"), ("Domain Users", "gidNumber"), ("engineers", "gidNumber")]
    change_directory("".join(made) + "".join(number(account, name, 20000 + n) for n, (account, name) in enumerate(numbers)))
    return re.findall(r"objectSid: (\S+)", directory("(&(cn=u*)(uidNumber=*))", "objectSid"))


@contextlib.contextmanager
def member(settings: str) -> Iterator[Path]:
    """This machine joins as NAS, and runs winbind. The lines of `settings` end its configuration."""
    own = folder("member")
    places = "".join(f"{name} = {folder('samba')}\n" for name in ("private dir", "state directory", "cache directory", "lock directory", "pid directory", "ncalrpc dir"))
    (config := own / "smb.conf").write_text(f"[global]\nsecurity = ads\nrealm = EXAMPLE.TEST\nworkgroup = EXAMPLE\nnetbios name = NAS\n{places}{settings}\n")
    run("net", "-s", config, "ads", "join", "-U", f"Administrator%{PASSWORD}", "--no-dns-updates")
    with start(own / "log", "winbindd", "--foreground", "--no-process-group", "-s", config) as winbind:
        try:
            until("winbind reaches the controller", lambda: "succeeded" in output("wbinfo", "--ping-dc"))
            yield config
        finally:
            winbind.terminate()


def of_winbind(sids: list[str]) -> list[int]:
    parts = (run("wbinfo", f"--sids-to-unix-ids={','.join(sids[at : at + 100])}") for at in range(0, len(sids), 100))
    return [int(line.split()[-1]) for part in parts for line in part.splitlines()]


def owner(file: File, new: str = "") -> str:
    """Reads the owner's SID, after it has set a new one."""
    tree, connection = file.open.tree_connect, file.open.connection

    def ask(request: SMB2QueryInfoRequest | SMB2SetInfoRequest, **fields: object) -> bytes:
        for name, value in (fields | {"info_type": 3, "file_id": file.open.file_id, "additional_information": 1}).items():
            request[name] = value
        return bytes(connection.receive(connection.send(request, tree.session.session_id, tree.tree_connect_id), timeout=PATIENCE)["data"].get_value())

    if new:
        ask(SMB2SetInfoRequest(), buffer=struct.pack("<BxHI12x", 1, 0x8000, 20) + bytes.fromhex("0105000000000005") + struct.pack("<5I", *map(int, new.split("-")[3:])))
    (response := SMB2QueryInfoResponse()).unpack(ask(SMB2QueryInfoRequest(), output_buffer_length=4096))
    descriptor = response["buffer"].get_value()
    at = struct.unpack_from("<I", descriptor, 4)[0]
    return "-".join(map(str, ("S-1", descriptor[at + 7], *struct.unpack_from(f"<{descriptor[at + 1]}I", descriptor, at + 8))))


def ids_of(cluster: Cluster, key: str, accounts: list[str], node: int) -> list[object]:
    return [account[key] for account in cluster.json("idmap", "lookup", *accounts, on=node)["accounts"]]


def same_ids(scheme: str) -> None:
    sids, others = users(), [sid("alice"), sid("Domain Users"), sid("engineers"), sid("Administrator")]
    equal(len(sids), USERS)
    # The import leaves out a share below a folder that not everybody may pass.
    Path(os.environ["TMPDIR"]).chmod(0o755)
    with cluster_beside(2) as cluster:
        plans = put(cluster.root / "plans", None)
        with member(f"{SCHEMES[scheme]}\n[plans]\npath = {plans}\nread only = no\nvalid users = @EXAMPLE\\engineers EXAMPLE\\Administrator\nadmin users = EXAMPLE\\Administrator") as config:
            uids, (alice, everybody, engineers, _) = of_winbind(sids), of_winbind(others)
            tickets, before = new_ticket(), cluster.do("export")
            has(cluster.do("import", "samba", config, "--dry-run"), "to be taken over")
            equal(cluster.do("export"), before)
            said = cluster.do("import", "samba", config)
            has(said, "taken over: the computer account NAS$@EXAMPLE.TEST", "machine password timeout = 0")
            assert "idmap config" not in said and "left out" not in said, said
        equal(ids_of(cluster, "uid", sids, 2), uids)
        equal(ids_of(cluster, "sid", [f"uid:{uid}" for uid in uids], 1), sids)
        # winbind has stopped.
        os.chown(put(plans / "secret", "salaries", 0o040), 0, engineers)
        has(by_address(command=f"put {config} new; get secret -", node=2, share="plans"), "salaries")
        equal(((plans / "new").stat().st_uid, (plans / "new").stat().st_gid), (alice, everybody))
        with connected(r"EXAMPLE\Administrator", 2, "plans").open("new", access=ALL) as file:
            for one, uid in list(zip(sids, uids, strict=True))[:: USERS // 20]:
                equal((owner(file, one), (plans / "new").stat().st_uid), (one, uid))
        cluster.do("domain", "change-password")
        has(by_ticket(tickets), WORKS)
        # Samba's password is outdated now, and must not replace the cluster's.
        cluster.do("import", "samba", config)
        has(by_ticket(new_ticket()), WORKS)


def check_rid_has_the_ids_of_winbind() -> None:
    same_ids("rid")


def check_autorid_has_the_ids_of_winbind() -> None:
    same_ids("autorid")


def check_ad_has_the_ids_of_winbind() -> None:
    same_ids("ad")


def check_a_table_has_the_ids_of_winbind() -> None:
    same_ids("tdb")


def check_the_leader_gives_new_users_their_ids() -> None:
    def new_file(name: str) -> int:
        has(by_address(rf"EXAMPLE\bob%{PASSWORD}", f"mkdir {name}; ls", node=2), WORKS)
        return (cluster.root / "projects" / name).stat().st_uid

    users()
    with joined(2) as cluster:
        cluster.do("group", "add", "staff", "gid=70000")
        cluster.fails("which group 'staff' has", "idmap", "set", "schemes=rid 69000-79999")
        cluster.fails("overlap", "idmap", "set", "schemes+=ad 10000-2000000")
        cluster.do("idmap", "set", "schemes=example ad 20000-29999")
        change_directory(number("bob", "uidNumber", 25000))
        equal(new_file("by-ad"), 25000)
        # Only the first block of RIDs has a slot, and the later user's RID is in the second.
        cluster.do("idmap", "set", "schemes=autorid 1000000-1999999 size=2000")
        (older := folder("export") / "catalog.toml").write_text(cluster.do("export"))
        tool(f"user create late {PASSWORD}")
        has(by_address(rf"EXAMPLE\late%{PASSWORD}", "mkdir late; ls", node=2), WORKS)
        uid = 1_000_000 + 2 * 2000 + int(sid("late").rpartition("-")[2]) % 2000
        cluster.do("apply", older)
        equal([(cluster.root / "projects/late").stat().st_uid, *ids_of(cluster, "uid", [r"EXAMPLE\late"], 1)], [uid, uid])
        (table := folder("table") / "ids.csv").write_text(f"\ufeffUSER HWM 4001\r\n\r\n{sid('bob').lower()};4000\r\n")
        cluster.do("idmap", "set", "--table", table)
        table.write_text("\n# The export has failed.\n")
        for command in (("idmap", "set", "--table"), ("domain", "set", "--sid-map")):
            cluster.fails("has no entry", *command, table)
        equal(new_file("by-table"), 4000)


def check_a_cluster_that_asks_its_host_takes_the_groups_from_the_ticket() -> None:
    def readers() -> list[str]:
        said = {user: by_ticket(new_ticket(user), "get secret -") for user in ("alice", "bob")}
        assert all("salaries" in text or DENIED in text for text in said.values()), said
        return [user for user, text in said.items() if "salaries" in text]

    def follows_the_directory(uid: int, gid: int) -> None:
        os.chown(put(cluster.root / "projects/secret", "salaries", 0o040), uid, gid)
        for leaves, joins in (("alice", "bob"), ("bob", "alice")):
            tool(f"group removemembers engineers {leaves}")
            tool(f"group addmembers engineers {joins}")
            equal(readers(), [joins])
        tickets = f"FILE:{new_ticket()}"
        shown = output("env", f"KRB5CCNAME={tickets}", "smbcacls", f"//{NAS}/projects", "secret", "-N", "--use-kerberos=required", f"--use-krb5-ccache={tickets}", "--numeric")
        has(shown, f"OWNER:{sid('Administrator')}", f"GROUP:{sid('engineers')}")

    with cluster_beside() as cluster, contextlib.ExitStack() as mounts:
        with member(f"{SCHEMES['rid']}\nwinbind separator = +"):
            for principal in ("NAS$", f"cifs/{NAS}"):
                tool(f"domain exportkeytab {cluster.own}/keytab --principal={principal}")
            cluster.do("domain", "set", "--keytab", cluster.own / "keytab", "winbind=true")
            follows_the_directory(*of_winbind([sid("Administrator"), sid("engineers")]))
            run("wbinfo", "--change-secret")
            until("the status says so", lambda: "the domain does not accept the computer account" in cluster.do("status"))
        # Files stand for sssd. They go on listing alice as the group's member.
        accounts = "".join(f"EXAMPLE\\{name}:x:{uid}:6000::/:\n" for uid, name in enumerate(("Administrator", "alice", "bob"), 6001))
        for name, lines in (("passwd", accounts), ("group", "EXAMPLE\\engineers:x:6100:EXAMPLE\\alice\n")):
            (cluster.own / name).write_text(Path("/etc", name).read_text() + lines)
            run("mount", "--bind", cluster.own / name, f"/etc/{name}")
            mounts.callback(run, "umount", f"/etc/{name}")
        cluster.do("domain", "join", "example.test", "--user", "Administrator", text=PASSWORD)
        cluster.do("domain", "set", "winbind=false")
        equal(cluster.json("idmap", "show")["schemes"], [])
        cluster.kill(1)
        cluster.settle(1)
        follows_the_directory(6001, 6100)
        has(by_address(ADMINISTRATOR), WORKS)
