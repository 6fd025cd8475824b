"""Linux' own NFS client: alone, beside SMB clients on other nodes, and while its node dies."""

import errno
import json
import os
import random
import re
import stat
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path

from harness import guest_calls, writer
from harness.client import OK, READ, SHARING_VIOLATION, status
from harness.cluster import NETWORK, Cluster
from harness.guest import GUEST, UNCACHED, Linux, booted
from harness.host import PATIENCE, each, equal, has, logged, until
from harness.kinds import LEASE_SECONDS, exporting
from harness.machines import NODES, V4, holders
from harness.options import OPTIONS

from nfs.versions import reading_versions

LOCK_NOT_GRANTED = 0xC0000055
# ShareAccess (MS-SMB2 2.2.13).
OTHERS_READ, OTHERS_READ_AND_WRITE = 1, 3
NOBODY, OWNER, TEAM, STRANGER = 65534, 61001, 62001, 61002
# The longest pause that the death of a node may cause, in seconds.
PAUSE_MAX = 3


def use_files(cluster: Cluster, linux: Linux, permissions: str, version: float = 4.1) -> None:
    """The guest changes files through n1, and looks at them through n2."""
    host = cluster.export(permissions, f"permissions={permissions}", f"nfs3={version == 3}")
    here = linux.mount(f"10.0.0.1:/{permissions}", f"vers={version}")
    there = linux.mount(f"10.0.0.2:/{permissions}", UNCACHED.replace("4.1", str(version)))

    def contents() -> None:
        data = random.Random(1).randbytes(3_000_001)
        linux.call((here / "large").write_bytes, data)
        assert (host / "large").read_bytes() == data
        assert linux.call((there / "large").read_bytes) == data
        linux.call(os.truncate, here / "large", 5)
        linux.run(f"printf more >>{here}/large; touch -d @1000000000 {here}/large")
        equal(linux.call((there / "large").read_bytes), data[:5] + b"more")
        equal(linux.run(f"stat -c '%s %Y' {there}/large"), "9 1000000000")
        equal(linux.error(os.open, there / "large", os.O_CREAT | os.O_EXCL), "EEXIST")
        linux.call(os.unlink, here / "large")
        equal((linux.error(os.stat, there / "large"), (host / "large").exists()), ("ENOENT", False))

    def folders() -> None:
        linux.run(f"cd {here}; mkdir -p a/b c; echo deep >a/b/file; mv a/b c")
        equal(linux.run(f"cat {there}/c/b/file"), "deep")
        equal(linux.error(os.rmdir, here / "c"), "ENOTEMPTY")
        linux.run(f"cd {here}; rm -r a c")
        equal([name for name in "ac" if (host / name).exists()], [])

    def a_long_listing() -> None:
        names = [f"{number:03}-{'n' * 150}" for number in range(400)]
        (host / "many").mkdir()
        for name in names:
            (host / "many" / name).touch()
        equal(sorted(linux.call(os.listdir, there / "many")), names)

    def open_files_lose_their_names() -> None:
        linux.run(f"mkdir {here}/saved; cd {here}/saved; printf old >text; printf new >draft")
        old = linux.call(os.open, here / "saved/text", os.O_RDWR)
        linux.call(os.rename, here / "saved/draft", here / "saved/text")
        linux.call(guest_calls.write, old, b"O")
        equal((linux.call(os.pread, old, 9, 0), linux.run(f"cat {there}/saved/text")), (b"Old", "new"))
        linux.call(os.close, old)
        until("Linux has removed the file that it had put aside", lambda: os.listdir(host / "saved") == ["text"], seconds=10)

    def links() -> None:
        linux.run(f"cd {here}; echo linked >first; ln first second; ln -s first soft; ln -s /etc/hostname outside")
        first, second = (linux.call(os.stat, there / name) for name in ("first", "second"))
        equal((second.st_ino, second.st_nlink), (first.st_ino, 2))
        equal(linux.run(f"cd {there}; readlink soft outside; cat soft").split(), ["first", "/etc/hostname", "linked"])
        equal(os.readlink(host / "soft"), "first")
        linux.run(f"cd {here}; mv soft moved; rm moved first")
        equal(linux.run(f"cd {there}; cat second; stat -c %h second").split(), ["linked", "1"])

    def owners_and_modes() -> None:
        linux.run(f"cd {here}; echo secret >owned; chown {OWNER}:{TEAM} owned; chmod 640 owned")
        equal(linux.run(f"stat -c '%u %g %a' {there}/owned"), f"{OWNER} {TEAM} 640")
        equal(linux.run(f"cat {there}/owned", OWNER), "secret")
        has(linux.fails(f"cat {there}/owned", STRANGER), os.strerror(errno.EACCES))
        linux.fails(f"chmod 666 {there}/owned", STRANGER)
        linux.run(f"chmod 644 {here}/owned", OWNER)
        equal(linux.run(f"cat {there}/owned", STRANGER), "secret")
        if permissions == "unix":
            found = (host / "owned").stat()
            equal((found.st_uid, found.st_gid, stat.S_IMODE(found.st_mode)), (OWNER, TEAM, 0o644))
            linux.run(f"chmod 6755 {here}/owned; chown {OWNER} {here}/owned")
            equal(linux.run(f"stat -c %a {there}/owned"), "755")
            linux.run(f"chmod 644 {here}/owned")

    def names() -> None:
        linux.run(f"mkdir {here}/names; cd {here}/names; echo colon >12:30; echo lower >readme")
        equal((host / "names/12:30").read_text(), "colon\n")
        equal(linux.run(f"cat {there}/names/12:30"), "colon")
        equal(linux.error(os.stat, there / "names/README"), "ENOENT")
        linux.run(f"cd {here}/names; echo upper >README; mkdir Readme; echo draft >draft; mv draft readMe; ln readme READme; ln -s readme rEADME")
        equal(sorted(linux.call(os.listdir, there / "names")), ["12:30", "README", "READme", "Readme", "rEADME", "readMe", "readme"])
        equal(linux.run(f"cd {there}/names; cat readme README readMe").split(), ["lower", "upper", "draft"])
        linux.run(f"cd {here}/names; rm -r 12:30 READme Readme rEADME")
        if permissions == "windows":
            # An SMB client gets the exact name first, and lists short names for the other spellings.
            smb = cluster.connect(3, permissions)
            equal([smb.get(rf"names\{name}") for name in ("readme", "README")], [b"lower\n", b"upper\n"])
            listed = [name for name in smb.listing("names") if name not in (".", "..")]
            equal((len({name.upper() for name in listed}), sorted(smb.get(rf"names\{name}") for name in listed)), (3, [b"draft\n", b"lower\n", b"upper\n"]))

    def the_nodes_own_folder() -> None:
        assert (host / ".tenure").is_dir()
        assert ".tenure" not in linux.call(os.listdir, there)
        equal(linux.error(os.stat, there / ".tenure"), "ENOENT")
        assert linux.error(os.mkdir, there / ".tenure")

    each(contents, folders, a_long_listing, open_files_lose_their_names, links, owners_and_modes, names, the_nodes_own_folder)


