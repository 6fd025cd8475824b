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
from concurrent.futures import ThreadPoolExecutor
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


def in_namespaces(job: str, binary: Path) -> int:
    """Starts this program again for one test. All daemons, mounts and addresses of the test end with the namespaces.

    With `--jobs` above 1, the test's output is printed when it ends.
    """
    test, _, storage = job.partition(":")
    own, begun = Path(tempfile.mkdtemp(prefix="tenure-checks-")), time.monotonic()
    environment = {**os.environ, "TENURE_BINARY": str(binary), "TMPDIR": str(own), INNER: test}
    # A session of its own gives each test an equal share of the processors. The test still ends with the runner.
    isolation = ["setpriv", "--pdeathsig", "KILL", "unshare", "--net", "--pid", "--mount-proc", "--kill-child"]
    command = [*isolation, sys.executable, *sys.argv, *(["--storage", storage] if storage else [])]
    with (own / "output.txt").open("w+", errors="replace") as held:
        output = held if OPTIONS.jobs > 1 else None
        code = subprocess.call(command, env=environment, stdin=subprocess.DEVNULL, stdout=output, stderr=output, start_new_session=True)
        held.seek(0)
        print(f"{held.read()}{job} took {time.monotonic() - begun:.0f} s\n", end="", flush=True)
    if code in (0, NONE_CHOSEN) and not OPTIONS.keep:
        shutil.rmtree(own)
    else:
        print(f"the logs of {job} are in {own}", file=sys.stderr)
    return code


def run_all(modules: dict[str, ModuleType], binary: Path) -> dict[str, int]:
    """Starts the tests in their order, `--jobs` at a time, and returns their exit codes.

    A test that needs an idle machine sets `ALONE` to the reason. These tests and the benchmarks follow the others, one at a time.
    """
    # Without this, Ctrl-C would wait for the running tests.
    signal.signal(signal.SIGINT, signal.SIG_DFL)
    alone = [job for job, module in modules.items() if hasattr(module, "ALONE") or job.startswith("benchmarks/")]
    together = [job for job in modules if job not in alone]
    with ThreadPoolExecutor(OPTIONS.jobs) as pool:
        codes = dict(zip(together, pool.map(lambda job: in_namespaces(job, binary), together), strict=True))
    return codes | {job: in_namespaces(job, binary) for job in alone}


def main(tests: list[str]) -> int:
    """Runs the tests. A test can define `validate`, which raises `UsageError` for flags that it cannot follow."""
    if test := os.environ.pop(INNER, None):
        return check_all(test, load(test))
    modules = {job: load(job.partition(":")[0]) for job in tests}
    for module in modules.values():
        if hasattr(module, "validate"):
            module.validate()
    binary = Path(os.environ.get("TENURE_BINARY", OPTIONS.programs / "tenure")).resolve()
    if not binary.is_file():
        raise UsageError(f"there is no {binary}: run cargo build, or name the folder, as in --programs target/release")
    if OPTIONS.page and binary.parent.name not in ("release", "dist"):
        raise UsageError("--page publishes figures of optimised builds only: give --programs target/dist")
    if OPTIONS.jobs < 1:
        raise UsageError("--jobs is the number of tests that run at once, as in --jobs 3")
    if os.geteuid() != 0:
        raise UsageError("the tests need root, for their namespaces and mounts")
    codes = run_all(modules, binary)
    if set(codes.values()) == {NONE_CHOSEN}:
        raise UsageError(f"no check has '{OPTIONS.only}' in its name")
    failed = [test for test, code in codes.items() if code not in (0, NONE_CHOSEN)]
    print(f"FAILED: {', '.join(failed)}" if failed else "all passed")
    return 1 if failed else 0
