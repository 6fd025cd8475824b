"""A mode and an ACL mean the same over NFS, over SMB and on the host (docs/modes.md)."""

import os
import stat
from functools import partial
from pathlib import Path

from harness import guest_steps
from harness.client import ALL
from harness.cluster import AS_USER, NETWORK, NODE_UID, Cluster
from harness.guest import Linux, booted
from harness.host import each, equal, has, run
from harness.kinds import exporting
from harness.machines import bridge
from harness.options import OPTIONS
from harness.raw import outcome
from harness.raw_smb import MAY_SET_LIST, Smb, unix_user

UNCACHED = "vers=4.2,actimeo=0,lookupcache=none"
ANN, BOB, STEPS = 1001, 1002, 300
# Linux' own NFS server runs in the guest. A node always keeps the rule of `protected_hardlinks`.
# Debian's nfs.conf is hidden, because it makes the server ignore the groups that a client sends.
KERNEL_SERVER = """
modprobe -qa -d /run nfsd
echo 1 >/proc/sys/fs/protected_hardlinks
mount -t nfsd nfsd /proc/fs/nfsd; mount -t tmpfs none /var/lib/nfs; mkdir /var/lib/nfs/v4recovery /run/peer; touch /var/lib/nfs/etab
mount -t tmpfs none /run/peer; touch /run/nfs.conf; mount --bind /run/nfs.conf /etc/nfs.conf
exportfs -i -o rw,fsid=0,no_root_squash,no_subtree_check 127.0.0.1:/run/peer
rpc.mountd -N 2 -N 3 >/dev/null 2>&1; rpc.nfsd -N 3 -G 10 4
# Linux 6.12 can refuse to end the grace period early. The first open then waits for its 10 s.
echo Y >/proc/fs/nfsd/v4_end_grace || true
"""


def like_the_kernels_server(linux: Linux, mounted: Path, has_posix_acls: bool) -> None:
    linux.run(KERNEL_SERVER + guest_steps.preparation("/run/peer", has_posix_acls))
    points = [mounted, linux.mount("127.0.0.1:/", UNCACHED)]
    done: list[str] = []
    for step in guest_steps.random_steps(OPTIONS.seed, STEPS * OPTIONS.rounds, has_posix_acls):
        ours, theirs = (linux.call(guest_steps.outcome, point, step) for point in points)
        assert ours == theirs, "\n".join([*done[-25:], f"{step}: {ours}, and Linux' server has {theirs}"])
        done += [f"{step}: {ours}"] * (ours not in ("refused", "missing"))
    assert len(done) > STEPS / 10, "hardly any step has succeeded"


def below_an_inheritable_entry(cluster: Cluster, linux: Linux, permissions: str) -> None:
    cluster.export(f"team-{permissions}", f"permissions={permissions}").chmod(0o777)
    team = linux.mount(f"10.0.0.2:/team-{permissions}", UNCACHED) / "team"
    linux.run(f"mkdir {team}; nfs4_setfacl -a A:fdg:{BOB}:RWX {team}; umask 022; touch {team}/plan", ANN)
    key = linux.run(f"mktemp -p {team}", ANN)
    equal(linux.run(f"stat -c %a {key}; test ! -x {team}/plan", ANN), "600")
    linux.run(f"echo more >>{team}/plan", BOB)
    linux.fails(f"cat {key} || nfs4_setfacl -s A::EVERYONE@:R {key}", BOB)
    linux.run(f"chmod 600 {team}/plan", ANN)
    linux.fails(f"cat {team}/plan || echo more >>{team}/plan", BOB)
    linux.run(f"chmod 660 {team}/plan", ANN)
    linux.run(f"echo more >>{team}/plan", BOB)
    linux.run(f"nfs4_setfacl -s D::{BOB}:r,A::EVERYONE@:RWX {team}/plan", ANN)
    linux.fails(f"cat {team}/plan", BOB)