def check_files_and_folders() -> None:
    def a_mount_finds_the_version() -> None:
        cluster.export("plain")
        has(linux.run(f"findmnt -no OPTIONS {linux.mount('10.0.0.3:/plain', 'rw')}"), "vers=4.2")

    with exporting() as cluster, booted() as linux:
        each(a_mount_finds_the_version, *(partial(use_files, cluster, linux, permissions) for permissions in ("unix", "windows")))


def check_the_keys_of_a_share_hold() -> None:
    def root_is_squashed() -> None:
        host = cluster.add_share("squashed", NETWORK, "permissions=unix")
        host.chmod(0o1777)
        (host / "private").touch(0o600)
        point = linux.mount("10.0.0.1:/squashed")
        linux.run(f"touch {point}/of-root")
        linux.run(f"touch {point}/of-user", OWNER)
        equal([(host / name).stat().st_uid for name in ("of-root", "of-user")], [NOBODY, OWNER])
        equal(linux.error((point / "private").read_bytes), "EACCES")

    def other_networks_are_refused() -> None:
        cluster.add_share("foreign", "nfs=10.0.9.0/24")
        (cluster.export("withdrawn") / "file").touch()
        point = linux.mount("10.0.0.1:/withdrawn", UNCACHED)
        linux.cannot_mount("10.0.0.1:/foreign")
        linux.cannot_mount("10.0.0.1:/share")
        equal(linux.error((point / "file").read_bytes), "")
        cluster.do("share", "set", "withdrawn", "nfs=10.0.9.0/24")
        until("the mount is of no use", lambda: linux.error((point / "file").read_bytes), seconds=10)

    def other_ports_are_refused() -> None:
        # Linux would use a connection that it has to this node already.
        cluster.export("ports")
        linux.cannot_mount("10.0.0.3:/ports", "vers=4.1,noresvport")
        linux.mount("10.0.0.3:/ports")

    def read_only() -> None:
        host = cluster.export("archive", "read_only=true")
        (host / "file").write_text("kept")
        point = linux.mount("10.0.0.1:/archive")
        for change in ("echo >file", "touch new", "mkdir new", "ln -s file new", "mv file new", "rm -f file", "chmod 600 file"):
            refusal = linux.fails(f"cd {point}; {change}")
            assert os.strerror(errno.EROFS) in refusal or os.strerror(errno.EACCES) in refusal, refusal
        equal(linux.run(f"cd {point}; ls; cat file").split(), ["file", "kept"])

    def keys_that_nfs_could_not_keep() -> None:
        cluster.export("open")
        cluster.add_share("closed", "encrypt=true")
        cluster.refused("nfs", "share", "set", "open", "encrypt=true")
        cluster.refused("encrypt", "share", "set", "closed", NETWORK)

    def hidden_names() -> None:
        host = cluster.export("hiding", "permissions=unix", "veto=*.tmp", "hide_unreadable=true")
        host.chmod(0o777)
        for name, mode in (("shown", 0o644), ("draft.tmp", 0o644), ("private", 0o600)):
            (host / name).touch(mode)
        point = linux.mount("10.0.0.1:/hiding")
        equal(linux.run(f"ls {point}", OWNER), "shown")
        equal(linux.error(os.stat, point / "draft.tmp"), "ENOENT")
        assert linux.error((point / "new.tmp").touch) and not (host / "new.tmp").exists()

    def forced_users_and_admins() -> None:
        cluster.do("user", "add", "owner", f"uid={OWNER}", f"gid={TEAM}")
        forced, ruled = cluster.export("forced", "permissions=unix", "force_user=owner"), cluster.export("ruled", "permissions=unix", "admins=owner")
        forced.chmod(0o777)
        ruled.chmod(0o755)
        (ruled / "private").touch(0o600)
        linux.run(f"touch {linux.mount('10.0.0.1:/forced')}/file", STRANGER)
        equal((forced / "file").stat().st_uid, OWNER)
        point = linux.mount("10.0.0.1:/ruled")
        linux.run(f"cat {point}/private", OWNER)
        linux.fails(f"cat {point}/private", STRANGER)

    def a_share_inside_another_over_ipv6() -> None:
        (inner := cluster.add_share("outer") / "inner").mkdir()
        cluster.do("share", "add", "inner", "--path", inner, "nfs=fd00::/64", "nfs_root_squash=false")
        linux.run(f"ip addr add fd00::{GUEST}/64 dev vec0 nodad")
        point = linux.mount("[fd00::2]:/inner")
        linux.run(f"echo text >{point}/file")
        equal(((inner / "file").read_text(), linux.run(f"ls -A {point}")), ("text\n", "file"))

    def audit() -> None:
        cluster.export("seen", "audit=true")
        linux.run(f"cd {linux.mount('10.0.0.2:/seen')}; echo text >a; mv a b; rm b")
        logged(partial(cluster.log, 2), '"action":"delete"')
        lines = [line for line in map(json.loads, cluster.log(2).split("\n")[:-1]) if line["target"] == "share_audit"]
        assert all(line["address"].startswith(f"10.0.0.{GUEST}:") and line["share"] == "seen" and line["user"] for line in lines), lines
        changes = [(line["action"], line["path"], line["result"]) for line in lines if line["action"] not in ("connect", "permissions")]
        equal(changes, [("create", "a", "ok"), ("write", "a", "ok"), ("rename", "a", "ok"), ("delete", "b", "ok")])

    with exporting(more='[log]\nformat = "json"') as cluster, booted() as linux:
        each(root_is_squashed, other_networks_are_refused, other_ports_are_refused, read_only, keys_that_nfs_could_not_keep, audit)
        each(hidden_names, forced_users_and_admins, a_share_inside_another_over_ipv6)


