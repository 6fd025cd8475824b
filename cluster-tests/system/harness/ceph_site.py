"""A Ceph cluster with keys and the manager's mirroring, of which a test can have several."""

import functools
import uuid
from pathlib import Path

from harness.host import folder, run, start, until
from harness.mounts import add_address, is_mounted_with_room

MODULES = Path("/usr/share/ceph/mgr")


class CephSite:
    """One daemon of each kind, with the file system `cephfs`. `etc` is its /etc/ceph, and `point` its mount."""

    def __init__(self, address: str) -> None:
        """Starts the daemons, and does not wait for them. The address has to be in the network of `mounts.ADDRESS`."""
        add_address()
        run("ip", "addr", "add", f"{address}/24", "dev", "store")
        self.own, self.etc, self.point = folder("ceph"), folder("etc"), folder("mount")
        cluster, disk, keyring = str(uuid.uuid4()), str(uuid.uuid4()), self.etc / "ceph.keyring"
        # The manager would spend a minute on loading all its modules.
        (modules := self.own / "modules").mkdir()
        for module in (MODULES / "mirroring", *MODULES.glob("*.py")):
            (modules / module.name).symlink_to(module)
        settings: dict[str, object] = {"fsid": cluster, "mon_host": f"[v2:{address}:3300,v1:{address}:6789]", "public_addr": address}
        settings |= {"run_dir": self.own, "log_file": self.own / "$name.log", "admin_socket": self.own / "$name.$pid", "mgr_module_path": modules}
        settings |= {f"{daemon}_data": folder(daemon) for daemon in ("mon", "mgr", "osd", "mds")}
        settings |= {"osd_pool_default_size": 1, "bluestore_block_size": "4G", "mon_data_avail_crit": 0, "mds_tick_interval": 0.2, "client_acl_type": "posix_acl"}
        settings |= {"cephfs_mirror_directory_scan_interval": 1, "mgr_initial_modules": "mirroring", "keyring": f"{self.etc}/ceph.$name.keyring,{keyring}"}
        (self.etc / "ceph.conf").write_text("[global]\n" + "".join(f"{key} = {value}\n" for key, value in settings.items()))
        self.words = ("env", f"CEPH_CONF={self.etc}/ceph.conf")
        run("ceph-authtool", "--create-keyring", keyring)
        rights = [word for service in ("mon", "mgr", "osd", "mds") for word in ("--cap", service, "allow *")]
        for name in ("mon.", "client.admin", "mgr.a", "mds.a", "osd.0"):
            run("ceph-authtool", keyring, "--gen-key", "-n", name, *rights)
        run("monmaptool", "--create", "--fsid", cluster, "--addv", "a", str(settings["mon_host"]), self.own / "monmap")
        run(*self.words, "ceph-mon", "--id", "a", "--mkfs", "--monmap", self.own / "monmap", "--keyring", keyring)
        for daemon in ("mon", "mgr", "mds"):
            start(self.own / "log", *self.words, f"ceph-{daemon}", "--id", "a", "-f")
        self.ceph("osd", "create", disk)
        run(*self.words, "ceph-osd", "--id", "0", "--mkfs", "--osd-uuid", disk)
        start(self.own / "log", *self.words, "ceph-osd", "--id", "0", "-f")
        for command in ("osd pool create names 8", "osd pool create contents 8", "fs new cephfs names contents"):
            self.ceph(*command.split())

    def ceph(self, *command: str) -> str:
        return run(*self.words, "ceph", *command)

    def mount(self) -> None:
        until("the metadata server is active", lambda: "up:active" in self.ceph("mds", "stat"))
        start(self.own / "log", *self.words, "ceph-fuse", "-f", self.point)
        until("CephFS is mounted and has room", functools.partial(is_mounted_with_room, self.point))
