"""Network policies allow exactly the connections that utils/identity/permissions.py needs."""

import itertools
from collections.abc import Sequence
from pathlib import Path

import pytest

from tests.deploy.kustomization import Object
from tests.deploy.manifests import BASE, CLUSTERS, OVERLAYS, Pod, of_kind, pods, with_external_postgres
from utils.identity import permissions

everywhere = pytest.mark.parametrize("directory", [BASE, *OVERLAYS], ids=lambda path: path.name)
VERIFICATION_SERVICES = ("transaction_verification", "fraud_detection", "suggestions")
SERVED = {
    "bookstore.v1.TransactionVerificationService": ("transaction_verification",),
    "bookstore.v1.FraudDetectionService": ("fraud_detection",),
    "bookstore.v1.SuggestionsService": ("suggestions",),
    "bookstore.v1.DiscoveryService": ("suggestions",),
    "bookstore.v1.SearchIndexService": ("suggestions",),
    "bookstore.v1.CoverService": ("suggestions",),
    "bookstore.v1.VerificationPeer": VERIFICATION_SERVICES,
    "bookstore.v1.OrderQueueService": ("order_queue",),
    "bookstore.v1.ChangeService": ("order_queue",),
    "bookstore.v1.RefundService": ("order_queue",),
    "bookstore.v1.FulfilmentService": ("order_queue",),
    "bookstore.v1.ArchiveService": ("order_queue",),
    "bookstore.v1.BillService": ("order_queue",),
    "bookstore.v1.CustomerService": ("order_queue",),
    "bookstore.v1.OutboxService": ("order_queue",),
    "bookstore.v1.ProviderService": ("payment",),
    "bookstore.v1.ParticipantService": ("db_node", "payment"),
    "bookstore.v1.CoordinatorService": ("order_executor",),
    "bookstore.v1.OrderExecutorService": ("order_executor",),
    "bookstore.v1.PendingOrderService": ("order_queue",),
    "bookstore.v1.StuckOrderService": ("order_executor",),
    "bookstore.v1.InDoubtService": ("db_node", "payment"),
    "bookstore.v1.PaymentService": ("payment",),
    "bookstore.v1.DatabaseService": ("db_node",),
    "bookstore.v1.DigestService": ("order_queue", "order_executor", "db_node", "payment"),
    "bookstore.v1.StoryService": ("order_queue", "order_executor", "db_node", "payment"),
    "bookstore.v1.BackupService": ("order_queue", "order_executor", "db_node", "payment"),
    "bookstore.v1.raft.RaftService": ("order_queue", "order_executor", "db_node", "payment"),
    "bookstore.v1.raft.RaftAdminService": ("order_queue", "order_executor", "db_node", "payment"),
    "bookstore.v1.WitnessService": ("order_executor", "db_node"),
    "bookstore.v1.PaymentWitnessService": ("payment",),
    "bookstore.v1.CrossCheckService": ("order_queue",),
    "bookstore.v1.UpgradeService": ("order_queue",),
    "bookstore.v1.UpgradeRelayService": ("order_executor",),
    "bookstore.v1.BullyService": ("order_executor",),
    "bookstore.v1.BookIndexService": ("db_node",),
    "bookstore.v1.DecisionLogService": ("db_node",),
}
_GRPC_SERVICES = tuple({service for services in SERVED.values() for service in services})
SERVED |= dict.fromkeys(
    ("bookstore.v1.IntrospectionService", "grpc.health.v1.Health", "grpc.reflection.v1alpha.ServerReflection"),
    _GRPC_SERVICES,
)
# These services only carry calls, or check the ends of links, that the table allows by themselves.
_CARRIERS = {"bookstore.v1.MultiplexService", "bookstore.v1.LinkService", "bookstore.v1.MemberService"}
_POSTGRES_CLIENTS = ("order-queue", "suggestions", "operator", "backups")
# These connections do not use gRPC, so the table of permitted gRPC callers does not list them.
_WITHOUT_GRPC = {
    *((client, "postgres") for client in _POSTGRES_CLIENTS), ("frontend", "orchestrator"), ("operator", "orchestrator"),
}  # fmt: skip
# cert-manager creates the pods that this policy selects.
_FOR_OTHER_PODS = "acme-challenge"


def allowed_by_the_table() -> set[tuple[str, str]]:
    assert SERVED.keys() | _CARRIERS == permissions.TABLE.keys()
    pairs = set()
    for service, callees in SERVED.items():
        for callers in permissions.TABLE[service].values():
            # Only Compose runs the lab, and our manifests have no added participant.
            for caller, callee in itertools.product(set(callers) - {permissions.LAB, permissions.PARTICIPANT}, callees):
                pairs.add((callee if caller == permissions.SAME else caller, callee))
    # The backups have the operator's identity, but may call only the services that store data.
    pairs |= {("backups", callee) for callee in SERVED["bookstore.v1.BackupService"]}
    # Each verification service calls the other two, but not itself.
    return {
        (caller.replace("_", "-"), callee.replace("_", "-"))
        for caller, callee in pairs
        if caller != callee or callee not in VERIFICATION_SERVICES
    }


