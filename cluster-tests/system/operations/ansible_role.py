"""The Ansible role founds, grows and upgrades a cluster of machines that run systemd and sshd.

The inventory is that of docs/ansible.md.
"""

import contextlib
import itertools
import json
import os
import re
import shutil
import subprocess
import sys
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import yaml
from harness.booted import DEBIAN, USER, Booted, booted
from harness.host import equal, folder, has, run, until
from harness.machines import ROOT, V4
from harness.options import OPTIONS, UsageError
from harness.persistent import PersistentWriter
from smbprotocol.connection import Connection
from smbprotocol.session import Session

ALONE = "it boots four machines"
PLAYBOOK = ROOT / "node/package/ansible/site.yml"
# The password has what TOML, JSON and a shell would each have to escape. Logs are searched for its
# first word, which no escaping changes.
MARK = "Hippocamp"
PASSWORD = f"{MARK} \"b\\ü'$x 😀"
RUN_MAX = 900
STAND_IN = """Name: debian
Version: 1
Release: 1
Summary: Tells rpm what Debian has installed
License: MIT
BuildArch: noarch
{provides}
%description
%files
"""


class Site:
    """The machine that runs Ansible, with its inventory."""

    def __init__(self, machines: list[Booted]) -> None:
        self.machines, self.own, self.runs = machines, folder("ansible"), 0
        text = re.findall(r"```yaml\n(.*?)```", (ROOT / "docs/ansible.md").read_text(), re.DOTALL)[0]
        self.inventory = yaml.safe_load(text)
        self.hosts: dict[str, Any] = self.inventory["tenure"]["hosts"]
        self.variables: dict[str, Any] = self.inventory["tenure"]["vars"]
        self.variables |= {"ansible_user": USER, "ansible_ssh_common_args": " ".join(machines[0].ssh_options), "tenure_package": str(OPTIONS.package)}
        (self.own / "vault-key").write_text("key of the vault")
        vault = [str(Path(sys.executable).with_name("ansible-vault")), "encrypt_string", f"--vault-password-file={self.own}/vault-key"]
        encrypted = subprocess.run([*vault, "--stdin-name", "alice_password"], input=PASSWORD, capture_output=True, text=True, check=True, env=self.environment())
        (self.own / "secrets.yml").write_text(encrypted.stdout)

    def environment(self) -> dict[str, str]:
        return {**os.environ, "HOME": str(self.own), "ANSIBLE_HOME": str(self.own), "ANSIBLE_SSH_CONTROL_PATH_DIR": "/run/ansible", "LC_ALL": "C.UTF-8"}

    def play(self, *flags: str, succeeds: bool = True) -> str:
        """Runs the playbook with its most verbose output, which may show no secret."""
        self.runs += 1
        (self.own / "inventory.yml").write_text(yaml.safe_dump(self.inventory, sort_keys=False))
        command = [str(Path(sys.executable).with_name("ansible-playbook")), "-vvvv", "--diff", f"--inventory={self.own}/inventory.yml", PLAYBOOK.name, *flags]
        command += [f"--extra-vars=@{self.own}/secrets.yml", f"--vault-password-file={self.own}/vault-key"]
        log, begun = self.own / f"run-{self.runs}.log", time.monotonic()
        with log.open("w") as out:
            code = subprocess.call(command, cwd=PLAYBOOK.parent, env=self.environment(), stdin=subprocess.DEVNULL, stdout=out, stderr=out, timeout=RUN_MAX)
        said = log.read_text()
        print(f"        run {self.runs} has ended with {code} after {time.monotonic() - begun:.0f} s, and changed {changed(said)}", flush=True)
        assert (code == 0) == succeeds, f"see {log}"
        assert_has_no_secret(said, log)
        return said

    def play_twice(self, *flags: str) -> str:
        said = self.play(*flags)
        before = self.state()
        equal(changed(self.play()), [])
        equal(self.state(), before)
        return said

    def nodes(self) -> list[Booted]:
        return self.machines[: len(self.hosts)]

    def state(self) -> list[str]:
        """What a run could change without saying so: the catalog, each node's process and its files."""
        files = "/etc/tenure /etc/systemd/system /usr/bin/tenure /var/lib/tenure/tls"
        line = f"tenure change list; systemctl show --property=InvocationID tenure; find {files} -printf '%p %C@\\n'"
        return [node.do(line) for node in self.nodes()]

    def status(self) -> Any:
        return json.loads(self.machines[0].do("tenure status -o json"))

    def until_all_serve(self) -> None:
        everyone = [f"n{number}" for number in range(1, len(self.hosts) + 1)]
        until("all nodes serve the share", lambda: [share["served_by"] for share in self.status()["shares"]] == [everyone])

    def starts(self) -> list[str]:
        return [node.do("systemctl show --property=InvocationID --value tenure") for node in self.nodes()]

    @contextlib.contextmanager
    def restarting_in_turn(self) -> Iterator[list[str]]:
        """Checks that each node restarts once, while the others run. Yields the order, for afterwards."""
        order: list[str] = []
        begun = time.monotonic()
        earlier = [node.do("journalctl -u tenure -o cat | grep -c '^Started'") for node in self.nodes()]
        yield order
        outages = []
        for number, (node, starts) in enumerate(zip(self.nodes(), earlier, strict=True), 1):
            equal(int(node.do("journalctl -u tenure -o cat | grep -c '^Started'")), int(starts) + 1)
            # All machines have the kernel's one monotonic clock.
            stopped, started = (int(node.do(f"systemctl show --value --property=Active{event}TimestampMonotonic tenure")) / 1e6 for event in ("Exit", "Enter"))
            assert begun < stopped < started, (begun, stopped, started)
            outages.append((stopped, started, f"n{number}"))
        outages.sort()
        assert all(first[1] < second[0] for first, second in itertools.pairwise(outages)), outages
        order += [name for _, _, name in outages]


