"""Crosses each way to a file with each rule of access. An operator sets the rule through another node, after the client has prepared its request."""

import re
import shutil
from collections.abc import Callable
from pathlib import Path
from typing import NamedTuple

from harness.client import ALL
from harness.cluster import EXPORTED, UIDS, Cluster, put
from harness.host import equal
from harness.raw import outcome
from harness.raw_nfs import Nfs
from harness.raw_nfs3 import Nfs3
from harness.raw_smb import MAY_SET_LIST, Smb, unix_user

from access import ways
from access.ways import SNAPSHOT, TRUSTED, Way

ROOT = Path(__file__).resolve().parents[3]
REFUSALS = {"ACCESS_DENIED", "FILE_CLOSED", "ADMIN_REVOKED", "NETWORK_NAME_DELETED", "WRITE_PROTECTED", "NAME_NOT_FOUND", "PATH_NOT_FOUND", "ACCESS", "PERM", "ROFS", "NOENT", "STALE", "WRONGSEC", "FAILED"}

WAYS = {"smb": ways.SMB, "nfs": ways.NFS, "nfs3": ways.NFS3}
# The keys with which a share serves each protocol.
KEYS = {"smb": [], "nfs": [EXPORTED], "nfs3": [EXPORTED, "nfs3=true"]}


class Rule(NamedTuple):
    # Keys of the share, or one of `ACTIONS`.
    action: str
    forbids_reading: bool = True
    binds_opens: bool = True
    protocols: str = "smb nfs nfs3"
    # The keys that the share has before.
    before: str = ""
    user: str | None = "bob"


def close_folder(cluster: Cluster, share: str, folder: str) -> None:
    owner = Smb("alice", share, cluster.host(2))
    with owner.opened(folder, MAY_SET_LIST) as file:
        owner.set_list(file, (unix_user(UIDS["alice"]), ALL))


ACTIONS: dict[str, Callable[[Cluster, str, str], object]] = {
    "nothing": lambda *_: None,
    "the user leaves the group": lambda cluster, *_: cluster.do("group", "set", "staff", "members-=bob", on=2),
    "the owner closes the folder": close_folder,
}
RULES = [
    Rule("nothing"),
    Rule("deny=bob"),
    Rule("allow=alice"),
    Rule("encrypt=true", protocols="smb"),
    Rule("anonymous=false", protocols="smb", before="anonymous=true", user=None),
    Rule(f"hosts={TRUSTED}/32"),
    Rule("smb=false", protocols="smb"),
    Rule(f"nfs={TRUSTED}/32", protocols="nfs nfs3"),
    Rule(f"{EXPORTED}(ro)", forbids_reading=False, protocols="nfs nfs3"),
    Rule(f"{EXPORTED}(secure)", protocols="nfs nfs3"),
    Rule("nfs3=false", protocols="nfs3"),
    Rule("nfs_security=krb5", protocols="nfs"),
    Rule("read=bob", forbids_reading=False),
    Rule("write=alice", forbids_reading=False),
    Rule("deny_write=bob", forbids_reading=False),
    Rule("read_only=true", forbids_reading=False),
    Rule("the user leaves the group", forbids_reading=False, before="write=staff"),
    Rule("veto=rule*"),
    Rule("the owner closes the folder", binds_opens=False),
]
# The keys of a share that take no request away. A new key has to be in `RULES` or here.
OTHER_KEYS = """
    id path comment browseable nfs_path nfs_root_squash nfs_delegations nfs_snapshots permissions admins force_user force_group create_mask directory_mask force_create_mode force_directory_mode
    inherit_acls inherit_permissions lists_only show_dot_files homes hide_unreadable delete_vetoed samba_formats snapshots snapshot_every snapshot_keep retention_grace size
    snapshot_keep_hourly snapshot_keep_daily snapshot_keep_weekly snapshot_keep_monthly snapshot_limit mirrored catalog_backup
    max_iops max_bandwidth time_machine mac_modes mac_streams audit audit_keep follow_symlinks unix_files hide_if_denied early_answers continuously_available scale_out
    force_level2_oplock restrict_exclusive_opens force_shared_delete stages_share_epoch break_timeout persistent_lease_break_timeout
    persistent_oplock_break_timeout durable_timeout guest_only acl_attribute make_folders recycle recycle_except prefer_encryption"""