def allowed_by_policies(directory: Path) -> set[tuple[str, str]]:
    """Returns the allowed (caller, callee) pairs. Asserts that each rule opens exactly the callee's ports."""
    sends, takes = set(), set()
    everybody = pods(directory)
    for policy in of_kind(directory, "NetworkPolicy").values():
        subjects = [pod for pod in everybody if pod.selected_by(policy["spec"]["podSelector"])]
        name = policy["metadata"]["name"]
        assert subjects or name == _FOR_OTHER_PODS, f"{name} selects nobody"
        for rule in policy["spec"].get("egress", ()):
            for subject, peer in itertools.product(subjects, _peers(rule.get("to", ()), everybody)):
                assert _ports(rule, peer) == _served(peer)
                sends.add((subject.workload, peer.workload))
        for rule in policy["spec"].get("ingress", ()):
            for subject, peer in itertools.product(subjects, _peers(rule.get("from", ()), everybody)):
                assert _ports(rule, subject) == _served(subject)
                takes.add((peer.workload, subject.workload))
    assert sends == takes, "allowed at one end only"
    return sends


def _served(pod: Pod) -> set[int]:
    """The health port needs no rule, because policies do not apply to the kubelet's probes."""
    return {number for name, number in pod.ports.items() if name != "health"}


def _ports(rule: Object, callee: Pod | None = None) -> set[int]:
    assert rule.get("ports"), "a rule without ports opens all of them"
    assert not any("endPort" in port for port in rule["ports"])
    names = callee.ports if callee else {}
    return {names.get(port["port"], port["port"]) for port in rule["ports"]}


def _peers(listed: Sequence[Object], everybody: tuple[Pod, ...]) -> list[Pod]:
    selectors = [peer["podSelector"] for peer in listed if peer.keys() == {"podSelector"}]
    found = [pod for pod in everybody if any(pod.selected_by(selector) for selector in selectors)]
    assert all(any(pod.selected_by(selector) for pod in everybody) for selector in selectors)
    return found


@everywhere
def test_network_policies_match_the_table_of_callers(directory: Path) -> None:
    assert allowed_by_policies(directory) == allowed_by_the_table() | _WITHOUT_GRPC


@everywhere
@pytest.mark.parametrize("cluster", CLUSTERS)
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
        ("fraud-detection", 443), ("suggestions", 443), ("payment", 443),
        ("orchestrator", 465), ("orchestrator", 587), ("back-office", 465), ("back-office", 587),
    }  # fmt: skip
    from_anywhere = {
        (pod.workload, port["port"])
        for policy in policies.values()
        for pod in pods(directory)
        if pod.selected_by(policy["spec"]["podSelector"])
        for rule in policy["spec"].get("ingress", ())
        if "from" not in rule
        for port in rule["ports"]
        if port["port"] in {*pod.ports, *pod.ports.values()}
    }
    behind_the_ingress = {("back-office", "office")} if of_kind(directory, "Ingress") else set()
    assert from_anywhere == {("frontend", "page"), ("orchestrator", "rest"), *behind_the_ingress}


def open_to_any_address(directory: Path) -> set[tuple[str, int]]:
    """Returns (workload, port) for every port but that of DNS."""
    return {
        (pod.workload, port)
        for policy in of_kind(directory, "NetworkPolicy").values()
        for pod in pods(directory)
        if pod.selected_by(policy["spec"]["podSelector"])
        for rule in policy["spec"].get("egress", ())
        if not rule.get("to")
        for port in _ports(rule) - {53}
    }


@everywhere
def test_only_dns_and_the_api_server_may_be_at_any_address(directory: Path) -> None:
    assert of_kind(directory, "NetworkPolicy")["names"]["spec"] == {
        "podSelector": {},
        "policyTypes": ["Egress"],
        "egress": [{"ports": [{"port": 53, "protocol": "UDP"}, {"port": 53, "protocol": "TCP"}]}],
    }
    assert open_to_any_address(directory) == {("authority", 443), ("authority", 6443)}


def test_an_external_postgres_replaces_the_built_in_one_for_all_its_clients(tmp_path: Path) -> None:
    overlay = with_external_postgres(tmp_path)
    assert "postgres" not in of_kind(overlay, "StatefulSet", "Service", "NetworkPolicy")
    clients = {pod.workload for pod in pods(overlay) if "DATABASE_URL_FILE" in pod.environment}
    assert clients == set(_POSTGRES_CLIENTS)
    assert open_to_any_address(overlay) - open_to_any_address(BASE) == {(client, 5432) for client in clients}
