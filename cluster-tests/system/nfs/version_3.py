"""NFS 3: real clients and programs, SMB clients beside them, and requests that come twice."""

import errno
import os
import shutil
import time
from collections.abc import Callable
from functools import partial
from pathlib import Path

from harness import guest_calls, raw_nfs3
from harness.client import READ
from harness.cluster import EXPORTED, UIDS, Cluster, put
from harness.guest import GUEST, booted
from harness.host import PATIENCE, each, equal, has, logged, output, run, start, until
from harness.kinds import exporting
from harness.machines import V4, holders, on
from harness.raw import outcome
from harness.raw_nfs import Nfs, opaque, words
from harness.raw_nfs3 import (
    NFS,
    NSM,
    PORTMAP,
    UNSTABLE,
    Nfs3,
    call_of,
    datagram,
    settings,
)

from nfs.linux import OTHERS_READ, use_files

UNCACHED = "vers=3,actimeo=0,lookupcache=none"
POOL = f'addresses = ["{V4}/24 on eth0"]'
GET, DUMP, CALLIT, TCP = 3, 4, 5, 6
NO_SUCH_PROGRAM = 1
# Each program leaves a tree that depends only on its input.
PROGRAMS = """
tar xf /run/tree.tar
rsync -a --delete json/ copy/; echo more >>json/tool.py; rm json/scanner.py; rsync -a --delete json/ copy/; diff -r json copy
export GIT_AUTHOR_DATE=@1700000000 GIT_COMMITTER_DATE=@1700000000
git="git -c user.name=a -c user.email=a@example.net -c safe.directory=* -c init.defaultBranch=main"
$git init -q; $git add .; $git commit -qm one; $git checkout -qb side; $git mv json moved; $git commit -qm two; $git gc -q; $git fsck
$git checkout -q main; $git status --short; $git rev-parse main side
for writer in 1 2; do python3 -c "
import sqlite3
base = sqlite3.connect('base', timeout=120, isolation_level=None)
base.execute('create table if not exists lines (number)')
for number in range(10): base.execute('insert into lines values (?)', [number])
" & writers+=($!); done
for writer in ${writers[@]}; do wait $writer; done
python3 -c "import sqlite3; print(sqlite3.connect('base').execute('select count(*), sum(number) from lines').fetchall())"
find . -path ./.git -prune -o -printf '%p %y %m %n\\n' -type f | grep -v ' d ' | sort
"""

WRITE_DATA = 2


def check_linux_uses_files() -> None:
    with exporting() as cluster, booted() as linux:
        linux.start_lock_services()
        each(*(partial(use_files, cluster, linux, permissions, 3) for permissions in ("unix", "windows")))


def check_programs_work_as_on_the_server_of_linux() -> None:
    with exporting(POOL) as cluster, booted() as linux:
        cluster.export("work", "nfs3=true", "permissions=unix")
        linux.start_lock_services()
        linux.run("cd /usr/lib/python3.*/json/..; tar cf /run/tree.tar --exclude=__pycache__ json email")
        linux.run("modprobe -d /run nfsd; mount -t nfsd nfsd /proc/fs/nfsd; mkdir /run/control; touch /var/lib/nfs/etab")
        linux.run("exportfs -i -o rw,no_root_squash,fsid=1 127.0.0.1:/run/control; rpc.mountd; rpc.nfsd -N4 -G 10 2")
        # The control has a grace period, in which it grants no lock.
        linux.run("echo Y >/proc/fs/lockd/nlm_end_grace")
        points = [linux.mount(source, "vers=3") for source in (f"{V4}:/work", "127.0.0.1:/run/control")]
        ours, control = (linux.run(f"cd {point}; export HOME=/run; {PROGRAMS}", seconds=600) for point in points)
        has(ours, "[(20, 90)]")
        assert ours == control, f"{ours}\n\non the server of Linux:\n{control}"


