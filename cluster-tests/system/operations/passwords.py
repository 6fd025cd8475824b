"""New passwords in Chromium: a user's own, and one from the help desk. Also what the forms keep of typed text."""

from harness.browser import browsing
from harness.client import CREATE, OK, status
from harness.cluster import NO_LOGON, WORKS
from harness.forms import Forms
from harness.host import equal, has, logged, until
from harness.kinds import exporting

NEW = "Zoë's 2nd & last"


def twice(password: str) -> dict[str, str]:
    return {"key.password": password, "repeated": password}


def check_a_user_changes_her_own_password() -> None:
    def change(user: str, present: str, new: str, repeated: str | None = None) -> str:
        web.visit("/password")
        return web.submit("Change the password", user=user, present=present, password=new, repeated=repeated or new)

    with exporting() as cluster, browsing(cluster.host(2)) as web:
        cluster.do("user", "add", "ann")
        cluster.do("user", "add", "gone", "disabled=true")
        cluster.do("web", "enable")
        history = cluster.json("change", "list")
        web.visit("/")
        web.follow("Change your own password")
        web.look("own-password")
        refusals = {change(user, present, NEW) for user, present in (("ann", "wrong"), ("nobody", "secret"), ("gone", "secret"))}
        [refusal] = refusals
        has(refusal, "Nothing was changed")
        has(change("ann", "secret", NEW, "another"), "differ")

        cluster.kill(1)
        until("the others have a leader", lambda: cluster.status().get("survives_failures") == 0)
        has(change(" ANN ", "secret", NEW), "Your password is changed")
        web.look("own-password-changed")
        web.page.reload()
        has(web.text(), "the password was changed then")
        has(cluster.smbclient("share", node=3, user=f"ann%{NEW}"), WORKS)
        has(cluster.smbclient("share", node=3, user="ann%secret"), NO_LOGON)
        logged(cluster.logs, "a user has changed their own password")
        equal(cluster.json("change", "list", on=2), history)
        assert not Forms(cluster.host(3)).log_on("ann", NEW)

        guesser = Forms(cluster.host(3))
        answers = [guesser.send("/password", {"user": "ann", "present": f"guess{number}", **twice("mine")}) for number in range(12)]
        equal(answers[-1], 429)
        equal(guesser.send("/password", {"user": "ann", "present": NEW, **twice("mine")}, origin="https://other.test"), 403)


def check_the_help_desk_helps_and_gains_nothing() -> None:
    with exporting() as cluster, browsing(cluster.host(2)) as web:
        cluster.do("group", "add", "support")
        cluster.do("group", "add", "auditors")
        for account in (["ada", "groups=administrators"], ["hal", "groups=support"], ["vic", "groups=auditors"], ["ann"], ["rob"], ["toor", "uid=0", "--yes"], ["gone", "disabled=true"]):
            cluster.do("user", "add", *account)
        (folder := cluster.root / "build").mkdir()
        cluster.do("share", "add", "build", "--path", folder, "permissions=unix", "admins=rob")
        cluster.do("server", "set", "viewers=auditors")
        cluster.do("web", "enable")
        web.log_on("ada")
        web.follow("Roles")
        has(web.submit("Add to the help desk", account="support"), "set the password of any ordinary user")
        has(web.submit("Confirm"), "Added 'support' to the help desk")
        web.look("roles-with-help-desk")

        web.log_on("hal")
        web.follow("Users", "ann")
        web.look("reset-password")
        has(web.submit("Set the password", password=NEW, repeated=NEW), "Set the password of 'ann'", "sessions stay open")
        has(cluster.smbclient("share", node=3, user=f"ann%{NEW}"), WORKS)
        has(web.follow("Changes"), "user hal")
        for user in ("ada", "hal", "vic", "rob", "toor", "gone"):
            has(web.visit(f"/users?name={user}"), "Only an administrator can set")
            equal(web.page.locator("input[type=password]").count(), 0)

        web.visit("/users?name=ann")
        cluster.do("share", "set", "build", "admins=Authenticated Users")
        has(web.submit("Set the password", password="other", repeated="other"), "acts as root on a share")
        cluster.do("share", "set", "build", "admins=rob")

        file = cluster.connect(3, "share", "rob").open("held", CREATE)
        web.follow("Open files")
        has(web.confirm("Close", "held"), "Closed")
        assert status(file.write, b"x") != OK

        helper = Forms(cluster.host(3))
        assert helper.log_on("hal")
        for fields in (
            {"action": "add-member", "group": "administrators", "account": "hal"},
            {"action": "add-to-help-desk", "account": "ann"},
            {"action": "set", "kind": "user", "name": "ada", **twice(NEW)},
            {"action": "undo", "number": "1"},
            {"action": "drain", "node": "n1"},
        ):
            equal((fields, helper.send("/users", fields)), (fields, 403))
        # A plan in place of the change would let the help desk try passwords unseen.
        equal(helper.send("/users", {"action": "reset-password", "name": "ann", "asks": "always", **twice("guess")}), 200)
        has(cluster.smbclient("share", node=3, user="ann%guess"), WORKS)
        cluster.do("user", "set", "hal", "groups+=administrators")
        equal(helper.send("/groups", {"action": "add", "kind": "group", "name": "new"}), 403)
        cluster.do("server", "set", "help_desk=")
        assert not helper.is_logged_on()


