"""The first steps of the manual word for word on three machines, and the tokens and certificates of such a cluster."""

import contextlib
import json
import os
import re
import subprocess
from collections.abc import Iterator
from pathlib import Path

from harness.guest import guest
from harness.host import PATIENCE, equal, folder, has, logged, run, start, until
from harness.machines import ROOT, V4, holders, machine, on

# Makes a mount namespace look like a machine with the package.
INSTALL = """set -e
mount -t overlay overlay -o "lowerdir=/etc,upperdir=$1/etc,workdir=$1/work" /etc
mount -t tmpfs none /var/lib
mount -t tmpfs none /lib/systemd
install -D "$2/node/package/tenure.service" /lib/systemd/system/tenure.service
install -D "$2/node/package/tenure.toml" /etc/tenure/tenure.toml
echo tenure:x:987:987::/var/lib/tenure:/bin/false >> /etc/passwd
touch "$1/installed"
exec sleep infinity
"""
# Stands in for systemd, which does not run here. It takes the command and the capabilities from the unit and from the drop-in that tenure has written.
SYSTEMCTL = """#!/bin/sh -e
test "$*" = "enable --now tenure"
chown -R 987:987 /var/lib/tenure
capabilities=$(sed -n 's/^AmbientCapabilities=//p' /etc/systemd/system/tenure.service.d/cluster.conf | sed 's/CAP_/+/g; s/ /,/g' | tr A-Z a-z)
command=$(sed -n 's,^ExecStart=/usr/bin/,,p' /lib/systemd/system/tenure.service)
setpriv --reuid 987 --regid 987 --clear-groups --inh-caps "$capabilities" --ambient-caps "$capabilities" $command >> "$LOG" 2>&1 < /dev/null &
"""
# Makes a guest look like an administrator's client. It has the packages that the manual names, and does not ask for the password.
CLIENT = """
modprobe -qa -d /run nfsv4
for folder in /mnt /tmp; do mount -t tmpfs none $folder; done
mkdir /mnt/projects
echo 10.0.0.50 nas.example.net >/tmp/hosts && mount --bind /tmp/hosts /etc/hosts
export PASSWD=secret
sudo() {{ [ $1 = apt-get ] || "$@"; }}
cd /tmp && echo monday >notes.txt
(
set -ex
{commands}
)
echo "ended with $?"
sleep infinity
"""


class Machine:
    def __init__(self, number: int) -> None:
        self.number, self.own = number, folder(f"m{number}")
        for part in ("etc", "work"):
            (self.own / part).mkdir()
        self.holder = start(self.own / "log", *on(number), "unshare", "--mount", "sh", "-c", INSTALL, "install", self.own, ROOT)
        until("the machine is installed", (self.own / "installed").exists)

    def shell(self, line: str) -> subprocess.CompletedProcess[str]:
        """Runs a command as root. A question for a password gets `secret`."""
        environment = {"PATH": f"/mnt/bin:{os.environ['PATH']}", "LOG": str(self.own / "log")}
        command = ["nsenter", f"--target={self.holder.pid}", "--net", "--mount", "sh", "-c", line]
        return subprocess.run(command, input="secret\n", capture_output=True, text=True, timeout=PATIENCE, env=environment, check=False)

    def do(self, line: str) -> str:
        ended = self.shell(line)
        assert ended.returncode == 0, f"{line}: {ended.stdout}{ended.stderr}"
        return ended.stdout

    def refused(self, line: str, why: str) -> None:
        ended = self.shell(line)
        assert ended.returncode in (1, 2), f"{line}: {ended}"
        has(ended.stderr, why)

    def roles(self) -> list[str]:
        members = json.loads(self.shell("tenure status -o json").stdout or '{"members": []}')["members"]
        return [member["role"].replace("leader", "voter") for member in members]

    def certificate(self, path: str = "tls.crt") -> str:
        return self.do(f"cat /var/lib/tenure/tls/{path}")


@contextlib.contextmanager
def installed(count: int) -> Iterator[list[Machine]]:
    with contextlib.ExitStack() as stack:
        run("mount", "-t", "tmpfs", "-o", "mode=755", "none", "/mnt")
        stack.callback(run, "umount", "--lazy", "/mnt")
        for name in ("bin", "cephfs"):
            Path("/mnt", name).mkdir()
        run("mount", "--bind", folder("cephfs"), "/mnt/cephfs")
        Path("/mnt/cephfs").chmod(0o755)
        Path("/mnt/bin/tenure").touch()
        run("mount", "--bind", os.environ["TENURE_BINARY"], "/mnt/bin/tenure")
        Path("/mnt/bin/systemctl").write_text(SYSTEMCTL)
        Path("/mnt/bin/systemctl").chmod(0o755)
        for number in range(1, count + 1):
            stack.enter_context(machine(number))
        yield [Machine(number) for number in range(1, count + 1)]


def tokens_in(text: str) -> list[str]:
    return re.findall(r"tenure1-\S+", text)


def blocks_of(page: str) -> list[list[str]]:
    blocks = re.findall(r"```sh\n(.*?)```", (ROOT / page).read_text(), re.DOTALL)
    return [block.splitlines() for block in blocks]


