"""Records what a build of `tenure` stores, for the tests in node/tests/program/old_data.rs.

One node of that build serves SMB and NFS clients, and is then killed. The archive has its data
folder, certificates, file of users and shares, a saved table, and `recorded.json`, which says
what the clients have stored and held. It needs root.
"""

import argparse
import json
import os
import re
import struct
import subprocess
import sys
import tempfile
import time
from pathlib import Path
from typing import Any

from harness import mounts
from harness.client import ALL
from harness.cluster import SECRET
from harness.host import PATIENCE, equal, run, start, until
from harness.raw import Refused
from harness.raw_nfs import GETATTR, Nfs, words
from harness.raw_smb import (
    FOLDER,
    MAY_READ,
    NEW,
    QUERY,
    H,
    R,
    Smb,
    W,
    descriptor,
    lease_context,
)

FIXTURES = Path(__file__).resolve().parents[2] / "node/tests/fixtures"
# The recording mounts a new folder here, so that the data names no folder of this machine.
TOP = Path("/srv")
LOG = TOP / "n1.log"
FUSE_POINT, FUSE_BACKING = TOP / "shares/remote", TOP / "backing"
# The log and the saved table keep this address, so it is one that other tests do not use.
HOST, ENDPOINT = "127.84.0.1", "127.84.0.1:17101"
# A change of a share's path would end its opens. With this path in the catalog, a node finds the
# shares in its working directory, wherever a test has unpacked them.
CATALOG_SHARES = "/proc/self/cwd/shares"
# A certificate has to end before its authority, which lasts for 3,650 days.
CERTIFICATE_DAYS = 3640

# The first rule level with each feature. The first release with a catalog has NFS too.
LONG_ACLS, CATALOG, BUNDLES, LARGE_ATTRIBUTES = 4, 11, 21, 27

STAFF, CAROL_UID = "S-1-5-21-1-2-3-2001", 1003
CLIENT_GUID = bytes([0xC1] * 16)
HIDDEN, SYSTEM, DIRECTORY, ARCHIVE = 0x2, 0x4, 0x10, 0x20
# The starts of 2001 and of 2002, as FILETIME.
CREATED, WRITTEN = 126227808000000000, 126543168000000000
# Classes of information (MS-FSCC 2.4), and the kinds that have them (MS-SMB2 2.2.37).
BASIC, INTERNAL, FULL_EA = 4, 6, 15
OF_FILE, OF_SECURITY = 1, 3
OWNER_GROUP_AND_DACL = 7
PROTECTED_DACL = 0x9004
PERSISTENT, LONGEST_TIMEOUT_MS = 2, 300_000
FILEID_ATTRIBUTE = 20

CONFIG = f"""cluster = "nas"
node = "n1"
listen = "{ENDPOINT}"
members = {{ n1 = "{ENDPOINT}" }}
data = "{TOP}/n1"
tls = "{TOP}/tls"
segment = "4MiB"
checkpoint_interval = "5s"

[timings]
heartbeat = "200ms"
election_min = "1s"
election_max = "2s"

[smb]
listen = "{HOST}:445"
users = "{TOP}/users"

[[share]]
id = 1
name = "office"
path = "{TOP}/shares/office"
continuously_available = true
"""
NFS_CONFIG = f"""
[nfs]
listen = "{HOST}:2049"
privileged_port = false
lease_time = "5m"
"""

Record = dict[str, Any]


class Nfs41(Nfs):
    """Builds below rule level 17 lack NFS 4.2."""

    minor_version = 1


def type_password(*command: str | Path) -> None:
    """Runs a command that has to succeed, and that may ask for a password."""
    ended = subprocess.run(command, input="secret\n", capture_output=True, text=True, timeout=PATIENCE, check=False)
    assert ended.returncode == 0, f"{command}: {ended.stdout}{ended.stderr}"


def operate(program: Path, *command: str | Path) -> None:
    type_password(program, *command, "-e", ENDPOINT, "--tls", TOP / "tls/operator", "--timeout", "30s")


def newest_level(program: Path) -> int:
    config = run(program, "serve", "--config", TOP / "n1.toml", "--print-config")
    (level,) = re.findall(r"(?m)^rule_level = (\d+)", config)
    return int(level)


def has_command(program: Path, command: str) -> bool:
    return subprocess.run([program, command, "--help"], capture_output=True, check=False).returncode == 0


