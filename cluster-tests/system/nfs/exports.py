"""The rules for each exported network, and the groups that AUTH_SYS has no room for."""

import os
from pathlib import Path

from harness.cluster import EXPORTED, NOBODY, UIDS, Cluster, put
from harness.host import equal, run
from harness.raw import outcome
from harness.raw_nfs import Nfs


def check_the_smallest_network_has_the_say() -> None:
    with Cluster() as cluster:
        cluster.form()
        networks = "127.0.0.0/8(ro,sync) 127.0.1.0/24 127.0.1.7(rw, no_root_squash) 127.0.2.0/24(all_squash,anonuid=77,anongid=88)"
        top = cluster.open_share("data", "permissions=unix", f"nfs={networks}")
        for source, uid, owners in (("127.0.1.1", 0, (NOBODY, NOBODY)), ("127.0.1.7", 0, (0, 0)), ("127.0.2.1", UIDS["bob"], (77, 88))):
            Nfs(uid, source=source).make_folder("data", source)
            equal((top / source).stat()[4:6], owners)
        put(top / "f")
        reader = Nfs(UIDS["alice"], source="127.0.3.1")
        equal((reader.read("data/f"), outcome(reader.write, "data/f")), (b"old", "ROFS"))


def check_a_user_with_many_groups_has_them_all() -> None:
    with Cluster() as cluster:
        groups = range(7000, 7040)
        for name, lines in (("passwd", "many:x:7777:7777::/:/bin/false\n"), ("group", "".join(f"g{gid}:x:{gid}:many\n" for gid in groups))):
            (cluster.own / name).write_text(Path("/etc", name).read_text() + lines)
            run("mount", "--bind", cluster.own / name, f"/etc/{name}")
            cluster.callback(run, "umount", "--lazy", f"/etc/{name}")
        cluster.form()
        os.chown(put(cluster.open_share("data", "permissions=unix", EXPORTED) / "f", mode=0o640), 0, groups[-1])
        client = Nfs(7777)
        equal(outcome(client.read, "data/f"), "ACCESS")
        client.groups = tuple(groups[:16])
        equal(client.read("data/f"), b"old")
        cluster.do("group", "add", "last", f"gid={groups[-1]}", "members=bob")
        equal(Nfs(UIDS["bob"]).read("data/f"), b"old")