def check_linux_keeps_its_own_writes_and_sees_those_of_others() -> None:
    def fetched() -> int:
        own = linux.run("cat /proc/self/mountstats").split(f" {point} ")[1]
        return int(own.split("bytes:")[1].split()[4])

    with exporting() as cluster, booted() as linux:
        cluster.export("data", "nfs3=true")
        point = linux.mount("10.0.0.1:/data", "vers=3,nolock")
        linux.run(f"umask 0; for file in {point}/0 {point}/1 {point}/2 {point}/3 {point}/4 {point}/5; do head -c 8M /dev/zero >$file; cat $file >/dev/null; done")
        # A slow machine can pause for so long that the node closes a file before its COMMIT.
        assert fetched() <= 8 << 20, fetched()
        with cluster.connect(2, "data").open("5", access=WRITE_DATA) as file:
            file.write(b"new")
        equal(linux.run(f"head -c 3 {point}/5"), "new")


def check_clients_find_the_server() -> None:
    def has_port(node: int) -> bool:
        return bool(run(*on(node), "ss", "-Hltun", "sport = :111"))

    def no_port_opens_without_the_key() -> None:
        equal([has_port(node) for node in cluster.nodes], [False] * 3)
        cluster.do("share", "set", "media", "nfs3=true")
        until("the nodes answer on port 111", lambda: all(map(has_port, cluster.nodes)))

    def showmount_and_libnfs() -> None:
        equal(run("showmount", "-e", "--no-headers", V4).split(), ["/media", "10.0.0.0/24"])
        has(run("rpcinfo", "-p", V4), "nfs", "mountd", "nlockmgr", "status")
        (host / "film").write_text("frames")
        has(run("nfs-ls", f"nfs://{V4}/media"), "film")
        equal(run("nfs-cat", f"nfs://{V4}/media/film"), "frames")
        run("nfs-cp", "/usr/bin/bash", f"nfs://{V4}/media/copy")
        assert (host / "copy").read_bytes() == Path("/usr/bin/bash").read_bytes()

    def an_unprivileged_client_needs_insecure() -> None:
        list_as_nobody = partial(output, "setpriv", "--reuid=65534", "nfs-ls", f"nfs://{V4}/media")
        has(list_as_nobody(), "MNT3ERR_ACCES")
        logged(cluster.logs, "the option insecure lets it in")
        cluster.do("share", "set", "media", "nfs=10.0.0.0/24(insecure)")
        has(list_as_nobody(), "film")

    def no_datagram_gets_a_longer_reply() -> None:
        ask = partial(datagram, V4, seconds=0.5)
        short = [words(1, 0, 2, PORTMAP, version, procedure, 0, 0, 0, 0) for version in (2, 3, 4) for procedure in (DUMP, CALLIT, 12)]
        for call in short:
            assert len(ask(111, call) or b"") <= len(call), call
        equal((ask(111, call_of(PORTMAP, 2, GET, words(NFS, 3, TCP, 0))) or b"")[24:], words(2049))
        equal((ask(2049, call_of(NFS, 3, 0, b"")) or b"")[20:], words(NO_SUCH_PROGRAM))
        assert ask(2049, call_of(NSM, 1, 0, b""))

    def the_node_registers_with_rpcbind() -> None:
        cluster.do("share", "set", "media", "nfs3=false")
        until("the nodes have closed port 111", lambda: not any(map(has_port, cluster.nodes)))
        # The machines of a test share /run, so only one can have an rpcbind.
        Path("/run/rpcbind").mkdir(exist_ok=True)
        rpcbind = start(cluster.own / "rpcbind.log", *on(1), "rpcbind", "-f")
        until("rpcbind listens", lambda: "portmapper" in output("rpcinfo", "-p", "10.0.0.1"))
        cluster.do("share", "set", "media", "nfs3=true")
        until("rpcbind names the node", lambda: "/media" in output("showmount", "-e", "10.0.0.1"))
        has(run("nfs-ls", "nfs://10.0.0.1/media"), "film")
        cluster.stop(1)
        assert "mountd" not in run("rpcinfo", "-p", "10.0.0.1")
        cluster.settle(1)
        until("rpcbind names the node again", lambda: "mountd" in run("rpcinfo", "-p", "10.0.0.1"))
        rpcbind.terminate()
        rpcbind.wait(PATIENCE)
        until("the node has taken port 111", lambda: "/media" in output("showmount", "-e", "10.0.0.1"))

    with exporting(POOL) as cluster:
        host = cluster.export("media", "permissions=unix")
        host.chmod(0o755)
        each(no_port_opens_without_the_key, showmount_and_libnfs, an_unprivileged_client_needs_insecure)
        each(no_datagram_gets_a_longer_reply, the_node_registers_with_rpcbind)


