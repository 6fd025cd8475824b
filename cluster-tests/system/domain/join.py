"""A cluster joins a real domain, changes its password, and has the controller check logons with NTLM."""

import re
import signal
import subprocess
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from harness.client import CREATE, status
from harness.cluster import DENIED, NO_LOGON, WORKS, Cluster
from harness.domain_controller import (
    PASSWORD,
    directory,
    is_changing,
    no_changes,
    sid,
    signal_controller,
    start_controller,
    tool,
)
from harness.forms import Forms
from harness.host import (
    PATIENCE,
    equal,
    folder,
    has,
    logged,
    output,
    run,
    suspend,
    until,
)
from harness.machines import NODES, ROOT, on

from domain.member import (
    ADMINISTRATOR,
    ALICE,
    BOB,
    JOIN,
    attribute,
    by_address,
    by_ticket,
    cluster_beside,
    connected,
    joined,
    new_ticket,
)

NO_SERVERS = "NT_STATUS_NO_LOGON_SERVERS"
FILE_CLOSED, SESSION_DELETED = 0xC0000128, 0xC0000203


def has_account(name: str = "nas") -> bool:
    return "dn: CN=" in directory(f"sAMAccountName={name}$", "dn")


def follow(cluster: Cluster, heading: str) -> str:
    """Runs the first commands under a heading of the manual. Only the domain's name differs, and each password is typed."""
    section = (ROOT / "docs/domain.md").read_text().split(f"\n## {heading}\n")[1]
    here, said = folder("operator"), ""
    (here / "notes.txt").write_text("monday")
    (here / "tenure").symlink_to(cluster.program)
    for line in section.split("```")[1].strip().replace("example.net", "example.test").splitlines():
        environment = {**cluster.environment(1), "PATH": f"{here}:/usr/bin:/bin"}
        ended = subprocess.run(["setsid", "bash", "-c", line], cwd=here, env=environment, input=f"{PASSWORD}\n", capture_output=True, text=True, timeout=PATIENCE, check=False)
        assert ended.returncode == 0, ended
        said += ended.stdout
    return said


def check_the_manual_from_a_running_cluster_to_a_first_file() -> None:
    with cluster_beside() as cluster:
        has(follow(cluster, "Join"), "has made the account CN=NAS,CN=Computers")
        alice = cluster.json("idmap", "lookup", r"EXAMPLE\alice")["accounts"][0]
        equal((alice["sid"], (cluster.root / "projects/notes.txt").stat().st_uid), (sid("alice"), alice["uid"]))
        for name in ("weiß", "weiss"):
            tool(f"user create {name} {PASSWORD}")
        equal(cluster.json("idmap", "lookup", r"EXAMPLE\weiß")["accounts"][0]["name"], r"EXAMPLE\weiß")
        has(by_ticket(new_ticket("bob"), "get notes.txt -"), "monday")
        has(follow(cluster, "The account's password"), "have the new password", "accepted")
        has(cluster.do("domain", "check"), "accepts the key", "opens tickets")
        stored = [file.read_bytes() for file in cluster.own.rglob("*") if file.is_file()]
        assert not any(PASSWORD.encode(code) in text for text in stored for code in ("utf-8", "utf-16-le"))
        (exported := folder("export") / "catalog.toml").write_text(cluster.do("export", "--secrets"))
        has(cluster.do("apply", exported), "No record differs")
        cluster.fails("keeps its own keys", "domain", "set", "--keytab", cluster.state(1) / "data/domain.keytab")
        client = connected()
        has(follow(cluster, "Leave"), "its account is deleted")
        assert not has_account() and not cluster.json("session", "list")["sessions"], client
        has(by_address(BOB), NO_LOGON)
        has(cluster.do("idmap", "show"), sid("alice").rpartition("-")[0])


def check_a_join_that_fails_names_the_cause_and_leaves_nothing() -> None:
    def refused(why: str, *command: str, typed: str = PASSWORD, through: tuple[str, ...] = ()) -> None:
        has(output("env", f"TENURE_CONFIG={cluster.config(1)}", *through, cluster.program, *command, typed=typed), why)
        assert not has_account() and cluster.do("export") == before, command

    with cluster_beside() as cluster:
        before, names = cluster.do("export"), Path("/etc/resolv.conf")
        refused("the password is wrong", *JOIN, typed="wrong")
        refused("no such user", *JOIN[:-1], "nobody")
        refused("lacks the right to make", *JOIN[:-1], r"EXAMPLE\bob")
        refused("takes only a name", *JOIN[:-1], f"Administrator%{PASSWORD}")
        refused("synchronise them with NTP", *JOIN, through=("env", "FAKETIME_DONT_FAKE_MONOTONIC=1", "faketime", "-f", "+10m"))
        refused("no controller of NONE.EXAMPLE.TEST", "domain", "join", "none.example.test", *JOIN[3:])
        refused("not of a member", *JOIN, "--name", "dc1")
        refused('"bob" has the service name cifs/other.example.test', *JOIN, "--host", "other.example.test")
        refused("no organisational unit", *JOIN, "--ou", "Nowhere")
        names.write_text("nameserver 10.0.0.100\n")
        refused("/etc/resolv.conf has to name", *JOIN)
        names.write_text("nameserver 10.0.0.10\n")
        run(*on(10), "nft", "add table inet wall { chain in { type filter hook input priority 0; tcp dport 135 reject; }; }")
        refused("port 135", *JOIN)
        run(*on(10), "nft", "delete table inet wall")
        # The command dies when the controller has made the account.
        tool("ou add OU=Servers")
        (wrapper := folder("bin") / "ldapmodify").write_text('#!/bin/sh\n/usr/bin/ldapmodify "$@"\nkill -KILL $PPID\n')
        wrapper.chmod(0o755)
        equal(output("env", f"TENURE_CONFIG={cluster.config(1)}", f"PATH={wrapper.parent}:/usr/bin", cluster.program, *JOIN, "--ou", "Servers", typed=f"\ufeff{PASSWORD}\r\n"), "")
        until("the leader has finished the join", lambda: WORKS in by_address())
        has(directory("sAMAccountName=nas$", "dn"), "CN=NAS,OU=Servers")


