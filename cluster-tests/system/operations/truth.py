"""The pages claim only what has happened, say what to do next, and lose nothing that was typed."""

import contextlib
import itertools
from collections.abc import Iterator

from harness.browser import Browser, browsing
from harness.client import CREATE, connect, logon
from harness.cluster import NETWORK, Cluster, put
from harness.forms import Forms
from harness.host import equal, has, until
from harness.kinds import exporting
from harness.machines import V4, holders
from harness.raw_nfs import Nfs
from playwright.sync_api import Error


@contextlib.contextmanager
def administering(smb: str = "") -> Iterator[tuple[Cluster, Browser]]:
    with exporting(smb) as cluster, browsing(cluster.host(1)) as web:
        cluster.do("user", "add", "ada", "groups=administrators")
        cluster.do("web", "enable")

        def logs_on() -> bool:
            # Chromium gives a request up while the new machines' addresses appear.
            with contextlib.suppress(Error):
                return "Overview" in web.log_on("ada")
            return False

        until("ada logs on", logs_on)
        yield cluster, web


def typed(web: Browser, key: str) -> str:
    return web.page.locator(f'input[name="key.{key}"]').locator("visible=true").input_value()


def visited(web: Browser, path: str) -> str:
    """Returns no text if a page's own refresh has interrupted the visit."""
    with contextlib.suppress(Error):
        return web.visit(path)
    return ""


def check_a_drain_lasts_as_long_as_it_says() -> None:
    def restart(node: int) -> None:
        cluster.kill(node)
        cluster.start(node)

    def member(node: int) -> dict[str, object]:
        return next((dict(one) for one in cluster.status().get("members", []) if one["node"] == f"n{node}"), {})

    with administering(f'addresses = ["{V4}/24 on eth0"]') as (cluster, web):
        has(cluster.do("node", "drain", "n2"), "until it is resumed or restarts")
        has(cluster.ask("status"), "n2 is drained until it is resumed or restarts", "tenure node resume n2")
        has(cluster.ask("address", "list"), f"n2 cannot take {V4}: the node is drained")
        overview = web.follow("Overview")
        has(overview, "press Resume on the page of n2")
        assert "no contact" not in overview and "tenure node" not in overview
        has(web.follow("n2"), "It stays drained until it is resumed or restarts", "Keep it drained")
        restart(2)
        cluster.settle()
        equal(member(2)["serving"], "ready")

        web.follow("Overview")
        web.page.locator("tr", has_text=cluster.endpoint(2)).get_by_text("Drain", exact=True).click()
        web.page.get_by_label("also through a reboot").locator("visible=true").check()
        web.look("drain")
        has(web.submit("Confirm"), "n2 is drained until it is resumed, also through a restart")
        # A pod drains itself before each stop.
        has(cluster.do("node", "drain", on=2), "also through a restart")
        restart(2)
        until("n2 is back", lambda: member(2).get("up") and member(2)["serving"] != "belongs to no cluster yet")
        equal((member(2)["serving"], member(2)["drained_until_resume"]), ("drained by an operator", True))
        until("the cluster is healthy", lambda: "Healthy" in cluster.ask("status"))
        has(cluster.ask("status"), "(drained until resume)")
        cluster.do("user", "add", "ann")
        until("n2 serves its own address", lambda: "blocks" in cluster.smbclient("share", node=2, user="ann%secret"))
        assert 2 not in holders(V4) and cluster.leader() != 2
        has(web.visit("/nodes?name=n2"), "also through a restart")
        equal(web.page.locator("main input:visible").count(), 0)
        has(web.submit("Resume"), "n2 serves again")
        restart(2)
        cluster.settle()
        equal((member(2)["serving"], member(2)["drained_until_resume"]), ("ready", False))

        has(cluster.do("node", "drain", "n3", "--until-resume"), "also through a restart")
        cluster.kill(1, 2, 3)
        for node in cluster.nodes:
            cluster.start(node)
        cluster.settle(1, 2)
        until("another node leads", lambda: cluster.leader() != 3 and member(3).get("drained_until_resume"))


