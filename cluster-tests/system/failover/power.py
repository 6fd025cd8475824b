"""A management controller for each machine: OpenIPMI's simulator, which `fence_ipmilan` talks to as to a real one."""

from pathlib import Path

from harness.host import folder, start
from harness.machines import NODES

ADDRESS, FIRST_PORT = "10.0.0.100", 9000
CONTROLLER = """name "m{node}"
set_working_mc 0x20
startlan 1
addr {address} {port}
priv_limit admin
allowed_auths_admin md5
guid a123456789abcdefa123456789abcdef
endlan
chassis_control "{switch} {node}"
user 2 true "fence" "secret" admin 10 md5
"""
DEVICE = "mc_setbmc 0x20\nmc_add 0x20 0 no-device-sdrs 0x23 9 8 0x9f 0x1291 0xf02\nmc_enable 0x20\n"
# Without power a machine has no processes, and no data in the send queues of its sockets. Its watcher must not get to report anything.
SWITCH = """#!/bin/sh
case "$2 $3 $4" in
"get power "*) if [ -e {own}/off$1 ]; then echo power:0; else echo power:1; fi ;;
"set power 0")
    ip netns pids m$1 | xargs -r kill -STOP
    ip netns exec m$1 ss -K -t state connected >/dev/null
    ip netns pids m$1 | xargs -r kill -KILL
    touch {own}/off$1 ;;
esac
"""


class Power:
    def __init__(self) -> None:
        self.own = folder("power")
        self.switch = self.own / "switch"
        self.switch.write_text(SWITCH.format(own=self.own))
        self.switch.chmod(0o755)
        (self.own / "device").write_text(DEVICE)

    def config(self) -> str:
        """The table [fence] of each node."""
        targets = ", ".join(f'n{node} = "{FIRST_PORT + node}"' for node in NODES)
        options = f'"--ip={ADDRESS}", "--ipport={{target}}", "--username=fence", "--password=secret", "--power-wait=0", "--action=off"'
        return f'[fence]\ncommand = ["/usr/sbin/fence_ipmilan", {options}]\ntargets = {{ {targets} }}\ntimeout = "10s"\n'

    def start_controller(self, node: int) -> None:
        config = self.own / f"lan{node}"
        config.write_text(CONTROLLER.format(node=node, address=ADDRESS, port=FIRST_PORT + node, switch=self.switch))
        start(self.own / "log", "ipmi_sim", "--nostdio", "--nopersist", "-c", config, "-f", self.own / "device", "-s", self.own)

    def off(self, node: int) -> Path:
        """The file that exists while a machine is off."""
        return self.own / f"off{node}"