def a_denial_binds_the_host_and_spares_other_groups(cluster: Cluster, linux: Linux) -> None:
    host, point = cluster.export("denials", "permissions=unix"), linux.mount("10.0.0.1:/denials", UNCACHED)
    linux.run(f"echo pay >{point}/f; nfs4_setfacl -s D:g:3000:r,A:g:{BOB}:R,A::OWNER@:RW {point}/f")
    equal(linux.run(f"cat {point}/f", BOB), "pay")
    linux.fails(f"setpriv --reuid {BOB} --regid {BOB} --groups 3000 cat {point}/f")
    has(run("getfacl", "-n", host / "f"), f"group:{BOB}:---")


def root_gives_files_away(cluster: Cluster, linux: Linux) -> None:
    cluster.export("default")
    point, bob = linux.mount("10.0.0.1:/default", UNCACHED), Smb("bob", "default", cluster.host(2))
    linux.run(f"cd {point}; mkdir -m 700 data; chown {ANN}:{ANN} data; install -o 33 -g 33 -m 640 /etc/hosts /run/kept; cp -a /run/kept .")
    linux.run(f"cd {point}/data; umask 022; touch plain; cp /bin/true program; ./program", ANN)
    equal(linux.run(f"cd {point}; stat -c %a:%u kept data data/*").split(), ["640:33", f"700:{ANN}", f"644:{ANN}", f"755:{ANN}"])
    linux.fails(f"cat {point}/data/plain", BOB)
    equal({outcome(bob.get, path) for path in ("data/plain", "data/missing")}, {"ACCESS_DENIED"})
    linux.run(f"chmod 755 {point}/data")
    equal([outcome(bob.get, "data/program"), outcome(bob.put, "data/plain"), outcome(bob.put, "data/new")], ["OK", "ACCESS_DENIED", "ACCESS_DENIED"])
    linux.run(f"chmod 0 {point}/data; rm -r {point}/data")


def a_closed_folder_protects_a_public_mode(cluster: Cluster, linux: Linux) -> None:
    cluster.export("closed")
    point = linux.mount("10.0.0.1:/closed", UNCACHED)
    ann, bob = Smb("ann", "closed", cluster.host(2)), Smb("bob", "closed", cluster.host(3))
    linux.run(f"cd {point}; mkdir by-nfs by-smb; nfs4_setfacl -s A:fd:OWNER@:RWX by-nfs", ANN)
    with ann.opened("by-smb", MAY_SET_LIST) as folder:
        ann.set_list(folder, (unix_user(ANN), ALL))
    for name in ("by-nfs", "by-smb"):
        linux.run(f"cd {point}; echo pay >{name}/file; chmod 644 {name}/file", ANN)
        linux.fails(f"cat {point}/{name}/file", BOB)
        equal([outcome(client.get, f"{name}/file") for client in (ann, bob)], ["OK", "ACCESS_DENIED"])


def a_writer_sets_only_the_present_time(cluster: Cluster, linux: Linux) -> None:
    cluster.export("times")
    file = linux.mount("10.0.0.1:/times", UNCACHED) / "file"
    linux.run(f"install -o {ANN} -g {BOB} -m 660 /dev/null {file}")
    linux.run(f"touch {file}", BOB)
    linux.fails(f"touch -d 2001-01-01 {file}", BOB)
    linux.run(f"touch -d 2001-01-01 {file}", ANN)


def open_and_close(client: Smb, path: str, access: int) -> None:
    client.close(client.open(path, access))


