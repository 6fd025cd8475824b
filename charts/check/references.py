"""What no schema sees: whether the objects of the chart find each other."""

import tomllib
from collections.abc import Iterator

from chart import Example, Tree


def check(example: Example) -> list[str]:
    return [*selectors(example), *ports(example), *mounted(example), *configuration(example), *jobs(example)]


def matches(selector: Tree, labels: Tree) -> bool:
    return selector.items() <= labels.items()


def hooks(example: Example) -> list[Tree]:
    """The pods that are no nodes: those of `helm test`, of the catalog and of the check of the configuration."""
    return [*example.of("Pod").values(), *(one["spec"]["template"] for one in example.of("Job").values())]


def selectors(example: Example) -> Iterator[str]:
    """Whatever selects pods selects the nodes, and no other pod."""
    (nodes,) = example.of("StatefulSet").values()
    found = {f"Service {name}": one["spec"]["selector"] for name, one in example.of("Service").items()}
    found["the StatefulSet"] = nodes["spec"]["selector"]["matchLabels"]
    for name, one in example.of("PodDisruptionBudget").items():
        found[f"PodDisruptionBudget {name}"] = one["spec"]["selector"]["matchLabels"]
    for name, one in example.of("NetworkPolicy").items():
        found[f"NetworkPolicy {name}"] = one["spec"]["podSelector"]["matchLabels"]
    for one in nodes["spec"]["template"]["spec"].get("topologySpreadConstraints", []):
        found[f"the spread over {one['topologyKey']}"] = one["labelSelector"]["matchLabels"]
    for name, selector in found.items():
        if not matches(selector, nodes["spec"]["template"]["metadata"]["labels"]):
            yield f"{name} does not select the nodes"
        for hook in hooks(example):
            if matches(selector, hook["metadata"]["labels"]):
                yield f"{name} selects the pod of the {hook['metadata']['labels']['app.kubernetes.io/component']}"
    headless = example.of("Service").get(nodes["spec"]["serviceName"], {}).get("spec", {})
    if headless.get("clusterIP") != "None" or not headless.get("publishNotReadyAddresses"):
        yield "the nodes' own service is not headless, or leaves out those that are not ready: no cluster could form"
    for name, one in example.of("ServiceMonitor").items():
        selector = one["spec"]["selector"]["matchLabels"]
        selected = [service for service in example.of("Service").values() if matches(selector, service["metadata"]["labels"])]
        offered = [port["name"] for service in selected for port in service["spec"]["ports"]]
        if len(selected) != 1 or any(endpoint["port"] not in offered for endpoint in one["spec"]["endpoints"]):
            yield f"ServiceMonitor {name} selects {len(selected)} services with the ports {offered}"


def ports(example: Example) -> Iterator[str]:
    """Server-side apply refuses ports without a protocol."""
    (nodes,) = example.of("StatefulSet").values()
    offered = nodes["spec"]["template"]["spec"]["containers"][0]["ports"]
    found = [("the container", port) for port in offered]
    for name, service in example.of("Service").items():
        found += [(f"Service {name}", port) for port in service["spec"]["ports"]]
        for port in service["spec"]["ports"]:
            # A container without capabilities cannot listen on SMB's port.
            number = 4445 if port["port"] == 445 else port["port"]
            if {"name": port["targetPort"], "containerPort": number, "protocol": port.get("protocol")} not in offered:
                yield f"Service {name} sends {port['name']} to {port['targetPort']}, where no container listens on {number}"
    for name, policy in example.of("NetworkPolicy").items():
        for rule in policy["spec"]["ingress"]:
            found += [(f"NetworkPolicy {name}", port) for port in rule["ports"]]
            if not rule.get("from"):
                yield f"NetworkPolicy {name} lets everybody reach {rule['ports']}"
    for name, port in found:
        if port.get("protocol") not in ("TCP", "UDP"):
            yield f"{name} has a port without a protocol: {port}"


def mounted(example: Example) -> Iterator[str]:
    """ConfigMaps and accounts are the chart's own, and secrets too if it has certificates made."""
    issued = {one["spec"]["secretName"] for one in example.of("Certificate").values()}
    pods = [one["spec"]["template"]["spec"] for one in example.of("StatefulSet").values()] + [one["spec"] for one in hooks(example)]
    for pod in pods:
        maps = [source["configMapRef"]["name"] for container in pod["containers"] for source in container.get("envFrom", [])]
        maps += [volume["configMap"]["name"] for volume in pod.get("volumes", []) if "configMap" in volume]
        secrets = [volume["secret"]["secretName"] for volume in pod.get("volumes", []) if volume["name"] in ("tls", "operator")]
        yield from (f"there is no ConfigMap {name}" for name in maps if name not in example.of("ConfigMap"))
        yield from (f"no certificate is made for {name}" for name in secrets if issued and name not in issued)
        if pod.get("serviceAccountName") not in (None, *example.of("ServiceAccount")):
            yield f"there is no ServiceAccount {pod['serviceAccountName']}"


def configuration(example: Example) -> Iterator[str]:
    """Each pod finds a file that names its node, and certificates name them all."""
    (nodes,) = example.of("StatefulSet").values()
    files = example.of("ConfigMap").get("tenure-config", {}).get("data", {})
    pods = [f"{number}.toml" for number in range(1, nodes["spec"]["replicas"] + 1)]
    yield from (f"a pod does not find its {name}" for name in pods if name not in files)
    ids = [tomllib.loads(files[name])["node"] for name in pods if name in files]
    if len(set(ids)) != len(ids):
        yield f"two pods have the same id: {ids}"
    cluster = example.of("ConfigMap")["tenure-members"]["data"]["TENURE_CLUSTER"]
    named = [uri for one in example.of("Certificate").values() for uri in one["spec"]["uris"]]
    yield from (f"no certificate names {node} of {cluster}" for node in ids if named and f"spiffe://{cluster}/node/{node}" not in named)


def jobs(example: Example) -> Iterator[str]:
    """A job is confined as the nodes are, and may reach their port for operators."""
    (nodes,) = (one["spec"]["template"]["spec"] for one in example.of("StatefulSet").values())
    # Only a node opens the low port of NFS 3.
    nodes = {**nodes, "securityContext": {key: value for key, value in nodes["securityContext"].items() if key != "sysctls"}}
    for name, job in example.of("Job").items():
        pod, labels = job["spec"]["template"]["spec"], job["spec"]["template"]["metadata"]["labels"]
        keys = ("securityContext", "automountServiceAccountToken", "enableServiceLinks")
        if any(pod.get(key) != nodes[key] for key in keys) or pod["containers"][0].get("securityContext") != nodes["containers"][0]["securityContext"]:
            yield f"Job {name} is not confined as the nodes are"
        for policy in example.of("NetworkPolicy").values():
            peers = [peer for rule in policy["spec"]["ingress"] if any(port["port"] == 7103 for port in rule["ports"]) for peer in rule["from"]]
            if not any(list(peer) == ["podSelector"] and matches(peer["podSelector"]["matchLabels"], labels) for peer in peers):
                yield f"the network policy keeps Job {name} from the nodes"
