"""Everyday tasks in Chromium, through an address of the pool whose node is killed.

The variable SCREENSHOTS names a folder for a picture of each page at each width.
"""

import contextlib
import os
import shutil
from pathlib import Path

from harness.client import CREATE, OK, status
from harness.cluster import NO_LOGON, WORKS, put
from harness.forms import PORT
from harness.host import PATIENCE, equal, has, logged, until
from harness.kinds import administered
from harness.machines import V4, holders
from playwright.sync_api import Error, Locator, sync_playwright

from operations.tasks import SNAPSHOTS

MARKUP = '"><img src=x> & <b>Q3</b>'
# Returns the pixels beside the screen, and the figures that are broken across lines.
MEASURE = r"""() => {
  const broken = [], texts = document.createTreeWalker(document.body, NodeFilter.SHOW_TEXT);
  for (let text = texts.nextNode(); text; text = texts.nextNode()) {
    if (!text.parentElement.closest("td")) continue;
    for (const figure of text.data.matchAll(/[\d.:]+ (%|ms|\w*B)|\d+\.[\d.:]+/g)) {
      const range = document.createRange();
      range.setStart(text, figure.index);
      range.setEnd(text, figure.index + figure[0].length);
      if (range.getClientRects().length > 1) broken.push(figure[0]);
    }
  }
  return [document.documentElement.scrollWidth - innerWidth, broken];
}"""


