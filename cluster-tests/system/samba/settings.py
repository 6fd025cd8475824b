"""The import of settings and accounts that limit users: each has the same effect on a node, or the import names it."""

import contextlib
import os
import shutil
import subprocess
from functools import partial
from pathlib import Path
from unittest import mock

from harness.cluster import AS_ROOT, Cluster, put
from harness.host import equal, folder, has, run, until
from harness.raw import Refused
from harness.raw_nfs3 import Nfs3

USERS = {"ann": 61001, "ben": 61002, "mapped": 61003, "expired": 61004}
CONFIGURATION = """[global]
{folders}
usershare max shares = 10
usershare path = {own}/usershares
username map = {own}/map
obey pam restrictions = yes
read only = no
[desired]
path = {top}/desired
server smb encrypt = desired
vfs objects = recycle shadow_copy2
recycle:repository = .recycle/%U
shadow:mountpoint = {top}/desired
[public]
path = {top}/public
guest only = yes
guest ok = yes
[vetoed]
path = {top}/public
veto files : ben = /list/
[subvolume]
path = /volumes/one
vfs objects = acl_xattr ceph_snapshots ceph_new
acl_xattr:security_acl_name = user.NTACL
"""
# The module answers as Samba's does without winbindd. Samba's package would change the machine's nsswitch.conf.
STOPPED_WINBIND = "#include <errno.h>\n#include <nss.h>\n" + "".join(
    f"int _nss_winbind_{call}_r(long key, void *entry, char *buffer, long size, int *error) {{ *error = ENOENT; return NSS_STATUS_UNAVAIL; }}\n"
    for call in ("getpwnam", "getpwuid", "getgrnam", "getgrgid")
)


def samba(top: Path) -> Path:
    """Samba's configuration and accounts, which only this program's mount namespace has."""
    own = folder("samba")
    added = {
        "passwd": [f"{name}:x:{uid}:{uid}::/nonexistent:/bin/false" for name, uid in USERS.items()],
        "group": [f"{name}:x:{uid}:" for name, uid in USERS.items()],
        "shadow": [f"{name}:*:19000:::::{'19001' * (name == 'expired')}:" for name in USERS],
    }
    for name, lines in added.items():
        (own / name).write_text("".join(f"{line}\n" for line in Path("/etc", name).read_text().splitlines() * (name != "shadow") + lines))
        run("mount", "--bind", own / name, f"/etc/{name}")
    kinds = ("lock directory", "state directory", "cache directory", "private dir")
    (file := own / "smb.conf").write_text(CONFIGURATION.format(folders="\n".join(f"{kind} = {own}" for kind in kinds), own=own, top=top))
    (own / "map").write_text("nobody = mapped\n")
    (own / "usershares").mkdir()
    (own / "usershares").chmod(0o1770)
    for name in USERS:
        subprocess.run(["pdbedit", "-s", file, "-t", "-a", "-u", name, "-f", name.upper() + " N."], input=b"secret\nsecret\n", capture_output=True, check=True)
    run("net", "-s", file, "usershare", "add", "Videos", top / "videos", "", f"S-1-1-0:R,S-1-22-1-{USERS['ann']}:F")
    return file


def check_each_is_carried_over_or_named() -> None:
    with Cluster(user=AS_ROOT) as cluster:
        top = cluster.root
        for name in ("desired/file", "public/list", "videos/film", "ceph/volumes/one/file"):
            put(top / name)
        put(top / "desired/.snapshots/@GMT-2024.01.31-12.00.00/file", "older")
        cluster.form()
        file = samba(top)
        said = cluster.do("import", "samba", file, "--mount", top / "ceph")
        has(said, "left out [vetoed]", "'mapped' gets no password", "'expired' gets no password", "the full name of")

        has(cluster.smbclient("desired", "get @GMT-2024.01.31-12.00.00/file -; del file", "-d", "5", user="ann%secret"), "ncrypted SMB2", "older")
        assert (top / "desired/.recycle/ann/file").exists()
        assert "ncrypted SMB2" not in cluster.smbclient("public", "mkdir made", "-d", "5", user="ann%secret")
        equal((top / "public/made").stat().st_uid, 65534)
        equal(["DENIED" in cluster.smbclient("videos", f"ls; mkdir {user}", user=f"{user}%secret") for user in ("ann", "ben")], [False, True])
        has(cluster.smbclient("videos", "get film -", user="ben%secret"), "old")
        has(cluster.smbclient("videos", "ls", user="mapped%secret"), "LOGON_FAILURE")

        # The way back stores a list where Ceph's module does, and the list binds from there alone.
        acl = "REVISION:1,ACL:S-1-22-1-61002:DENIED/0x0/0x1,ACL:S-1-1-0:ALLOWED/0x0/FULL"
        shutil.chown(listed := top / "ceph/volumes/one/file", USERS["ann"])
        run("smbcacls", "//127.0.0.1/subvolume", "file", "-s", "/dev/null", "-U", "ann%secret", "--numeric", "--set", acl)
        cluster.do("export", "samba", "subvolume", "--clean")
        equal([name for name in os.listxattr(listed) if name.endswith(("NTACL", ".sd"))], ["user.NTACL"])
        cluster.kill(1)
        cluster.settle(1)
        equal(["DENIED" in cluster.smbclient("subvolume", "get file -", user=f"{user}%secret") for user in ("ann", "ben")], [False, True])


