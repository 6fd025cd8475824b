"""smbtorture gives the listed results across three nodes (docs/conformance.md). The Rust example `conformance` runs it."""

import subprocess

from harness.host import isolate
from harness.machines import ROOT
from harness.options import OPTIONS

ALONE = "smbtorture runs several tests at once itself, and some of them time a break"
EXPECTED = ROOT / "cluster-tests/conformance/expected-4.17.txt"


def check_leases_oplocks_locks_and_durable_handles() -> None:
    isolate()
    subprocess.run([OPTIONS.programs / "examples/conformance", "--expected", EXPECTED], check=True)
