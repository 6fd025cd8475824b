"""smbclient and smbprotocol work through every node. The Rust example `clients` starts the nodes, and runs `protocol.py`."""

import subprocess
import sys

from harness.options import OPTIONS


def check_clients_of_others() -> None:
    subprocess.run([OPTIONS.programs / "examples/clients", "--python", sys.executable], check=True)
