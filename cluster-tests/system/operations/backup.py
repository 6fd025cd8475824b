"""A copy of a share rebuilds the cluster, and no copy without attributes opens a file (docs/backup.md)."""

import base64
import gzip
import os
import shutil
import stat
from pathlib import Path

from harness.client import ALL
from harness.cluster import AS_ROOT, SECRET, UIDS, Cluster, token_in
from harness.host import equal, folder, has, run, until
from harness.raw import outcome
from harness.raw_smb import MAY_SET_LIST, Smb, unix_user, version

DENIED = "ACCESS_DENIED"
# It opens only the sample of a test cluster's catalog beside this file.
SAMPLE_KEY = "f9e159f21f71d96f52c25d60049697bc3342597ecc9e0e2f4f4b3e60ee0c204e"
# The manual's two ways to copy a share, and one that drops the attributes.
TAR = ("tar", "--acls", "--xattrs", "--xattrs-include=*", "--numeric-owner")
RSYNC, PLAIN_RSYNC = ("rsync", "-aHAXS", "--numeric-ids", "--delete"), ("rsync", "-a")


def share_with_private_file(cluster: Cluster, *keys: str) -> Path:
    top = cluster.add_share("data", *keys)
    alice = Smb("alice", "data")
    for name in ("private", "private:fork"):
        alice.put(name, name.encode())
    with alice.opened("private", MAY_SET_LIST) as file:
        alice.set_list(file, (unix_user(UIDS["alice"]), ALL))
    assert_private(cluster, 1)
    return top


def assert_private(cluster: Cluster, node: int) -> None:
    until("the share is served", lambda: outcome(Smb, "bob", "data", cluster.host(node)) == "OK")
    alice, bob = (Smb(user, "data", cluster.host(node)) for user in UIDS)
    for name in ("private", "private:fork"):
        equal((alice.get(name), outcome(bob.get, name)), (name.encode(), DENIED))


def until_doctor_says(cluster: Cluster, words: str, node: int = 1) -> None:
    until(f"doctor says '{words}'", lambda: words in cluster.ask("doctor", on=node))


def until_rewritten(backup: Path, before: bytes) -> bytes:
    return until("the backup is rewritten", lambda: backup.exists() and (now := backup.read_bytes()) != before and now or None)


def check_a_copy_of_a_share_and_the_key_rebuild_the_cluster() -> None:
    with Cluster(user=AS_ROOT) as cluster:
        cluster.form(3)
        top = share_with_private_file(cluster, "catalog_backup=true")
        backup, key, old_key = top / ".tenure/catalog", cluster.own / "key", cluster.own / "old key"
        until_doctor_says(cluster, "run tenure backup key")
        cluster.do("backup", "key", old_key)
        cluster.fails("already exists", "backup", "key", old_key)
        cluster.do("backup", "key", cluster.own / "again", on=2)
        equal(((cluster.own / "again").read_text(), old_key.stat().st_mode & 0o777), (old_key.read_text(), 0o600))
        until_doctor_says(cluster, "s old, and has all changes")
        first = backup.read_bytes()
        assert not any(secret.encode() in first for secret in (SECRET, "alice", "PRIVATE KEY", old_key.read_text().strip()))
        assert old_key.read_text().strip() not in cluster.do("export", "--secrets") + cluster.logs()

        cluster.do("backup", "key", key, "--replace")
        until_rewritten(backup, first)
        backup.unlink()
        second = until_rewritten(backup, b"")
        # Another node takes the work over.
        cluster.kill(1)
        until("the catalog takes a change", lambda: cluster.tenure("user", "add", "carol").returncode == 0)
        last = until_rewritten(backup, second)
        exported = cluster.do("export", "--secrets", on=2)
        run(*TAR, "-C", top, "-cf", cluster.own / "data.tar", "--exclude=./.tenure/probe-*", "--exclude=./.tenure/clusters", ".")
        cluster.fails("still has a leader", "restore", top, "--key", key, *cluster.place(4), on=4)
        cluster.kill_all()
        shutil.rmtree(top)
        top.mkdir()
        run(*TAR, "-C", top, "-xf", cluster.own / "data.tar")

        (damaged := cluster.own / "damaged").write_bytes(last[:-40] + bytes([last[-40] ^ 1]) + last[-39:])
        (short := cluster.own / "short").write_bytes(last[:70])
        cluster.fails("--key", "restore", top, *cluster.place(4), on=4)
        cluster.fails("no file of tenure backup key", "restore", top, "--key", cluster.config(1), *cluster.place(4), on=4)
        for file, with_key in ((top, old_key), (damaged, key), (short, key)):
            cluster.fails("does not fit, or the file is damaged", "restore", file, "--key", with_key, *cluster.place(4), on=4)
        assert not cluster.config(4).exists()
        has(cluster.do("snapshot", "verify", top, "--key", key), "is intact: 0 leases")
        cluster.set_up(5, "join", token_in(cluster.set_up(4, "restore", top, "--key", key)))
        equal(cluster.do("export", "--secrets", on=5), exported)
        assert_private(cluster, 5)
        until_rewritten(backup, last)
        until_doctor_says(cluster, "has all changes", 4)


