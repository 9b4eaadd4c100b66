"""Every refused call is counted, and each kind is logged without flooding."""

import asyncio
from collections import Counter
from collections.abc import AsyncIterator, Iterator
from contextlib import aclosing, contextmanager
from pathlib import Path
from unittest import mock

import pytest
import structlog

from bookstore.operation import replicas
from tests.support.identities import Identities
from tests.support.rpc.payment_double import PaymentDouble
from tests.support.rpc.serving import Get, serve, stub_of
from utils.identity.spiffe import Identity
from utils.observe.counters import counters
from utils.pb.raft_pb2 import MessageBatch
from utils.raft.core.messages import PreVoteRequest, RaftMessage
from utils.raft.io.codec import message_to_proto
from utils.raft.io.servicer import RaftServicer
from utils.rpc import errors, gate
from utils.rpc.channel import Channel

GET = "/bookstore.v1.PaymentService/GetPayment"
OWN = Identity("payment", "payment-service")


@pytest.fixture(autouse=True)
def _nothing_was_logged(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(gate, "_logged_at", {})


@contextmanager
def recorded(status: str, level: str, why: str, *, is_denial: bool) -> Iterator[None]:
    before = Counter(counters())
    with structlog.testing.capture_logs() as logs:
        yield
    added = Counter(counters()) - before
    assert added[f"rpc.server.refused.{status}"] == 1
    assert added["rpc.server.denied"] == is_denial
    [line] = [line for line in logs if line["event"] == "a call was refused"]
    assert line["log_level"] == level
    assert why in line["why"]
    assert line["method"].startswith("/")


def presenting(pem: bytes) -> mock.Mock:
    return mock.Mock(auth_context=lambda: {"x509_pem_cert": [pem]}, abort=mock.AsyncMock())


@pytest.mark.parametrize(
    ("certificate", "why"),
    [(None, "need a certificate"), (mock.Mock(identity=OWN, expiry_error=lambda _now: "expired"), "expired")],
)
def test_a_missing_or_expired_certificate_is_recorded(certificate: mock.Mock | None, why: str) -> None:
    with recorded("unauthenticated", "warning", why, is_denial=True), pytest.raises(errors.Unauthenticated):
        gate.check_caller(OWN, certificate, GET)


def test_an_unusable_certificate_is_recorded() -> None:
    with recorded("unauthenticated", "warning", "cannot be", is_denial=True), pytest.raises(errors.Unauthenticated):
        gate.certificate_of(presenting(b"damaged"), GET)


async def test_a_raft_message_with_a_wrong_sender_is_recorded(tmp_path: Path) -> None:
    async def batches() -> AsyncIterator[MessageBatch]:
        message = RaftMessage("node3", "node2", PreVoteRequest(1, 0, 0))
        yield MessageBatch(cluster_id="c", messages=[message_to_proto(message)])

    pem = (Identities(tmp_path).files_of("db_node/node1") / "cert.pem").read_bytes()
    with recorded("permission_denied", "warning", "cannot speak for 'node3'", is_denial=True):
        await RaftServicer(mock.Mock(), cluster_id="c", node_id="node2").Deliver(batches(), presenting(pem))


async def test_the_refusals_of_the_server_and_its_methods_are_recorded() -> None:
    double = PaymentDouble()
    server = await serve(double)

    async def fail(method: str = GET, request: bytes = b"") -> None:
        with pytest.raises(errors.ServiceError):
            await channel.call(method, request, timeout_s=20)

    async with aclosing(Channel(f"127.0.0.1:{server.port}")) as channel:
        with recorded("unimplemented", "info", "not served", is_denial=False):
            await fail("/unknown")
        with recorded("invalid_argument", "warning", "cannot be decoded", is_denial=False):
            await fail(request=b"\xff")
        is_full = mock.patch("utils.rpc.server.CALLS_RUNNING_MAX", 0)
        with is_full, recorded("resource_exhausted", "warning", "calls are running", is_denial=False):
            await fail()
        denies = mock.patch.object(double, "error", errors.PermissionDenied("not yours"))
        with denies, recorded("permission_denied", "warning", "not yours", is_denial=True):
            await fail()

        # A call in flight keeps the stream open while the server stops.
        double.block("slow")
        slow = asyncio.create_task(stub_of(channel).GetPayment(Get(order_id="slow"), timeout=20))
        await double.called(2)
        stopping = asyncio.create_task(server.stop(20))
        with recorded("unavailable", "info", errors.STOPPING, is_denial=False):
            await fail()
        double.release()
        await slow
    await stopping


async def test_asking_a_node_for_its_engine_is_not_logged_as_a_refusal() -> None:
    server = await serve(PaymentDouble())
    with structlog.testing.capture_logs() as logs:
        assert await replicas.compare({"payment": [f"127.0.0.1:{server.port}"]}) == replicas.ReplicaComparison()
    await server.stop(0)
    assert [line for line in logs if line["event"] == "a call was refused"] == []


@pytest.mark.parametrize(("methods", "lines"), [(1, 1), (100, 32)])
def test_a_flood_is_counted_in_full_and_logged_once_a_minute(
    monkeypatch: pytest.MonkeyPatch, methods: int, lines: int
) -> None:
    clock = mock.Mock()
    monkeypatch.setattr(gate, "time", clock)
    before = counters().get("rpc.server.denied", 0)
    for now, expected in ((0, lines), (59, 0), (60, lines)):
        clock.monotonic.return_value = now
        with structlog.testing.capture_logs() as logs:
            for call in range(100):
                gate.record_denial(errors.PermissionDenied("no"), f"/{call % methods}", None)
        assert len(logs) == expected
    assert counters()["rpc.server.denied"] == before + 300
