"""Clients keep the paths and the rights that Linux' own server has given them."""

import errno
import os

from harness.cluster import DENIED, NETWORK, put
from harness.guest import GUEST, booted
from harness.host import each, equal, has, run
from harness.kinds import exporting

VERSIONS = ("vers=3,nolock", "vers=4.2")


def check_a_share_has_its_old_path() -> None:
    def all_versions_find_it() -> None:
        for options in VERSIONS:
            for path in ("/srv/nfs/media", "/srv/nfs/media/", "/media"):
                equal(linux.run(f"cat {linux.mount(f'10.0.0.1:{path}', options)}/films/one"), "frames")
            equal(linux.run(f"ls {linux.mount('10.0.0.2:/srv/nfs/media/films', options)}"), "one")
            linux.cannot_mount("10.0.0.1:/srv/nfs/secret", options)
        has(run("showmount", "-e", "10.0.0.1"), "/srv/nfs/media")

    def the_folders_above_show_only_what_the_client_may_mount() -> None:
        root = linux.mount("10.0.0.3:/")
        equal(linux.run(f"cd {root}; ls; ls srv; ls srv/nfs; cat srv/nfs/media/films/one").split(), ["media", "srv", "nfs", "media", "frames"])
        has(linux.fails(f"mkdir {root}/srv/new"), os.strerror(errno.EROFS))

    def one_share_can_lie_in_the_path_of_another() -> None:
        put(cluster.export("music", "nfs3=true", "nfs_path=/srv/nfs/media/songs") / "song", "notes")
        for options in VERSIONS:
            equal(linux.run(f"cat {linux.mount('10.0.0.1:/srv/nfs/media/songs', options)}/song"), "notes")
        cluster.refused("both have", "share", "set", "music", "nfs_path=/srv/nfs/media")

    with exporting() as cluster, booted() as linux:
        put(cluster.export("media", "nfs3=true", "nfs_path=/srv/nfs/media") / "films/one", "frames")
        cluster.add_share("secret", "nfs=10.9.0.0/24", "nfs3=true", "nfs_path=/srv/nfs/secret")
        each(all_versions_find_it, the_folders_above_show_only_what_the_client_may_mount, one_share_can_lie_in_the_path_of_another)


def check_an_imported_file_grants_what_it_did() -> None:
    with exporting() as cluster, booted() as linux:
        top = cluster.root / "export"
        for name in ("my media", "home", "lab"):
            put(top / name / "file", name)
        exports = put(cluster.own / "exports", f'{top} *(fsid=0)\r\n"{top}/my media" 10.0.0.0/255.255.255.0\r\n{cluster.root}/missing *\r\n')
        put(cluster.own / "exports.d/home.exports", f"{top}/home -rw,sync \\\n  10.0.0.{GUEST}(no_root_squash) @admins\n{top}/lab 10.9.0.0/24(rw)\n")
        before = cluster.do("export")
        has(cluster.do("import", "exports", exports, "--dry-run"), "@admins", f"left out {cluster.root}/missing", "can mount it with NFS")
        equal(cluster.do("export"), before)
        cluster.do("import", "exports", exports)
        imported = cluster.do("export")
        cluster.do("import", "exports", exports)
        equal(cluster.do("export"), imported)

        for options, prefix in ((VERSIONS[0], top), (VERSIONS[1], "")):
            media, home = (linux.mount(f"'10.0.0.1:{prefix}/{name}'", options) for name in ("my media", "home"))
            equal(linux.run(f"cat {media}/file"), "my media")
            has(linux.fails(f"touch {media}/new"), os.strerror(errno.EROFS))
            linux.run(f"touch {home}/new; chown 0 {home}/new; rm {home}/new")
            # The client reaches the folder only through the export above it.
            has(linux.fails(f"touch {linux.mount(f'10.0.0.1:{prefix}/lab', options)}/new"), os.strerror(errno.EROFS))
        equal(linux.run(f"cd {linux.mount('10.0.0.2:/')}; touch home/new; ls home").split(), ["file", "new"])
        has(cluster.smbclient("home"), DENIED)
        cluster.refused("fsid=7,sec=krb5", "share", "set", "home", f"{NETWORK}(fsid=7,sec=krb5)")
        cluster.do("share", "set", "home", "nfs=*(rw,sync,insecure,fsid=7,nohide,crossmnt)")
