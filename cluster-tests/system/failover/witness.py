"""The witness, with Samba's rpcclient in the place of Windows."""

import os
import pty
import re
import subprocess
from unittest import mock

from domain.kerberos import FILE_USER, session
from harness.cluster import Cluster
from harness.domain_controller import NAS, member, ticket
from harness.host import folder, has, output, until
from harness.machines import NODES
from smbprotocol import tree
from smbprotocol.tree import TreeConnect


def witnesses() -> Cluster:
    cluster = member()
    for node in NODES:
        cluster.edit(node, "[smb]\n", f'[smb]\nwitness = "10.0.0.{node}:7135"\n')
    return cluster


def check_a_client_is_told_of_its_node() -> None:
    def ask(command: str, answer: str) -> str:
        before = len(said.read_text())
        os.write(terminal, f"{command}\n".encode())
        until(f"rpcclient says '{answer}' in {said}", lambda: re.search(answer, said.read_text()[before:]), seconds=20)
        return str(re.findall(answer, said.read_text()[before:])[0])

    with witnesses() as cluster:
        cluster.settle()
        ways = [(how, FILE_USER) for how in ("ntlm", "spnego,ntlm")] + [(how, ticket()) for how in ("krb5", "spnego,krb5")]
        for binding, user in ((f"ncacn_ip_tcp:{NAS}[{level},{how}]", user) for how, user in ways for level in ("sign", "seal")):
            listed = binding + output("rpcclient", binding, *user, "-c", "GetInterfaceList; GetInterfaceList")
            assert [listed.count(words) for words in (f"{NAS} 10.0.0.1", f"{NAS} 10.0.0.3", "*+")] == [2, 2, 4], listed
        has(output("rpcclient", f"ncacn_ip_tcp:{NAS}", "-U%", "-c", "GetInterfaceList"), "ACCESS_DENIED")
        user = session()
        user.connect()
        with mock.patch.object(tree, "log") as log:
            TreeConnect(user, r"\\nas\share").connect()
        has("".join(str(call.args[0]) for call in log.debug.call_args_list), "SMB2_SHARE_CAP_CLUSTER")

        (terminal, keyboard), said = pty.openpty(), folder("rpcclient") / "output"
        with said.open("w") as out:
            cluster.callback(subprocess.Popen(["rpcclient", "ncacn_ip_tcp:10.0.0.1[seal]", *FILE_USER], stdin=keyboard, stdout=out, stderr=out).kill)
        ask(f"Register -n {NAS} -i 10.0.0.99 -c pc -1", "INVALID_STATE")
        brief = ask(f"RegisterEx -n {NAS} -i 10.0.0.3 -c pc -t 1", r"0:[-0-9a-f]{36}")
        ask(f"AsyncNotify {brief}", "WERR_TIMEOUT")
        handle = ask(f"Register -n {NAS} -i 10.0.0.2 -c pc -1", r"0:[-0-9a-f]{36}")
        for fault, news in (("kill", "10.0.0.2 -> Unavailable"), ("hang", "10.0.0.2 -> Unavailable"), ("drain", r"(?s)Client move.*10\.0\.0\.1")):
            with cluster.fault(fault, 2):
                ask(f"AsyncNotify {handle}", news)
            ask(f"AsyncNotify {handle}", "10.0.0.2 -> Available")
        ask(f"UnRegister {brief}\nAsyncNotify {brief}", "NOT_FOUND")
        with cluster.fault("drain", 2):
            ask(f"AsyncNotify {handle}\nAsyncNotify {handle}", "(?s)Client move.*NOT_FOUND")