def changed(said: str) -> list[str]:
    """The machines that Ansible's summary counts as changed."""
    return re.findall(r"(?m)^(\S+) +: ok=\d+ +changed=[1-9]", said)


def assert_has_no_secret(text: str, place: object) -> None:
    assert MARK not in text, f"{place} has a password"
    assert not re.search(r"tenure1-[\w-]{20}", text), f"{place} has a token"


def as_alice(connection: Connection) -> Session:
    return Session(connection, "alice", PASSWORD, require_encryption=False, auth_protocol="ntlm")


def repacked(version_suffix: str, program: str = "") -> str:
    """Another build of the package. With `program`, that script replaces the real one."""
    tree = folder("package") / "tree"
    run("dpkg-deb", "--raw-extract", str(OPTIONS.package), tree)
    control = tree / "DEBIAN/control"
    control.write_text(re.sub(r"(?m)^Version: .*", rf"\g<0>{version_suffix}", control.read_text()))
    (tree / "usr/share/doc/tenure/build").write_text(tree.parent.name)
    if program:
        (tree / "usr/bin/tenure").rename(tree / "usr/bin/tenure.real")
        (tree / "usr/bin/tenure").write_text(program)
        (tree / "usr/bin/tenure").chmod(0o755)
    run("dpkg-deb", "--build", "-Znone", tree, tree.with_suffix(".deb"))
    shutil.rmtree(tree)
    return str(tree.with_suffix(".deb"))


def found(site: Site, storage: Path) -> None:
    equal(changed(site.play("--check")), ["nas1", "nas2", "nas3"])
    has(site.play('--extra-vars={"tenure_mounts": ["/mnt"]}', succeeds=False), "mount /mnt first")
    site.hosts["away"] = {"ansible_host": "10.0.0.100"}
    has(site.play("--limit=!away", succeeds=False), "away may have the cluster already")
    del site.hosts["away"]
    assert not any((machine.root / "usr/bin/tenure").exists() for machine in site.machines)

    # The package's favourite uid is taken here, so the other machines have to follow this one.
    site.machines[0].do("useradd --system --uid 445 squatter")
    site.variables["tenure_catalog"]["share"][0]["name"] = "share"
    site.play_twice()
    site.until_all_serve()
    site.machines[0].do("tenure status --expect-voters 3")
    equal({int(node.do("id -u tenure")) for node in site.nodes()}, {(storage / "shares/projects").stat().st_uid})
    equal(changed(site.play("--check")), [])


def refuse_catalogs(site: Site) -> None:
    catalog, before = site.variables["tenure_catalog"], site.state()
    (share,), (user,) = catalog["share"], catalog["user"]
    cases: list[tuple[dict[str, Any], str]] = [
        ({"share": [share | {"allow": []}]}, "exposes files"),
        ({"share": [share | {"allow": None}]}, "a key without a value"),
        ({"share": []}, "is removed"),
        ({"user": [user | {"pasword": user["password"]}]}, "pasword"),
    ]
    for wrong, why in cases:
        site.variables["tenure_catalog"] = catalog | wrong
        has(site.play(succeeds=False).rpartition("TASK [")[2], why)
    site.variables["tenure_catalog"] = catalog
    equal(site.state(), before)


def add_a_node(site: Site) -> None:
    before = site.starts()
    site.hosts["nas4"] = {"ansible_host": site.machines[3].address}
    equal(changed(site.play_twice("--limit=nas4")), ["nas4"])
    site.until_all_serve()
    equal(site.starts()[:3], before)


def upgrade(site: Site) -> None:
    # The version is the same, as between two commits of one release.
    site.variables["tenure_package"] = repacked("")
    leader = site.status()["leader"]
    with site.restarting_in_turn() as order:
        site.play_twice()
    equal(order[-1], leader)
    equal(len({node.do("cat /usr/share/doc/tenure/build") for node in site.nodes()}), 1)


