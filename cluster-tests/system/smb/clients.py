"""smbclient, smbcacls and smbprotocol work through every node.

`protocol` has the cases of smbprotocol.
"""

import filecmp
import os
import re
import shlex
import shutil
import subprocess
import time
from collections.abc import Callable
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path

from harness.cluster import DENIED, NO_LOGON, NO_SHARE, SECRET, Cluster
from harness.host import PATIENCE, equal, folder, has, run
from harness.machines import NODES, ROOT
from harness.options import OPTIONS
from harness.runner import Checks, checks_in, spoken
from smbprotocol.connection import SigningAlgorithms

from smb import protocol

# The shares beside `share`. docs/permissions.md closes `projects` to all but one group, which alice is in.
SHARES = {"open": "anonymous = true", "fixed": "anonymous = true\nread_only = true", "available": "continuously_available = true", "projects": ""}
USERS = f"bob:{SECRET}\nalice:{SECRET}::S-1-5-21-1-2-3-2001,S-1-5-32-544\n"
FIXED_TEXT, REFUSAL = "nobody changes this\n", "NT_STATUS_"
# The first dialect has no leases, and is served without.
DIALECTS = ("SMB2_02", "SMB2_10", "SMB3_00", "SMB3_02", "SMB3_11")
CIPHERS = ("AES-128-CCM", "AES-128-GCM", "AES-256-CCM", "AES-256-GCM")
SIGNATURES = ("HMAC-SHA256", "AES-128-CMAC")
ODD_NAMES = (
    "with  spaces/Grüße 日本語 🦀/ελληνικά ß.txt",
    "semi;colon & 'quote' %percent #x.txt",
    "UPPER lower.TXT",
    ".begins with a dot",
    "two..dots...and~a tilde",
    "de\u0301compose\u0301.txt",
    # The longest name that a host can have.
    "l" * 251 + ".txt",
)
MIB = 1 << 20


@dataclass
class Smbclient:
    cluster: Cluster
    node: int
    # The folder that has the client's own files.
    local: Path
    share: str = "share"
    user: str = "bob%secret"
    options: tuple[str, ...] = ()

    def next(self) -> "Smbclient":
        return replace(self, node=self.node % 3 + 1)

    def attempt(self, commands: str) -> subprocess.CompletedProcess[str]:
        command = ["smbclient", "-s", "/dev/null", f"//{self.cluster.host(self.node)}/{self.share}", "-U", self.user, *self.options, "-c", commands]
        return subprocess.run(command, cwd=self.local, input="", stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=2 * PATIENCE, check=False)

    def run(self, commands: str) -> str:
        ended = self.attempt(commands)
        assert ended.returncode == 0 and REFUSAL not in ended.stdout, ended
        return ended.stdout

    def refused(self, commands: str, status: str) -> None:
        has(self.attempt(commands).stdout, status)


def one_file(here: Smbclient) -> None:
    one, back, there = here.local / "one.txt", here.local / "back.txt", here.next()
    one.write_text(f"written through node {here.node}\n")
    here.run("put one.txt; ls one.txt; get one.txt back.txt")
    equal(back.read_text(), one.read_text())
    has(there.run("ls ONE.TXT; rename one.txt Two.txt"), "one.txt")
    here.refused("get one.txt", "NT_STATUS_OBJECT_NAME_NOT_FOUND")
    one.write_text("shorter")
    here.run("put one.txt two.txt")
    there.run("get two.txt back.txt; del two.txt")
    equal(back.read_text(), "shorter")
    here.refused("ls two.txt", "NT_STATUS_NO_SUCH_FILE")


def directories(client: Smbclient) -> None:
    (client.local / "one.txt").write_text("one")
    client.run(r"mkdir d; mkdir d\below; cd d\below; put one.txt")
    client.refused("mkdir D", "NT_STATUS_OBJECT_NAME_COLLISION")
    client.refused("rmdir d", "NT_STATUS_DIRECTORY_NOT_EMPTY")
    client.run(r"rename d\below d\moved; ls d\moved\one.txt; deltree d; mkdir d; rmdir d")
    client.refused(r"ls d\*", "NT_STATUS_OBJECT_NAME_NOT_FOUND")