def make_certificates(program: Path) -> None:
    """When these certificates are about to end, the tests issue others from the authority."""
    authority = TOP / "authority"
    if has_command(program, "init"):
        run(program, "init", "--cluster", "nas", "--listen", ENDPOINT, "--state", TOP, "--config", TOP / "init.toml")
        # The certificates of `init` last for a year at most, so its authority signs others.
        founded = json.loads((TOP / "tls/founding.json").read_text())["authority"]
        authority.mkdir()
        (authority / "ca.crt").write_text(founded["certificate"])
        (authority / "ca.key").write_text(founded["key"])
    else:
        run(program, "cert", "init", "--cluster", "nas", "--out", authority)
    for role, folder in (("node/n1", "tls"), ("admin", "tls/operator")):
        run(program, "cert", "issue", "--authority", authority, "--out", TOP / folder, "--days", str(CERTIFICATE_DAYS), role)


def make_file_of_users(program: Path) -> None:
    users = TOP / "users"
    if not has_command(program, "user"):
        # The manual of such a build has the administrator write the file.
        users.touch(0o600)
        users.write_text(f"alice:{SECRET}\nbob:{SECRET}\n")
        return
    for user in ("alice", "bob"):
        type_password(program, "user", "add", user, "--file", users)


def start_node(program: Path, level: int) -> subprocess.Popen[bytes]:
    """Returns when the cluster follows the newest rules of the build."""
    roots = f'share_roots = ["{TOP}/shares"]\n' if level >= CATALOG else ""
    nfs = NFS_CONFIG if level >= CATALOG else ""
    (TOP / "n1.toml").write_text(roots + CONFIG + nfs)
    node = start(LOG, program, "serve", "--config", TOP / "n1.toml")
    until("the rules are raised", lambda: "newer lease rules" in LOG.read_text())
    return node


def fill_catalog(program: Path, level: int) -> list[str]:
    """Returns the names of the new shares."""
    operate(program, "user", "add", "carol", f"uid={CAROL_UID}", f"gid={CAROL_UID}")
    operate(program, "group", "add", "staff", "members=carol", f"sid={STAFF}", "gid=2001")
    (TOP / "shares/projects").mkdir()
    operate(program, "share", "add", "projects", "--path", f"{CATALOG_SHARES}/projects", "comment=Our work", "nfs=127.0.0.0/8")
    if level < BUNDLES:
        return ["projects"]

    # A node stores a new file's metadata in another form on a cluster file system, and takes any
    # FUSE mount for one.
    FUSE_POINT.mkdir()
    FUSE_BACKING.mkdir()
    start(TOP / "fuse.log", mounts.habits(), FUSE_BACKING, FUSE_POINT)
    until("the view is mounted", FUSE_POINT.is_mount)
    operate(program, "share", "add", "remote", "--path", f"{CATALOG_SHARES}/remote")
    return ["projects", "remote"]


def log_on(share: str, guid: bytes = b"") -> Smb:
    def attempt() -> Smb | None:
        try:
            return Smb("alice", share, HOST, guid=guid)
        except (OSError, Refused):
            return None

    return until(f"the node serves {share}", attempt)


def sid(text: str) -> bytes:
    revision, authority, *parts = map(int, text.split("-")[1:])
    return struct.pack(f"<BB5xB{len(parts)}I", revision, len(parts), authority, *parts)


def query(client: Smb, file: bytes, kind: int, info_class: int, parts: int = 0) -> bytes:
    """Unlike `Smb.query`, this takes long answers and security descriptors."""
    request = struct.pack("<HBBI8xI4x", 41, kind, info_class, 1 << 16, parts) + file + b"\0"
    return client.call(QUERY, request)[72:]


def owner_of(client: Smb, file: bytes) -> bytes:
    security = query(client, file, OF_SECURITY, 0, OWNER_GROUP_AND_DACL)
    (at,) = struct.unpack_from("<I", security, 4)
    return security[at : at + 8 + 4 * security[at + 1]]


