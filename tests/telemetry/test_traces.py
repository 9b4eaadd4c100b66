"""With OpenTelemetry enabled, each order is one trace."""

import json
import os
import secrets
import signal
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any, Final

import httpx
import pytest

from bookstore.launcher.certificates import call_as
from bookstore.launcher.system import PAYMENT, PORTS, POSTGRES, QUEUE_NODES
from bookstore.testing.running import RunningSystem
from bookstore.testing.shop_client import order_body, runtime
from tests.conftest import FIXED_PAYMENT_OUTCOMES
from tests.e2e.shop_http import shop_http
from tests.support.otlp import OtlpReceiver, Span
from tests.support.shop import leader
from tests.support.waiting import eventually
from utils.pb import refund_pb2, refund_pb2_grpc
from utils.rpc.cluster import ClusterChannel

pytestmark = pytest.mark.system

SERVICES: Final = {
    **{name: name.replace("-", "_").rstrip("_123") for name in PORTS if name != POSTGRES},
    PAYMENT: "payment",
}
# The spans in an approved order's trace, sorted by start time.
STEPS: Final = (
    "POST /checkout",
    "bookstore.v1.TransactionVerificationService/VerifyTransaction",
    "event A",
    "bookstore.v1.OrderQueueService/Enqueue",
    "SendPrepare",
    "Propose",
    "SendDecision",
    "Complete",
)


@dataclass
class Shop:
    system: RunningSystem
    receiver: OtlpReceiver


@pytest.fixture(scope="module")
def shop(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Shop]:
    with OtlpReceiver() as receiver:
        settings = {
            **FIXED_PAYMENT_OUTCOMES,
            **receiver.settings,
            # Export spans often, so that tests wait less and a killed process loses few spans.
            "OTEL_BSP_SCHEDULE_DELAY": "200",
            "MUTUAL_TLS": "on",
        }
        with RunningSystem(tmp_path_factory.mktemp("bookstore"), settings) as system:
            call_as(system.state.tls_dir)
            yield Shop(system, receiver)
            call_as("")


@pytest.fixture
def http(shop: Shop) -> Iterator[httpx.Client]:
    with shop_http(shop.system) as client:
        yield client


def traceparent() -> tuple[str, str, str]:
    trace_id, span_id = secrets.token_hex(16), secrets.token_hex(8)
    return trace_id, span_id, f"00-{trace_id}-{span_id}-01"


async def refund(system: RunningSystem, order_id: str) -> None:
    channel = ClusterChannel([system.address(node) for node in QUEUE_NODES])
    stub = refund_pb2_grpc.RefundServiceStub(channel)
    request = refund_pb2.RequestRefundRequest(order_id=order_id, operator="ada", reason="Came back unopened.")
    await stub.RequestRefund(request, timeout=10)
    await channel.close()


def whole_trace(shop: Shop, trace_id: str, client_span: str) -> list[Span]:
    """Waits until the order is fully acknowledged and every span's parent has arrived. Returns the spans."""
    eventually(
        lambda: any(span.name == "RecordAsFinished" for span in shop.receiver.spans(trace_id)), "the trace is complete"
    )
    spans: list[Span] = []

    def has_all_parents() -> bool:
        spans[:] = shop.receiver.spans(trace_id)
        return {span.parent_id for span in spans} <= {client_span, *(span.span_id for span in spans)}

    eventually(has_all_parents, f"every span has its parent: {spans}")
    return spans


def test_an_order_is_one_trace_through_every_service(shop: Shop, http: httpx.Client) -> None:
    trace_id, client_span, parent = traceparent()
    body = http.post("/checkout", json=order_body(("Harry Potter", 1)), headers={"traceparent": parent}).json()
    assert body["status"] == "Order Approved"
    assert not [name for name in body["clock"] if "trace" in name]
    services = set(SERVICES.values()) - {"frontend", "back_office"}
    steps = {
        *STEPS,
        *(f"event {letter}" for letter in "ABCDEF"),
        "wait in the queue",
        "bookstore.v1.ParticipantService/Prepare",
        "bookstore.v1.ParticipantService/Decide",
    }

    def is_everywhere() -> bool:
        spans = shop.receiver.spans(trace_id)
        return {SERVICES[span.process] for span in spans} == services and {span.name for span in spans} >= steps

    # Each process exports its spans on its own schedule.
    eventually(is_everywhere, "every service has sent its steps")
    spans = whole_trace(shop, trace_id, client_span)
    assert [span.name for span in spans if span.parent_id == client_span] == ["POST /checkout"]
    first = [next(index for index, span in enumerate(spans) if span.name == step) for step in STEPS]
    assert first == sorted(first), spans
    runtime().run(refund(shop.system, body["orderId"]))
    eventually(
        lambda: any(span.name == "refund" for span in shop.receiver.spans(trace_id)), "the refund is in the same trace"
    )


def test_the_next_leader_continues_the_trace(shop: Shop, http: httpx.Client) -> None:
    trace_id, client_span, parent = traceparent()
    payment = shop.system.pid(PAYMENT)
    # While the payment service is paused, the attempt stays in flight.
    os.kill(payment, signal.SIGSTOP)
    try:
        order = order_body(("Clean Code", 1))
        order_id = http.post("/v2/checkout", json=order, headers={"traceparent": parent}).json()["orderId"]
        prepared = "bookstore.v1.ParticipantService/Prepare"
        eventually(
            lambda: any(span.name == prepared for span in shop.receiver.spans(trace_id)),
            "the database receives Prepare",
        )
        killed = leader(shop.system, "order_executor")
        os.kill(shop.system.pid(killed), signal.SIGKILL)
    finally:
        os.kill(payment, signal.SIGCONT)
    assert http.get(f"/v2/orders/{order_id}", headers={"Prefer": "wait=20"}).json()["status"] == "Order Approved"
    spans = whole_trace(shop, trace_id, client_span)
    [complete] = [span for span in spans if span.name == "Complete"]
    assert complete.process != killed
    assert sum(span.name == prepared for span in spans) > 2


def test_the_log_of_an_order_names_its_trace(shop: Shop, http: httpx.Client) -> None:
    trace_id, _, parent = traceparent()
    order_id = http.post("/checkout", json=order_body(("1984", 1)), headers={"traceparent": parent}).json()["orderId"]

    def lines() -> list[dict[str, Any]]:
        logs = (shop.system.data_directory / "logs").glob("*.log")
        found = [json.loads(line) for log in logs for line in log.read_text().splitlines() if order_id in line]
        return [line for line in found if line.get("order_id") == order_id]

    logged = lines()
    assert {line["trace_id"] for line in logged if "trace_id" in line} == {trace_id}
    assert {line["service"] for line in logged if "trace_id" in line} >= {"orchestrator", "order_queue", "payment"}