def check_smb_clients_use_the_same_files() -> None:
    def opened(name: str) -> int:
        smb.put(name, b"old old old old")
        return linux.call(os.open, point / name, os.O_RDWR)

    def leases_break() -> None:
        """Linux' SMB client caches reads and writes under its lease."""
        smb.put("leased", b"old")
        cached = linux.call(os.open, linux.mount("//10.0.0.3/both", "username=alice,password=secret,vers=3.1.1", "cifs") / "leased", os.O_RDWR)
        equal(linux.call(os.pread, cached, 3, 0), b"old")
        linux.call(os.pwrite, cached, b"smb", 0)
        equal((host / "leased").read_bytes(), b"old")
        equal(linux.call((point / "leased").read_bytes), b"smb")
        equal(linux.call(os.pread, cached, 3, 0), b"smb")
        linux.call(guest_calls.write, linux.call(os.open, point / "leased", os.O_WRONLY), b"nfs")
        until("the SMB client reads the new data", lambda: linux.call(os.pread, cached, 3, 0) == b"nfs", seconds=10)

    def locks_bind_both() -> None:
        descriptor = opened("locked")
        with smb.open("locked") as file:
            file.lock(True)
            equal(linux.error(guest_calls.lock, descriptor), "EAGAIN")
            equal(linux.call(guest_calls.lock_in_the_way, descriptor), (0, 8))
            equal(linux.call(os.pread, descriptor, 3, 8), b"old")
            linux.call(guest_calls.lock, descriptor, 8, 8)
            file.lock(False)
            linux.call(guest_calls.lock, descriptor)
            equal(status(file.lock, True), LOCK_NOT_GRANTED)
            linux.call(guest_calls.unlock, descriptor)
            equal(status(file.lock, True), OK)

    def a_lock_of_another_nfs_client_is_reported_as_taken() -> None:
        """The refusal has a field for the holder's name, and Linux 6.12 has little room for that."""
        holder = opened("contended")
        rival = linux.call(os.open, linux.mount("10.0.0.3:/both") / "contended", os.O_RDWR)
        linux.call(guest_calls.lock, holder)
        equal(linux.error(guest_calls.lock, rival), "EAGAIN")
        equal(linux.call(guest_calls.lock_in_the_way, rival), (0, 8))
        linux.call(os.close, holder)
        linux.call(guest_calls.lock, rival)
        linux.call(os.close, rival)

    def share_modes_bind_both() -> None:
        deny_writes = partial(smb.open, "shared", access=READ, shared=OTHERS_READ)
        descriptor = opened("shared")
        equal(status(deny_writes), SHARING_VIOLATION)
        linux.call(os.close, descriptor)
        with deny_writes():
            equal(linux.error(os.open, point / "shared", os.O_WRONLY), "EACCES")
            equal(linux.call((point / "shared").read_bytes), b"old old old old")
        with smb.open("shared", access=READ, shared=OTHERS_READ_AND_WRITE):
            equal(linux.error(os.unlink, point / "shared"), "EACCES")
            equal(linux.error(os.rename, point / "shared", point / "taken"), "EACCES")
        linux.call(os.unlink, point / "shared")

    def handles_last(name: str, rename: Callable[[str, str], None]) -> None:
        smb.mkdir(f"{name}-folder")
        smb.mkdir(f"{name}-target")
        file, folder = opened(f"{name}-file"), linux.call(os.open, point / f"{name}-folder", os.O_PATH)
        for kind in ("file", "folder"):
            rename(f"{name}-{kind}", f"{name}-target/{kind}")
        linux.call(guest_calls.write, file, b"new")
        equal(linux.call(os.fstat, file).st_size, 15)
        linux.call(Path(f"/proc/self/fd/{folder}/made").write_bytes, b"inside")
        equal([smb.get(rf"{name}-target\{path}") for path in ("file", r"folder\made")], [b"new old old old", b"inside"])

    def operators_see_the_client() -> None:
        linux.call(guest_calls.lock, opened("watched"), 4321, 10)
        # Under a write delegation the client locks by itself. It hands the lock in when another client opens the file.
        equal(status(partial(smb.open, "watched", access=READ)), OK)
        (session,) = (one for one in cluster.json("session", "list")["sessions"] if one["dialect"] == "NFSv4.1")
        equal(session["node"], "n1")
        has(cluster.do("session", "list"), f"10.0.0.{GUEST}:", "NFSv4.1")
        has(cluster.do("file", "who", host / "watched").upper(), "NFS")
        has(cluster.do("lock", "list", "--file", host / "watched").upper(), "NFS", "4321")

    def operators_see_what_clients_wait_for() -> None:
        """The NFS client has just waited for the SMB lease of `leases_break`."""
        linux.run(f"head -c 1M /dev/zero >{point}/measured")
        smb.get("measured")
        sessions = cluster.json("session", "list")["sessions"]
        (of_nfs,), (of_smb,) = ([one["traffic"] for one in sessions if one["node"] == node] for node in ("n1", "n2"))
        assert of_nfs["written_bytes_per_second"] > 1 << 14 and of_smb["read_bytes_per_second"] > 0, sessions
        for traffic, waits in ((of_nfs, ("storage", "log", "lease")), (of_smb, ("storage", "log"))):
            parts = [traffic[f"{part}_ms"] for part in waits]
            assert min(parts) > 0 and sum(parts) <= traffic["latency_ms"] + 0.01, sessions
        has(cluster.do("session", "list"), "WAITS FOR", "storage ")

    def operators_close_and_evict() -> None:
        def is_free(name: str) -> bool:
            with smb.open(name) as file:
                return bool(status(file.lock, True) == OK)

        for name, command, field in (("closed", ("file", "close"), "open"), ("evicted", ("client", "evict"), "client")):
            linux.call(guest_calls.lock, opened(name))
            assert not is_free(name)
            cluster.do(*command, re.findall(f'"{field}": "(\\w+)"', cluster.do("file", "who", host / name, "-o", "json"))[-1], "--yes")
            assert is_free(name), name
        linux.call((point / "afterwards").write_text, "goes on")

    def takes_entries(most: int, work: Callable[..., None], *arguments: object) -> None:
        """While a file is written, the nodes' timers take about 8 entries a second, however many requests come."""

        def is_spared() -> bool:
            begun, before = time.monotonic(), cluster.metric(1, "applied_index")
            linux.call(work, *arguments)
            return cluster.metric(1, "applied_index") - before <= most + int(8 * (time.monotonic() - begun))

        until(f"{work.__name__} takes at most {most} entries of the log", is_spared)

    def the_log_is_spared() -> None:
        linux.call(os.mkdir, point / "counted")
        descriptor = linux.call(os.open, point / "counted/file", os.O_RDWR | os.O_CREAT)
        takes_entries(0, guest_calls.read_write_and_stat, descriptor)
        takes_entries(0, guest_calls.write_and_set_attributes, descriptor)
        takes_entries(8, guest_calls.make_files, point / "counted", 2)

    with exporting() as cluster, booted() as linux:
        host = cluster.export("both")
        point, smb = linux.mount("10.0.0.1:/both", UNCACHED), cluster.connect(2, "both")
        each(
            the_log_is_spared,
            leases_break,
            operators_see_what_clients_wait_for,
            locks_bind_both,
            share_modes_bind_both,
            partial(handles_last, "smb", lambda old, new: smb.rename(old, new.replace("/", "\\"))),
            partial(handles_last, "host", lambda old, new: os.rename(host / old, host / new)),
            operators_see_the_client,
            operators_close_and_evict,
            a_lock_of_another_nfs_client_is_reported_as_taken,
        )