def check_the_readme_and_the_page_for_clients() -> None:
    ((init, join, enable, *share, mount),) = [[line.split(" #")[0].strip() for line in block] for block in blocks_of("README.md")]
    smb, nfs, smbclient = blocks_of("docs/clients.md")
    with installed(3) as (first, *others):
        (token,) = tokens_in(first.do(f"{init} && {enable}"))
        for other in others:
            other.do(f"{join.replace('TOKEN', token)} && {enable}")
            token = first.do("tenure token").strip()
        for line in [*share, "tenure share set projects nfs=10.0.0.0/24 --yes"]:
            first.do(line)
        until("a node has the address", lambda: holders(V4))
        mounts = {"readme": [mount], "smb": smb, "nfs": nfs}
        commands = [line for name, lines in mounts.items() for line in (*lines, f"cp notes.txt /mnt/projects/{name}", "umount /mnt/projects")]
        with guest(9, CLIENT.format(commands="\n".join(commands + smbclient))) as own:
            logged((own / "output").read_text, "ended with")
            has((own / "output").read_text(), "ended with 0")
        equal([Path("/mnt/cephfs/projects", name).read_text() for name in (*mounts, "notes.txt")], ["monday\n"] * 4)


def check_the_quick_start() -> None:
    blocks = blocks_of("docs/quick-start.md")
    assert sum(map(len, blocks)) <= 12, blocks
    with installed(4) as (first, second, third, client):
        tokens: list[str] = []
        for where, block in zip((first, second, third, third, client), blocks, strict=True):
            if where is client:
                until("a node has the address", lambda: holders(V4))
            for line in block:
                words = [tokens.pop(0) if word.endswith("_TOKEN") else word for word in line.split(" ")]
                tokens += tokens_in(where.do(" ".join(words)))
        equal(Path("/mnt/cephfs/projects/hosts").read_text(), client.do("cat /etc/hosts"))
        until("all three vote", lambda: second.roles() == ["voter"] * 3)
        assert "BAD" not in first.do("tenure doctor")
        equal(first.do("ls /var/lib/tenure/tls").split(), ["ca.crt", "operator", "tls.crt", "tls.key"])
        equal(first.do("find /var/lib/tenure/data -maxdepth 1 -type d -perm /077"), "")


def check_a_newcomer_gets_the_clusters_user() -> None:
    def drop_ins(where: Machine) -> list[str]:
        return where.do("ls /etc/systemd/system/tenure.service.d").split()

    with installed(4) as (first, second, third, other):
        (token,) = tokens_in(first.do("tenure init && systemctl enable --now tenure"))
        second.do("sed -i s/^tenure:x:987:/tenure:x:986:/ /etc/passwd")
        second.do(f"tenure join {token}")
        equal((second.do("id -u tenure").strip(), drop_ins(second)), ("987", ["cluster.conf"]))
        third.do("sed -i s/^tenure:x:987:/tenure:x:986:/ /etc/passwd; echo rival:x:987:987::/:/bin/false >>/etc/passwd")
        third.refused(f"tenure join {first.do('tenure token').strip()}", "uid 987, which the user rival has")

        # A document that leaves the server out keeps the setting.
        first.do("tenure server set node_privileges=unix,quotas")
        first.do("echo '[[group]]' >/var/lib/catalog; echo 'name = \"staff\"' >>/var/lib/catalog; tenure apply --yes /var/lib/catalog")
        other.do(f"tenure join {first.do('tenure token').strip()}")
        equal(drop_ins(other), ["cluster.conf", "quotas.conf", "unix-permissions.conf"])


def check_tokens_and_certificates() -> None:
    with installed(4) as (first, second, third, other):
        (token,) = tokens_in(first.do("tenure init --certificate-lifetime 24s && systemctl enable --now tenure"))
        first.refused("tenure init --cluster other", "has a node already")
        again = json.loads(first.do("tenure init -o json"))
        equal((again["changed"], again["node"], "token" in again), (False, "n1", False))
        second.refused(f"tenure join {token[:40]}", "no whole token")
        # Another cluster of the same name, whose token leads to the first one.
        (foreign,) = tokens_in(first.do("tenure init --listen 10.0.0.1:7201 --config /var/lib/other.toml --state /var/lib/other"))
        second.refused(f"tenure join {foreign[:72]}{token[72:]}", "does not prove")
        second.refused(f"tenure join {token[:8]}AAAA{token[12:]}", "the token is unknown")
        second.do(f"tenure join {token} && systemctl enable --now tenure")
        equal(json.loads(second.do(f"tenure join {token} -o json"))["changed"], False)
        third.refused(f"tenure join {token}", "the token is unknown, used")
        until("the second node is a learner", lambda: first.roles() == ["voter", "learner"])
        third.do(f"tenure join {second.do('tenure token').strip()} && systemctl enable --now tenure")
        until("all three vote", lambda: first.roles() == ["voter"] * 3)
        equal(first.shell(f"grep -r {token} /var/lib/tenure").returncode, 1)
        assert "PRIVATE KEY" not in first.do("tenure export --secrets")

        first.do("tenure member remove n3")
        before = [(node.certificate(), node.certificate("operator/tls.crt")) for node in (first, second)]
        removed = third.certificate()
        for node, (own, operator) in zip((first, second), before, strict=True):
            until("the certificates are renewed", lambda: node.certificate() != own and node.certificate("operator/tls.crt") != operator)  # noqa: B023
        equal(json.loads(second.do(f"tenure join {token} -o json"))["changed"], False)
        has(third.shell(f"tenure join {token}").stderr, "stop the node, and delete")
        third.do("systemctl enable --now tenure")
        until("its certificate ends", lambda: third.shell("openssl x509 -checkend 0 -in /var/lib/tenure/tls/tls.crt").returncode == 1)
        equal(third.certificate(), removed)
        has(other.do(f"tenure join {first.do('tenure token').strip()} && systemctl enable --now tenure"), "is n4")
        until("the fourth node votes in its place", lambda: second.roles() == ["voter"] * 3)
