"""The check from outside on a cluster that another script has set up, as charts/live/check does.

    python3 -m history.during TENURE REPORT SCRIPT KIND:CHANGE...

The program TENURE works on the share `available` and writes REPORT, while bash runs SCRIPT with each CHANGE in turn.
KIND is the fault that a change amounts to, such as `stop` or `kill`, because the rules allow more after a kill.
SCRIPT also has to run `tenure` commands. The cluster has the addresses and users of `lab`.
"""

import subprocess
import sys
from pathlib import Path

from history.driver import Check

program, report, script, *changes = sys.argv[1:]


def holders(path: str) -> str:
    return subprocess.run(["bash", script, "tenure", "file", "who", path], capture_output=True, text=True, check=False).stdout


with Check(program, Path(report), [], holders) as check:
    for kind, change in (argument.split(":") for argument in changes):
        print(f"        {change}", flush=True)
        with check.fault(kind):
            subprocess.run(["bash", script, change], check=True)
        check.each_gets_through()
sys.exit(0 if check.held else 1)
