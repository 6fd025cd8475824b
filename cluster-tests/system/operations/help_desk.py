"""The tasks of a help desk in Chromium: a share for a team, a refusal, a file's holder, a slow share, a node's service, and the roles."""

import contextlib
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

from harness.browser import Browser, browsing
from harness.client import CREATE, connect, logon
from harness.cluster import AS_ROOT, DENIED, SECRET, WORKS, Cluster
from harness.forms import PORT, Forms
from harness.host import equal, has, run, start, until
from harness.kinds import exporting
from harness.machines import V4, holders
from playwright.sync_api import Error
from smbprotocol.open import SMB2LockElement

# A browser shows this name as "aexe.jpg".
DISGUISED = "a\u202egpj.exe"
EXCLUSIVE_AND_WAITING = 0x2


def check_a_day_at_the_help_desk() -> None:
    def a_team_gets_a_share() -> None:
        web.add("user", name="ann", password="secret", repeated="secret")
        web.add("group", name="design")
        web.follow("design")
        has(web.submit("Add member", account="nobody"), "no user 'nobody'")
        has(web.submit("Add member", account="ann"), "Added 'ann' to the group 'design'")
        web.look("group")
        has(web.add("share", name="plans", group="desing", parent=str(cluster.root)), "user or group 'desing'", "Nothing was changed")
        assert not (cluster.root / "plans").exists()
        web.look("new-share")
        has(web.submit("Add", group="design"), "Added the share 'plans'", rf"\\{V4}\plans", f"smb://{V4}/plans", "mount -t cifs")
        web.look("new-share-added")
        has(cluster.smbclient("plans", "mkdir q3; ls", node=2, user="ann%secret"), WORKS)
        has(cluster.smbclient("plans", node=3, user="bob%secret"), DENIED)

    def a_change_shows_its_plan_first() -> None:
        has(web.follow("Go to the new share"), "Description comment", "The remark in the list of shares.", "Default: off.", "set: allow")
        web.page.locator("details.keys").evaluate_all("groups => groups.forEach(group => group.open = true)")
        web.look("share-keys")
        has(web.submit("Show the plan", comment="Drafts"), "Nothing has changed yet", "comment: (not set) -> Drafts")
        assert not cluster.json("share", "show", "plans")["comment"]
        has(web.submit("Confirm"), "Changed the share 'plans'")
        equal(cluster.json("share", "show", "plans")["comment"], "Drafts")

    def a_refusal_is_explained() -> None:
        web.follow("Shares", "plans", "Who can open it?")
        has(web.submit("Check", user="bob"), "allow and read admit only design", "bob is in no group")
        equal(web.column("allowed"), ["no"] * 3)
        with cluster.connect(2, "plans", "ann").open(r"q3\Budget 2027.xlsx", CREATE, shared=1):
            has(web.submit("Check", user="ann", path=r"\\nas\plans\q3\budget 2027.xlsx"), "of ann lets no other open write")
            equal(web.column("allowed"), ["partly", "no", "no"])
            web.look("why")
            web.follow("Show its opens")
            equal(web.column("file"), ["plans/q3/Budget 2027.xlsx"])

    def a_file_is_found_by_a_part_of_its_name() -> None:
        clients = [cluster.connect(node, "plans", "ann") for node in cluster.nodes]
        files = [client.open(f"Report {node}.docx", CREATE) for node, client in enumerate(clients)] + [clients[0].open(DISGUISED, CREATE)]
        has(web.follow("Open files"), r"a\u{202e}gpj.exe")
        web.submit("Search", file="EPORT")
        equal(sorted(web.column("node")), ["n1", "n2", "n3"])
        web.look("files-found")
        equal([entry["path"] for entry in cluster.json("file", "list", "--find", "s/report 1")["opens"]], ["Report 1.docx"])
        for file in files:
            file.open.close()

    def the_graphs_show_a_busy_share() -> None:
        client = cluster.connect(3, "plans", "ann")

        def shows_writes() -> bool:
            client.put("busy", bytes(60_000))
            web.visit("/traffic?share=plans")
            # The first chart of data is the cluster's, and the last one is n3's.
            cluster_wide, *_, of_node = web.page.locator("figcaption .second").all_inner_texts()
            return "KiB/s" in cluster_wide and "KiB/s" in of_node

        until("the graphs show the writes", shows_writes)
        has(web.follow("All shares"), "ann", "storage")
        equal(web.page.locator("figure svg").count(), 3 * 4)
        web.look("traffic")
        has(web.follow("plans"), "Traffic of plans", "ann")
        web.visit("/traffic?share=share")
        equal(set(web.page.locator("figcaption .second").all_inner_texts()) - {"written –"}, {"written 0 B/s"})

    def a_client_that_waits_now_is_shown() -> None:
        cluster.do("group", "set", "design", "members+=bob")
        holder = cluster.connect(1, "plans", "ann").open("ledger", CREATE)
        holder.lock(True)
        waiter = cluster.connect(2, "plans", "bob").open("ledger")
        element = SMB2LockElement()
        element["offset"], element["length"], element["flags"] = 0, 8, EXCLUSIVE_AND_WAITING
        request, receive = waiter.open.lock([element], send=False)
        sent = waiter.open.connection.send(request, waiter.open.tree_connect.session.session_id, waiter.open.tree_connect.tree_connect_id)
        until("the page shows the request", lambda: "Waiting now" in web.visit("/traffic"))
        equal([web.column(title)[0].split(" at ")[0] for title in ("client", "also open by", "file")], ["bob", "ann", "ledger"])
        web.look("waiting")
        holder.open.close()
        receive(sent)
        waiter.open.close()
        cluster.do("group", "set", "design", "members-=bob")

    def a_node_is_serviced() -> None:
        def shows(words: str) -> bool:
            # The page's own refresh can interrupt a look.
            with contextlib.suppress(Error):
                return words in web.text()
            return False

        [node] = holders(V4)
        session = logon(V4, "ann")
        connect(session, "plans").open("held", CREATE)
        web.follow("Overview")
        web.look("nodes")
        has(web.follow(f"n{node}"), "is in service", "ann")
        web.look("node")
        has(web.confirm("Drain"), f"n{node} is drained")
        until("the page shows by itself that the client has left", lambda: shows("has no client"))
        has(web.submit("Resume"), f"n{node} serves again")
        cluster.settle()

    def the_last_administrator_stays() -> None:
        # An administrator without a password could not log on.
        (more := cluster.own / "more.toml").write_text('partial = true\n[[user]]\nname = "idle"\ngroups = ["administrators"]')
        cluster.do("apply", more)
        web.follow("Roles")
        has(web.press("Remove", "ada"), "last administrator")
        web.follow("Users", "ada")
        has(web.submit("Remove this user"), "last administrator")
        web.page.get_by_label("Cannot log on").check()
        has(web.submit("Save"), "last administrator")
        web.follow("Changes")
        has(web.press("Undo", "user 'ada'"), "last administrator")

    def a_viewer_only_reads() -> None:
        viewer = Forms(cluster.host(2))
        assert not viewer.log_on("ann")
        web.follow("Roles")
        has(web.submit("Add viewer", account="design"), "can read the pages")
        has(web.submit("Confirm"), "Added 'design' to the viewers")
        web.look("roles")
        assert viewer.log_on("ann")
        equal(viewer.send("/groups", {"action": "add", "kind": "group", "name": "new"}), 403)
        # The node does not read a large form of a user who may change nothing.
        equal(viewer.send("/groups", {"action": "add", "kind": "group", "name": "n" * 20_000}), 400)
        web.log_on("ann")
        for path in ("/", "/nodes?name=n1", "/shares", "/shares?name=plans", "/users?name=ada", "/groups?name=design", "/sessions", "/files", "/changes", "/roles"):
            web.visit(path)
            equal((path, web.page.locator("main form[method=post] button, main .message.bad").count()), (path, 0))
        has(web.visit("/why?user=bob&path=plans"), "admit only")
        # The logon stays ended when its role comes back.
        cluster.do("server", "set", "viewers-=design")
        cluster.do("server", "set", "viewers+=design")
        assert not viewer.is_logged_on()

    def an_administrator_leaves_once_there_is_another() -> None:
        web.log_on("ada")
        web.follow("Roles")
        web.submit("Add administrator", account="bob")
        has(web.submit("Confirm"), "Added 'bob'")
        other = Forms(cluster.host(3))
        assert other.log_on("bob")
        for password in ("another", "secret"):
            cluster.do("user", "add", "bob", text=f"{password}\n")
        assert not other.is_logged_on()
        web.press("Remove", "ada")
        has(web.submit("Confirm"), "Removed 'ada'")
        has(web.follow("Overview"), "Password")

    with exporting(f'addresses = ["{V4}/24 on eth0"]') as cluster:
        cluster.do("user", "add", "ada", "groups=administrators")
        cluster.do("user", "add", "bob")
        cluster.do("web", "enable")
        until("a node has the address", lambda: holders(V4))
        # The browser uses a node that keeps its address during the drain.
        with browsing(cluster.host(holders(V4)[0] % 3 + 1)) as web:
            web.log_on("ada")
            a_team_gets_a_share()
            a_change_shows_its_plan_first()
            a_node_is_serviced()
            a_refusal_is_explained()
            a_file_is_found_by_a_part_of_its_name()
            the_graphs_show_a_busy_share()
            a_client_that_waits_now_is_shown()
            the_last_administrator_stays()
            a_viewer_only_reads()
            an_administrator_leaves_once_there_is_another()


