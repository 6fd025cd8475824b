"""Runs each test in namespaces of its own, and its checks one after the other."""

import importlib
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
from harness.options import OPTIONS, UsageError

# How long one round of a check may take, in seconds.
CHECK_MAX = 1800
# The exit code of a test of which `--only` has chosen no check.
NONE_CHOSEN = 3
# The variable that tells the process in the namespaces which test it runs.
INNER = "TENURE_SYSTEM_TEST"
Checks = Iterator[tuple[str, Callable[[], object]]]


def checks_in(module: ModuleType, prefix: str = "check_") -> list[tuple[str, Callable[..., None]]]:
    return [(name.removeprefix(prefix), check) for name, check in vars(module).items() if name.startswith(prefix)]


def spoken(name: str) -> str:
    return name.replace("_", " ")


def check_all(test: str, module: ModuleType) -> int:
    """The exit code of one test."""
    run("ip", "link", "set", "lo", "up")
    # faketime names its semaphore after its process id, and leaves it behind when it is killed. Each test has the same ids again.
    run("mount", "-t", "tmpfs", "none", "/dev/shm")
    # smbprotocol logs each connection that a killed node drops.
    logging.disable()
    signal.signal(signal.SIGALRM, signal.default_int_handler)
    passed = failed = 0
    for name, check in module.checks() if hasattr(module, "checks") else checks_in(module):
        if spoken(OPTIONS.only) not in spoken(name):
            continue
        begun = time.monotonic()
        signal.alarm(CHECK_MAX * OPTIONS.rounds + OPTIONS.seconds)
        try:
            check()
            passed, verdict = passed + 1, "ok"
        except Exception:  # noqa: BLE001 - any error fails this check, and the others still run
            traceback.print_exc(limit=4)
            failed, verdict = failed + 1, "FAILED"
        print(f"{verdict:7} {test}: {spoken(name)} ({time.monotonic() - begun:.1f} s)", flush=True)
    print(f"{test}: {passed} passed, {failed} failed", flush=True)
    return 1 if failed else 0 if passed else NONE_CHOSEN


def load(test: str) -> ModuleType:
    try:
        return importlib.import_module(test.replace("/", "."))
    except ModuleNotFoundError as error:
        raise UsageError(f"{test} needs the package {error.name}: install cluster-tests/system/requirements-kerberos.txt") from error


def in_namespaces(test: str, binary: Path) -> int:
    """Starts this program again for one test. All daemons, mounts and addresses of the test end with the namespaces."""
    own = tempfile.mkdtemp(prefix="tenure-checks-")
    environment = {**os.environ, "TENURE_BINARY": str(binary), "TMPDIR": own, INNER: test}
    code = subprocess.call(["unshare", "--net", "--pid", "--mount-proc", "--kill-child", sys.executable, *sys.argv], env=environment)
    if code in (0, NONE_CHOSEN):
        shutil.rmtree(own)
    else:
        print(f"the logs of {test} are in {own}", file=sys.stderr)
    return code


def main(tests: list[str]) -> int:
    """Runs the tests. A test can define `validate`, which raises `UsageError` for flags that it cannot follow."""
    if test := os.environ.pop(INNER, None):
        return check_all(test, load(test))
    for module in map(load, tests):
        if hasattr(module, "validate"):
            module.validate()
    binary = Path(os.environ.get("TENURE_BINARY", OPTIONS.programs / "tenure")).resolve()
    if not binary.is_file():
        raise UsageError(f"there is no {binary}: run cargo build, or name the folder, as in --programs target/release")
    if OPTIONS.page and binary.parent.name not in ("release", "dist"):
        raise UsageError("--page publishes figures of optimised builds only: give --programs target/dist")
    if os.geteuid() != 0:
        raise UsageError("the tests need root, for their namespaces and mounts")
    codes = {test: in_namespaces(test, binary) for test in tests}
    if set(codes.values()) == {NONE_CHOSEN}:
        raise UsageError(f"no check has '{OPTIONS.only}' in its name")
    failed = [test for test, code in codes.items() if code not in (0, NONE_CHOSEN)]
    print(f"FAILED: {', '.join(failed)}" if failed else "all passed")
    return 1 if failed else 0
