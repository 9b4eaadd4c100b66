"""Decides whether an upgrade may take its next step. Each check raises NotReadyError with the cause if it may not."""

from collections.abc import Collection, Mapping

from deploy.kubernetes.kubectl import Object, name_of


class NotReadyError(Exception):
    pass


def check_deployment(deployment: Object, pods: list[Object]) -> None:
    """Requires that only new pods remain, and that each has been ready for `minReadySeconds`."""
    counts = {deployment["status"].get(count, 0) for count in ("replicas", "updatedReplicas", "availableReplicas")}
    if counts != {deployment["spec"]["replicas"]}:
        check_pods([pod for pod in not_stopping(pods) if pod["status"]["phase"] != "Failed"])
        # A pod that a quota or a security policy refuses is never created, so only the Deployment has the cause.
        causes = (it["message"] for it in deployment["status"].get("conditions", ()) if it["type"] == "ReplicaFailure")
        raise NotReadyError(": ".join((f"the rollout of {name_of(deployment)} is not complete", *causes)))


def check_pods_exist(stateful_set: Object, pods: list[Object]) -> None:
    for pod in filter(_is_stopping, pods):
        raise NotReadyError(f"{name_of(pod)} has not stopped on the machine {pod['spec'].get('nodeName')}")
    if len(pods) != stateful_set["spec"]["replicas"]:
        raise NotReadyError(f"{name_of(stateful_set)} has {len(pods)} of {stateful_set['spec']['replicas']} pods")


def check_pods(pods: list[Object]) -> None:
    for pod in pods:
        if problem := pod_problem(pod):
            raise NotReadyError(f"{name_of(pod)} {problem}")


def check_available(stateful_set: Object, count: int) -> None:
    """Requires that `count` pods have been ready for `minReadySeconds`."""
    if stateful_set["status"].get("availableReplicas", 0) < count:
        seconds = stateful_set["spec"].get("minReadySeconds", 0)
        raise NotReadyError(f"a pod of {name_of(stateful_set)} has not been ready for {seconds} s yet")


def pod_problem(pod: Object) -> str:
    """Returns why the pod is not ready, or "" if it is."""
    conditions = {condition["type"]: condition for condition in pod["status"].get("conditions", ())}
    if conditions.get("Ready", {}).get("status") == "True":
        return ""
    if "nodeName" not in pod["spec"]:
        return f"has no machine: {conditions.get('PodScheduled', {}).get('message', 'it is not scheduled')}"
    for container in pod["status"].get("containerStatuses", ()):
        if exited := container["state"].get("terminated") or container.get("lastState", {}).get("terminated"):
            log = f"kubectl --namespace {pod['metadata']['namespace']} logs --previous {name_of(pod)}"
            return f"has exited with status {exited['exitCode']}: see `{log}`"
        if message := container["state"].get("waiting", {}).get("message"):
            return f"cannot start: {message}"
    return f"is not ready on the machine {pod['spec']['nodeName']}"


def is_running(pod: Object) -> bool:
    return any("running" in container["state"] for container in pod["status"].get("containerStatuses", ()))


def check_cluster(nodes: Mapping[str, Object]) -> str:
    """Requires that all nodes are voters that keep up with one leader among them. Returns the leader's pod.

    `nodes` maps pods to their states from node_probe.py. A pod may be ready before it has caught up.
    """
    _check_nodes(nodes, may_be_silent=())
    leader = next((pod for pod, node in nodes.items() if node["leads"]), None)
    if leader is None:
        raise NotReadyError(f"none of {', '.join(nodes)} leads")
    for pod, node in nodes.items():
        if node["term"] != nodes[leader]["term"] or node["applied"] < nodes[leader]["committed_earlier"]:
            raise NotReadyError(f"{pod} has not caught up with {leader}")
        if not node["votes"]:
            raise NotReadyError(f"{pod} is not a voter: see `bookstore cluster status`")
    return leader


def check_leaderless(nodes: Mapping[str, Object], old: Collection[str]) -> None:
    """Requires that the cluster serves nothing, so that its `old` pods can stop together, and that the new ones run."""
    _check_nodes(nodes, may_be_silent=old)
    for pod, node in nodes.items():
        if node.get("leads"):
            raise NotReadyError(f"{pod} leads, but is not ready")


def _check_nodes(nodes: Mapping[str, Object], may_be_silent: Collection[str]) -> None:
    for pod, node in nodes.items():
        if "error" in node and pod not in may_be_silent:
            raise NotReadyError(f"{pod} does not respond: {node['error']}")
        # Such a node counts in no majority, and needs all of its peers to recover.
        if node.get("in_doubt"):
            raise NotReadyError(f"{pod} may have lost data, and has not recovered: see `bookstore cluster status`")


def not_stopping(pods: list[Object]) -> list[Object]:
    return [pod for pod in pods if not _is_stopping(pod)]


def _is_stopping(pod: Object) -> bool:
    return "deletionTimestamp" in pod["metadata"]