def check_drains_leave_a_node_that_serves() -> None:
    with exporting() as cluster, ThreadPoolExecutor() as threads:
        has(cluster.do("node", "drain", "n1"), "Stop n1 now")
        for _ in range(3):
            ended = list(threads.map(lambda node: cluster.tenure("node", "drain", node), ("n2", "n3")))
            assert any("last node that serves" in one.stderr for one in ended), ended
            for node in ("n2", "n3"):
                cluster.do("node", "resume", node)
            cluster.settle(2, 3)
        cluster.kill(1)
        until("the loss is known", lambda: cluster.status().get("survives_failures") == 0)
        has(cluster.do("node", "drain", "n2", on=2), "Do not stop n2")
        cluster.do("node", "resume", "n2", on=2)
        has(cluster.do("node", "drain", on=2), "Do not stop n2")


@contextlib.contextmanager
def one_node() -> Iterator[tuple[Cluster, Browser]]:
    with Cluster(user=AS_ROOT) as cluster, contextlib.ExitStack() as stack:
        cluster.form()
        cluster.do("user", "set", "alice", "groups+=administrators")
        cluster.do("web", "enable")
        yield cluster, stack.enter_context(browsing(cluster.host(1)))


def check_one_of_thousands_is_found() -> None:
    with one_node() as (cluster, web):
        lines = ['[[group]]\nname = "all"\n[[user]]\nname = "alice"\ngroups = ["administrators"]']
        lines += [f'[[user]]\nname = "user{number:04}"\nuid = {9999 + 5000 - number}\ngroups = ["all"]\npassword_hash = "{SECRET}"' for number in range(5000)]
        for number in range(1000):
            (folder := cluster.root / f"team{number:03}").mkdir()
            lines.append(f'[[share]]\nname = "team{number:03}"\npath = "{folder}"\nallow = ["user{number:04}"]')
        (catalog := cluster.own / "large.toml").write_text("\n".join(lines))
        cluster.do("apply", catalog)
        has(web.log_on("alice"), "All 1000 shares")
        web.look("large-overview")
        has(web.follow("Shares", "Next"), "51 to 100 of 1000", "team050")
        web.look("large-shares")
        web.submit("Search", find="USER0777")
        equal(web.column("name"), ["team777"])
        web.follow("Users", "uid", "Next")
        equal(web.column("name")[0], "user4950")
        web.follow("uid")
        equal(web.column("name")[0], "user0000")
        web.look("large-users")
        has(web.follow("Groups", "all", "Last"), "4951 to 5000 of 5000")
        web.look("large-group")
        web.submit("Search", find="4321")
        web.press("Remove", "user4321")
        has(web.submit("Confirm"), "Removed 'user4321' from the group 'all'", "Found no member")
        equal(len(cluster.json("group", "show", "all")["members"]), 4999)
        for name in ("Changes", "Traffic", "Roles"):
            web.follow(name)
            web.look(f"large-{name.lower()}")