def check_passwords_are_checked_through_every_node() -> None:
    with joined(3) as cluster:
        tool(f"user create carol {PASSWORD}")
        tool("domain passwordsettings set --account-lockout-threshold=50")
        for node in NODES:
            has(by_address(node=node), WORKS)
            has(by_address(r"EXAMPLE\carol%wrong", node=node), NO_LOGON)
        equal(attribute("carol", "badPwdCount"), len(NODES))
        # A default mount of Linux names no domain.
        for name in ("carol@example.test", r"example.test\CAROL", r"\carol"):
            has(by_address(f"{name}%{PASSWORD}", "ls", "--client-protection=encrypt"), WORKS)
        for name in (r"NAS\alice", r"WORKGROUP\alice", r"LAPTOP\alice"):
            has(by_address(f"{name}%secret"), WORKS)
        has(by_address(r"EXAMPLE\alice%secret"), NO_LOGON)
        cluster.do("server", "set", "unknown_users_as_guests=true")
        cluster.open_share("open", "anonymous=true")
        guests = [by_address(user, "ls", "--client-protection=off", share="open") for user in (r"LAPTOP\dave%x", r"EXAMPLE\dave%x", r"\carol%x")]
        equal([NO_LOGON in said for said in guests], [False, True, True])
        tool("user disable carol")
        has(by_address(rf"EXAMPLE\carol%{PASSWORD}"), "NT_STATUS_ACCOUNT_DISABLED")

        cluster.kill(leader := cluster.leader())
        for node in cluster.running:
            has(by_address(node=node), WORKS)
        cluster.settle(leader)
        tickets = new_ticket()
        for away in (signal.SIGSTOP, signal.SIGKILL):
            signal_controller(away)
            # smbclient itself gives up after 20 s, with another status.
            has(by_address(node=leader), NO_SERVERS)
            # smbclient itself would wait for a controller that hangs.
            assert away == signal.SIGSTOP or WORKS in by_ticket(tickets)
            has(by_address(r"NAS\alice%secret"), WORKS)
            until("the status says so", lambda: "Degraded, no domain controller answers" in cluster.do("status"))
            if away == signal.SIGSTOP:
                signal_controller(signal.SIGCONT)
            else:
                start_controller()
            until("the controller is back", lambda: WORKS in by_address() and "Healthy" in cluster.do("status"))
        cluster.do("domain", "set", "ntlm=false")
        equal([NO_LOGON in by_address(user) for user in (ALICE, r"NAS\alice%secret")], [True, True])
        has(by_ticket(tickets), WORKS)


def check_logons_go_on_through_changes_of_the_password_and_kills() -> None:
    def all_log_on() -> None:
        tickets.append(new_ticket())
        for node in cluster.running:
            has(by_address(node=node), WORKS)
            for cache in tickets:
                has(by_ticket(cache, node=node), WORKS)

    def version() -> int:
        return attribute("nas$", "msDS-KeyVersionNumber")

    with joined(3) as cluster, ThreadPoolExecutor() as background:
        tickets, first = [new_ticket()], version()
        # The leader dies with the password pending, while it waits for a node that hangs.
        leader = cluster.leader()
        asker, hanging = (node for node in NODES if node != leader)
        suspend(cluster.running[hanging].pid)
        change = background.submit(cluster.do, "domain", "change-password", on=asker)
        logged(lambda: cluster.log(leader), "a new password of the computer account is pending")
        cluster.kill(leader)
        cluster.running[hanging].send_signal(signal.SIGCONT)
        has(change.result(), "have the new password")
        cluster.settle(leader)
        all_log_on()
        # The leader dies after it has told the controller. The controller then takes a password that no node knows to be current.
        leader = cluster.leader()
        with no_changes():
            change = background.submit(cluster.do, "domain", "change-password", on=leader % 3 + 1)
            until("the controller has the request", is_changing)
            cluster.kill(leader)
        has(by_ticket(new_ticket(), node=min(cluster.running)), WORKS)
        has(change.result(), "have the new password")
        cluster.settle(leader)
        all_log_on()
        equal(version(), first + 2)
        # The cluster changes it by itself, and all nodes die afterwards.
        cluster.do("domain", "set", "password_every=10s")
        until("the password has changed", lambda: version() > first + 2)
        cluster.do("domain", "set", "password_every=never")
        cluster.kill_all()
        for node in NODES:
            cluster.start(node)
        until("all nodes serve", lambda: all(WORKS in by_address(node=node) for node in NODES))
        all_log_on()

        tool("user setpassword nas$ --random-password")
        until("the status says so", lambda: "Degraded, the domain does not accept the computer account" in cluster.do("status"))
        equal(cluster.metric(cluster.leader(), "domain_account_refused"), 1)
        cluster.fails("Nothing was changed", "domain", "change-password")
        has(cluster.do(*JOIN, text=PASSWORD), "taken over")
        has(cluster.do("status"), "Healthy")
        all_log_on()


