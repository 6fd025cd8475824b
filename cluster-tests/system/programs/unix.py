"""Links, special files and the POSIX extensions, with two clients on two nodes (docs/links.md)."""

import os
from functools import partial
from pathlib import Path
from typing import NamedTuple

from harness import guest_calls
from harness.cluster import Cluster
from harness.guest import Linux, booted
from harness.host import each, equal, has, until

from programs import workloads
from programs.mounts import ANN, PLAIN, POSIX, with_ann

TARGETS = {"near": "d/f", "folder": "d", "far": "/etc/hosts", "dangling": "../no/such:name.", "up": "../..", "self": "self", "slash": "d/"}


class Site(NamedTuple):
    """One folder: on the host, and through two mounts."""

    linux: Linux
    host: Path
    one: Path
    two: Path

    def run(self, command: str) -> str:
        """Runs a command in the first mount. `$two` is the second."""
        return self.linux.run(f"export HOME=/run/home; two={self.two}; cd {self.one}; umask 022; {command}", ANN, seconds=240)

    def below(self, name: str) -> "Site":
        self.run(f"mkdir {name}")
        return Site(self.linux, self.host / name, self.one / name, self.two / name)


def links_are_those_of_the_host(site: Site) -> None:
    site.run("mkdir d; echo text >d/f; mkfifo pipe;" + ";".join(f"ln -s {target} {name}" for name, target in TARGETS.items()))
    equal({name: os.readlink(site.host / name) for name in TARGETS}, TARGETS)
    equal({name: site.linux.call(os.readlink, site.two / name) for name in TARGETS}, TARGETS)
    assert (site.host / "pipe").is_fifo()
    equal(site.run("cd $two; cat near folder/f; find -type l | wc -l; find -type p").split(), ["text", "text", "7", "./pipe"])
    site.run("touch -h -d @86400 near; mv near moved; ln -sfn d/g folder; echo file >new; mv new far; mv -T up d/f")
    equal((site.host / "moved").lstat().st_mtime, 86400)
    equal([os.readlink(site.host / "folder"), os.readlink(site.host / "d/f"), (site.host / "far").read_text()], ["d/g", "../..", "file\n"])
    site.run("cd $two; rm -r *")
    equal(list(site.host.iterdir()), [])


def trees_with_links_are_copied_whole(site: Site) -> None:
    site.run("/usr/bin/python3 -m venv --without-pip env; $two/env/bin/python -c pass; mkdir by-tar; tar -cC env . | tar -xC by-tar")
    site.run("cp -r env by-cp; rsync -rlt env/ by-rsync; for copy in $two/by-*; do diff -r --no-dereference env $copy; done")


def every_listed_name_can_be_used(site: Site) -> None:
    names = ["Acme Inc.", "space ", "...", "12:30?", "back\\slash", os.fsdecode(b"latin\xe4")]
    (top := site.host / "top").mkdir()
    for name in names:
        (top / name).mkdir()
        (top / name / name).write_text("text\n")
    for path in (top, *top.rglob("*")):
        path.chmod(0o777)
    equal(site.run("find top -type f -exec cat {} +; rm -r top").split(), ["text"] * len(names))


def mail_is_read_while_it_arrives(site: Site) -> None:
    equal(site.linux.call(workloads.deliver_and_read, site.one, site.two, 40, seconds=240), [])


def modes_and_names_are_exact(site: Site) -> None:
    site.run("echo 1 >name; echo 2 >NAME; echo 3 >'a:b?.'; echo 4 >.dot; echo 5 >.dot; chmod 750 name; mkdir -m 700 own; test ! -e Name")
    equal(sorted(os.listdir(site.host)), [".dot", "NAME", "a:b?.", "name", "own"])
    equal(site.run("cd $two; cat name NAME a* .dot; stat -c %a:%u name own").split(), ["1", "2", "3", "5", f"750:{ANN}", f"700:{ANN}"])
    equal(site.run("ln -s name link; cp -a link copy; stat -c %u $two/copy"), str(ANN))
    has(site.run("stat -f -c %b $two"), str(os.statvfs(site.host).f_blocks))


def open_files_are_deleted_and_replaced(site: Site) -> None:
    site.run("mkdir d; for name in gone replaced d/moved; do echo $name >$name; done")
    held = [site.linux.call(os.open, site.two / name, os.O_RDWR) for name in ("gone", "replaced", "d/moved")]
    site.run("rm gone; echo again >gone; echo new >new; mv new replaced; mv d e")
    equal([site.linux.call(os.pread, file, 20, 0) for file in held], [b"gone\n", b"replaced\n", b"d/moved\n"])
    for file in held:
        site.linux.call(os.close, file)
    equal([(site.host / name).read_text() for name in ("gone", "replaced", "e/moved")], ["again\n", "new\n", "d/moved\n"])
    equal(site.run("exec 3<gone; rm gone; echo third >gone; read -r old <&3; echo $old; cat gone").split(), ["again", "third"])