def store(
    client: Smb,
    path: str,
    *,
    attributes: int = ARCHIVE,
    strangers: int | None = None,
    streams: dict[str, str] | None = None,
    extended: tuple[str, str] | None = None,
) -> Record:
    """Makes a file or a folder, and returns what a client then finds there.

    With `strangers`, its ACL names its owner, the group staff, and so many unknown accounts.
    Otherwise it inherits its ACL.
    """
    is_folder = bool(attributes & DIRECTORY)
    data = None if is_folder else f"The data of {path}"
    file = client.open(path, ALL, NEW, options=FOLDER if is_folder else 0)
    if data:
        client.write(file, data.encode())
    if strangers is not None:
        entries = [(owner_of(client, file), ALL), (sid(STAFF), ALL)]
        entries += [(sid(f"S-1-5-21-7-8-9-{number}"), MAY_READ) for number in range(strangers)]
        client.set(file, 0, descriptor(*entries, control=PROTECTED_DACL), kind=OF_SECURITY)
    if extended:
        name, value = extended
        client.set(file, FULL_EA, struct.pack("<IBBH", 0, 0, len(name), len(value)) + f"{name}\0{value}".encode())
    client.close(file)
    for name, text in (streams or {}).items():
        client.put(f"{path}:{name}", text.encode())

    # These come last, because each change above sets a time or the attribute ARCHIVE.
    with client.opened(path, ALL) as file:
        client.set(file, BASIC, struct.pack("<Q8xQ8xI4x", CREATED, WRITTEN, attributes))
    with client.opened(path, ALL) as file:
        equal(struct.unpack_from("<Q8xQ8xI", client.query(file, BASIC)), (CREATED, WRITTEN, attributes))
        security = query(client, file, OF_SECURITY, 0, OWNER_GROUP_AND_DACL)
        assert sid(STAFF) in security, f"{path} lacks its ACL"
        (file_id,) = struct.unpack("<Q", client.query(file, INTERNAL))
    return {
        "share": client.share,
        "path": path,
        "data": data,
        "attributes": attributes,
        "created": CREATED,
        "security": security.hex(),
        "streams": streams or {},
        "extended": dict([extended] if extended else []),
        "id": file_id,
    }


def fill_share(share: str, level: int) -> list[Record]:
    client = log_on(share)
    streams = {"notes": "A named stream", "Zone.Identifier": "[ZoneTransfer]"}
    files = [
        store(client, "report.txt", attributes=HIDDEN | SYSTEM, strangers=1, streams=streams, extended=("COLOUR", "green")),
        store(client, "long-acl.txt", strangers=200 if level >= LONG_ACLS else 60),
        store(client, "plans", attributes=DIRECTORY | HIDDEN, strangers=0, streams={"notes": "A folder's stream"}),
        store(client, "plans/Büro.txt"),
    ]
    if level >= LARGE_ATTRIBUTES:
        files.append(store(client, "plans/large-attribute.txt", extended=("LARGE", "0123456789" * 800)))
    client.disconnect()
    return files


def nfs_handle(client: Nfs, path: str) -> Record:
    handle = client.handle(f"projects/{path}")
    reply = client.on(handle, GETATTR, words(1, 1 << FILEID_ATTRIBUTE))
    reply.take(4 * reply.word())
    return {"path": path, "handle": handle.hex(), "id": int.from_bytes(reply.opaque())}


def hold_over_smb(client: Smb, path: str, number: int) -> Record:
    """Leaves a file open, with a persistent handle, an RWH lease and a lock."""
    key = bytes([0xA0 + number] * 16)
    create_guid = bytes([0xB0 + number] * 16)
    persistent = struct.pack("<II8x", LONGEST_TIMEOUT_MS, PERSISTENT) + create_guid
    file = client.open(path, ALL, NEW, {b"DH2Q": persistent, **lease_context(R | W | H, key)})
    client.write(file, f"The data of {path}".encode())
    client.lock(file)
    return {"path": path, "lease_key": key.hex(), "create_guid": create_guid.hex(), "file_id": file.hex()}


def hold_over_nfs(client: Nfs, path: str) -> Record:
    """Leaves a file open and locked."""
    state = client.open("projects", path, writes=True, mode=0o644)
    handle = client.handle(f"projects/{path}")
    client.write(handle, state, f"The data of {path}".encode())
    client.lock(handle, state)
    return {"path": path, "handle": handle.hex(), "state": state.hex()}


def is_stored(folder: str, name: str) -> bool:
    """True if a file in this part of the data folder has the name, which each open keeps as text."""
    try:
        return any(name.encode() in file.read_bytes() for file in (TOP / "n1" / folder).rglob("*") if file.is_file())
    except FileNotFoundError:
        # The node has just renamed a file that it was writing.
        return False