def check_a_drill_takes_no_address() -> None:
    with Cluster() as cluster:
        cluster.form()
        top = share_with_private_file(cluster, "catalog_backup=true")
        run("ip", "link", "add", "clients", "up", "type", "veth", "peer", "name", "clients2")
        cluster.do("address", "add", "10.9.0.50/24 on clients")
        cluster.do("backup", "key", cluster.own / "key")
        until_doctor_says(cluster, "has all changes")
        run(*RSYNC, f"{top}/", cluster.root / "drill")
        cluster.fails("a drill needs a machine without one", "restore", top, "--key", cluster.own / "key", "--drill")
        cluster.do("restore", cluster.root / "drill", "--key", cluster.own / "key", "--drill", *cluster.place(2), on=2)
        cluster.start(2)
        until("the drill's node answers", lambda: cluster.tenure("share", "set", "data", f"path={cluster.root}/drill", on=2).returncode == 0)
        assert_private(cluster, 2)
        equal([len(cluster.json("address", "list", on=node)["addresses"]) for node in (1, 2)], [1, 0])
        equal([cluster.json("share", "show", "data", on=node)["catalog_backup"] for node in (1, 2)], [True, False])
        assert_private(cluster, 1)


def check_a_backup_that_is_damaged_behind_its_header_is_rewritten() -> None:
    with Cluster() as cluster:
        cluster.form()
        top = cluster.add_share("data", "catalog_backup=true")
        backup, key = top / ".tenure/catalog", cluster.own / "key"
        cluster.do("backup", "key", key)
        until_doctor_says(cluster, "has all changes")
        cluster.stop(1)
        damaged = backup.read_bytes()[:-1]
        backup.write_bytes(damaged)
        cluster.start(1)
        until_rewritten(backup, damaged)
        has(cluster.do("snapshot", "verify", top, "--key", key), "is intact")


def check_no_copy_without_attributes_opens_a_file() -> None:
    def refused(words: str) -> None:
        cluster.start(1)
        cluster.until_problem(1, words)
        assert outcome(Smb, "bob", "data") != "OK"
        cluster.stop(1)

    with Cluster(user=AS_ROOT) as cluster:
        cluster.form()
        top = share_with_private_file(cluster)
        whole, bare, table = cluster.root / "whole", cluster.root / "bare", cluster.own / "table"
        (top / "inner").mkdir()
        run(*RSYNC, f"{top}/", whole)
        run(*PLAIN_RSYNC, f"{top}/", bare)

        # A previous version of a deleted file.
        (versions := cluster.root / "versions").mkdir()
        for copy, label in ((whole, "@GMT-2020.01.01-00.00.00"), (bare, "@GMT-2021.01.01-00.00.00")):
            run("cp", "-a", copy, versions / label)
        cluster.do("share", "set", "data", f"snapshots={versions}")
        alice, bob = Smb("alice", "data"), Smb("bob", "data")
        equal(alice.change_name("private"), "OK")
        equal([outcome(user.get, "private", 0x81, version(1577836800)) for user in (alice, bob)], ["OK", DENIED])
        equal(outcome(bob.get, "private", 0x81, version(1609459200)), "NAME_NOT_FOUND")

        # A new share inside the copy.
        has(cluster.do("share", "add", "inner", "--path", bare / "inner"), "has lost its extended attributes")
        cluster.do("share", "remove", "inner")

        # A copy over a share whose own .tenure has its attributes.
        cluster.do("snapshot", "save", table)
        cluster.stop(1)
        shutil.rmtree(top)
        top.mkdir()
        cluster.settle(1)
        cluster.stop(1)
        run(*PLAIN_RSYNC, f"{bare}/", top)
        assert "user.tenure.generations" in os.listxattr(top / ".tenure")
        refused("has lost its extended attributes")

        # A copy without .tenure, and a folder that is still empty.
        cluster.do("restore", table)
        shutil.rmtree(top / ".tenure")
        refused("lacks .tenure")
        shutil.rmtree(top)
        top.mkdir()
        refused("lacks .tenure")

        # A copy that was cut short before the signs of its lost attributes.
        run(*PLAIN_RSYNC, "--exclude=generation*", f"{bare}/", top)
        refused("or a part of it")

        run(*RSYNC, f"{whole}/", top)
        cluster.settle(1)
        assert_private(cluster, 1)