def a_save_replaces_a_file_that_a_program_reads(site: Site) -> None:
    site.run("echo old >notes")
    reader = site.linux.call(os.open, site.two / "notes", os.O_RDONLY)
    equal(site.run("sed -i s/old/new/ notes; cat notes"), "new")
    equal(site.linux.call(os.read, reader, 9), b"old\n")
    site.linux.call(os.close, reader)
    until("the reader's machine sees the new text", lambda: site.run("cat $two/notes || true") == "new")
    # Linux would go on reading the old file through this handle.
    reader = site.linux.call(os.open, site.one / "notes", os.O_RDONLY)
    has(site.run("! sed -i s/new/newer/ notes 2>&1"), "Device or resource busy")
    site.linux.call(os.close, reader)
    equal(site.run("cat notes"), "new")
    # The rename has to wait for `sleep`, which inherits the open file.
    equal(site.run("echo newest >draft; exec 3<notes; sleep 0.2 & exec 3<&-; mv draft notes; cat notes"), "newest")


def a_rename_replaces_a_read_only_file_and_an_empty_folder(site: Site) -> None:
    equal(site.run("echo old >kept; chmod 444 kept; echo new >next; mv -f next kept; cat kept"), "new")
    equal(site.run("mkdir empty full; touch full/file; mv -T full empty; ls empty"), "file")


def a_writer_sees_that_its_file_has_lost_its_name(site: Site) -> None:
    for change in ("echo new >next; mv next log", "rm log; echo new >log", "mv log log.1; echo new >log"):
        held = site.linux.call(os.open, site.two / "log", os.O_WRONLY | os.O_CREAT | os.O_TRUNC)
        equal(site.run(f"{change}; cat $two/log"), "new")
        site.linux.call(os.close, held)


def the_bin_keeps_folders_apart_that_differ_in_case(cluster: Cluster, linux: Linux) -> None:
    host = cluster.open_share("binned", "permissions=unix", "recycle=30d")
    point = linux.mount("//10.0.0.1/binned", POSIX, "cifs")
    linux.run(f"cd {point}; mkdir pub PUB; echo 1 >pub/a; echo 2 >PUB/b; rm pub/a PUB/b", ANN)
    equal({path.name: path.parent.name for path in host.glob(".recycle/ann/*/*")}, {"a": "pub", "b": "PUB (2)"})


def locks_are_advisory(site: Site) -> None:
    site.run("echo 12345678 >f")
    first, second = (site.linux.call(os.open, point / "f", os.O_RDWR) for point in (site.one, site.two))
    site.linux.call(guest_calls.lock, first)
    equal(site.linux.error(guest_calls.lock, second), "EACCES")
    site.linux.call(guest_calls.write, second, b"new")
    equal(site.linux.call(os.pread, first, 4, 0), b"new4")
    site.linux.call(guest_calls.unlock, first)
    site.linux.call(guest_calls.lock, second)


def on_a_share(cluster: Cluster, linux: Linux, permissions: str, options: str) -> None:
    name = permissions + "-posix" * (options == POSIX)
    host = cluster.open_share(name, f"permissions={permissions}")
    # Linux 7 needs this option to make a link to an absolute path, and 6.12 does not know it.
    first = options + ",symlink=nfs" * (options == PLAIN and linux.major_version >= 7)
    # With `uid=0`, the user owns a file only if the server says so.
    second = options + ",actimeo=0" + ",uid=0" * (options == POSIX)
    site = Site(linux, host, linux.mount(f"//10.0.0.1/{name}", first, "cifs"), linux.mount(f"//10.0.0.2/{name}", second, "cifs"))
    steps = [links_are_those_of_the_host, every_listed_name_can_be_used]
    steps += [trees_with_links_are_copied_whole, mail_is_read_while_it_arrives] * (name in ("windows", "unix-posix"))
    steps += [modes_and_names_are_exact, open_files_are_deleted_and_replaced, locks_are_advisory] * (options == POSIX)
    steps += [a_writer_sees_that_its_file_has_lost_its_name] * (options == POSIX)
    steps += [a_save_replaces_a_file_that_a_program_reads, a_rename_replaces_a_read_only_file_and_an_empty_folder] * (options == PLAIN)
    each(*(partial(step, site.below(step.__name__)) for step in steps))


def an_older_share_stays_as_it_was(cluster: Cluster, linux: Linux) -> None:
    (cluster.open_share("older", "permissions=windows", "unix_files=false") / "link").symlink_to("target")
    point = linux.mount("//10.0.0.1/older", f"{PLAIN},nohandlecache", "cifs")
    equal(linux.run(f"! ln -s a {point}/b 2>/dev/null && ls {point}"), "")
    linux.fails(f"mount -t cifs -o {POSIX} //10.0.0.1/older /mnt")
    cluster.do("share", "set", "older", "unix_files=true")
    equal(linux.run(f"ls {point}"), "link")


def check_unix_files() -> None:
    with with_ann() as cluster, booted() as linux:
        shares = [partial(on_a_share, cluster, linux, permissions, options) for permissions in ("unix", "windows") for options in (PLAIN, POSIX)]
        others = (an_older_share_stays_as_it_was, the_bin_keeps_folders_apart_that_differ_in_case)
        each(*shares, *(partial(step, cluster, linux) for step in others))