def second_name(here: Smbclient) -> None:
    """smbclient begins the second name with a separator."""
    (here.local / "one.txt").write_text("one")
    here.run("put one.txt; hardlink one.txt second.txt; setea one.txt user.colour red")
    has(here.next().run("geteas second.txt"), "user.colour", "red")
    here.next().run("setea second.txt USER.Colour blue")
    told = here.run("geteas one.txt; del one.txt; get second.txt back.txt; del second.txt")
    assert "user.colour" in told and "blue" in told and "red" not in told, told


def odd_names(here: Smbclient) -> None:
    for name in ODD_NAMES:
        (here.local / "tree" / name).parent.mkdir(parents=True, exist_ok=True)
        (here.local / "tree" / name).write_text(name)
    (here.local / "back").mkdir()
    here.run("recurse ON; prompt OFF; mput tree")
    here.next().run("recurse ON; prompt OFF; lcd back; mget tree")
    back = here.local / "back/tree"
    equal({str(path.relative_to(back)): path.read_text() for path in back.rglob("*") if path.is_file()}, {name: name for name in ODD_NAMES})
    here.next().run("deltree tree")
    assert not (here.cluster.share / "tree").exists()


def there_and_back(client: Smbclient, *options: str) -> None:
    (client.local / "round.txt").write_text("there and back\n")
    (client.local / "round.back").unlink(missing_ok=True)
    replace(client, options=options).run("put round.txt; get round.txt round.back; del round.txt")
    equal((client.local / "round.back").read_text(), "there and back\n")


def signed_with_gmac(cluster: Cluster, node: int) -> None:
    """Debian's smbclient lacks this algorithm from 4.17.12+dfsg-0+deb12u5 on, so smbprotocol tests it."""
    client = cluster.client(node)
    session = client.tree.session
    equal((session.connection.signing_algorithm_id, session.signing_required, session.encrypt_data), (SigningAlgorithms.AES_GMAC, True, False))
    client.put("round.txt", b"there and back")
    equal(client.get("round.txt"), b"there and back")
    client.delete("round.txt")


def speaks(client: Smbclient, dialect: str) -> None:
    only = [f"--option=client {bound} protocol={dialect}" for bound in ("min", "max")]
    there_and_back(client, *only)
    if dialect.startswith("SMB3"):
        there_and_back(client, *only, "--client-protection=encrypt")


def who_gets_in(client: Smbclient) -> None:
    there_and_back(replace(client, share="open", user="%"))
    replace(client, user="%").refused("ls", DENIED)
    replace(client, user="bob%wrong").refused("ls", NO_LOGON)
    replace(client, share="nowhere").refused("ls", NO_SHARE)
    (client.local / "fixed.txt").write_text("changed")
    for reader in (replace(client, share="fixed", user=user) for user in (client.user, "%")):
        for change in ("put fixed.txt", "put round.txt", "mkdir new", "del fixed.txt", "rename fixed.txt other"):
            reader.refused(change, REFUSAL)
        reader.run("get fixed.txt fixed.back")
        equal((client.local / "fixed.back").read_text(), FIXED_TEXT)
    equal(sorted(os.listdir(client.cluster.root / "fixed")), [".tenure", "fixed.txt"])


