"""An Ansible module that describes a machine's node, its package and its mounts. It changes nothing."""

from __future__ import annotations

import hashlib
import os
import re
from pathlib import Path

from ansible.module_utils.basic import AnsibleModule

CONFIG = Path("/etc/tenure/tenure.toml")
PROGRAM = Path("/usr/bin/tenure")


def text_of(path: Path) -> str:
    return path.read_text() if path.exists() else ""


def setting(config: str, key: str) -> str:
    """Reads a top-level string. Red Hat 9 has Python 3.9, which has no parser for TOML."""
    found = re.search(rf"""(?m)^\s*{key}\s*=\s*["']([^"'\n]*)["']""", config)
    return found.group(1) if found else ""


def runs_old_program(pid: int) -> bool:
    """True if a package has replaced the program since the process started."""
    try:
        return not PROGRAM.samefile(f"/proc/{pid}/exe")
    except FileNotFoundError:
        return True


def main() -> None:
    arguments = {"cache": {"type": "path", "required": True}, "mounts": {"type": "list", "elements": "path", "required": True}}
    module = AnsibleModule(argument_spec=arguments, supports_check_mode=True)
    config = text_of(CONFIG)
    tls = setting(config, "tls")
    authority = text_of(Path(tls, "ca.crt")) if tls else ""
    _, shown, _ = module.run_command(["systemctl", "show", "--property=MainPID,ActiveState,UnitFileState", "tenure"], check_rc=True)
    service = dict(line.split("=", 1) for line in shown.splitlines())
    running = service["ActiveState"] == "active"
    # A trailing dot makes an automounter mount the folder.
    unmounted = [point for point in module.params["mounts"] if not (os.path.isdir(f"{point}/.") and is_mounted(point))]
    module.exit_json(
        changed=False,
        machine={
            "cluster": setting(config, "cluster"),
            "node": setting(config, "node"),
            "authority": hashlib.sha256(authority.encode()).hexdigest() if authority else "",
            "running": running,
            "enabled": service.get("UnitFileState") == "enabled",
            "runs_old_program": running and runs_old_program(int(service["MainPID"])),
            "package": text_of(Path(module.params["cache"], "installed")).strip() if PROGRAM.exists() else "",
            "unmounted": unmounted,
        },
    )


def is_mounted(point: str) -> bool:
    """Reads the list of mounts, because `os.path.ismount` misses a bind mount of the same disk."""
    escaped = re.sub(r"[\s\\]", lambda found: f"\\{ord(found.group()):03o}", os.path.realpath(point))
    return any(line.split()[1] == escaped for line in Path("/proc/self/mounts").read_text().splitlines())


if __name__ == "__main__":
    main()