def check_administrators_see_and_close_the_files_of_all_nodes() -> None:
    def rpc(command: str, user: str = ADMINISTRATOR) -> str:
        return output("rpcclient", "127.0.0.1", "--use-kerberos=off", "-U", user, "-c", command)

    def net(*command: str, user: str = ADMINISTRATOR) -> str:
        return output("net", "rpc", *command, "-S", "127.0.0.1", "--use-kerberos=off", "-U", user)

    def files(*command: str) -> dict[str, str]:
        return {path: id for id, path in re.findall(r"(?m)^(\d+) .* C:\\projects\\(\S+)", net("file", *command))}

    with joined(3) as cluster:
        alice, bob = connected(node=2), connected(r"EXAMPLE\bob", node=3)
        plan, budget = alice.open("plan", CREATE, shared=0), bob.open("budget", CREATE, shared=0)
        plan.lock(True)
        until("the table has both opens", lambda: "budget" in files())
        equal((set(files()), set(files("user", "bob"))), ({"plan", "budget"}, {"budget"}))
        has(rpc("netfileenum 3"), r"C:\projects\plan", r"C:\projects\budget")
        has(rpc(r"netsessenum \\\\127.0.0.1 bob 502"), "Received 1 entries")
        for command in ("netfileenum 3", "netsessenum", r"netsessdel \\\\127.0.0.1 bob"):
            has(rpc(command, ALICE), "WERR_ACCESS_DENIED")
        net("file", "close", files()["budget"], user=ALICE)
        net("file", "close", files()["plan"])
        equal(set(files()), {"budget"})
        rpc(r"netsessdel \\\\127.0.0.1 bob")
        equal((files(), status(plan.read), status(budget.read)), ({}, FILE_CLOSED, SESSION_DELETED))
        has(by_address(ADMINISTRATOR, "del plan; del budget; ls"), WORKS)
        logged(cluster.logs, "close open", "end 1 session", r"by EXAMPLE\\Administrator")

        cluster.do("web", "enable")
        web = Forms(cluster.host(2))
        equal([web.log_on(r"EXAMPLE\alice", PASSWORD), web.log_on("Administrator", "wrong")], [False, False])
        for name in ("administrator", r"EXAMPLE\Administrator", "Administrator@example.test"):
            assert web.log_on(name, PASSWORD), name

        cluster.do("server", "set", r"viewers=EXAMPLE\engineers")
        viewer = Forms(cluster.host(3))
        assert viewer.log_on(r"EXAMPLE\alice", PASSWORD) and not viewer.log_on(r"EXAMPLE\bob", PASSWORD)
        equal(viewer.send("/groups", {"action": "add", "kind": "group", "name": "new"}), 403)
        cluster.open_share("drawings", r"allow=EXAMPLE\engineers")
        has(cluster.do("share", "why", "drawings", "--user", r"EXAMPLE\krbtgt"), "cannot log on")
        has(cluster.do("share", "why", "drawings", "--user", r"EXAMPLE\alice"), "read    yes")
        has(cluster.do("share", "why", "drawings", "--user", r"EXAMPLE\bob"), "read    no", r"admit only EXAMPLE\engineers")

        cluster.do("domain", "set", r"administrators=EXAMPLE\engineers")
        assert not web.is_logged_on() and web.log_on(r"EXAMPLE\alice", PASSWORD)
        equal(["ACCESS_DENIED" in rpc("netsessenum", user) for user in (ALICE, BOB, ADMINISTRATOR)], [False, True, True])
        cluster.fails("no user or group", "domain", "set", r"administrators+=EXAMPLE\nobody")
        cluster.open_share("old", "allow=alice")
        has(by_address(BOB, share="old"), DENIED)
        (former := folder("map") / "map").write_text(f"# moved\r\nalice = {sid('bob')}\r\n", "utf-16")
        cluster.do("domain", "set", "--sid-map", former)
        has(by_address(BOB, share="old", node=3), WORKS)
        mapped = connected(r"EXAMPLE\bob", node=2, share="old")
        cluster.do("domain", "set", "sid_map=")
        assert ["old"] not in [session["shares"] for session in cluster.json("session", "list")["sessions"]], mapped
