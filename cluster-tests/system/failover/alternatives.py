"""The ways to find a node without a pool, each with the configuration that the manual shows."""

import re
import threading
import time
from pathlib import Path

import yaml
from harness.cluster import Cluster
from harness.host import folder, run, start
from harness.kinds import on_machines
from harness.machines import NODES, ROOT, V4, machine, on
from harness.writer import Writer

ALONE = "it times failovers"
# How long the client waits for an answer, in seconds. Real clients wait a minute or more.
TIMEOUT = 5


def example(language: str) -> Path:
    (text,) = re.findall(f"```{language}\n(.*?)```", (ROOT / "docs/failover.md").read_text(), re.DOTALL)
    file = folder(language) / "config"
    file.write_text(text)
    return file


def time_faults(cluster: Cluster, host: str, kill: str = "kill") -> None:
    def victim(_: int) -> int:
        """The node that has last received something on a port of SMB."""
        # The health checks have to take the last victim back.
        time.sleep(3)
        client.goes_on()
        sockets = {node: run(*on(node), "ss", "-HtiO", "state", "established", "sport = 445 or sport = 4445").splitlines() for node in NODES}
        return min((int([*re.findall(r"lastrcv:(\d+)", line), 0][0]), node) for node in NODES for line in sockets[node])[1]

    with Writer(cluster.share, host, TIMEOUT) as client:
        for fault in (kill, "stop", "network"):
            client.pauses(cluster, fault, victim)


def check_dns() -> None:
    with on_machines(smb="") as cluster, machine(53):
        config = example("dnsmasq")
        start(config.with_name("log"), *on(53), "dnsmasq", "--no-daemon", "--no-resolv", "--local=/test/", f"--conf-file={config}")
        config.with_name("resolv.conf").write_text("nameserver 10.0.0.53\n")
        run("mount", "--bind", config.with_name("resolv.conf"), "/etc/resolv.conf")
        cluster.callback(run, "umount", "/etc/resolv.conf")
        cluster.settle()
        time_faults(cluster, "nas.test")


def check_keepalived() -> None:
    with on_machines(smb="") as cluster:
        for node in NODES:
            config = example("keepalived")
            start(config.with_name("log"), *on(node), "keepalived", "-nlP", "-f", config, "-p", config.with_name("pid"), "-r", config.with_name("vrrp"))
        cluster.settle()
        time_faults(cluster, V4)


def check_haproxy() -> None:
    with on_machines(smb="") as cluster, machine(50):
        config = example("haproxy")
        cluster.settle()
        start(config.with_name("log"), *on(50), "haproxy", "-db", "-n", "100", "-f", config)
        time_faults(cluster, V4)


def check_the_service_of_the_chart() -> None:
    """No Kubernetes runs here. A thread probes as the kubelet does, and translates addresses as kube-proxy does."""
    objects = {(one["kind"], one["metadata"]["name"]): one for one in yaml.safe_load_all((ROOT / "charts/golden/smb-files.yaml").read_text()) if one}
    (container,) = objects["StatefulSet", "tenure"]["spec"]["template"]["spec"]["containers"]
    (port,) = objects["Service", "tenure-smb"]["spec"]["ports"]
    (target,) = (one["containerPort"] for one in container["ports"] if one["name"] == port["targetPort"])
    probe, failures, ended = container["readinessProbe"], dict.fromkeys(NODES, 0), threading.Event()

    def translate() -> None:
        while not ended.is_set():
            for node in NODES:
                failures[node] = 0 if cluster.page(node, probe["httpGet"]["path"], probe["timeoutSeconds"]) else failures[node] + 1
            ready = [node for node in NODES if failures[node] < probe["failureThreshold"]]
            choice = f"numgen random mod {len(ready)} map {{ {', '.join(f'{at} : 10.0.0.{node}' for at, node in enumerate(ready))} }}"
            run(*on(50), "nft", f"flush chain service in; add rule service in tcp dport {port['port']} dnat to {choice} : {target}")
            ended.wait(probe["periodSeconds"])

    with on_machines(smb="") as cluster:
        cluster.enter_context(machine(50))
        for node in NODES:
            chart = objects["ConfigMap", "tenure-config"]["data"][f"{node}.toml"].split("\n", 1)[1]
            chart = chart.replace("/shares/files", str(cluster.share)).replace("/etc/tenure/smb", str(cluster.own))
            cluster.config(node).write_text(cluster.config(node).read_text().split("[smb]")[0] + chart)
        (cluster.own / "users").chmod(0o440)
        run(*on(50), "sysctl", "net.ipv4.ip_forward=1")
        run(*on(50), "nft", "table service { chain in { type nat hook prerouting priority -100; }; chain out { type nat hook postrouting priority 100; masquerade; }; }")
        cluster.settle()
        thread = threading.Thread(target=translate)
        thread.start()
        cluster.callback(thread.join)
        cluster.callback(ended.set)
        time_faults(cluster, V4, kill="kill-all")
