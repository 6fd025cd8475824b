"""Linux keeps its opens and locks while its share is removed and added again."""

import os
import time

from harness import guest_calls
from harness.client import OK, status
from harness.cluster import NETWORK, put
from harness.guest import booted
from harness.host import equal, has, until
from harness.kinds import LEASE_SECONDS, exporting
from harness.machines import NODES, V4, holders

from nfs.linux import LOCK_NOT_GRANTED


def check_a_lock_outlasts_the_removal() -> None:
    def rival_locks(name: str) -> int:
        with cluster.connect(min(set(NODES) - set(holders(V4))), "data").open(name) as file:
            return status(file.lock, True)

    def has_descriptor() -> bool:
        links = (link for node in cluster.running.values() for link in os.scandir(f"/proc/{node.pid}/fd"))
        return any(os.path.realpath(link.path).startswith(f"{host}/nfs") for link in links)

    def outlast_a_lease() -> None:
        time.sleep(LEASE_SECONDS + 5)
        equal(has_descriptor(), False)

    def lose_the_node(fault: str) -> None:
        (node,) = holders(V4)
        with cluster.fault(fault, node):
            until("the address has moved", lambda: set(holders(V4)) - {node})
            outlast_a_lease()

    def add_again(*keys: str) -> None:
        cluster.do("share", "add", "data", "--path", host, NETWORK, "nfs_root_squash=false", "nfs3=true", *keys)
        cluster.settle()

    with exporting(f'addresses = ["{V4}/24 on eth0"]') as cluster, booted() as linux:
        linux.start_lock_services()
        host = cluster.export("data", "nfs3=true")
        # The client's other share keeps its traffic going.
        cluster.export("other")
        linux.mount(f"{V4}:/other")
        held = {f"nfs{version}": linux.mount(f"{V4}:/data", f"vers={version}") for version in ("3", "4.2")}
        descriptors = {name: linux.call(os.open, point / name, os.O_RDWR | os.O_CREAT) for name, point in held.items()}
        for descriptor in descriptors.values():
            linux.call(guest_calls.lock, descriptor)

        for fault in ("", "drain", "kill"):
            cluster.do("share", "remove", "data")
            if fault:
                lose_the_node(fault)
            else:
                outlast_a_lease()
            # A share with other files is no rival.
            cluster.export(f"unrelated{fault}")
            add_again()
            for name, descriptor in descriptors.items():
                equal((fault, name, rival_locks(name)), (fault, name, LOCK_NOT_GRANTED))
                linux.call(guest_calls.write, descriptor, f"after {fault}".encode().ljust(20))
                equal((host / name).read_text().strip(), f"after {fault}".strip())

        # Programs that unlock or end meanwhile leave no lock behind.
        for name in ("nfs-closed", "nfs-unlocked"):
            (host / name).touch()
            # Linux would keep its locks to itself under a delegation.
            with cluster.connect(1, "data").open(name):
                descriptors[name] = linux.call(os.open, held["nfs4.2"] / name, os.O_RDWR)
                linux.call(guest_calls.lock, descriptors[name])
        cluster.do("share", "remove", "data")
        linux.error(os.close, descriptors["nfs-closed"])
        for name in ("nfs3", "nfs-unlocked"):
            linux.error(guest_calls.unlock, descriptors[name])
        add_again()
        equal([rival_locks(name) for name in ("nfs3", "nfs-closed", "nfs-unlocked", "nfs4.2")], [OK, OK, OK, LOCK_NOT_GRANTED])

        # A lock ends if the share comes back without its holder.
        linux.call(guest_calls.write, descriptors["nfs4.2"], b"last")
        cluster.do("share", "remove", "data")
        add_again("allow=alice")
        until("the lock has ended", lambda: rival_locks("nfs4.2") == OK)

        # These locks could not stop the clients of a new share, so their holders must not go on.
        cluster.do("share", "set", "data", "allow=")
        holders_of_lock = [linux.call(os.open, point / f"last-{name}", os.O_RDWR | os.O_CREAT) for name, point in held.items()]
        for descriptor in holders_of_lock:
            linux.call(guest_calls.lock, descriptor)
        export = put(cluster.own / "export.toml", cluster.do("export"))
        cluster.do("share", "remove", "data")
        # No node that has seen the removal is left.
        for node in NODES:
            with cluster.fault("kill", node):
                pass
        (link := cluster.root / "link").symlink_to(host)
        cluster.do("share", "add", "second", "--path", link)
        cluster.settle()
        cluster.do("share", "remove", "second")
        has(cluster.do("apply", export, "--yes"), "have to mount again")
        cluster.do("apply", export)
        cluster.settle()
        equal([rival_locks(f"last-{name}") for name in held], [OK, OK])
        equal([linux.error(guest_calls.write, descriptor, b"late") for descriptor in holders_of_lock], ["ESTALE", "ESTALE"])
        equal(linux.run(f"cat {linux.mount(f'{V4}:/data', 'vers=4.2,nosharecache')}/nfs3"), "after kill")

        # A share that was there before becomes a rival if the host gives its path another folder.
        link.unlink()
        (elsewhere := cluster.root / "elsewhere").mkdir()
        link.symlink_to(elsewhere)
        cluster.do("share", "add", "second", "--path", link)
        holder = linux.call(os.open, linux.mount(f"{V4}:/data", "vers=3,nosharecache") / "nfs3", os.O_RDWR)
        linux.call(guest_calls.lock, holder)
        cluster.do("share", "remove", "data")
        link.unlink()
        link.symlink_to(host)
        until("the other share has the files", lambda: "nfs3" in cluster.smbclient("second", node=1))
        cluster.do("share", "remove", "second")
        add_again()
        equal(linux.error(guest_calls.write, holder, b"late"), "ESTALE")
