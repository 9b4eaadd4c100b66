"""Mutual TLS in containers: clients without a valid certificate are rejected, and each service is restricted."""

from collections.abc import Iterator
from functools import partial

import pytest
from cryptography import x509

from bookstore.testing.shop_client import runtime
from tests.deploy.compose.customers import CLIENTS, bookstore, customers
from tests.support.compose import Compose, docker
from tests.support.waiting import eventually
from utils.rpc.channel import Channel
from utils.rpc.errors import Unavailable
from utils.rpc.transport import CLEAR_TEXT

pytestmark = [pytest.mark.not_in_ci, pytest.mark.system, pytest.mark.timeout(4_800)]

PORTS = {
    "transaction_verification": 50052,
    "fraud_detection": 50051,
    "suggestions": 50053,
    "payment-service": 50053,
    **{f"order_queue_{number}": 50054 for number in (1, 2, 3)},
    **{f"order_executor_{number}": 50051 for number in (1, 2, 3)},
    **{f"db-node{number}": 50052 for number in (1, 2, 3)},
}
CHECK = "/grpc.health.v1.Health/Check"
# This script runs in a container that has only our image and our CA's public certificate.
STRANGER = """
import socket, sys
from pathlib import Path
import grpc
from grpc_health.v1 import health_pb2, health_pb2_grpc
from utils.identity.authority import Authorities
from utils.identity.distribution import CertificateOwner, distribute

distribute(Authorities(Path("/tmp/authority")), [CertificateOwner.parse("operator/operator")], Path("/tmp"))
key, certificate = (Path("/tmp/operator", name).read_bytes() for name in ("key.pem", "cert.pem"))
ours = sys.argv[1].encode()
for address in sys.argv[2:]:
    host, _, port = address.rpartition(":")
    socket.create_connection((host, int(port)), timeout=10).close()
    for channel in (
        grpc.insecure_channel(address),
        grpc.secure_channel(address, grpc.ssl_channel_credentials(ours)),
        grpc.secure_channel(address, grpc.ssl_channel_credentials(ours, key, certificate)),
    ):
        try:
            health_pb2_grpc.HealthStub(channel).Check(health_pb2.HealthCheckRequest(), timeout=10)
            print(address, "ANSWERED")
        except grpc.RpcError as error:
            print(address, error.code().name)
        channel.close()
"""
# This script sends a malformed request, using the certificate of the container that it runs in.
CALL = """
import asyncio, sys
from utils.config import from_environment
from utils.identity.config import TlsConfig
from utils.rpc.channel import Channel
from utils.rpc.errors import ServiceError
from utils.rpc.transport import credentials_from

async def call(address, method):
    channel = Channel(address, credentials_from(from_environment(TlsConfig)))
    try:
        await channel.call(method, bytes([255]), timeout_s=20)
    except ServiceError as error:
        print(error.code)
    await channel.close()

asyncio.run(call(*sys.argv[1:]))
"""
SHOWN = "import ssl, sys; print(ssl.get_server_certificate(('localhost', int(sys.argv[1]))))"


@pytest.fixture(scope="module")
def networks(compose: Compose) -> dict[str, list[str]]:
    """The host:port addresses of the gRPC services in each network."""
    found: dict[str, list[str]] = {}
    for service, container in compose.inspect().items():
        if service in PORTS:
            for network in container["NetworkSettings"]["Networks"]:
                found.setdefault(network, []).append(f"{service}:{PORTS[service]}")
    return found


def test_a_client_without_a_valid_certificate_is_rejected_on_every_network(
    compose: Compose, networks: dict[str, list[str]]
) -> None:
    assert compose.operator is not None
    ours = (compose.operator / "ca.pem").read_text()
    tried = set()
    for network, addresses in networks.items():
        command = ("python", "-c", STRANGER, ours, *addresses)
        output = docker("run", "--rm", "--network", network, "bookstore-services", *command).splitlines()
        assert output == [f"{address} UNAVAILABLE" for address in addresses for _ in range(3)]
        tried |= set(addresses)
    assert tried == {f"{service}:{port}" for service, port in PORTS.items()}