def check_the_forms_keep_what_is_typed() -> None:
    def typed(key: str) -> str:
        return web.page.locator(f'input[name="key.{key}"]').locator("visible=true").input_value()

    def a_link_outlasts_the_logon() -> None:
        web.visit("/users?name=zo%C3%AB")
        web.submit("Log on", user="ada", password="wrong")
        has(web.submit("Log on", password="secret"), "zoë", "Sessions")
        for elsewhere in ("//other.test/", "/%5Cother.test/", "https://other.test/"):
            web.visit(f"/logon?next={elsewhere}")
            has(web.submit("Log on", user="ada", password="secret"), "Overview")

    def a_refusal_asks_for_the_password_again() -> None:
        web.follow("Users")
        web.submit("Search", find="ZOE")
        web.follow("zoë")
        has(web.submit("Save", password=NEW, repeated=NEW, groups="nobody"), "nobody", "Type the new password once more")
        equal(web.page.locator("input[type=password]:invalid").count(), 2)
        has(web.submit("Save", password=NEW, repeated=NEW, groups=""), "Changed the user", "sessions stay open")
        has(cluster.smbclient("plans", node=3, user=f"zoë%{NEW}"), WORKS)

    def cancel_and_back_keep_the_input() -> None:
        web.follow("Shares", "plans")
        web.submit("Show the plan", comment="Drafts")
        web.page.go_back()
        equal(typed("comment"), "Drafts")
        web.submit("Show the plan")
        web.submit("Cancel")
        equal(typed("comment"), "Drafts")
        assert not cluster.json("share", "show", "plans")["comment"]

    def all_conflicts_are_named() -> None:
        web.follow("Users", "zoë")
        has(web.submit("Save", gid="2000"), "The password stays as it was")
        cluster.do("user", "set", "zoë", "uid=2001", "gid=2002")
        has(web.submit("Save", uid="3001", gid="3002"), "uid to '2001', and gid to '2002'", "The last change of this user was by")

    def an_undo_is_marked() -> None:
        web.follow("Changes")
        web.press("Undo", "2001")
        has(web.submit("Confirm"), "Undone by change")
        equal(web.page.locator("tr", has_text="Undone by change").get_by_role("button").count(), 0)

    def the_overview_shows_a_loss_by_itself() -> None:
        has(web.follow("Overview"), "Healthy", "As of")
        cluster.kill(1)
        web.page.get_by_text("n1 does not answer").wait_for(timeout=120_000)
        has(web.text(), "Start its machine")
        has(cluster.ask("status"), "Start its machine")

    with exporting() as cluster, browsing(cluster.host(2)) as web:
        cluster.do("user", "add", "ada", "groups=administrators")
        cluster.do("user", "add", "zoë")
        (folder := cluster.root / "plans").mkdir()
        cluster.do("share", "add", "plans", "--path", folder)
        cluster.do("web", "enable")
        a_link_outlasts_the_logon()
        a_refusal_asks_for_the_password_again()
        cancel_and_back_keep_the_input()
        all_conflicts_are_named()
        an_undo_is_marked()
        the_overview_shows_a_loss_by_itself()
