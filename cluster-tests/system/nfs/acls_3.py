"""POSIX ACLs and the umask on a Linux mount of NFS 3 (docs/nfs3.md)."""

from harness.cluster import UIDS, put
from harness.guest import booted
from harness.host import each, equal, has, run
from harness.kinds import exporting

ALICE, BOB = UIDS["alice"], UIDS["bob"]


def check_posix_acls() -> None:
    def entries(printed: str) -> list[str]:
        return [line for line in printed.split() if ":" in line]

    def a_default_acl_goes_before_the_umask() -> None:
        run("setfacl", "-d", "-m", f"u:{BOB}:rwx", put(host / "team", None))
        linux.run(f"cd {point}/team; umask 022; mkdir folder; echo one > folder/file; set -C; echo one > exclusive", ALICE)
        linux.run(f"cd {point}/team; echo two >> folder/file && echo two >> exclusive && touch folder/other", BOB)

    def a_pipe_inherits_an_acl() -> None:
        run("setfacl", "-d", "-m", f"u:{BOB}:rwx,g::r,o::-", put(host / "pipes", None))
        linux.run(f"cd {point}/pipes; mkfifo pipe; touch plain", ALICE)
        equal(linux.run(f"getfacl -cnp {point}/pipes/pipe"), linux.run(f"getfacl -cnp {point}/pipes/plain"))
        linux.run(f"test -w {point}/pipes/pipe", BOB)

    def setfacl_binds_and_a_copy_keeps_it() -> None:
        linux.run(f"cd {point}; umask 077; mkdir closed; echo secret > file", ALICE)
        linux.fails(f"cat {point}/file", BOB)
        linux.run(f"cd {point}; setfacl -m u:{BOB}:r file; setfacl -d -m g:2001:rx closed; cp -a file copy; cp -a closed copied", ALICE)
        equal(linux.run(f"cat {point}/copy", BOB).strip(), "secret")
        for name, wanted in (("copy", f"user:{BOB}:r--"), ("copied", "default:group:2001:r-x")):
            shown = entries(linux.run(f"getfacl -cnp {point}/{name}"))
            equal(shown, entries(run("getfacl", "-cnp", host / name)))
            assert wanted in shown, shown
        has(linux.fails(f"setfacl -m u:{BOB}:rw {point}/file", BOB), "not permitted")
        linux.run(f"cd {point}; setfacl -b file; setfacl -k closed", ALICE)
        linux.fails(f"cat {point}/file", BOB)
        assert "default" not in run("getfacl", "-cnp", host / "closed")

    def windows_permissions_have_no_posix_acl_to_set() -> None:
        other = linux.mount("10.0.0.1:/plain", "vers=3,nolock")
        linux.run(f"cd {other}; umask 027; echo text > file; cp -a file copy; mkdir folder", ALICE)
        equal(linux.run(f"cd {other}; stat -c %a file copy folder").split(), ["640", "640", "750"])
        has(linux.fails(f"setfacl -m u:{BOB}:r {other}/file", ALICE), "not supported")

    def an_inheritable_entry_goes_before_the_umask() -> None:
        other = linux.mount("10.0.0.1:/plain", "vers=3,nolock")
        linux.run(f"mkdir -m 700 {other}/team", ALICE)
        for_acls = linux.mount("10.0.0.1:/plain", "vers=4.2")
        linux.run(f"nfs4_setfacl -s A:fd:{ALICE}:rwaDdxtTnNcCoy,A:fd:{BOB}:rwaDdxtTnNcy {for_acls}/team", ALICE)
        fresh = linux.mount("10.0.0.2:/plain", "vers=3,nolock")
        linux.run(f"cd {fresh}/team; umask 022; mkdir folder; echo one > folder/file", ALICE)
        linux.run(f"cd {fresh}/team; echo two >> folder/file && touch folder/other", BOB)

    with exporting() as cluster, booted() as linux:
        host = cluster.export("unix", "permissions=unix", "nfs3=true")
        host.chmod(0o777)
        cluster.export("plain", "permissions=windows", "nfs3=true")
        point = linux.mount("10.0.0.1:/unix", "vers=3,nolock")
        each(a_default_acl_goes_before_the_umask, setfacl_binds_and_a_copy_keeps_it, windows_permissions_have_no_posix_acl_to_set, an_inheritable_entry_goes_before_the_umask, a_pipe_inherits_an_acl)
