"""Measures the catalog at its intended size, and the cost of the audit log. The rows are those of docs/benchmarks.md."""

import gzip
import random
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
EVENTS, EVENTS_IN_FILE, STEP_MICROS = 10_000_000, 40_000, 500_000
ACTIONS = ("create", "write", "delete")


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
        cluster.add_share("silent", "audit_keep=false")
        cluster.add_share("stored")
        cluster.add_share("logged", "audit=true")
        shares = ["silent", "stored", "logged"]
        (source := folder("source") / "small").write_bytes(bytes(4096))
        script = "".join(f"put {source} {number}\n" for number in range(FILES)) + "del *\n"
        options = ["--use-kerberos=off", "-U", "alice%secret"]

        def work(share: str) -> float:
            return seconds(partial(subprocess.run, ["smbclient", f"//10.0.0.1/{share}", *options], input=script, capture_output=True, text=True, check=True))

        for share in shares:
            until("the share is served", partial(lambda share: WORKS in cluster.smbclient(share), share))
        rounds = [{share: work(share) for share in shares[turn % 3 :] + shares[: turn % 3]} for turn in range(3 * OPTIONS.rounds)]
        assert cluster.log(1).count("share_audit") > 9 * FILES * OPTIONS.rounds - 100
        for share, words in (("stored", "the default audit log"), ("logged", "`audit=true` too")):
            report(f"small files with {words}, beside the time without any", f"{statistics.median(times[share] / times['silent'] for times in rounds):.2f}")


def check_a_search_in_ten_million_events() -> None:
    def line(number: int) -> str:
        path = f"team{number % 97}\\year {number % 13}\\report-{chance.getrandbits(40):x}.docx"
        return f"{first + number * STEP_MICROS}\t{ACTIONS[number % 3]}\tok\tuser{number % 499}\t10.0.{number % 7}.{number % 251}:{50000 + number % 499}\tn1\tseen\t{path}\t\t\n"

    with administered() as cluster:
        top = cluster.add_share("seen")
        cluster.connect(1, "seen").put("first", b"")
        until("the log has its folder", (top / ".tenure/audit").exists)
        chance = random.Random(1)
        first = int(time.time() * 10**6) - EVENTS * STEP_MICROS
        for start in range(0, EVENTS, EVENTS_IN_FILE):
            lines = "".join(map(line, range(start, start + EVENTS_IN_FILE)))
            name = f"{first + start * STEP_MICROS}-1-{first + (start + EVENTS_IN_FILE) * STEP_MICROS}.tsv.gz"
            (top / ".tenure/audit" / name).write_bytes(gzip.compress(lines.encode(), 2))
        # None of these searches fills a page, so each reads all events.
        searches = (("seen/team5/year 3/report-0.docx",), ("--find", "REPORT fffff"), ("--user", "user7", "--action", "rename"))
        times = [seconds(cluster.do, "audit", *search) for search in searches]
        report("search of 10 million audit events by path, by words and by user", ", ".join(f"{one:.1f} s" for one in times))