def check_an_old_client_causes_one_line() -> None:
    with exporting() as cluster, booted() as linux:
        cluster.export("new")
        cluster.export("old", "nfs3=true")
        for node, options, words_of_line in ((1, "vers=4.0", ["NFS 4.0", "vers=4.1"]), (2, "vers=3,nolock", ["NFS 3", "nfs3=true"])):
            for _ in range(2):
                linux.cannot_mount(f"10.0.0.{node}:/new", options)
            logged(partial(cluster.log, node), f"the client 10.0.0.{GUEST} asks for")
            (line,) = (line for line in cluster.log(node).splitlines() if "asks for NFS" in line)
            has(line, *words_of_line)
            has(cluster.ask("doctor"), f"10.0.0.{GUEST} asks for {words_of_line[0]}", words_of_line[1])
        linux.mount("10.0.0.1:/new")
        linux.mount("10.0.0.2:/old", "vers=3,nolock")
        assert "asks for NFS" not in cluster.ask("doctor")


def check_smb_and_nfs_4_use_the_same_files() -> None:
    def has_both_parts(file: Path) -> bool:
        return linux.call(file.read_bytes) == b"first,second"

    def cached_writes_reach_the_client() -> None:
        """The file grows only in the cache of the other client."""
        for name, other in (("leased", cifs), ("delegated", version_4)):
            cached = linux.call(os.open, other / name, os.O_RDWR | os.O_CREAT)
            linux.call(os.pwrite, cached, b"first", 0)
            if name == "leased":
                # No shell may run before this, because its start would flush the inherited descriptor.
                equal(linux.call((point / name).read_bytes), b"first")
            linux.run(f"printf ,second >>{point}/{name}")
            equal(linux.call((point / name).read_bytes), b"first,second")
            linux.call(os.close, cached)
            until("the other client reads the new data", partial(has_both_parts, other / name), seconds=10)

    def share_modes_bind_the_client() -> None:
        smb.put("shared", b"old")
        descriptor = linux.call(os.open, point / "shared", os.O_RDWR)
        with smb.open("shared", access=READ, shared=OTHERS_READ):
            equal(linux.error(guest_calls.write, descriptor, b"new"), "EACCES")
            equal(linux.error(os.unlink, point / "shared"), "EACCES")
        equal(smb.get("shared"), b"old")
        linux.error(os.close, descriptor)

    def a_file_is_free_right_after_its_use() -> None:
        linux.run(f"cd {point}; echo text >alone")
        with smb.open("alone", access=READ, shared=0) as file:
            equal(file.read(), b"text\n")
        linux.run(f"cd {point}; mkdir folder; echo text >folder/file")
        smb.rename("folder", "moved")
        equal(linux.run(f"cat {point}/moved/file"), "text")
        linux.run(f"cd {point}; mkdir -p tree/a/b; echo text >tree/a/b/file")
        smb.rename("tree", "moved-tree")

    def steady_use_takes_no_entry() -> None:
        descriptor = linux.call(os.open, point / "counted", os.O_RDWR | os.O_CREAT)

        def is_spared() -> bool:
            begun, before = time.monotonic(), cluster.metric(1, "applied_index")
            linux.call(guest_calls.read_and_write_steadily, descriptor, 50)
            # The two opens and their closes take entries, and so do the nodes' renewals each second.
            return cluster.metric(1, "applied_index") - before <= 6 + int(time.monotonic() - begun)

        until("50 reads and writes take no entry of their own", is_spared)

    def the_owner_writes_a_file_that_it_has_made_read_only() -> None:
        linux.run(f"mkdir -m 777 {point}/objects")
        linux.run(f"umask 222; exec 3>{point}/objects/pack; sleep 1; echo text >&3; sync {point}/objects/pack", 61001)
        equal((host / "objects/pack").read_text(), "text\n")
        has(linux.fails(f"echo more >>{point}/objects/pack", 61002), os.strerror(errno.EACCES))

    def previous_versions() -> None:
        linux.run(f"echo old >{point}/versioned")
        shutil.copytree(host, snapshots / "2024-01-31T12:00:00Z", ignore=shutil.ignore_patterns(".tenure"))
        linux.run(f"echo new >{point}/versioned")
        until("the client reads the old version", lambda: linux.call(guest_calls.shell, f"cat {point}/.snapshot/*/versioned", 0) == (0, "old"))
        has(linux.fails(f"rm {point}/.snapshot/*/versioned"), os.strerror(errno.EROFS))

    def operators_see_the_client() -> None:
        has(cluster.do("session", "list"), f"nfs:10.0.0.{GUEST}", "NFSv3")
        linux.run(f"cd {point}; echo text >audited; mv audited renamed; rm renamed")
        logged(partial(cluster.log, 1), '"action":"create"', '"action":"write"', '"to":"renamed"', '"action":"delete"')

    with exporting(more='[log]\nformat = "json"') as cluster, booted() as linux:
        snapshots = put(cluster.root / "copies", None)
        host = cluster.export("both", "nfs3=true", "audit=true", f"snapshots={snapshots}")
        linux.start_lock_services()
        point, version_4 = linux.mount("10.0.0.1:/both", UNCACHED), linux.mount("10.0.0.2:/both")
        cifs, smb = linux.mount("//10.0.0.3/both", "username=alice,password=secret,vers=3.1.1", "cifs"), cluster.connect(2, "both")
        each(
            steady_use_takes_no_entry,
            cached_writes_reach_the_client,
            share_modes_bind_the_client,
            a_file_is_free_right_after_its_use,
            the_owner_writes_a_file_that_it_has_made_read_only,
            previous_versions,
            operators_see_the_client,
        )