def check_each_form_of_a_path_means_the_clients_file() -> None:
    def holder(path: str) -> list[str]:
        return [opened["user"] for file in cluster.json("file", "who", path)["files"] for opened in file["opens"]]

    def listed(*search: str) -> list[str]:
        return [f"{opened['share']}/{opened['path']}" for opened in cluster.json("file", "list", *search)["opens"]]

    with administering() as (cluster, web):
        for user in ("ann", "bob"):
            cluster.do("user", "add", user)
        top = cluster.open_share("projects")
        for name in ("plans/q3/a.xlsx", "q3/a.xlsx", "twice.txt", "plans/twice.txt"):
            put(top / name)
        cluster.do("share", "add", "inner", "--path", top / "plans", "allow=ann")
        homes = put(cluster.root / "homes", None)
        cluster.do("share", "add", "homes", "--path", homes / "%U", "make_folders=true", "homes=own")
        held = cluster.connect(2, "projects", "bob").open(r"plans\q3\a.xlsx")
        own = cluster.connect(3, "homes", "ann").open("diary.txt", CREATE)

        inner = ["inner/q3/a.xlsx", r"\\nas\INNER\q3\a.xlsx", "smb://nas/inner/q3/a.xlsx", f"{top}/plans/q3/a.xlsx"]
        for path in [*inner, r'"P:\plans\q3\a.xlsx"', r"P:\inner\q3\a.xlsx", "projects/plans/q3/a.xlsx"]:
            equal((path, holder(path), listed(path)), (path, ["bob"], ["projects/plans/q3/a.xlsx"]))
            equal((path, listed("--find", path)), (path, ["projects/plans/q3/a.xlsx"]))
            has(web.visit("/why") and web.submit("Check", user="ann", path=path), "This is about", "q3/a.xlsx")
        for path in inner:
            has(cluster.do("share", "why", path, "--user", "bob"), "read    no", "This is about inner/q3/a.xlsx")
        equal((holder("projects/q3/a.xlsx"), listed("projects/q3")), ([], []))
        web.follow("Shares", "inner", "Its open files")
        equal(web.column("file"), ["projects/plans/q3/a.xlsx"])

        for path in (r"\\nas\ann\diary.txt", "homes/ann/diary.txt", f"{homes}/ann/diary.txt"):
            equal((path, holder(path), listed(path)), (path, ["ann"], ["homes/ann/diary.txt"]))
            has(cluster.do("share", "why", path, "--user", "ann"), "This is about homes/diary.txt")
        for path in (r"\\nas\homes\diary.txt", r"H:\diary.txt"):
            has(cluster.do("share", "why", path, "--user", "ann"), "This is about homes/diary.txt")
            equal((path, listed(path, "--user", "ann")), (path, ["homes/ann/diary.txt"]))
        cluster.fails("name the user whose folder it is", "share", "why", f"{homes}/ann/diary.txt", "--user", "bob")

        has(cluster.do("share", "why", r"P:\plans\deleted.txt", "--user", "ann"), "This is about projects/plans/deleted.txt")
        for why, path in (("Write the one that you mean", r"P:\twice.txt"), ("net use", r"P:\nowhere\a"), ("in no share's folder", "/etc/hosts"), ("leads out", r"\\nas\inner\..\twice.txt")):
            cluster.fails(why, "share", "why", path, "--user", "ann")

        web.follow("Shares", "inner", "Who can open it?")
        equal([dict(zip(web.column("user"), web.column("read"), strict=True))[user] for user in ("ann", "bob")], ["yes", "no"])
        web.look("who-can")
        cluster.do("share", "set", "inner", "hosts=10.9.0.0/16")
        has(web.follow("ann"), "It depends on the address")
        assert "yes" not in web.column("allowed")
        web.submit("Check", address="10.9.0.1")
        equal(web.column("allowed")[0], "yes")
        held.open.close()
        own.open.close()