def check_files_that_come_back_without_their_acls_stay_closed() -> None:
    """No .tenure reveals these copies, so only the modes can."""
    private = ("private", "program", "team\\older", "team\\newer", "shared\\older", "shared\\newer")

    def assert_closed(share: str, above: str) -> None:
        bob = Smb("bob", share)
        equal({name: outcome(bob.get, above + name) for name in private}, dict.fromkeys(private, DENIED))
        equal(outcome(bob.get, above + "public"), "OK")

    with Cluster(user=AS_ROOT) as cluster:
        cluster.form()
        top = share_with_private_file(cluster)
        alice = Smb("alice", "data")
        alice.put("public")
        alice.put("program")
        (top / "program").chmod(0o777)
        with alice.opened("program", MAY_SET_LIST) as program:
            alice.set_list(program, (unix_user(UIDS["alice"]), ALL))
        for name, mode in (("team", 0o755), ("shared", 0o2775)):
            alice.make_folder(name)
            (top / name).chmod(mode)
            alice.put(f"{name}\\older")
            with alice.opened(name, MAY_SET_LIST) as opened:
                alice.set_list(opened, (unix_user(UIDS["alice"]), ALL))
            alice.put(f"{name}\\newer")
        copy = (*PLAIN_RSYNC, "--exclude=.tenure", f"{top}/")

        run(*copy, alone := cluster.root / "alone")
        cluster.do("share", "add", "alone", "--path", alone)
        assert_closed("alone", "")
        for name in ("private", "team/older"):
            has(cluster.ask("share", "why", "--user", "bob", f"alone/{name}"), "has lost its ACL")

        # An older node leaves no marks. The scan adds them.
        run("chmod", "-R", "u-s,-t", top)
        cluster.do("share", "space", "data", "--scan")
        marked = ("private", "program", "team", "team/newer", "shared", "shared/newer")
        until("the scan has marked the ACLs", lambda: all((top / name).stat().st_mode & (stat.S_ISVTX | stat.S_ISUID) for name in marked))
        run(*copy, top / "restored")
        run("chmod", "g+rX", top / "restored/private")
        assert_closed("data", "restored\\")

        # The manual's way to accept the loss of the ACLs.
        run("chmod", "-R", "u-s,-t", top / "restored")
        until("the copy is open", lambda: outcome(Smb("bob", "data").get, "restored\\team\\newer") == "OK")


def check_a_copy_without_attributes_stops_the_share_that_it_is_unpacked_over() -> None:
    copy = '["/bin/sh", "-c", "rsync -aX --exclude=.snapshots {path}/ {path}/.snapshots/{name}"]'
    with Cluster(f"[snapshots]\ncreate = {copy}", user=AS_ROOT) as cluster:
        cluster.form(2)
        top = share_with_private_file(cluster)
        (top / ".snapshots").mkdir()
        cluster.do("share", "set", "data", "snapshots=.snapshots")
        snapshot = top / ".snapshots" / cluster.json("share", "snapshot", "data")["name"]
        (top / "private").unlink()
        run(*PLAIN_RSYNC, "--ignore-existing", f"{snapshot}/", top)
        for node in (1, 2):
            cluster.until_problem(node, "has lost its extended attributes")
            assert outcome(Smb, "bob", "data", cluster.host(node)) != "OK"
        run("rsync", "-aX", f"{snapshot}/", top)
        assert_private(cluster, 2)