def record(program: Path) -> Record:
    """Runs the node and its clients, and returns the contents of `recorded.json`."""
    issued = int(time.time())
    make_certificates(program)
    make_file_of_users(program)
    (TOP / "shares/office").mkdir(parents=True)
    (TOP / "n1.toml").write_text(CONFIG)
    level = newest_level(program)
    node = start_node(program, level)

    shares = ["office"]
    smb = log_on("office", CLIENT_GUID)
    if level >= CATALOG:
        shares += fill_catalog(program, level)
    files = [file for share in shares for file in fill_share(share, level)]
    # The table knows an NFS client by its address, and the tests connect from this one.
    nfs = Nfs41(CAROL_UID, HOST, source="127.0.0.1", name="workstation") if level >= CATALOG else None
    nfs_handles = [nfs_handle(nfs, path) for path in ("report.txt", "plans", "plans/Büro.txt")] if nfs else []

    smb_opens: list[Record] = []
    nfs_opens: list[Record] = []

    def hold(place: str) -> None:
        smb_opens.append(hold_over_smb(smb, f"smb-in-{place}", len(smb_opens)))
        if nfs:
            nfs_opens.append(hold_over_nfs(nfs, f"nfs-in-{place}"))

    # The snapshot has the first opens, the checkpoint has the second too, and only the log has all.
    hold("snapshot")
    # To save its table, a node writes a snapshot and sends that.
    operate(program, "snapshot", "save", TOP / "saved.table")
    hold("checkpoint")
    until("the node writes a checkpoint", lambda: is_stored("checkpoint", "smb-in-checkpoint"))
    # Nothing shows when the checkpoint is complete. The next one begins 5 s after it.
    time.sleep(1)
    hold("log")
    node.kill()
    node.wait(PATIENCE)
    assert is_stored("snapshot", "smb-in-snapshot"), "the node has written no snapshot"
    assert is_stored("log", "smb-in-log"), "the log lacks its tail"
    assert not is_stored("checkpoint", "smb-in-log"), "the node has written a further checkpoint; record again"
    assert not is_stored("snapshot", "smb-in-checkpoint"), "the node has written a further snapshot; record again"

    return {
        "rule_level": level,
        "certificates_issued": issued,
        "shares": shares,
        "files": files,
        "smb_client": CLIENT_GUID.hex(),
        "smb_opens": smb_opens,
        "nfs_client": nfs.client.hex() if nfs else "",
        "nfs_handles": nfs_handles,
        "nfs_opens": nfs_opens,
    }


def record_in_namespaces(program: Path, archive: Path) -> None:
    run("ip", "link", "set", "lo", "up")
    run("hostname", "nas")
    run("mount", "--bind", tempfile.mkdtemp(), TOP)
    os.chdir(TOP)
    try:
        recorded = record(program)
    except Exception as error:
        error.add_note(f"The node's log ends with: {LOG.read_text()[-3000:] if LOG.exists() else ''}")
        raise
    (TOP / "recorded.json").write_text(json.dumps(recorded, indent=1))
    if FUSE_BACKING.exists():
        # The FUSE view cannot list extended attributes, so tar has to read the folder behind it.
        run("mount", "--bind", FUSE_BACKING, FUSE_POINT)
    # The flags are those of docs/backup.md, because git keeps no extended attributes.
    flags = ("--sparse", "--acls", "--xattrs", "--xattrs-include=*", "--numeric-owner")
    parts = ("recorded.json", "n1", "saved.table", "authority", "tls", "users", "shares")
    run("tar", "--xz", "--sort=name", *flags, "-cf", archive, *parts)
    print(f"{archive} has rule level {recorded['rule_level']}, in {archive.stat().st_size} bytes")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", type=Path, help="the build of tenure")
    parser.add_argument("name", help="its commit or version, which names the archive")
    arguments = parser.parse_args()
    if os.getpid() == 1:
        FIXTURES.mkdir(exist_ok=True)
        record_in_namespaces(arguments.program.resolve(), FIXTURES / f"{arguments.name}.tar.xz")
        return

    # All processes, mounts and addresses of the recording end with these namespaces.
    isolation = ("unshare", "--net", "--uts", "--pid", "--mount-proc", "--kill-child")
    with tempfile.TemporaryDirectory() as folder:
        code = subprocess.call([*isolation, sys.executable, *sys.argv], env={**os.environ, "TMPDIR": folder})
    sys.exit(code)


if __name__ == "__main__":
    main()