def check_each_way_and_each_key_is_in_the_table() -> None:
    listed = (ROOT / "node/catalog/src/key.rs").read_text().split("share_keys! {")[1].split("}")[0]
    keys = {rule.action.split("=")[0] for rule in RULES if rule.action not in ACTIONS}
    equal(set(re.findall(r'\("(\w+)",', listed)) ^ {*keys, *OTHER_KEYS.split()}, set())
    for folder, (known, others) in ways.FRONT_ENDS.items():
        equal({path.stem for path in (ROOT / folder).glob("*.rs")} ^ {*others.split(), *" ".join(way.modules for way in known).split()}, set())


def contents(folder: Path) -> dict[str, bytes | bool]:
    return {path.name: path.is_dir() or path.is_symlink() or path.read_bytes() for path in folder.iterdir()}


def cross(cluster: Cluster, top: Path, permissions: str, protocol: str, rule: Rule) -> list[str]:
    """Returns the ways whose result is wrong. The share is named after its folder."""
    share, base = top.name, f"rule-{protocol}-{RULES.index(rule)}"
    known: list[Way] = [way for way in WAYS[protocol] if rule.binds_opens or not way.is_open]
    # The table keeps no open for a guest who is gone.
    known = [way for way in known if rule.user or "reconnect" not in way.name]
    # A connection to the share names no file.
    known = [way for way in known if not ("veto" in rule.action and way.name == "connect")]
    # As on Windows, each user may traverse a folder that has an access list.
    known = [way for way in known if not (permissions == "windows" and "closes" in rule.action and "look up" in way.name)]
    for way in known:
        put(top / base / way.name / "f")
    shutil.copytree(top / base, cluster.root / "copies" / SNAPSHOT / top.relative_to(cluster.root / "outer") / base)
    cluster.do("group", "set", "staff", "members=alice,bob")
    reset = [f"{key}=" for other in RULES for key in re.findall(r"^(\w+)=", other.action)]
    cluster.do("share", "set", share, *reset, *rule.before.split(), *KEYS[protocol])
    clients = [Smb(rule.user, share) if protocol == "smb" else (Nfs if protocol == "nfs" else Nfs3)(UIDS["bob"]) for _ in known]
    above = base if protocol == "smb" else f"{share}/{base}"
    requests = [way.prepare(client, f"{above}/{way.name}") for way, client in zip(known, clients, strict=True)]
    ACTIONS.get(rule.action, lambda *_: cluster.do("share", "set", share, rule.action, on=2))(cluster, share, base)
    wrong = []
    for way, request in zip(known, requests, strict=True):
        before, result = contents(top / base / way.name), outcome(request)
        is_forbidden = rule.action != "nothing" and (way.changes or rule.forbids_reading)
        # With Unix permissions, a handle gives what its own file gives, whatever the folders above it allow.
        is_forbidden &= not (permissions == "unix" and protocol != "smb" and "closes" in rule.action and way.name != "look up")
        if (result not in REFUSALS or contents(top / base / way.name) != before) if is_forbidden else result != "OK":
            wrong.append(f"{protocol}: {way.name} after {rule.action}: {result}")
    for client in clients:
        client.disconnect()
    return wrong


def cross_all(permissions: str, is_inner: bool) -> None:
    with Cluster() as cluster:
        cluster.form(2)
        cluster.do("group", "add", "staff")
        cluster.open_share("other", "permissions=windows", "anonymous=true")
        put(cluster.root / "copies" / SNAPSHOT, None)
        top = cluster.open_share("outer", f"permissions={permissions}", f"snapshots={cluster.root / 'copies'}")
        if is_inner:
            top = cluster.open_share("inner", f"permissions={permissions}", path="outer/inner")
        wrong = [line for rule in RULES for protocol in rule.protocols.split() for line in cross(cluster, top, permissions, protocol, rule)]
        assert not wrong, "\n".join(wrong)


def check_unix_permissions() -> None:
    cross_all("unix", is_inner=False)


def check_windows_permissions() -> None:
    cross_all("windows", is_inner=False)


def check_an_inner_share() -> None:
    cross_all("unix", is_inner=True)
