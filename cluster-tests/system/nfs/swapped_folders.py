"""No client goes on under a lock after root has let another share serve its file (docs/shares.md)."""

import os
from pathlib import Path

from harness import guest_calls
from harness.client import OK, status
from harness.cluster import NETWORK
from harness.guest import booted
from harness.host import each, equal, until
from harness.kinds import exporting
from harness.machines import NODES, V4


def point_at(link: Path, folder: Path) -> None:
    (new := link.with_name("new-link")).symlink_to(folder)
    new.replace(link)


def check_locks_that_another_share_has_bypassed() -> None:
    def add(name: str, path: Path) -> None:
        cluster.do("share", "add", name, "--path", path, NETWORK, "nfs_root_squash=false", "nfs3=true", "--yes")

    def add_through_link(name: str) -> tuple[Path, Path]:
        """Returns the share's folder, which has a file with the share's name, and the link."""
        (folder := cluster.root / f"{name}-files").mkdir(mode=0o777)
        (folder / name).touch()
        point_at(link := cluster.root / f"{name}-link", folder)
        add(name, link)
        return folder, link

    def lock_with_both_versions(share: str) -> list[int]:
        points = {f"nfs{version}": linux.mount(f"{V4}:/{share}", f"vers={version}") for version in ("3", "4.2")}
        descriptors = [linux.call(os.open, point / name, os.O_RDWR | os.O_CREAT) for name, point in points.items()]
        for descriptor in descriptors:
            linux.call(guest_calls.lock, descriptor)
        return descriptors

    def await_file(share: str, name: str) -> None:
        until(f"{share} shows {name}", lambda: all(name in cluster.smbclient(share, node=node) for node in NODES))

    def locks_end_with_an_error(share: str, descriptors: list[int]) -> None:
        await_file(share, "nfs3")
        equal([linux.error(guest_calls.write, descriptor, b"late") for descriptor in descriptors], ["ESTALE", "ESTALE"])
        for name in ("nfs3", "nfs4.2"):
            with cluster.connect(1, share).open(name) as file:
                equal(status(file.lock, True), OK)

    def an_older_share_is_pointed_at_the_folder_and_back() -> None:
        own_folder, link = add_through_link("older")
        other_folder, _ = add_through_link("newer")
        add("alias", cluster.root / "newer-link")
        descriptors = lock_with_both_versions("alias")
        point_at(link, other_folder)
        await_file("older", "nfs3")
        until("the nodes refuse the newer share", lambda: all("reaches files of share 'older'" in cluster.log(node) for node in NODES))
        point_at(link, own_folder)
        locks_end_with_an_error("alias", descriptors)

    def a_removed_shares_link_hides_its_folder_from_the_comparison() -> None:
        own_folder, link = add_through_link("returning")
        decoy, _ = add_through_link("decoy")
        descriptors = lock_with_both_versions("returning")
        cluster.do("share", "remove", "returning")
        point_at(link, decoy)
        add("rival", own_folder)
        cluster.do("share", "remove", "rival")
        point_at(link, own_folder)
        add("returning", link)
        locks_end_with_an_error("returning", descriptors)

    def a_share_inside_takes_the_file_over() -> None:
        """It has another `.tenure`, so the file gets another id there."""
        own_folder, link = add_through_link("outer")
        spare, _ = add_through_link("spare")
        cluster.do("share", "remove", "spare")
        point = linux.mount(f"{V4}:/outer", "vers=3")
        linux.run(f"mkdir {point}/part")
        descriptor = linux.call(os.open, point / "part/ledger", os.O_RDWR | os.O_CREAT)
        linux.call(guest_calls.lock, descriptor)
        point_at(link, spare)
        await_file("outer", "spare")
        add("part", own_folder / "part")
        await_file("part", "ledger")
        cluster.do("share", "remove", "part")
        point_at(link, own_folder)
        await_file("outer", "part")
        equal(linux.error(guest_calls.write, descriptor, b"late"), "ESTALE")

    def a_detour_without_another_share_keeps_the_locks() -> None:
        own_folder, link = add_through_link("detour")
        spare, _ = add_through_link("empty")
        cluster.do("share", "remove", "empty")
        descriptors = lock_with_both_versions("detour")
        point_at(link, spare)
        await_file("detour", "empty")
        point_at(link, own_folder)
        await_file("detour", "nfs3")
        for descriptor in descriptors:
            linux.call(guest_calls.write, descriptor, b"goes on")

    with exporting(f'addresses = ["{V4}/24 on eth0"]') as cluster, booted() as linux:
        linux.start_lock_services()
        each(
            an_older_share_is_pointed_at_the_folder_and_back,
            a_removed_shares_link_hides_its_folder_from_the_comparison,
            a_share_inside_takes_the_file_over,
            a_detour_without_another_share_keeps_the_locks,
        )
