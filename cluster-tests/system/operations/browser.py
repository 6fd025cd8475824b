"""Everyday tasks in Chromium, through an address of the pool whose node is killed."""

import contextlib
import os
import re

from harness.browser import browsing
from harness.client import CREATE, OK, status
from harness.cluster import NO_LOGON, WORKS, put
from harness.forms import PORT
from harness.host import equal, has, logged, until
from harness.kinds import administered
from harness.machines import V4, holders
from playwright.sync_api import Error

from operations.tasks import SNAPSHOTS

MARKUP = '"><img src=x> & <b>Q3</b>'


def check_an_administrators_day() -> None:
    def overview() -> str:
        """Empty if a page's own refresh or a moving address has interrupted the visit."""
        with contextlib.suppress(Error):
            return web.visit("/")
        return ""

    def the_administrator_logs_on() -> None:
        web.visit("/")
        has(web.submit("Log on", user=MARKUP, password="secret"), "no administrator's")
        web.look("logon")
        has(web.submit("Log on", user="ada", password="secret"), "Overview")

    def a_new_user_gets_a_share() -> None:
        has(web.add("user", name="bob", password="secret", repeated="secret"), "Added the user 'bob'")
        has(web.add("user", name="BOB", password="other", repeated="other"), "exists already")
        web.look("users")
        has(web.add("group", name="staff", members="bob"), "Added")
        has(web.add("share", name="R&D #1", path="/etc", comment=MARKUP, group="staff"), "share_roots")
        web.look("shares")
        has(web.submit("Add", path=str(top)), "Added", MARKUP)
        has(cluster.smbclient("R&D #1", node=3, user="bob%secret"), WORKS)
        logged(cluster.logs, "add share 'R&D #1'", "user ada")

    def two_administrators_change_one_share() -> None:
        web.follow("Shares", "R&D #1")
        cluster.do("share", "set", "R&D #1", "allow+=ada", "snapshots=.snapshots", on=3)
        web.unfold("Who may use it")
        has(web.submit("Show the plan", allow="bob"), "Somebody has changed allow")
        has(web.submit("Show the plan"), "Nothing has changed yet", "allow: staff, ada -> bob")
        has(web.submit("Confirm"), "Changed")
        shown = cluster.json("share", "show", "R&D #1")
        equal((shown["allow"], shown["snapshots"], shown["comment"]), (["bob"], ".snapshots", MARKUP))

    def a_slip_is_confirmed_and_undone() -> None:
        web.unfold("Who may use it")
        has(web.submit("Show the plan", allow=""), "Nothing has changed yet", "every other user can read and write")
        web.look("question")
        has(web.submit("Confirm"), "Changed the share")
        web.follow("Changes")
        web.look("changes")
        has(web.press("Undo", "allow: bob -> (not set)"), "Nothing has changed yet", "every other user can no longer get in")
        has(web.submit("Confirm"), "Undid change")
        web.follow("Shares", "R&D #1")

    def a_snapshot_comes_and_goes() -> None:
        has(web.submit("Take a snapshot"), "Took the snapshot manual-")
        web.look("share")
        has(web.confirm("Delete"), "Found no snapshot")
        equal(os.listdir(top / ".snapshots"), [])

    def files_and_sessions_end() -> None:
        client = cluster.connect(2, "R&D #1", "bob")
        first, second = client.open("plan &amp; budget", CREATE), client.open("long" * 40, CREATE)

        def has_traffic() -> bool:
            client.put("busy", b"text")
            return re.search(r"The nodes have [1-9]", cluster.page(1, "/")) is not None

        until("the status page counts the session", has_traffic)
        page.goto(f"http://{cluster.host(1)}:{cluster.web_port}/")
        web.look("status")
        web.visit("/files")
        web.look("files")
        has(web.confirm("Close", "plan &amp; budget"), "Closed")
        equal([status(file.write, b"x") == OK for file in (first, second)], [False, True])
        web.follow("Sessions")
        web.look("sessions")
        has(web.confirm("End", "bob"), "Ended 1 SMB session")
        assert status(second.write, b"x") != OK

    def another_site_changes_nothing() -> None:
        token, other = page.locator("[name=token]").first.input_value(), page.context.new_page()
        # Another port of the same host gets the cookie, and here even knows the token.
        fields = "".join(f'<input name="{name}" value="{value}">' for name, value in {"action": "remove", "kind": "user", "name": "bob", "token": token}.items())
        form = f'<form method="post" action="https://{V4}:{PORT}/users">{fields}<button>Win</button></form>'
        other.route(f"https://{V4}/", lambda route: route.fulfill(body=form, content_type="text/html"))
        other.goto(f"https://{V4}/")
        other.click("button")
        has(other.inner_text("main"), "from another site")
        other.close()
        cluster.do("user", "show", "bob")

    def the_node_of_the_page_is_drained() -> None:
        web.follow("Overview")
        [node] = holders(V4)
        has(web.confirm("Drain", cluster.endpoint(node)), "begins to drain")
        until("the node is drained", lambda: "(drained)" in cluster.ask("status") and holders(V4) not in ([], [node]))
        until("another node has the overview", lambda: "Resume" in overview())
        has(web.submit("Resume"), f"n{node} serves again")
        cluster.settle()

    def a_form_outlasts_its_node() -> None:
        web.follow("Users", "bob")
        page.get_by_label("Cannot log on").check()
        [node] = holders(V4)
        cluster.kill(node)
        until("the address has moved", lambda: set(holders(V4)) - {node} and "Degraded" in cluster.ask("status"))
        has(web.submit("Save"), "Changed the user 'bob'")
        has(cluster.smbclient("R&D #1", node=node % 3 + 1, user="bob%secret"), NO_LOGON)
        has(web.confirm("Remove this user"), "Removed")
        until("the overview names the lost node", lambda: f"Degraded, n{node} down" in overview())
        web.look("overview")
        has(web.submit("Log off"), "Password")

    with administered(f'addresses = ["{V4}/24 on eth0"]', SNAPSHOTS) as cluster, browsing(V4) as web:
        top = put(cluster.root / "research/.snapshots", None).parent
        cluster.do("user", "add", "ada", "groups=administrators")
        cluster.do("web", "enable")
        page = web.page
        the_administrator_logs_on()
        a_new_user_gets_a_share()
        two_administrators_change_one_share()
        a_slip_is_confirmed_and_undone()
        a_snapshot_comes_and_goes()
        files_and_sessions_end()
        another_site_changes_nothing()
        the_node_of_the_page_is_drained()
        a_form_outlasts_its_node()
