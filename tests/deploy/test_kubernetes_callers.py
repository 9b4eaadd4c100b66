"""Network policies allow exactly the connections that utils/identity/permissions.py needs."""

import itertools
from collections.abc import Sequence
from pathlib import Path

import pytest

from deploy.compose_file import processes
from deploy.kubernetes.secrets import workload_of
from tests.deploy.kustomization import Object
from tests.deploy.manifests import BASE, OVERLAYS, Pod, of_kind, pods
from utils.identity import permissions

everywhere = pytest.mark.parametrize("directory", [BASE, *OVERLAYS], ids=lambda path: path.name)
VERIFICATION_SERVICES = ("transaction_verification", "fraud_detection", "suggestions")
SERVED = {
    "bookstore.v1.TransactionVerificationService": ("transaction_verification",),
    "bookstore.v1.FraudDetectionService": ("fraud_detection",),
    "bookstore.v1.SuggestionsService": ("suggestions",),
    "bookstore.v1.DiscoveryService": ("suggestions",),
    "bookstore.v1.CoverService": ("suggestions",),
    "bookstore.v1.VerificationPeer": VERIFICATION_SERVICES,
    "bookstore.v1.OrderQueueService": ("order_queue",),
    "bookstore.v1.RefundService": ("order_queue",),
    "bookstore.v1.FulfilmentService": ("order_queue",),
    "bookstore.v1.ArchiveService": ("order_queue",),
    "bookstore.v1.BillService": ("order_queue",),
    "bookstore.v1.OutboxService": ("order_queue",),
    "bookstore.v1.ProviderService": ("payment",),
    "bookstore.v1.ParticipantService": ("db_node", "payment"),
    "bookstore.v1.CoordinatorService": ("order_executor",),
    "bookstore.v1.OrderExecutorService": ("order_executor",),
    "bookstore.v1.PaymentService": ("payment",),
    "bookstore.v1.DatabaseService": ("db_node",),
    "bookstore.v1.StoryService": ("order_queue", "order_executor", "db_node", "payment"),
    "bookstore.v1.BackupService": ("order_queue", "order_executor", "db_node", "payment"),
    "bookstore.v1.raft.RaftService": ("order_queue", "order_executor", "db_node"),
    "bookstore.v1.raft.RaftAdminService": ("order_queue", "order_executor", "db_node"),
    "bookstore.v1.BullyService": ("order_executor",),
    "bookstore.v1.DecisionLogService": ("db_node",),
}
# Every process serves these gRPC services, so they need no network rule of their own. Operators reach them through the
# Kubernetes API server.
_GENERAL = {
    "bookstore.v1.MultiplexService",
    "bookstore.v1.IntrospectionService",
    "grpc.health.v1.Health",
    "grpc.reflection.v1alpha.ServerReflection",
}
# These callers do not run in a pod. The operator is outside the cluster, and only Compose runs the other two.
_ELSEWHERE = {permissions.OPERATOR, permissions.LAB, permissions.BACK_OFFICE}
# These connections do not use gRPC, so the table of permitted gRPC callers does not list them.
_WITHOUT_GRPC = {("order-queue", "postgres"), ("suggestions", "postgres"), ("frontend", "orchestrator")}


def allowed_by_the_table() -> set[tuple[str, str]]:
    workloads = {process.module: workload_of(process) for process in processes()}
    assert SERVED.keys() | _GENERAL == permissions.TABLE.keys()
    pairs = set()
    for service, callees in SERVED.items():
        for callers in permissions.TABLE[service].values():
            for caller, callee in itertools.product(callers, callees):
                if caller not in _ELSEWHERE:
                    pairs.add((workloads[callee if caller == permissions.SAME else caller], workloads[callee]))
    # Each verification service calls the other two, but not itself.
    return {
        (caller, callee)
        for caller, callee in pairs
        if caller != callee or callee.replace("-", "_") not in VERIFICATION_SERVICES
    }


