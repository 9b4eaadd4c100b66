"""Derives from an overlay the objects that run while a backup is restored."""

import copy
from typing import Final

from deploy.kubernetes.certificates import CLUSTERS, workload_name
from deploy.kubernetes.kubectl import Object

# The name of the pod that unpacks the backup, and of the ConfigMap with the progress.
RESTORE: Final = "restore"
# For each Raft cluster's StatefulSet, the node that each pod runs.
NODES: Final = {
    (name := workload_name(cluster, nodes[0])): {f"{name}-{number}": node for number, node in enumerate(nodes, 1)}
    for cluster, nodes in CLUSTERS.items()
}
_RUNNING: Final = ("authority", "postgres")


def staged(objects: list[Object]) -> list[Object]:
    """Returns the objects without the shop's processes. The Raft nodes' pods are idle, and the others are left out.

    The idle pods keep their placement rules, so each volume is bound on a machine where its node can run.
    """
    result = []
    for found in objects:
        kind, name = found["kind"], found["metadata"]["name"]
        if kind == "StatefulSet" and name in NODES:
            result.append(_idle_set(found))
        elif kind == "Deployment" and name == "operator":
            result.append(_restore_pod(found))
        elif kind not in ("StatefulSet", "Deployment") or name in _RUNNING:
            result.append(found)
    return result


def is_idle(stateful_set: Object) -> bool:
    return bool(stateful_set["spec"].get("serviceName") == RESTORE)


def _idle_set(stateful_set: Object) -> Object:
    idle = copy.deepcopy(stateful_set)
    # The field is immutable, so `kubectl apply` of the overlay cannot start these nodes before the restore is complete.
    idle["spec"].update(serviceName=RESTORE, minReadySeconds=0)
    # The volumes must outlive this StatefulSet.
    idle["spec"].pop("persistentVolumeClaimRetentionPolicy", None)
    _make_idle(idle["spec"]["template"]["spec"])["workingDir"] = "/data"
    return idle


def _restore_pod(operator: Object) -> Object:
    """The pod has the operator's settings, and its labels for the network policies."""
    template = copy.deepcopy(operator["spec"]["template"])
    _make_idle(template["spec"])
    metadata = template["metadata"] | {"name": RESTORE, "namespace": operator["metadata"]["namespace"]}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": template["spec"]}


def _make_idle(pod: Object) -> Object:
    """Returns the pod's container."""
    pod["terminationGracePeriodSeconds"] = 1
    container: Object = pod["containers"][0]
    for field in ("args", "lifecycle", "startupProbe", "livenessProbe", "readinessProbe"):
        container.pop(field, None)
    container["command"] = ["sleep", "infinity"]
    return container
