"""Kerberos, groups, names and the list of shares, with a real domain controller and real clients."""

import os
import re
import time
import uuid
from functools import partial
from pathlib import Path
from unittest import mock

from harness.client import status
from harness.domain_controller import (
    NAS,
    PASSWORD,
    controller,
    export,
    kinit,
    member,
    sid,
    smbclient,
    ticket,
    tool,
)
from harness.host import equal, folder, has, logged, output, run, start, until
from harness.kinds import administered, on_machines
from harness.machines import POOL, V4, holders
from harness.writer import Writer
from smbprotocol.connection import Connection
from smbprotocol.session import Session
from smbprotocol.tree import TreeConnect

WORKS, DENIED, REFUSED = "blocks of size", "NT_STATUS_ACCESS_DENIED", "NT_STATUS_LOGON_FAILURE"
LOGON_FAILURE, SESSION_EXPIRED = 0xC000006D, 0xC000035C
FILE_USER = ("--use-kerberos=off", "-U", "alice%secret")


def with_ticket(connection: Connection, name: str = NAS) -> Session:
    return Session(connection, auth_protocol="negotiate", hostname_override=name)


def session(name: str = NAS) -> Session:
    connection = Connection(uuid.uuid4(), V4, 445)
    connection.connect()
    return with_ticket(connection, name)


def check_groups_names_and_the_list_of_shares() -> None:
    def cacls(share: str, path: str, *arguments: str) -> str:
        return output("smbcacls", f"//{NAS}/{share}", path, *ticket(), *arguments)

    def listed(*options: str) -> list[str]:
        return re.findall(r"Disk\|(.*)\|", output("smbclient", "-g", "-L", NAS, *options))

    shares = {"plans": "hide_if_denied = true", "old$": "", "öffentlich": "anonymous = true"}
    more = "".join(f'[[share]]\nid = {id}\nname = "{name}"\npath = "{folder("share")}"\n{keys}\n' for id, (name, keys) in enumerate(shares.items(), 2))
    with member(more=more) as cluster:
        cluster.settle()
        for protection in ("sign -m SMB2_10", "encrypt -m SMB3_02", "sign", "encrypt --option=clientsmb3encryptionalgorithms=AES-256-GCM"):
            has(smbclient("ls", *f"--client-protection={protection}".split()), WORKS)
        kinit("Administrator")
        cacls("plans", "/", "--set", r"REVISION:1,ACL:EXAMPLE\engineers:ALLOWED/OI|CI/FULL")
        kinit("alice")
        has(cacls("plans", "/", "--numeric"), sid("engineers"))
        smbclient("mkdir d", share=f"{NAS}/plans")
        has(cacls("plans", "d"), r"OWNER:EXAMPLE\alice", r"ACL:EXAMPLE\engineers:ALLOWED", r"GROUP:BUILTIN\Users")
        equal((listed(*ticket()), listed("-U%")), (["share", "plans", "öffentlich"], ["öffentlich"]))
        has(smbclient("ls", share=f"{NAS}/old$"), WORKS)
        has(output("rpcclient", NAS, *ticket(), "-c", "lookupnames EXAMPLE"), f"{sid('bob').rpartition('-')[0]} (Domain")
        asked = "srvinfo; getusername; lsaquery; dsroledominfo; wkssvc_wkstagetinfo; netsharegetinfo old$ 1; lookupnames bob@example.test *"
        answers = output("rpcclient", NAS, *ticket(), "-c", asked)
        has(answers, "Tenure", "Account Name: alice", "Domain Name: EXAMPLE", "Machine Role = [3]", "netname: old$", f"{sid('bob')} (User", "UNKNOWN")
        assert "result was" not in answers, answers
        has(output("dbus-run-session", "sh", "-c", f"gio mount smb://{NAS}/ && gio list smb://{NAS}/", typed="alice\n\nsecret\n"), "\nshare\n")
        has(output("rclone", "lsd", f":smb,host={NAS},user=alice,pass={run('rclone', 'obscure', 'secret').strip()}:"), " share\n", "öffentlich")
        # The SID map gives alice of the domain the rights of alice of the file.
        run("smbclient", f"//{V4}/share", *FILE_USER, "-c", "mkdir private")
        run("smbcacls", f"//{V4}/share", "private", *FILE_USER, "--set", r"REVISION:1,ACL:TENURE\alice:ALLOWED/OI|CI/FULL")
        (cluster.own / "users").write_text("")
        until("the former SID has the new name", lambda: r"ACL:EXAMPLE\alice" in cacls("share", "private"))
        has(smbclient("ls private/*"), WORKS)
        kinit("bob")
        has(smbclient("ls private/*"), DENIED)
        has(smbclient("ls", share=f"{NAS}/plans"), DENIED)
        equal(listed(*ticket()), ["share", "öffentlich"])


