"""GNOME's file manager lists the shares of a server."""

from harness.cluster import Cluster
from harness.host import folder, has, output


def browse(address: str, answers: str) -> str:
    home = folder("home")
    variables = (f"HOME={home}", f"XDG_RUNTIME_DIR={home}", "GVFS_DISABLE_FUSE=1")
    return output("env", *variables, "dbus-run-session", "sh", "-c", f"gio mount {address} && gio list {address}", typed=answers)


def check_it_asks_for_a_password_unless_guests_have_a_share() -> None:
    with Cluster() as cluster:
        cluster.form()
        cluster.open_share("plans")
        has(browse("smb://127.0.0.1/", "alice\nWORKGROUP\nsecret\n"), "Password", "plans")
        cluster.open_share("films", "anonymous=true")
        seen = browse("smb://127.0.0.1/", "")
        assert "films" in seen and "plans" not in seen, seen
        has(browse("smb://alice@127.0.0.1/", "WORKGROUP\nsecret\n"), "films", "plans")
