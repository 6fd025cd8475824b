"""Measures the catalog at its intended size, and the cost of the audit log. The rows are those of docs/benchmarks.md."""

import re
import statistics
import subprocess
import time
from collections.abc import Callable
from functools import partial

from harness.client import logon
from harness.cluster import WORKS, Cluster
from harness.host import folder, until
from harness.kinds import administered
from harness.machines import NODES
from harness.options import OPTIONS

SHARES, USERS, FILES = 1024, 100_000, 1000


def seconds(action: Callable[..., object], *arguments: object) -> float:
    begun = time.monotonic()
    action(*arguments)
    return time.monotonic() - begun


def report(name: str, value: str) -> None:
    row = f"| {name} | {value} |"
    print(f"        {row}", flush=True)
    if OPTIONS.page:
        text, found = re.subn(f"(?m)^{re.escape(f'| {name} |')}.*", row, OPTIONS.page.read_text())
        assert found, f"{OPTIONS.page} needs a row for '{name}'"
        OPTIONS.page.write_text(text)


def users(count: int) -> str:
    return "".join(f'[[user]]\nname = "u{number}"\npassword = "secret"\ngroups = ["g{number % 1000}"]\n' for number in range(count))


def logon_seconds(cluster: Cluster) -> float:
    return statistics.median(seconds(lambda: logon(cluster.host(2), "u7").connection.disconnect()) for _ in range(101))


def check_a_large_catalog() -> None:
    with administered() as cluster:
        groups = "".join(f'[[group]]\nname = "g{number}"\n' for number in range(1000))
        # The nodes' files have one share, and the measured commands add another.
        names = [f"s{number}" for number in range(SHARES - 2)]
        for name in (*names, "last"):
            (cluster.root / name).mkdir()
        shares = "".join(f'[[share]]\nname = "{name}"\npath = "{cluster.root / name}"\n' for name in names)
        report("`apply` of 1,022 shares", f"{seconds(partial(cluster.do, 'apply', '-', text=shares + groups + users(10))):.1f} s")
        until("all shares are served", lambda: all(cluster.page(node, "/readyz/shares") for node in NODES), 600)
        few = logon_seconds(cluster)
        report("`apply` of 100,000 users", f"{seconds(partial(cluster.do, 'apply', '-', text=users(USERS))):.1f} s")
        report("a logon among 100,000 users, beside one among 10", f"{logon_seconds(cluster) / few:.2f}")
        commands = {
            "user add": ("user", "add", "bob"),
            "user remove": ("user", "remove", "bob"),
            "group add": ("group", "add", "staff", "members=u1,u2"),
            "group remove": ("group", "remove", "staff"),
            "share add": ("share", "add", "last", "--path", str(cluster.root / "last")),
            "share set": ("share", "set", "last", "allow=g1"),
            "share remove": ("share", "remove", "last"),
        }
        rounds = [[seconds(partial(cluster.do, *command, on=node)) for command in commands.values()] for node in NODES * 2]
        for name, times in zip(commands, zip(*rounds, strict=True), strict=True):
            report(f"`{name}`, median and longest", f"{statistics.median(times):.2f} s, {max(times):.2f} s")
        report("`export`", f"{seconds(cluster.do, 'export'):.1f} s")


def check_the_cost_of_the_audit_log() -> None:
    with administered() as cluster:
        cluster.add_share("seen")
        (source := folder("source") / "small").write_bytes(bytes(4096))
        script = "".join(f"put {source} {number}\n" for number in range(FILES)) + "del *\n"
        command = ["smbclient", "//10.0.0.1/seen", "--use-kerberos=off", "-U", "alice%secret"]

        def work(audit: bool) -> float:
            cluster.do("share", "set", "seen", f"audit={audit}")
            return seconds(partial(subprocess.run, command, input=script, capture_output=True, text=True, check=True))

        assert WORKS in cluster.smbclient("seen")
        rounds = [{audit: work(audit) for audit in (turn % 2 == 0, turn % 2 == 1)} for turn in range(OPTIONS.rounds)]
        assert cluster.log(1).count("share_audit") > 3 * FILES * OPTIONS.rounds - 100
        report("small files with `audit`, beside the time without", f"{statistics.median(times[True] / times[False] for times in rounds):.2f}")
