"""Clients keep the paths and the rights that Linux' own server has given them."""

import errno
import os
from unittest import mock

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

    def mounts_outlast_a_share_that_is_added_again() -> None:
        mounts = [linux.mount("10.0.0.2:/srv/nfs/media/films", options) for options in VERSIONS]
        cluster.do("share", "remove", "music")
        cluster.do("share", "remove", "media")
        cluster.open_share("media", NETWORK, "nfs_root_squash=false", "nfs3=true", "nfs_path=/srv/nfs/media")
        for number, mount in enumerate(mounts):
            equal(linux.run(f"touch {mount}/{number}; cat {mount}/one"), "frames")

    with exporting() as cluster, booted() as linux:
        put(cluster.export("media", "nfs3=true", "nfs_path=/srv/nfs/media") / "films/one", "frames")
        cluster.add_share("secret", "nfs=10.9.0.0/24", "nfs3=true", "nfs_path=/srv/nfs/secret")
        each(all_versions_find_it, the_folders_above_show_only_what_the_client_may_mount, one_share_can_lie_in_the_path_of_another)
        each(mounts_outlast_a_share_that_is_added_again)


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


def check_an_import_follows_the_settings_and_the_folders() -> None:
    def the_host_decides_on_further_groups() -> None:
        # The host has the uid 1 in the group 1, and the uid 2 in no such group.
        os.chown(put(top / "wages", mode=0o640), 0, 1)
        for options in VERSIONS:
            read = f"cat {linux.mount(f'10.0.0.1:{top}', options)}/wages"
            equal(linux.run(f"setpriv --reuid 1 --regid 100 --clear-groups {read}"), "old")
            has(linux.fails(f"setpriv --reuid 2 --regid 100 --groups 1 {read}"), os.strerror(errno.EACCES))

    def an_inner_export_does_not_split_the_mount() -> None:
        for number, options in enumerate(VERSIONS):
            outer = linux.mount(f"10.0.0.1:{top}", options)
            linux.run(f"echo film > {outer}/{number}; link {outer}/{number} {outer}/media/{number}")
            equal(linux.run(f"cat {linux.mount(f'10.0.0.2:{top}/media', options)}/{number}").strip(), "film")

    def a_link_leads_to_its_folder() -> None:
        for options in VERSIONS:
            equal(linux.run(f"cat {linux.mount(f'10.0.0.1:{link}', options)}/file"), "old")

    with exporting() as cluster, booted() as linux:
        top = put(cluster.root / "data/media", None).parent
        (link := cluster.root / "link").symlink_to(put(cluster.root / "real/file").parent)
        put(cluster.own / "nfs.conf", "[mountd]\nmanage-gids=y\n")
        exports = put(cluster.own / "exports", "".join(f"{path} 10.0.0.0/24(rw)\n" for path in (top, top / "media", link)))
        has(cluster.do("import", "exports", exports), "manage-gids", "showmount")
        each(the_host_decides_on_further_groups, an_inner_export_does_not_split_the_mount, a_link_leads_to_its_folder)
        has(cluster.tenure("import", "exports", exports, "--manage-gids=false", agrees=False).stderr, "further groups from their client")


def check_ganeshas_exports_grant_what_they_did() -> None:
    def export(number: int, name: str, clients: str) -> str:
        return f'EXPORT {{ export_id = {number}; path = "/volumes/{name}"; pseudo = "/old/{name}"; FSAL {{ name = "CEPH"; }} {clients} }}\n'

    with exporting() as cluster, booted() as linux:
        for name in ("open", "shown", "closed"):
            put(cluster.root / "volumes" / name / "file", name)
        config = put(cluster.own / "ganesha.conf", "EXPORT_DEFAULTS { Access_Type = RO; }\n%url rados://.nfs/one/conf\n")
        stored = export(1, "open", "CLIENT { clients = 10.0.0.*; access_type = RW; }") + export(2, "shown", "protocols = 4;")
        stored += export(3, "closed", f"CLIENT {{ clients = 10.0.0.{GUEST}; access_type = None; }}")
        objects = put(cluster.own / "objects/.nfs/one/conf", stored).parents[2]
        # This program stands in for Ceph's, which is too large for the quick run.
        rados = put(cluster.own / "bin/rados", f'#!/bin/sh\nexec cat "{objects}/$2/$4/$6"\n')
        cluster.refused("tenure import ganesha", "import", "exports", config)
        with mock.patch.dict(os.environ, PATH=f"{rados.parent}:{os.environ['PATH']}"):
            cluster.refused("--mount", "import", "ganesha", config)
            cluster.do("import", "ganesha", config, "--mount", cluster.root)
            imported = cluster.do("export")
            cluster.do("import", "ganesha", config, "--mount", cluster.root)
            equal(cluster.do("export"), imported)

        for number, (path, options) in enumerate(zip(("/volumes/open", "/old/open"), VERSIONS, strict=True)):
            linux.run(f"touch {linux.mount(f'10.0.0.1:{path}', options)}/{number}")
            equal((cluster.root / f"volumes/open/{number}").stat().st_uid, 2**32 - 2)
            linux.cannot_mount("10.0.0.1:/old/closed", options)
        shown = linux.mount("10.0.0.1:/old/shown")
        equal(linux.run(f"cat {shown}/file"), "shown")
        has(linux.fails(f"touch {shown}/new"), os.strerror(errno.EROFS))
        linux.cannot_mount("10.0.0.1:/old/shown", VERSIONS[0])