def check_traffic_has_each_client_in_each_share() -> None:
    def rows(share: str) -> dict[str, tuple[str, str]]:
        web.visit(f"/traffic?share={share}")
        return dict(zip(web.column("user"), zip(web.column("read"), web.column("written"), strict=True), strict=True))

    with administering() as (cluster, web):
        for name in ("ann", "bob", "eve"):
            cluster.do("user", "add", name)
        put(cluster.open_share("one") / "source", "x" * 1_000_000)
        cluster.open_share("two")
        cluster.smbclient("one", "put /etc/passwd from-ann", node=2, user="ann%secret")
        cluster.smbclient("one", "scopy source copy", node=3, user="eve%secret")
        session = logon(cluster.host(2), "bob")
        connect(session, "one").get("from-ann")
        connect(session, "two").put("from-bob", bytes(60_000))
        one, two = rows("one"), rows("two")
        idle = "0 B/s"
        equal({user: [rate != idle for rate in rates] for user, rates in one.items()}, {"ann": [False, True], "bob": [True, False], "eve": [True, True]})
        equal({user: [rate != idle for rate in rates] for user, rates in two.items()}, {"bob": [False, True]})
        put(cluster.open_share("three", "permissions=unix", f"{NETWORK}(insecure)") / "file")
        Nfs(1001, cluster.host(2)).open("three", "file", writes=True)
        equal(list(rows("three")), ["NFS client"])
        web.follow("All shares")
        web.look("traffic-by-client")


def check_a_confirmation_holds_only_for_its_plan() -> None:
    def plan(browser: Browser, **keys: str) -> str:
        browser.follow("Shares", "plans")
        browser.unfold("Who may use it")
        return browser.submit("Show the plan", **keys)

    def two_plans_meet() -> None:
        other = Browser(web.page.context.new_page(), cluster.host(2))
        other.log_on("ada")
        plan(web, allow="design,sales")
        plan(other, allow="design,legal")
        has(web.submit("Confirm"), "Changed the share")
        has(other.submit("Confirm"), "Somebody has changed allow", "Nothing was changed")
        equal((cluster.json("share", "show", "plans")["allow"], typed(other, "allow")), (["design", "sales"], "design,legal"))
        other.page.close()

    def a_premise_changes() -> None:
        plan(web, write="design")
        cluster.do("share", "set", "plans", "allow+=legal")
        has(web.submit("Confirm"), "Nothing has changed yet", "This is the present one", "'lea' can no longer write")
        web.submit("Cancel")

    def a_reader_loses_writing() -> None:
        has(plan(web, read="interns"), "'ian' can no longer write")
        web.submit("Confirm")
        web.follow("Changes")
        has(web.press("Undo", "read: (not set) -> interns"), "'ian' can read and write")

    def a_member_leaves_after_a_question() -> None:
        web.follow("Groups", "legal")
        has(web.press("Remove", "lea"), "Nothing has changed yet", "'lea' can no longer get in")
        web.follow("Users", "lea")
        has(web.submit("Save", groups=""), "Nothing has changed yet", "'lea' can no longer get in")

    def a_replaced_share_stays() -> None:
        web.follow("Shares", "plans")
        web.submit("Remove this share")
        cluster.do("share", "remove", "plans")
        cluster.open_share("plans", path="new-plans")
        has(web.submit("Confirm"), "changed or replaced", "Nothing was removed")
        cluster.do("share", "show", "plans")

    def the_storage_warns_first() -> None:
        has(web.add("share", name="office", size="1GB", parent=str(cluster.root)), "Nothing has changed yet", "not enforced")
        has(web.submit("Confirm"), "Added the share")
        has(web.follow("Shares"), "1GB")
        tried = cluster.tenure("share", "set", "office", "size=2GB", "--dry-run")
        has(tried.stdout + tried.stderr, "not enforced")
        has(web.add("share", name="sales", path=f"{cluster.root}/slaes"), "Nothing has changed yet", "slaes does not exist")
        web.submit("Cancel")
        assert not (cluster.root / "slaes").exists()
        web.submit("Add", path=f"{cluster.root}/sales")
        has(web.submit("Confirm"), "Added the share")

    def the_bin_goes_with_its_exceptions() -> None:
        cluster.do("share", "set", "office", "recycle=false")
        assert not cluster.json("share", "show", "office").get("recycle_except")

    def a_lost_folder_shows() -> None:
        (cluster.root / "sales").rename(cluster.root / "gone")
        until("the list shows it", lambda: web.follow("Shares") and dict(zip(web.column("name"), web.column("served by"), strict=True))["sales"] == "no node")
        web.look("shares-with-state")
        has(web.follow("sales"), "n1 does not serve it")
        has(web.follow("Overview"), "Mend the folder")
        has(cluster.ask("status"), "Mend the folder")

    def the_server_has_a_page() -> None:
        web.follow("Server")
        web.look("server")
        has(web.submit("Show the plan", min_dialect="3.0"), "below SMB 3.0")
        has(web.submit("Confirm"), "Changed the server.")
        equal(cluster.json("server", "show")["min_dialect"], "3.0")

    with administering() as (cluster, web):
        for group in ("design", "sales", "legal", "interns"):
            cluster.do("group", "add", group)
        cluster.do("user", "add", "ian", "groups=design,interns")
        cluster.do("user", "add", "lea", "groups=legal")
        cluster.open_share("plans", "allow=design")
        two_plans_meet()
        a_premise_changes()
        a_reader_loses_writing()
        a_member_leaves_after_a_question()
        a_replaced_share_stays()
        the_storage_warns_first()
        the_bin_goes_with_its_exceptions()
        the_server_has_a_page()
        a_lost_folder_shows()