def closes_a_share(client: Smbclient) -> None:
    def smbcacls(path: str, *words: str) -> str:
        said = run("smbcacls", "-s", "/dev/null", f"//{client.cluster.host(1)}/projects", path, "-U", "alice%secret", *words)
        assert REFUSAL not in said, said
        return said

    (line,) = re.findall(r"(?m)^smbcacls (.*)", (ROOT / "docs/permissions.md").read_text())
    share, top, *flags, entries = shlex.split(line)
    equal((share.rpartition("/")[2], flags), ("projects", ["-U", "alice", "--set"]))
    client.run("mkdir old")
    smbcacls(top, "--add", "ACL:S-1-5-21-1-2-3-2002:ALLOWED/OI|CI/READ")
    client.next().run("ls; mkdir new")
    smbcacls(top, "--set", entries)
    for node in NODES:
        replace(client, node=node, user="alice%secret").run(r"ls; ls old\*")
        for listing in ("ls", r"ls old\*"):
            replace(client, node=node).refused(listing, DENIED)
    # A list that was set can be added to, and the owner goes back with it.
    smbcacls("old", "--add", "ACL:S-1-1-0:ALLOWED/OI|CI/READ")
    has(smbcacls("old"), "REVISION:1", "OI|CI/READ")


def large_file(client: Smbclient, mebibytes: int) -> None:
    def rate(work: Callable[..., object], *arguments: object) -> str:
        begun = time.monotonic()
        work(*arguments)
        return f"{mebibytes * MIB / 1e6 / (time.monotonic() - begun):.0f} MB/s"

    file, back = client.local / "large", client.local / "large.back"
    with file.open("wb") as out:
        out.writelines(os.urandom(MIB) for _ in range(mebibytes))
    with file.open("rb") as source, back.open("wb") as out:
        copied = rate(shutil.copyfileobj, source, out, MIB)
    back.unlink()
    print(f"        put {rate(client.run, 'put large')}, get {rate(client.next().run, 'get large large.back')}; a plain copy {copied}", flush=True)
    assert filecmp.cmp(file, back, shallow=False), "what was read is not what was written"
    client.next().next().run("del large")


def through(cluster: Cluster, node: int) -> Checks:
    def client() -> Smbclient:
        return Smbclient(cluster, node, folder("local"))

    yield f"put, ls, get, rename and del through n{node}", partial(one_file, client())
    yield f"mkdir, rmdir and deltree through n{node}", partial(directories, client())
    yield f"a second name and extended attributes through n{node}", partial(second_name, client())
    yield f"a folder of odd names, copied to n{node} and back from the next", partial(odd_names, client())
    for dialect in DIALECTS:
        yield f"{dialect} on n{node}", partial(speaks, client(), dialect)
    for name in CIPHERS:
        yield f"sealed with {name} on n{node}", partial(there_and_back, client(), "--client-protection=encrypt", f"--option=client smb3 encryption algorithms={name}")
    for name in SIGNATURES:
        yield f"signed with {name} on n{node}", partial(there_and_back, client(), "--client-protection=sign", f"--option=client smb3 signing algorithms={name}")
    yield f"signed with AES-128-GMAC on n{node}", partial(signed_with_gmac, cluster, node)
    yield f"users, shares and who may not on n{node}", partial(who_gets_in, client())


def checks() -> Checks:
    with Cluster() as cluster:
        for number, (name, keys) in enumerate(SHARES.items(), 2):
            (cluster.root / name).mkdir()
            cluster.more += f'[[share]]\nid = {number}\nname = "{name}"\npath = "{cluster.root / name}"\n{keys}\n'
        (cluster.root / "fixed/fixed.txt").write_text(FIXED_TEXT)
        cluster.configure([cluster.share] * 3)
        (cluster.own / "users").write_text(USERS)
        cluster.edit(3, "[smb]", "[smb]\nsigning_required = true")
        cluster.settle()
        for node in NODES:
            yield from through(cluster, node)
        first, mebibytes = Smbclient(cluster, 1, folder("local")), 1024 if OPTIONS.rounds > 1 else 64
        yield "smbcacls closes a share as docs/permissions.md says", partial(closes_a_share, replace(first, share="projects"))
        yield f"a file of {mebibytes} MiB written through n1 and read through n2", partial(large_file, first, mebibytes)
        yield from ((spoken(name), partial(case, cluster)) for name, case in checks_in(protocol, "case_"))