def chmod_over_smb(cluster: Cluster, linux: Linux, permissions: str, options: str) -> None:
    name = f"{permissions}-{options.replace(',', '-')}"
    host = cluster.export(name, f"permissions={permissions}")
    host.chmod(0o777)
    smb, nfs = linux.mount(f"//10.0.0.1/{name}", f"user=ann,pass=secret,actimeo=0,{options}", "cifs"), linux.mount(f"10.0.0.2:/{name}", UNCACHED)
    bob = Smb("bob", name, cluster.host(3))
    linux.run(f"cd {smb}; umask 077; echo mine >file; mkdir folder")
    if "modefromsid" in options:
        equal(linux.run(f"stat -c %a {{{smb},{nfs}}}/{{file,folder}}").split(), ["600", "700"] * 2)
    for path, mode in (("file", 0o600), ("file", 0o755), ("file", 0o640), ("file", 0o644), ("folder", 0o700), ("folder", 0o755)):
        linux.call(os.chmod, smb / path, mode)
        seen = [linux.call(os.stat, point / path) for point in (smb, nfs)] + [(host / path).stat()] * (permissions == "unix")
        equal((name, path, {oct(stat.S_IMODE(facts.st_mode)) for facts in seen}), (name, path, {oct(mode)}))
        # Reading, writing, deleting children, and changing the ACL.
        allowed = [outcome(open_and_close, bob, path, right) == "OK" for right in (1, 2, 0x40, 0x40000)]
        equal((name, oct(mode), allowed), (name, oct(mode), [bool(mode & 4), False, False, False]))
    if "idsfromsid" in options:
        linux.fails(f"chown {BOB} {smb}/file")
        equal(linux.run(f"chgrp 2001 {smb}/file; stat -c %a:%g {smb}/file {nfs}/file").split(), ["644:2001"] * 2)


def only_allowed_users_get_in(cluster: Cluster, linux: Linux) -> None:
    cluster.add_share("staff", "nfs=10.0.0.0/24", "allow=staff")
    point = linux.mount("10.0.0.3:/staff", UNCACHED)
    linux.run(f"echo text >{point}/f; ln -s f {point}/link", ANN)
    for uid in (0, BOB):
        linux.run(f"df {point}", uid)
        linux.fails(f"ls {point} || cat {point}/f || readlink {point}/link", uid)


def check_modes() -> None:
    with exporting() as cluster, booted() as linux:
        for name, uid in (("ann", ANN), ("bob", BOB)):
            cluster.do("user", "add", name, f"uid={uid}", f"gid={uid}")
        cluster.do("group", "add", "staff", "gid=2001", "members=ann")
        steps = [partial(step, cluster, linux) for step in (a_denial_binds_the_host_and_spares_other_groups, root_gives_files_away, only_allowed_users_get_in)]
        steps += [partial(step, cluster, linux) for step in (a_closed_folder_protects_a_public_mode, a_writer_sets_only_the_present_time)]
        for permissions in ("unix", "windows"):
            steps.append(partial(below_an_inheritable_entry, cluster, linux, permissions))
            steps += [partial(chmod_over_smb, cluster, linux, permissions, options) for options in ("cifsacl", "modefromsid", "modefromsid,idsfromsid")]
        each(*steps)


def check_unix_permissions_end_as_on_the_kernels_server() -> None:
    with exporting() as cluster, booted() as linux:
        run("sh", "-ec", guest_steps.preparation(cluster.export("random", "permissions=unix"), has_posix_acls=True))
        like_the_kernels_server(linux, linux.mount("10.0.0.1:/random", UNCACHED), has_posix_acls=True)


def check_a_default_share_without_root_ends_as_on_the_kernels_server() -> None:
    bridge()
    with Cluster(user=AS_USER) as cluster, booted() as linux:
        cluster.form()
        # The guest reaches this machine only at the address of the bridge.
        cluster.stop(1)
        cluster.edit(1, f"{cluster.host(1)}:2049", "10.0.0.100:2049")
        cluster.settle(1)
        os.chown(cluster.root, NODE_UID, NODE_UID)
        cluster.do("share", "add", "random", "--in", cluster.root, NETWORK, "nfs_root_squash=false")
        mounted = linux.mount("10.0.0.100:/random", UNCACHED)
        linux.run(guest_steps.preparation(mounted, has_posix_acls=False))
        like_the_kernels_server(linux, mounted, has_posix_acls=False)