def check_typed_text_outlasts_back_and_the_logon() -> None:
    def back_returns_to_a_refusal_and_to_cancel() -> None:
        web.follow("Shares", "plans")
        web.unfold("Who may use it")
        has(web.submit("Show the plan", comment="Drafts", allow="desing"), "desing", "Nothing was changed")
        web.page.reload()
        equal([typed(web, key) for key in ("comment", "allow")], ["Drafts", "desing"])
        web.submit("Show the plan", allow="ada")
        web.page.go_back()
        equal([typed(web, key) for key in ("comment", "allow")], ["Drafts", "ada"])
        web.submit("Show the plan")
        web.submit("Cancel")
        web.submit("Show the plan", comment="Final")
        web.page.go_back()
        equal([typed(web, key) for key in ("comment", "allow")], ["Final", "ada"])

    def a_form_comes_back_after_the_logon() -> None:
        web.follow("Users")
        web.unfold("Add a user")
        cluster.do("session", "end", "--user", "ada", "--yes")
        has(web.submit("Add", name="zoë", password="hidden-1", repeated="hidden-1", uid="2001"), "Your logon has ended")
        assert "hidden-1" not in web.page.content()
        web.submit("Log on", user="ada", password="wrong")
        has(web.submit("Log on", password="secret"), "nothing was changed", "Type the new password once more")
        equal(typed(web, "uid"), "2001")
        has(web.submit("Add", password="hidden-1", repeated="hidden-1"), "Added the user 'zoë'")

    def another_logons_message_does_not_show() -> None:
        address = web.page.url.removeprefix(web.site)
        has(address, "kept=")
        web.log_on("ada")
        assert "Added the user" not in web.visit(address)

    def a_page_without_a_majority_says_what_to_do() -> None:
        cluster.kill(2)
        until("the page says when", lambda: "srv2" in visited(web, "/nodes?name=n2"))
        cluster.kill(3)
        until("the page names the lost nodes", lambda: "no answer from n2 and n3" in visited(web, "/shares"))
        has(until("the page is there", lambda: visited(web, "/")), "Start each one's machine", "status page", f":{cluster.web_port}/")
        has(cluster.ask("status", on=1), "n3 does not answer", "Start its machine")

    with administering() as (cluster, web):
        cluster.open_share("plans")
        back_returns_to_a_refusal_and_to_cancel()
        a_form_comes_back_after_the_logon()
        another_logons_message_does_not_show()
        a_page_without_a_majority_says_what_to_do()


def check_resets_leave_a_trace_and_spare_the_history() -> None:
    def history() -> list[dict[str, object]]:
        return list(cluster.json("change", "list", "--last", "1000")["changes"])

    def reset(password: str) -> None:
        fields = {"action": "reset-password", "name": "ann", "key.password": password, "repeated": password, "random": str(next(numbers))}
        equal(helper.send("/users", fields), 200)
        has(helper.text, "Set the password of")

    with exporting() as cluster:
        for user in ("hal", "ann"):
            cluster.do("user", "add", user)
        cluster.do("server", "set", "help_desk=hal")
        cluster.do("web", "enable")
        before, helper, numbers = history(), Forms(cluster.host(1)), itertools.count()
        assert helper.log_on("hal")
        reset("secret")
        reset("another")
        *_, same, changed = history()
        equal([same[key] for key in ("what", "differences")], [changed[key] for key in ("what", "differences")])
        for number in range(205):
            reset(f"password {number}")
        after = history()
        equal((len(after), after[:-200]), (200 + len(before), before))