def check_an_administrators_day() -> None:
    def look(name: str) -> None:
        for width in (360, 740, 1100):
            page.set_viewport_size({"width": width, "height": 700})
            if pictures := os.environ.get("SCREENSHOTS"):
                page.screenshot(path=Path(pictures, f"{name}-{width}.png"), full_page=True)
            equal((name, width, page.evaluate(MEASURE), page.locator("img").count()), (name, width, [0, []], 0))

    def click(target: Locator) -> str:
        with page.expect_navigation():
            target.click()
        return page.inner_text("main")

    def follow(*links: str) -> None:
        for link in links:
            click(page.get_by_role("link", name=link, exact=True))

    def submit(button: str, **fields: str) -> str:
        for name, value in fields.items():
            page.locator(f'input[name="{name}"], input[name="key.{name}"]').locator("visible=true").fill(value)
        return click(page.get_by_role("button", name=button, exact=True))

    def add(kind: str, **fields: str) -> str:
        follow(f"{kind.title()}s")
        page.get_by_text(f"Add a {kind}").click()
        return submit("Add", **fields)

    def confirm(label: str, row: str = "") -> str:
        (page.locator("tr", has_text=row) if row else page).get_by_text(label, exact=True).click()
        return submit("Confirm")

    def overview() -> str:
        """Empty if a page's own refresh or a moving address has interrupted the visit."""
        with contextlib.suppress(Error):
            page.goto(f"https://{V4}:{PORT}/")
            return page.inner_text("main")
        return ""

    def the_administrator_logs_on() -> None:
        page.goto(f"https://{V4}:{PORT}/")
        has(submit("Log on", user=MARKUP, password="secret"), "no administrator's")
        look("logon")
        has(submit("Log on", user="ada", password="secret"), "Overview")

    def a_new_user_gets_a_share() -> None:
        has(add("user", name="bob", password="secret", repeated="secret"), "Added the user 'bob'")
        has(add("user", name="BOB", password="other", repeated="other"), "exists already")
        look("users")
        has(add("group", name="staff", members="bob"), "Added")
        has(add("share", name="R&D #1", path="/etc", comment=MARKUP, allow="staff"), "share_roots")
        look("shares")
        has(submit("Add", path=str(top)), "Added", MARKUP)
        has(cluster.smbclient("R&D #1", node=3, user="bob%secret"), WORKS)
        logged(cluster.logs, "add share 'R&D #1'", "user ada")

    def two_administrators_change_one_share() -> None:
        follow("Shares", "R&D #1")
        cluster.do("share", "set", "R&D #1", "allow+=ada", "snapshots=.snapshots", on=3)
        has(submit("Save", allow="bob"), "Somebody has changed allow")
        has(submit("Save"), "Changed")
        shown = cluster.json("share", "show", "R&D #1")
        equal((shown["allow"], shown["snapshots"], shown["comment"]), (["bob"], ".snapshots", MARKUP))

    def a_slip_is_confirmed_and_undone() -> None:
        has(submit("Save", allow=""), "Nothing has changed yet", "every other user can read and write")
        look("question")
        has(submit("Confirm"), "Changed the share")
        follow("Changes")
        look("changes")
        has(confirm("Undo", "allow: bob -> (not set)"), "Undid change", "every other user can no longer get in")
        follow("Shares", "R&D #1")

    def a_snapshot_comes_and_goes() -> None:
        has(submit("Take a snapshot"), "Took the snapshot manual-")
        look("share")
        has(confirm("Delete"), "Found no snapshot")
        equal(os.listdir(top / ".snapshots"), [])

    def files_and_sessions_end() -> None:
        client = cluster.connect(2, "R&D #1", "bob")
        first, second = client.open("plan &amp; budget", CREATE), client.open("long" * 40, CREATE)

        def has_traffic() -> bool:
            client.put("busy", b"text")
            return 'class="figure">storage' in cluster.page(1, "/")

        until("the status page shows traffic", has_traffic)
        page.goto(f"http://{cluster.host(1)}:{cluster.web_port}/")
        look("status")
        page.goto(f"https://{V4}:{PORT}/files")
        look("files")
        has(confirm("Close", "plan &amp; budget"), "Closed")
        equal([status(file.write, b"x") == OK for file in (first, second)], [False, True])
        follow("Sessions")
        look("sessions")
        has(confirm("End", "bob"), "Ended 1 SMB session")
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
        follow("Overview")
        [node] = holders(V4)
        has(confirm("Drain", cluster.endpoint(node)), "begins to drain")
        until("the node is drained", lambda: "(drained)" in cluster.ask("status") and holders(V4) not in ([], [node]))
        until("another node has the overview", lambda: "Resume" in overview())
        has(submit("Resume"), f"n{node} serves again")
        cluster.settle()

    def a_form_outlasts_its_node() -> None:
        follow("Users", "bob")
        page.get_by_label("Cannot log on").check()
        [node] = holders(V4)
        cluster.kill(node)
        until("the address has moved", lambda: set(holders(V4)) - {node} and "Degraded" in cluster.ask("status"))
        has(submit("Save"), "Changed the user 'bob'")
        has(cluster.smbclient("R&D #1", node=node % 3 + 1, user="bob%secret"), NO_LOGON)
        has(confirm("Remove this user"), "Removed")
        until("the overview names the lost node", lambda: f"Degraded, n{node} down" in overview())
        look("overview")
        has(submit("Log off"), "Password")

    with administered(f'addresses = ["{V4}/24 on eth0"]', SNAPSHOTS) as cluster, sync_playwright() as driver:
        top = put(cluster.root / "research/.snapshots", None).parent
        cluster.do("user", "add", "ada", "groups=administrators")
        cluster.do("web", "enable")
        browser = driver.chromium.launch(executable_path=shutil.which("chromium"), args=["--no-proxy-server", "--disable-gpu"])
        page = browser.new_context(ignore_https_errors=True).new_page()
        page.context.set_default_timeout(PATIENCE * 1000)
        the_administrator_logs_on()
        a_new_user_gets_a_share()
        two_administrators_change_one_share()
        a_slip_is_confirmed_and_undone()
        a_snapshot_comes_and_goes()
        files_and_sessions_end()
        another_site_changes_nothing()
        the_node_of_the_page_is_drained()
        a_form_outlasts_its_node()