def check_the_pages_work_behind_nginx() -> None:
    """nginx up to 1.22 speaks TLS 1.2 to a server, and sites pass `Host` on in each of these ways."""
    hosts = ["$proxy_host", "$http_host", "$host", "$host:$server_port"]
    with one_node() as (cluster, web):
        key, certificate, config = (cluster.own / name for name in ("proxy.key", "proxy.crt", "nginx.conf"))
        run("openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-keyout", key, "-out", certificate, "-subj", "/CN=nas.test")
        passing = f"proxy_pass https://{cluster.host(1)}:{PORT}; proxy_ssl_protocols TLSv1.2;"
        sites = [f"server {{ listen 127.0.0.1:{8440 + place} ssl; location / {{ {passing} proxy_set_header Host {host}; }} }}" for place, host in enumerate(hosts)]
        config.write_text(f"daemon off; master_process off; user root; pid {cluster.own}/nginx.pid; events {{}} http {{ access_log off; ssl_certificate {certificate}; ssl_certificate_key {key}; {' '.join(sites)} }}")
        proxy = start(cluster.own / "nginx.log", "nginx", "-e", "stderr", "-c", config)
        cluster.callback(proxy.kill)
        until("nginx listens", (cluster.own / "nginx.pid").exists)
        for place in range(len(hosts)):
            web.site = f"https://127.0.0.1:{8440 + place}"
            web.log_on("alice")
            has(web.add("group", name=f"group{place}"), "Added the group")


def check_the_pages_answer_at_the_pool_beside_one_own_address() -> None:
    with exporting(f'addresses = ["{V4}/24 on eth0"]') as cluster:
        for node in cluster.nodes:
            cluster.stop(node)
            cluster.edit(node, '"0.0.0.0:445"', f'"{cluster.host(node)}:445"')
            cluster.start(node)
        cluster.settle()
        cluster.do("user", "add", "ada", "groups=administrators")
        cluster.do("web", "enable")
        web = Forms(V4)

        def answers() -> bool:
            with contextlib.suppress(OSError):
                return web.is_logged_on() or web.log_on("ada")
            return False

        until("the pages answer at the pool's address", answers)
        [node] = holders(V4)
        cluster.kill(node)
        until("the address has moved", lambda: set(holders(V4)) - {node})
        until("they answer through another node", answers)
