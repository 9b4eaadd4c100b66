"""Lists the Secrets that hold certificates. The authority's pod imports this module, so it reads no Compose file."""

import re
from typing import Final

from utils.cluster.topology import CLUSTER_NODES, NODE_PREFIXES, ORCHESTRATOR, VERIFICATION_SERVICES, nodes_of
from utils.identity.distribution import CertificateOwner
from utils.identity.permissions import BACK_OFFICE, OPERATOR, PARTICIPANT, PAYMENT

_NODE: Final = re.compile(r"\D+(\d+)")
# Older manifests run the stateless services as StatefulSets, and call them by pod. Those pods get renewed certificates
# during an upgrade, so the certificates include host names for this many of them.
REPLICAS_MAX: Final = 8
# The names of the participants that you have added (docs/develop/recipes.md).
ADDED_PARTICIPANTS: Final[tuple[str, ...]] = ()


def workload_name(service: str, node_id: str) -> str:
    """Returns the name of the process's workload and Service. Names in Kubernetes have no underscores."""
    return (service if _NODE.fullmatch(node_id) else node_id).replace("_", "-")


def host_names(service: str, node_id: str) -> tuple[str, ...]:
    workload = workload_name(service, node_id)
    if number := _NODE.fullmatch(node_id):
        return (f"{workload}-{number[1]}.{workload}",)
    return (workload, *(f"{workload}-{number}.{workload}" for number in range(REPLICAS_MAX)))


def owner(service: str, node_id: str) -> CertificateOwner:
    return CertificateOwner.parse(f"{service}/{node_id}={','.join(host_names(service, node_id))}")


CLUSTERS: Final = {
    **{cluster: nodes_of(cluster) for cluster in NODE_PREFIXES},
    PAYMENT: tuple(f"{PAYMENT}_{number}" for number in range(1, CLUSTER_NODES + 1)),
}
# For each Secret, the owners by the prefix of their keys. The nodes of a cluster share a Secret.
TLS_SECRETS: Final = {
    **{
        f"{workload_name(cluster, nodes[0])}-tls": {f"{node}.": owner(cluster, node) for node in nodes}
        for cluster, nodes in CLUSTERS.items()
    },
    **{
        f"{workload_name(service, service)}-tls": {"": owner(service, service)}
        for service in (ORCHESTRATOR, *VERIFICATION_SERVICES, BACK_OFFICE, OPERATOR)
    },
    **{f"{workload_name(name, name)}-tls": {"": owner(PARTICIPANT, name)} for name in ADDED_PARTICIPANTS},
}
