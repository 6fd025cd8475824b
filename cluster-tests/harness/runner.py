"""Runs checks one after the other, in namespaces of their own."""

import logging
import os
import shutil
import signal
import subprocess
import sys
import tempfile
import time
import traceback
from collections.abc import Callable, Iterator
from pathlib import Path
from types import ModuleType

from harness.host import run

# How long one check may take, in seconds.
CHECK_MAX = 1800
Checks = Iterator[tuple[str, Callable[[], object]]]


def checks_in(module: ModuleType) -> list[tuple[str, Callable[..., None]]]:
    return [(name.removeprefix("check_"), check) for name, check in vars(module).items() if name.startswith("check_")]


def check_all(checks: Checks, only: str, seconds_max: int) -> bool:
    run("ip", "link", "set", "lo", "up")
    # smbprotocol logs each connection that a killed node drops.
    logging.disable()
    signal.signal(signal.SIGALRM, signal.default_int_handler)
    passed = failed = 0
    for name, check in checks:
        if only not in name:
            continue
        begun = time.monotonic()
        signal.alarm(seconds_max)
        try:
            check()
            passed, verdict = passed + 1, "ok"
        except Exception:  # noqa: BLE001 - any error fails this check, and the others still run
            traceback.print_exc(limit=4)
            failed, verdict = failed + 1, "FAILED"
        print(f"{verdict:7} {name.replace('_', ' ')} ({time.monotonic() - begun:.1f} s)", flush=True)
    print(f"{passed} passed, {failed} failed")
    return passed > 0 and failed == 0


def main(checks: Checks, only: str, programs: Path, seconds_max: int = CHECK_MAX) -> int:
    """Starts this program again in new namespaces, where it runs the checks that have `only` in their name."""
    if os.getpid() == 1:
        return 0 if check_all(checks, only, seconds_max) else 1
    # All daemons, mounts and addresses end with the namespaces.
    own = tempfile.mkdtemp(prefix="tenure-checks-")
    environment = {"TENURE_BINARY": str(programs.resolve() / "tenure"), **os.environ, "TMPDIR": own}
    code = subprocess.call(["unshare", "--net", "--pid", "--mount-proc", "--kill-child", sys.executable, *sys.argv], env=environment)
    if code == 0:
        shutil.rmtree(own)
    else:
        print(f"the logs are in {own}", file=sys.stderr)
    return code