def allowed_by_policies(directory: Path) -> set[tuple[str, str]]:
    """Returns the allowed (caller, callee) pairs. Asserts that each rule opens exactly the callee's ports."""
    sends, takes = set(), set()
    everybody = pods(directory)
    for policy in of_kind(directory, "NetworkPolicy").values():
        subjects = [pod for pod in everybody if pod.selected_by(policy["spec"]["podSelector"])]
        assert subjects, f"{policy['metadata']['name']} selects nobody"
        for rule in policy["spec"].get("egress", ()):
            for subject, peer in itertools.product(subjects, _peers(rule.get("to", ()), everybody)):
                assert _ports(rule) == set(peer.ports.values())
                sends.add((subject.workload, peer.workload))
        for rule in policy["spec"].get("ingress", ()):
            for subject, peer in itertools.product(subjects, _peers(rule.get("from", ()), everybody)):
                assert _ports(rule) == set(subject.ports.values())
                takes.add((peer.workload, subject.workload))
    assert sends == takes, "allowed at one end only"
    return sends


def _ports(rule: Object) -> set[int]:
    assert rule.get("ports"), "a rule without ports opens all of them"
    assert not any("endPort" in port for port in rule["ports"])
    return {port["port"] for port in rule["ports"]}


def _peers(listed: Sequence[Object], everybody: tuple[Pod, ...]) -> list[Pod]:
    selectors = [peer["podSelector"] for peer in listed if peer.keys() == {"podSelector"}]
    found = [pod for pod in everybody if any(pod.selected_by(selector) for selector in selectors)]
    assert all(any(pod.selected_by(selector) for pod in everybody) for selector in selectors)
    return found


@everywhere
def test_network_policies_match_the_table_of_callers(directory: Path) -> None:
    assert allowed_by_policies(directory) == allowed_by_the_table() | _WITHOUT_GRPC


@everywhere
@pytest.mark.parametrize("cluster", ["order-queue", "order-executor", "db-node"])
def test_raft_peers_reach_each_other_only_at_the_grpc_port(directory: Path, cluster: str) -> None:
    node = next(pod for pod in pods(directory) if pod.workload == cluster)
    for direction, peers in (("ingress", "from"), ("egress", "to")):
        open_ports = {
            port
            for policy in of_kind(directory, "NetworkPolicy").values()
            if node.selected_by(policy["spec"]["podSelector"])
            for rule in policy["spec"].get(direction, ())
            if node in _peers(rule.get(peers, ()), pods(directory))
            for port in _ports(rule)
        }
        assert open_ports == {node.ports["grpc"]}, direction


@everywhere
def test_all_other_connections_are_refused(directory: Path) -> None:
    policies = of_kind(directory, "NetworkPolicy")
    assert policies["nobody"]["spec"] == {"podSelector": {}, "policyTypes": ["Ingress", "Egress"]}
    outside = {
        (pod.workload, port)
        for policy in policies.values()
        for pod in pods(directory)
        if pod.selected_by(policy["spec"]["podSelector"])
        for rule in policy["spec"].get("egress", ())
        if any("ipBlock" in peer for peer in rule.get("to", ()))
        for port in _ports(rule)
    }
    assert outside == {
        ("fraud-detection", 443), ("suggestions", 443), ("payment-service", 443),
        ("orchestrator", 465), ("orchestrator", 587),
    }  # fmt: skip
    from_anywhere = {
        (pod.workload, port["port"])
        for policy in policies.values()
        for pod in pods(directory)
        if pod.selected_by(policy["spec"]["podSelector"])
        for rule in policy["spec"].get("ingress", ())
        if "from" not in rule
        for port in rule["ports"]
        if port["port"] in pod.ports
    }
    assert from_anywhere == {("frontend", "page"), ("orchestrator", "rest")}


@everywhere
def test_only_dns_is_allowed_to_any_address(directory: Path) -> None:
    to_anywhere = [
        (policy["spec"]["podSelector"], rule)
        for policy in of_kind(directory, "NetworkPolicy").values()
        for rule in policy["spec"].get("egress", ())
        if not rule.get("to")
    ]
    assert to_anywhere == [({}, {"ports": [{"port": 53, "protocol": "UDP"}, {"port": 53, "protocol": "TCP"}]})]
