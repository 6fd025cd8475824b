"""The check from outside on a cluster that another script has set up, as charts/live/check does.

    python3 -m history.during SCRIPT KIND:CHANGE...

The clients work on the share `available`, while bash runs SCRIPT with each CHANGE in turn. KIND is the fault that a change amounts to, such as `stop` or `kill`,
because the rules allow more after a kill. SCRIPT also has to run `tenure` commands. The cluster has the addresses and users of `lab`.
"""

import asyncio
import subprocess
import sys

from history.events import Fault, History, now
from history.report import report
from history.work import Work
from history.workloads import WORKLOADS


class During(Work):
    async def disturb(self) -> None:
        for kind, change in (argument.split(":") for argument in sys.argv[2:]):
            print(f"        {change}", flush=True)
            begun, self.loops.has_fault = now(), True
            await asyncio.to_thread(subprocess.run, ["bash", sys.argv[1], change], check=True)
            self.history.add(Fault(kind, 0, begun))
            self.loops.has_fault = False
            await self.loops.each_gets_through()

    def holders(self, path: str) -> str:
        return subprocess.run(["bash", sys.argv[1], "tenure", "file", "who", path], capture_output=True, text=True, check=False).stdout


history = History()
try:
    asyncio.run(During(history, ["available"], list(WORKLOADS), pace=1).run())
finally:
    broken = report(history)
sys.exit(1 if broken else 0)