def check_a_lock_outlives_its_node_and_not_its_client() -> None:
    def try_lock(node: int) -> int:
        with cluster.connect(node, "moving").open("file") as file:
            return status(file.lock, True)

    def goes_on(blocks: int) -> None:
        wanted = (host / "file").stat().st_size + blocks * guest_calls.BLOCK
        until("the guest writes", lambda: writing.done() or (host / "file").stat().st_size >= wanted)
        assert not writing.done(), writing.exception()

    def kill_the_holder() -> float:
        goes_on(30)
        (node,), begun = holders(V4), time.monotonic()
        with cluster.fault("kill", node):
            until("the address has moved", lambda: set(holders(V4)) - {node})
            goes_on(1)
            pause = time.monotonic() - begun
            equal(try_lock(min(set(NODES) - {node})), LOCK_NOT_GRANTED)
        return pause

    with exporting(f'addresses = ["{V4}/24 on eth0"]') as cluster:
        host = cluster.export("moving")
        with booted() as linux, ThreadPoolExecutor() as threads:
            descriptor, stop = linux.call(os.open, linux.mount(f"{V4}:/moving") / "file", os.O_RDWR | os.O_CREAT), Path("/run/stop")
            linux.call(guest_calls.lock, descriptor)
            with reading_versions(cluster, linux):
                writing = threads.submit(linux.call, guest_calls.append_blocks, descriptor, stop, seconds=PATIENCE * OPTIONS.rounds)
                try:
                    _, longest = writer.summary("kill", [kill_the_holder() for _ in range(OPTIONS.rounds)])
                finally:
                    linux.call(stop.touch)
                written = b"".join(map(guest_calls.block, range(writing.result(PATIENCE))))
            equal((host / "file").read_bytes(), written)

            # An idle client renews its lease.
            idle_until = time.monotonic() + LEASE_SECONDS + 2
            with cluster.connect(1, "moving").open("file") as file:
                while time.monotonic() < idle_until:
                    equal(status(file.lock, True), LOCK_NOT_GRANTED)
                    time.sleep(0.5)
            linux.call(guest_calls.write, descriptor, b"last")
            last_heard = time.monotonic()
        with cluster.connect(1, "moving").open("file") as file:
            until("the dead client's lock has ended", lambda: status(file.lock, True) == OK, seconds=2 * LEASE_SECONDS)
        held = time.monotonic() - last_heard
        print(f"        a dead client has kept its lock for {held:.1f} s", flush=True)
        assert held > LEASE_SECONDS - 1
        assert OPTIONS.rounds < 20 or longest <= PAUSE_MAX