def stop_at_a_bad_upgrade(site: Site) -> None:
    before = site.starts()
    site.variables["tenure_package"] = repacked("~older")
    has(site.play(succeeds=False), "--allow-downgrades")
    equal(site.starts(), before)

    site.variables["tenure_package"] = repacked("+1", '#!/bin/sh\n[ "$1" != serve ] || exit 2\nexec tenure.real "$@"\n')
    site.play(succeeds=False)
    equal(sum(now != then for now, then in zip(site.starts(), before, strict=True)), 1)
    # The other voters have to keep running, even if the operator leaves the broken node out.
    states = [node.shell("systemctl is-active tenure").returncode for node in site.nodes()]
    (broken,) = [name for name, state in zip(site.hosts, states, strict=True) if state != 0]
    before = site.starts()
    has(site.play(f"--limit=!{broken}", "--extra-vars=tenure_wait_seconds=4", succeeds=False), "BAD")
    equal(site.starts(), before)

    site.variables["tenure_package"] = repacked("+2")
    site.play()
    site.until_all_serve()
    for node in site.nodes():
        has(node.do("dpkg-query --show tenure"), "+2")


def change_the_privileges(site: Site) -> None:
    site.variables["tenure_privileges"] = ["unix"]
    with site.restarting_in_turn():
        site.play_twice()
    for node in site.nodes():
        equal(node.do("ps -o user= -p $(systemctl show --property=MainPID --value tenure)"), "root\n")


def validate() -> None:
    if not OPTIONS.package or not DEBIAN.is_dir():
        raise UsageError("operations/ansible_role needs --package, and the Debian that .ci/long ansible installs")


def check_the_life_of_a_cluster() -> None:
    storage = folder("cephfs")
    storage.chmod(0o755)
    with booted(4, storage) as machines:
        site = Site(machines)
        try:
            found(site, storage)
            with PersistentWriter(storage / "shares/projects", V4, logon=as_alice) as writer:
                for step in (refuse_catalogs, add_a_node, upgrade, stop_at_a_bad_upgrade, change_the_privileges):
                    step(site)
                    writer.goes_on()
            assert len(writer.connected) > 3, "the client has not reconnected its handle in each round of restarts"
        finally:
            journals = [machine.shell("journalctl --no-pager").stdout for machine in machines]
            for machine, journal in zip(machines, journals, strict=True):
                (machine.own / "journal").write_text(journal)
        for machine, journal in zip(machines, journals, strict=True):
            has(journal, "ansible-")
            assert_has_no_secret(journal, machine.own / "journal")


def rpm_of(package: str | Path) -> str:
    return subprocess.check_output([ROOT / "node/package/rpm", package, folder("rpm")], text=True, timeout=RUN_MAX).strip()


def check_the_rpm() -> None:
    """Debian's rpm and dnf stand in for Red Hat's. Their database is empty, so a package without
    files provides what the RPM requires.
    """
    storage, built, rpm = folder("cephfs"), folder("stand-in"), rpm_of(str(OPTIONS.package))
    storage.chmod(0o755)
    required = [line for line in run("rpm", "--query", "--package", "--requires", rpm).splitlines() if not line.startswith(("rpmlib(", "config("))]
    (built / "spec").write_text(STAND_IN.format(provides="\n".join(f"Provides: {name}" for name in set(required))))
    run("rpmbuild", "-bb", "--define", f"_topdir {built}", built / "spec")
    with booted(3, storage) as machines:
        for machine in machines:
            shutil.copy(built / "RPMS/noarch/debian-1-1.noarch.rpm", machine.root / "srv")
            # Debian's rpm keeps its database in the user's home, where dnf does not look.
            machine.do("mkdir -p /etc/rpm; echo '%_dbpath /var/lib/rpm' >/etc/rpm/macros; rpm --install /srv/*.rpm")
        site = Site(machines)
        site.variables |= {"tenure_package": rpm, "tenure_privileges": ["unix"], "tenure_share_roots": ["/mnt/cephfs", "/opt/more files"]}
        site.play_twice()
        site.until_all_serve()
        for suffix in ("", "+1"):
            site.variables["tenure_package"] = rpm_of(repacked(suffix))
            with site.restarting_in_turn():
                site.play()
        site.variables["tenure_package"] = rpm
        has(site.play(succeeds=False), "which is newer than")

        last = machines[-1]
        has(last.do("systemctl show --property=ReadWritePaths,User tenure"), "/opt/more files", "User=root")
        configuration = last.do("cat /etc/tenure/tenure.toml")
        last.do("dnf remove --assumeyes --noautoremove tenure")
        equal(last.shell("pgrep -x tenure").stdout, "")
        equal(last.do("cat /etc/tenure/tenure.toml"), configuration)
        site.variables["tenure_package"] = rpm_of(repacked("+1"))
        site.play("--limit=nas3")
        site.until_all_serve()