def check_the_first_format_of_the_backup_still_opens() -> None:
    (key := folder("key") / "key").write_text(f"tenure-backup-key-{SAMPLE_KEY}")
    has(run(os.environ["TENURE_BINARY"], "snapshot", "verify", Path(__file__).with_name("backup-format-1"), "--key", key), "is intact", "level 28")


def check_a_restored_mirror_closes_what_its_list_does_not_describe() -> None:
    """Builds a mirror by hand, because the real one makes no mistakes on demand."""

    def row(name: str, *attributes: str) -> str:
        facts = (snapshot / name).stat()
        return ",".join((name, *map(str, (facts.st_mode, facts.st_uid, facts.st_gid, facts.st_size, int(facts.st_mtime))), *attributes)) + "\n"

    def encoded(path: Path) -> list[str]:
        return [field for name in os.listxattr(path) for field in (name, base64.b64encode(os.getxattr(path, name)).decode())]

    with Cluster(user=AS_ROOT) as cluster:
        cluster.form()
        top = share_with_private_file(cluster)
        for name in ("changed", "lost", "public", "unlisted"):
            Smb("alice", "data").put(name)
        cluster.stop(1)
        mirror = cluster.root / "mirror"
        (snapshot := mirror / ".snap/one").mkdir(parents=True)
        run(*PLAIN_RSYNC, f"{top}/", snapshot)
        paths = sorted(path.relative_to(top).parts for path in (top, *top.rglob("*")) if not path.is_symlink() and path.name != "unlisted")
        # The node's user writes the list, so root must take no capability from it.
        capability = ("security.capability", base64.b64encode(bytes.fromhex("0100000280000000000000000000000000000000")).decode())
        rows = "".join(row("/".join(parts), *encoded(top.joinpath(*parts)), *capability) for parts in paths)
        whole = gzip.compress(f"tenure attribute list,1\n{rows}".encode())
        (snapshot / "changed").write_text("another file")
        (snapshot / "lost").unlink()
        (lists := mirror / ".tenure/attribute-lists").mkdir(parents=True)
        shutil.rmtree(top)
        restore = ("backup", "restore-mirror", mirror, "--into", top)

        for part in (whole[:5], whole[: len(whole) // 2], whole[:-4]):
            (lists / "1.one.csv.gz").write_bytes(part)
            cluster.fails("no snapshot with a whole list", *restore)
        (lists / "1.one.csv.gz").write_bytes(whole)
        cluster.fails("no such snapshot", *restore, "--snapshot", "two")
        cluster.fails("is not empty", "backup", "restore-mirror", mirror, "--into", cluster.own)
        cluster.fails("lies in the mirror", "backup", "restore-mirror", mirror, "--into", mirror / "new/inside")

        # A restore that fails halfway, here at a file that is a mount point, leaves nothing to serve.
        (snapshot / "public").rename(cluster.own / "public")
        os.mkfifo(snapshot / "public")
        (top / ".tenure").mkdir(parents=True)
        (top / ".tenure/generation-proof-restoring").touch()
        (top / "public").touch()
        run("mount", "--bind", cluster.own / "public", top / "public")
        cluster.fails("run the command again", *restore)
        cluster.start(1)
        cluster.until_problem(1, "has lost its extended attributes")
        run("umount", top / "public")
        (cluster.own / "public").rename(snapshot / "public")

        ended = cluster.tenure(*restore)
        equal(ended.returncode, 1)
        has(ended.stderr, "changed is not as listed", "unlisted is not as listed", "lost is missing", "2 are closed and 1 are missing")
        assert "security.capability" not in os.listxattr(top / "public")
        assert_private(cluster, 1)
        equal([outcome(Smb("bob", "data").get, name) for name in ("public", "changed", "unlisted")], ["OK", DENIED, DENIED])