def check_an_ordinary_file_may_be_named_like_a_fork() -> None:
    with Cluster(user=AS_ROOT) as cluster:
        cluster.form()
        top = cluster.open_share("data", "permissions=unix", "samba_formats=fork_file,native_names")
        for name in ("notes", "._notes", "._why?"):
            put(top / name)
        os.setxattr(top / "._notes", "user.origin", b"rsync")
        cluster.do("convert", "samba")
        assert (top / "._why\uf025").exists()
        cluster.do("export", "samba")
        cluster.smbclient("data", f"put {top}/notes notes:AFP_Resource")
        cluster.fails("could not be converted", "export", "samba")
        equal([(top / name).read_text() for name in ("._notes", "._why?")], ["old", "old"])


def check_winbindd_may_be_stopped() -> None:
    own = folder("nss")
    (own / "module.c").write_text(STOPPED_WINBIND)
    run("cc", "-shared", "-fPIC", "-o", own / "libnss_winbind.so.2", own / "module.c")
    with mock.patch.dict(os.environ, LD_LIBRARY_PATH=str(own)), Cluster(user=AS_ROOT) as cluster:
        cluster.form()
        put(cluster.root / "videos/film")
        file = samba(cluster.root)
        file.write_text(f"{file.read_text()}[team]\npath = {put(cluster.root / 'team', None)}\nvalid users = ann gone @left @users\n")
        file.with_name("map").write_text("nobody = @left\n")
        (switch := file.with_name("nsswitch.conf")).write_text("passwd: files winbind\ngroup: files winbind\n")
        run("mount", "--bind", switch, "/etc/nsswitch.conf")
        cluster.callback(run, "umount", "/etc/nsswitch.conf")
        cluster.do("import", "samba", file)
        has(cluster.smbclient("team", user="ann%secret"), "blocks available")
        has(cluster.smbclient("team", user="ben%secret"), "ACCESS_DENIED")
        cluster.fails("has no user 'gone'", "fence", "setup", "--owner", "gone")


def check_the_import_of_exports_may_come_first_or_second() -> None:
    def import_exports(*names: str) -> None:
        lines = "".join(f"{top / name} 127.0.0.0/8(rw,insecure)\n" for name in names)
        cluster.do("import", "exports", put(cluster.own / "exports", lines), "--manage-gids=false")

    def nfs_writes(name: str) -> bool:
        with contextlib.suppress(Refused, OSError):
            client = Nfs3(USERS["ben"])
            client.write(client.look_up(client.mount(str(top / name)), "file"))
            return True
        return False

    with Cluster(user=AS_ROOT) as cluster:
        cluster.form()
        top = cluster.root
        shares = {"first": "first", "second": "second", "renamed": "early", "moved": "other/moved", "linked": "link"}
        exported = ("first", "second", "early", "moved", "real")
        for name in (*exported, "other/moved", "videos"):
            put(top / name / "file")
        (top / "link").symlink_to("real")
        file = samba(top)
        sections = (f"[{name}]\npath = {top / path}\nread only = yes\nvalid users = ann\n" for name, path in shares.items())
        file.write_text(file.read_text() + "".join(sections))
        import_exports("first", "early", "moved", "real")
        has(cluster.do("import", "samba", file), "mount again")
        import_exports(*exported)
        imported = cluster.do("export")
        cluster.do("import", "samba", file)
        import_exports(*exported)
        equal(cluster.do("export"), imported)
        for name in exported:
            until(f"NFS clients can write in {name}", partial(nfs_writes, name))
        for name, path in shares.items():
            has(cluster.smbclient(name, "get file -; mkdir new", user="ann%secret"), (top / path / "file").read_text(), "DENIED")
            has(cluster.smbclient(name, user="ben%secret"), "ACCESS_DENIED")


def check_a_list_keeps_a_user_who_has_only_a_ticket() -> None:
    with Cluster(user=AS_ROOT) as cluster:
        cluster.form()
        put(cluster.root / "videos/film")
        file = samba(cluster.root)
        file.write_text(f"{file.read_text()}[team]\npath = {put(cluster.root / 'team', None)}\ninvalid users = daemon\n[global]\nrealm = MIT.TEST\n")
        cluster.do("import", "samba", file)
        has(cluster.do("export"), 'deny = ["daemon"]')


def check_a_file_that_samba_would_misread_is_refused() -> None:
    with Cluster(user=AS_ROOT) as cluster:
        cluster.form()
        put(cluster.root / "videos/film")
        file = samba(cluster.root)
        (included := file.with_name("more.conf")).write_text("# More\nread only = yes\n")
        file.write_text(f"{file.read_text()}include = {included}\n")
        file.with_name("map").write_text("# Names\nnobody = mapped\n")
        for changed in (file, included, file.with_name("map")):
            text = changed.read_text()
            changed.write_text(text, encoding="utf-16")
            cluster.refused(f"{changed} is UTF-16", "import", "samba", file)
            changed.write_text(text, newline="\r")
            cluster.refused(f"line 1 of {changed} ends in a bare carriage return", "import", "samba", file)
            run("sh", "-c", cluster.tenure("import", "samba", file, on=1).stderr.split("`")[1])
            equal(changed.read_bytes().strip(), text.strip().encode())
        included.write_text("[open]\nguest ok = yes\n", encoding="utf-8-sig")
        cluster.refused("byte order mark", "import", "samba", file)