def test_every_published_grpc_port_rejects_clear_text(compose: Compose) -> None:
    async def call(port: int) -> None:
        channel = Channel(f"127.0.0.1:{port}", CLEAR_TEXT)
        try:
            await channel.call(CHECK, b"", timeout_s=10)
        finally:
            await channel.close()

    published = list(_published(compose))
    assert {service for service, _ in published} == PORTS.keys() - {"payment-service"}
    for _, port in published:
        with pytest.raises(Unavailable):
            runtime().run(call(port))


def _published(compose: Compose) -> Iterator[tuple[str, int]]:
    for service, container in compose.inspect().items():
        if service in PORTS:
            for bindings in (container["NetworkSettings"]["Ports"] or {}).values():
                yield from ((service, int(binding["HostPort"])) for binding in bindings or [])


@pytest.mark.parametrize(
    ("caller", "callee", "method", "code"),
    [
        ("orchestrator", "payment-service", CHECK, "invalid_argument"),
        ("orchestrator", "payment-service", "/bookstore.v1.ParticipantService/Prepare", "permission_denied"),
        ("order_executor_1", "payment-service", "/bookstore.v1.ParticipantService/Prepare", "invalid_argument"),
        ("order_executor_1", "payment-service", "/bookstore.v1.PaymentService/ListCaptures", "permission_denied"),
        ("order_executor_1", "order_queue_1", "/bookstore.v1.OrderQueueService/Dequeue", "invalid_argument"),
        ("db-node1", "order_queue_1", "/bookstore.v1.OrderQueueService/Dequeue", "permission_denied"),
        ("order_queue_1", "db-node1", "/bookstore.v1.raft.RaftAdminService/Join", "permission_denied"),
        ("suggestions", "db-node1", "/bookstore.v1.DatabaseService/ReadAll", "invalid_argument"),
        ("suggestions", "db-node1", "/bookstore.v1.DatabaseService/Write", "permission_denied"),
        ("fraud_detection", "suggestions", "/bookstore.v1.SuggestionsService/SuggestBooks", "permission_denied"),
        ("fraud_detection", "suggestions", "/bookstore.v1.VerificationPeer/Notify", "invalid_argument"),
    ],
)
def test_a_service_is_authorised_only_for_its_own_calls(
    compose: Compose, caller: str, callee: str, method: str, code: str
) -> None:
    output = compose("exec", "-T", caller, "python", "-c", CALL, f"{callee}:{PORTS[callee]}", method)
    assert output.strip() == code


def test_the_operator_queries_the_containers_from_the_host(compose: Compose) -> None:
    nodes = "127.0.0.1:16071,127.0.0.1:16072,127.0.0.1:16073"
    assert "leads in term" in bookstore("cluster", "--nodes", nodes, "status", "order_queue")


def is_issued_by(authority: str, compose: Compose, service: str) -> bool:
    return issuer(compose, service) == authority


def issuer(compose: Compose, service: str) -> str:
    """Returns the issuer of the certificate that the service currently presents."""
    shown = compose("exec", "-T", service, "python", "-c", SHOWN, str(PORTS[service]))
    return x509.load_pem_x509_certificate(shown.encode()).issuer.rfc4514_string()


def test_the_authority_is_rotated_while_customers_order(compose: Compose) -> None:
    authority = compose.container("authority")
    with customers("Moby-Dick") as ordering:
        docker("exec", authority, "python", "-m", "utils.identity", "replace")
        trusted = [
            compose("exec", "-T", service, "cat", "/run/identity/ca.pem") for service in ("orchestrator", *PORTS)
        ]
        (bundle,) = set(trusted)
        before, after = (it.subject.rfc4514_string() for it in x509.load_pem_x509_certificates(bundle.encode()))
        # Refresh the operator's TLS files, which later tests also use.
        docker("cp", f"{authority}:/granted/operator/.", str(compose.operator))
        assert {issuer(compose, service) for service in PORTS} == {before}
        ordering.wait_for(CLIENTS)
        docker("exec", "--env", "AUTHORITY_OVERLAP_HOURS=0", authority, "python", "-m", "utils.identity", "issue")
        docker("cp", f"{authority}:/granted/operator/.", str(compose.operator))
        for service in PORTS:
            eventually(partial(is_issued_by, after, compose, service), f"{service} shows its new certificate")
        ordering.wait_for(2 * CLIENTS)