def check_the_verifier_changes_when_unstable_writes_may_be_lost() -> None:
    def is_held_by(*nodes: int) -> bool:
        return any(holder in nodes for holder in holders(V4))

    def commit() -> bytes:
        client.reset()
        client.dial(PATIENCE)
        return client.commit(file)

    with exporting(POOL, "privileged_port = false") as cluster:
        cluster.export("moving", "nfs3=true")
        client = Nfs3(0, V4)
        file = client.create(client.mount("/moving"), "file")
        for fault in ("drain", "kill"):
            (node,) = holders(V4)
            verifier = client.write(file, stable=UNSTABLE)
            # Neither the end of the node's open nor a new connection loses a write.
            until("the node has closed the file", lambda: "Nobody" in cluster.do("file", "who", "moving/file"))
            equal(commit(), verifier)
            with cluster.fault(fault, node):
                until("the address has moved", partial(is_held_by, *set(cluster.nodes) - {node}))
                assert commit() != verifier
            cluster.move(V4, node)
            until("the address is back", partial(is_held_by, node))
            # The drained node has lost nothing.
            equal(commit() != verifier, fault == "kill")


def check_raw_requests() -> None:
    def repeats_happen_once() -> None:
        """The request comes again at its own node and at another, after a rival has used the name."""
        put(host / "log", "first", 0o666)
        rename = here.request(raw_nfs3.RENAME, top, opaque("log"), opaque(top), opaque("log.1"))
        remove = here.request(raw_nfs3.REMOVE, top, opaque("log"))
        for call in (rename, remove):
            here.checked(call)
            rival.write(rival.create(top, "log"), b"rival")
            for client in (here, there, there):
                client.checked(call)
            equal([(host / name).read_text() for name in ("log", "log.1")], ["rival", "first"])
        creations = [
            (raw_nfs3.CREATE, words(raw_nfs3.GUARDED) + settings(0o644)),
            (raw_nfs3.CREATE, words(raw_nfs3.EXCLUSIVE, 1, 2)),
            (raw_nfs3.MKDIR, settings(0o755)),
            (raw_nfs3.SYMLINK, settings() + opaque("target")),
            (raw_nfs3.MKNOD, words(raw_nfs3.FIFO) + settings(0o644)),
        ]
        for number, (procedure, arguments) in enumerate(creations):
            call = here.request(procedure, top, opaque(f"new{number}"), arguments)
            equal(len({client.checked(call).take(36) for client in (here, there, here)}), 1)
            equal(outcome(rival.on, top, procedure, opaque(f"new{number}"), arguments), "EXIST")

    def a_repeated_write_spares_a_newer_one() -> None:
        file = here.create(top, "written")
        call = here.request(raw_nfs3.WRITE, file, bytes(8), words(3, raw_nfs3.FILE_SYNC), opaque("old"))
        here.checked(call)
        here.write(file, b"new")
        here.checked(call)
        equal(here.read(file), b"new")

    def handles_are_those_of_nfs_4() -> None:
        put(host / "same")
        equal(here.handle("raw/same"), Nfs(UIDS["alice"]).handle("raw/same"))

    def errors_are_those_of_the_protocol() -> None:
        folder = here.handle(f"raw/{put(host / 'folder', None).name}")
        file = here.create(folder, "file")
        refusals: dict[str, Callable[[], object]] = {
            "ISDIR": partial(here.on, top, raw_nfs3.REMOVE, opaque("folder")),
            "NOTDIR": partial(here.on, folder, raw_nfs3.RMDIR, opaque("file")),
            "NOTEMPTY": partial(here.on, top, raw_nfs3.RMDIR, opaque("folder")),
            "NAMETOOLONG": partial(here.look_up, top, "n" * 256),
            "INVAL": partial(here.look_up, top, "folder/file"),
            "BADHANDLE": partial(here.size, b"\x01"),
            "STALE": partial(here.size, file[:-4] + bytes(4)),
            "NOT_SYNC": partial(here.on, file, raw_nfs3.SETATTR, settings(size=0), words(1, 1, 1)),
            "XDEV": partial(here.on, file, raw_nfs3.LINK, opaque(here.mount("/other")), opaque("link")),
            "NOENT": partial(here.mount, "/raw/missing"),
        }
        equal({name: outcome(request) for name, request in refusals.items()}, {name: name for name in refusals})
        equal([here.look_up(top, ".."), here.look_up(folder, ".."), here.mount("/raw/folder/")], [top, top, folder])
        equal(outcome(here.mount, "/raw/../other"), "INVAL")

    def a_listing_goes_on_page_by_page() -> None:
        names = [put(host / "many" / str(number)).name for number in range(40)]
        equal(sorted(here.listing(here.handle("raw/many"), 160)), sorted([".", "..", *names]))

    with Cluster() as cluster:
        cluster.form(2)
        host = cluster.open_share("raw", EXPORTED, "nfs3=true", "permissions=unix")
        cluster.open_share("other", EXPORTED, "nfs3=true")
        here, there = (Nfs3(UIDS["alice"], cluster.host(node)) for node in (1, 2))
        rival = Nfs3(UIDS["bob"], cluster.host(2), "127.0.0.21")
        top = here.mount("/raw")
        each(repeats_happen_once, a_repeated_write_spares_a_newer_one)
        each(handles_are_those_of_nfs_4, errors_are_those_of_the_protocol, a_listing_goes_on_page_by_page)
