"""A cluster whose nodes have the user and the capabilities that the Debian package gives them, and Samba's client for it."""

import os
from pathlib import Path

from harness.domain_controller import output
from harness.host import run
from harness.joined_cluster import Cluster

NODE_UID = 990
# The unit alone, and the unit with its drop-in for Unix permissions.
AS_USER = ("setpriv", f"--reuid={NODE_UID}", f"--regid={NODE_UID}", "--clear-groups", "--inh-caps=+net_bind_service", "--ambient-caps=+net_bind_service")
AS_ROOT = ("setpriv", "--bounding-set=-all,+net_bind_service,+chown,+dac_override,+fowner,+fsetid")


class Packaged(Cluster):
    def __init__(self, more: str = "", through: tuple[str, ...] = AS_USER) -> None:
        super().__init__(more, through)
        Path(os.environ["TMPDIR"]).chmod(0o755)
        self.own.chmod(0o755)
        # The node's user may not be able to reach the folder of the build.
        (program := self.own / "tenure").touch()
        run("mount", "--bind", self.program, program)
        self.program = str(program)

    def start(self, machine: int) -> None:
        if self.through[machine] == AS_USER:
            run("chown", "-R", f"{NODE_UID}:{NODE_UID}", self.state(machine), self.config(machine))
        super().start(machine)

    def doctor(self, machine: int = 1) -> str:
        return self.ask("doctor", on=machine).stdout


def smbclient(user: str, share: str, command: str, *options: str, machine: int = 1) -> str:
    return output("smbclient", f"//127.0.0.{machine}/{share}", "--use-kerberos=off", "-s", "/dev/null", "-U", f"{user}%secret", "-c", command, *options)
