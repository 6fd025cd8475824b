"""The users of an MIT realm have the host's uids and groups, over SMB and NFS."""

import os
from pathlib import Path

from harness.cluster import NETWORK, Cluster
from harness.domain_controller import PASSWORD, kinit, smbclient
from harness.guest import booted
from harness.host import equal, folder, has, run, start
from harness.kinds import exporting

NAS, OWN, FOREIGN = "nas.mit.test", "MIT.TEST", "OTHER.TEST"
ANN, BEN, STAFF = 61001, 61002, 62000
ADDED = {
    "passwd": f"ann:x:{ANN}:100::/:\nben:x:{BEN}:0::/:\ntoor:x:0:0::/:\n",
    "group": f"Designers:x:{STAFF}:ann\n",
    "hosts": f"10.0.0.1 {NAS}\n10.0.0.120 guest.mit.test guest\n",
}
STRANGERS = ("root", "toor", "ann/admin", "Ann", "unknown", f"ann@{FOREIGN}")


def start_realms(cluster: Cluster, own: Path) -> None:
    """The cluster's realm trusts the other. The KDC runs on the machine of the first node."""
    text = f"[libdefaults]\ndefault_realm = {OWN}\ndns_canonicalize_hostname = false\n[domain_realm]\n.mit.test = {OWN}\n[realms]\n"
    for realm in (OWN, FOREIGN):
        text += f"{realm} = {{\nkdc = 10.0.0.1\ndatabase_name = {own}/{realm}\nkey_stash_file = {own}/{realm}.key\n}}\n"
    (own / "conf").write_text(text)
    os.environ |= {"KRB5_CONFIG": str(own / "conf"), "KRB5_KDC_PROFILE": str(own / "conf"), "KRB5CCNAME": f"FILE:{own}/tickets"}
    for realm, users in ((OWN, ("ann", "ben", *STRANGERS[:-1])), (FOREIGN, ("ann",))):
        run("kdb5_util", "-r", realm, "create", "-s", "-P", PASSWORD)
        for user in (*users, f"krbtgt/{OWN}@{FOREIGN}"):
            run("kadmin.local", "-r", realm, "addprinc", "-pw", PASSWORD, user)
    for service, keytab in ((f"cifs/{NAS}", "keytab"), (f"nfs/{NAS}", "keytab"), ("host/guest.mit.test", "machine")):
        run("kadmin.local", "addprinc", "-randkey", service)
        run("kadmin.local", "ktadd", "-k", own / keytab, service)
    cluster.callback(start(own / "log", *cluster.machines[0], "krb5kdc", "-n", "-r", OWN, "-r", FOREIGN).kill)
    cluster.do("domain", "set", "--keytab", own / "keytab")


def can_make(user: str, share: str, name: str) -> bool:
    kinit(user)
    said = smbclient(f"mkdir {name}", share=f"{NAS}/{share}")
    assert "NT_STATUS" not in said or "ACCESS_DENIED" in said, said
    return "NT_STATUS" not in said


def use_nfs(cluster: Cluster, own: Path) -> None:
    host = cluster.add_share("exported", NETWORK, "permissions=unix", "nfs_security=krb5i", "write=Designers")
    host.chmod(0o777)
    with booted() as linux:
        linux.run(f"""
            modprobe -qa -d /run cts cbc sha1 rpcsec_gss_krb5 || true
            mkdir -m 1777 /run/tickets /run/pipes
            mount -t rpc_pipefs none /run/pipes
            cp {own}/conf {own}/machine /run
            KRB5_CONFIG=/run/conf rpc.gssd -fvv -k /run/machine -p /run/pipes -d /run/tickets >/run/host/gssd 2>&1 &
            until ls -l /proc/$!/fd | grep -q /run/pipes/gssd/; do sleep 0.1; done""")
        for user, uid in (("ann", ANN), ("ben", BEN)):
            kinit(user, "-c", f"FILE:{own}/{user}")
            linux.run(f"install -m 600 -o {uid} {own}/{user} /run/tickets/krb5cc_{uid}")
        # The client learns the level from SECINFO.
        point = linux.mount(f"{NAS}:/exported", "vers=4.2")
        has(linux.run(f"grep ' {point} ' /proc/mounts"), "sec=krb5i")
        linux.run(f"cd {point}; umask 077; echo text >file; chgrp {STAFF} file; nfs4_setfacl -a A::ben@mit.test:R file", ANN)
        equal(((host / "file").stat().st_uid, (host / "file").stat().st_gid), (ANN, STAFF))
        equal(linux.run(f"cat {point}/file", BEN), "text")
        linux.fails(f"touch {point}/other", BEN)


def check_users_have_the_accounts_of_the_host() -> None:
    own = folder("realm")
    for name, lines in ADDED.items():
        (own / name).write_text(Path("/etc", name).read_text() + lines)
        run("mount", "--bind", own / name, f"/etc/{name}")
    with exporting() as cluster:
        start_realms(cluster, own)
        cluster.add_share("listed")
        for number, name in enumerate((rf"{OWN}\ann", "ann@mit.test", r"mit\ANN", "ann", "Designers", rf"{OWN}\Designers")):
            cluster.do("share", "set", "listed", f"allow={name}")
            equal([can_make(user, "listed", f"{user}{number}") for user in ("ann", "ben")], [True, False])
        cluster.refused("anne", "share", "set", "listed", "allow=anne")
        cluster.refused("ambiguous", "share", "set", "listed", "allow=users")
        host = cluster.add_share("unix", "permissions=unix")
        host.chmod(0o777)
        for user, ids in (("ann", (ANN, 100)), ("ben", (BEN, 65534))):
            assert can_make(user, "unix", user)
            equal(((host / user).stat().st_uid, (host / user).stat().st_gid), ids)
        equal([user for user in STRANGERS for share in ("unix", "listed") if can_make(user, share, "strange")], [])
        cluster.do("share", "set", "listed", "allow=", "deny=Designers")
        equal([can_make(user, "listed", f"last{number}") for number, user in enumerate(("ann", "ben", STRANGERS[-1]))], [False, True, True])
        assert not can_make("unknown", "listed", "unknown")
        use_nfs(cluster, own)
        # A list that names a user of the catalog also binds the ticket of the user with that uid.
        cluster.do("user", "add", "ben", f"uid={BEN}", "gid=100")
        cluster.add_share("namesake", "deny=ben")
        equal([can_make(user, "namesake", user) for user in ("ann", "ben")], [True, False])
        cluster.do("idmap", "set", "schemes=autorid 2000000-49999999")
        assert not can_make("ann", "listed", "mapped")