def check_a_client_outlasts_its_node_and_the_password_of_the_account() -> None:
    def checked(*through: str) -> str:
        return output(*through, cluster.program, "domain", "check", "--config", cluster.config(1))

    with member() as cluster:
        cluster.settle()
        has(checked(), "accepts the key", "opens tickets", sid("nas$"))
        has(checked("faketime", "-f", "+10m"), "synchronise them with NTP")
        with Writer(cluster.share, V4, logon=with_ticket) as client:
            has(cluster.ask("file", "who", client.path.name), r"EXAMPLE\alice")
            tool("user setpassword nas$ --random-password")
            fresh = ("smbclient", f"//{NAS}/share", "--use-kerberos=required", "-U", f"bob%{PASSWORD}", "-c", "ls")
            has(output(*fresh), REFUSED)
            logged(cluster.logs, "the keytab has no key that fits version")
            has(checked(), "BAD")
            export(newer := folder("newer") / "keytab")
            output("ktutil", typed=f"rkt {newer}\nwkt {controller()}\n")
            until("the new key counts", lambda: WORKS in output(*fresh))
            # The client comes back with its ticket from before.
            client.pauses(cluster, "kill", lambda _: holders(V4)[0])
        equal(client.refusals, [])
        run(cluster.program, "domain", "check", "--config", cluster.config(1))


def check_the_log_says_why_a_logon_fails() -> None:
    with member("ntlm = false\nwinbind = true") as cluster:
        cluster.start(3, "env", "FAKETIME_DONT_FAKE_MONOTONIC=1", "faketime", "-m", "-f", "+10m")
        cluster.settle()
        cluster.move(V4, 1)
        has(output("rpcclient", NAS, *ticket(), "-c", f"lookupsids {sid('bob')}; lookupnames engineers"), r"EXAMPLE\bob (1)", sid("engineers"))
        has(smbclient("ls", share="other.example.test/share"), REFUSED)
        # The client tries again with the time of that node.
        has(smbclient("ls", "-I", "10.0.0.3"), WORKS)
        equal(status(Session(session().connection, "alice", "secret", auth_protocol="ntlm").connect), LOGON_FAILURE)
        kinit("alice", "-l", "8s", "-S", f"cifs/{NAS}")
        short, begun = session(), int(time.time())
        short.connect()
        until("the session ends with its ticket", lambda: status(TreeConnect(short, r"\\nas\share").connect) == SESSION_EXPIRED)
        # A client does not send a ticket that has ended, so its own note of the end is moved.
        cache = Path(os.environ["KRB5CCNAME"].removeprefix("FILE:"))
        for end in range(begun + 1, begun + 10):
            cache.write_bytes(cache.read_bytes().replace(end.to_bytes(4), (end + 600).to_bytes(4)))
        equal(status(session().connect), LOGON_FAILURE)
        logged(cluster.logs, "which is not in the keytab", "synchronise the clocks", "smb.domain.ntlm is off", "has expired")


def check_each_encryption_type() -> None:
    """Samba issues no tickets with SHA-2, so MIT's KDC does."""
    controller()
    own = folder("kdc")
    kinds = ("aes128-sha1", "aes256-sha1", "aes128-sha2", "aes256-sha2")
    realm = f"MIT.TEST = {{\nkdc = 127.0.0.1\ndatabase_name = {own}/db\nkey_stash_file = {own}/stash\n}}\n"
    (own / "conf").write_text(f"[libdefaults]\ndefault_realm = MIT.TEST\ndns_canonicalize_hostname = false\n[realms]\n{realm}")
    with mock.patch.dict(os.environ, KRB5_CONFIG=str(own / "conf"), KRB5_KDC_PROFILE=str(own / "conf")):
        run("kdb5_util", "create", "-s", "-P", PASSWORD)
        run("kadmin.local", "addprinc", "-pw", PASSWORD, "carol")
        for kind in kinds:
            service = f"cifs/{kind}.mit.test"
            output("kadmin.local", typed=f"addprinc -nokey {service}\nsetstr {service} session_enctypes {kind}\nktadd -k {own}/keytab -e {kind} {service}\n")
        with on_machines(f'{POOL}\ndomain.keytab = "{own}/keytab"') as cluster:
            cluster.callback(start(own / "log", "krb5kdc", "-n").kill)
            cluster.settle()
            kinit("carol")
            for kind in kinds:
                with Writer(cluster.share, V4, logon=partial(with_ticket, name=f"{kind}.mit.test")) as client:
                    has(cluster.ask("file", "who", client.path.name), r"MIT.TEST\carol")
            has(run("klist", "-e"), *(f"{kind}, {kind}" for kind in ("aes128-cts-hmac-sha256-128", "aes256-cts-hmac-sha384-192")))


def check_the_domain_of_the_catalog() -> None:
    keytab = controller()
    kinit("alice")
    with administered(POOL) as cluster:
        assert WORKS not in smbclient("ls")
        cluster.refused("keytab cannot be used", "domain", "set", "--keytab", "/etc/hosts")
        cluster.do("domain", "set", "--keytab", keytab, "controllers=dc1.example.test")
        has(smbclient("ls"), WORKS)
        cluster.add_share("plans", r"allow=example\engineers", "audit=true")
        cluster.refused("user or group", "share", "set", "plans", r"deny=EXAMPLE\nobody")
        has(smbclient("ls", share=f"{NAS}/plans"), WORKS)
        logged(cluster.logs, r'action="connect" user="EXAMPLE\\alice"')
        has(run(cluster.program, "domain", "check", "--config", cluster.config(2)), "dc1.example.test")
        kinit("bob")
        has(smbclient("ls", share=f"{NAS}/plans"), DENIED)
        cluster.do("domain", "remove")
        assert WORKS not in smbclient("ls")
