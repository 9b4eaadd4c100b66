"""With OpenTelemetry enabled, each order is one trace that shows who called whom, and with what result."""

import json
import os
import secrets
import signal
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any, Final

import httpx
import pytest

from bookstore.launcher.system import PORTS, POSTGRES, QUEUE_NODES
from bookstore.shop.rules.changes.money import RefundAll
from bookstore.testing.running import RunningSystem
from bookstore.testing.shop_client import runtime
from tests.support.order_queue.words import change_request
from tests.support.otlp import OtlpReceiver, Span
from tests.support.shop import FIXED_PAYMENT_OUTCOMES, bank_transfer_body, leader
from tests.support.waiting import eventually
from tests.support.whole_shop.shop_http import shop_http
from utils.api.sample_order import order_body
from utils.cluster.topology import PAYMENT
from utils.pb.change_pb2_grpc import ChangeServiceStub
from utils.rpc.cluster import ClusterChannel
from utils.verification.events import CAUSAL_ORDER

# Not in CI: it needs a shop of its own, because tracing is off by default.
pytestmark = [pytest.mark.not_in_ci, pytest.mark.system]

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
    "take order",
    "SendPrepare",
    "Propose",
    "SendDecision",
    "Complete",
)


@dataclass
class TracedShop:
    system: RunningSystem
    receiver: OtlpReceiver


@pytest.fixture(scope="module")
def shop(tmp_path_factory: pytest.TempPathFactory) -> Iterator[TracedShop]:
    with OtlpReceiver() as receiver:
        settings = {
            **FIXED_PAYMENT_OUTCOMES,
            **receiver.settings,
            # Export spans often, so that tests wait less and a killed process loses few spans.
            "OTEL_BSP_SCHEDULE_DELAY": "200",
            "MUTUAL_TLS": "on",
        }
        with RunningSystem(tmp_path_factory.mktemp("bookstore"), settings) as system:
            yield TracedShop(system, receiver)


@pytest.fixture
def http(shop: TracedShop) -> Iterator[httpx.Client]:
    with shop_http(shop.system) as client:
        yield client


def traceparent() -> tuple[str, str, str]:
    trace_id, span_id = secrets.token_hex(16), secrets.token_hex(8)
    return trace_id, span_id, f"00-{trace_id}-{span_id}-01"


async def refund(system: RunningSystem, order_id: str) -> None:
    channel = ClusterChannel([system.address(node) for node in QUEUE_NODES])
    request = change_request(order_id, RefundAll("Came back unopened.", restock=False))
    await ChangeServiceStub(channel).ChangeOrder(request, timeout=10)
    await channel.close()


def whole_trace(shop: TracedShop, trace_id: str, client_span: str) -> list[Span]:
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


def errors(shop: TracedShop, trace_id: str) -> list[Span]:
    """Leaves out timeouts, and the suggestions with their short deadline: on a slow machine those really fail."""
    failed = (span for span in shop.receiver.spans(trace_id) if span.is_error and span.process != "suggestions")
    return [span for span in failed if span.attributes["error.type"] != "DEADLINE_EXCEEDED"]


def test_an_order_is_one_trace_through_every_service(shop: TracedShop, http: httpx.Client) -> None:
    trace_id, client_span, parent = traceparent()
    body = http.post("/checkout", json=order_body(("Harry Potter", 1)), headers={"traceparent": parent}).json()
    assert body["status"] == "Order Approved"
    assert not [name for name in body["clock"] if "trace" in name]
    services = set(SERVICES.values()) - {"frontend", "back_office"}
    steps = {
        *STEPS,
        *(f"event {letter}" for letter in CAUSAL_ORDER),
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
    processes = {span.span_id: SERVICES[span.process] for span in spans}
    edges = {(processes.get(span.parent_id), SERVICES[span.process]) for span in spans}
    assert {caller for caller, callee in edges if callee in ("payment", "db_node")} == {"order_executor"}
    runtime().run(refund(shop.system, body["orderId"]))
    eventually(
        lambda: any(span.name == "refund" for span in shop.receiver.spans(trace_id)), "the refund is in the same trace"
    )


@pytest.mark.parametrize(
    ("order", "decision", "outcome"),
    [
        (order_body(("Harry Potter", 1)), "commit", "approved"),
        (bank_transfer_body(("Harry Potter", 1)), "abort", "rejected"),
    ],
)
def test_spans_carry_the_votes_and_the_outcome_and_none_is_an_error(
    shop: TracedShop, http: httpx.Client, order: Any, decision: str, outcome: str
) -> None:
    trace_id, client_span, parent = traceparent()
    # For a key that it has seen, the orchestrator first asks the queue for an earlier order, which does not exist.
    key = {"Idempotency-Key": secrets.token_hex(16)}
    assert http.post("/checkout", json=order | {"shownTotalCents": 1}, headers=key).status_code == 409
    http.post("/checkout", json=order, headers={"traceparent": parent, **key})

    def values(name: str) -> dict[str, Any]:
        spans = shop.receiver.spans(trace_id)
        return {SERVICES[span.process]: span.attributes[name] for span in spans if name in span.attributes}

    eventually(
        lambda: values("bookstore.vote").keys() == {"order_executor", "db_node", "payment"},
        lambda: f"the spans have the votes: {values('bookstore.vote')}",
    )
    assert values("bookstore.vote")["payment"] == decision
    everywhere = dict.fromkeys(("order_executor", "db_node", "payment"), decision)
    eventually(lambda: values("bookstore.decision") == everywhere, "the spans have the decision")
    whole_trace(shop, trace_id, client_span)
    assert values("bookstore.outcome") == {"orchestrator": outcome, "order_executor": outcome}
    assert values("bookstore.reasons").get("orchestrator") == (None if outcome == "approved" else ["payment_declined"])
    eventually(
        lambda: any("NOT_FOUND" in span.attributes.values() for span in shop.receiver.spans(trace_id)),
        "the queue has sent the span of the lookup",
    )
    assert errors(shop, trace_id) == []


def test_an_order_that_fails_verification_has_no_error_span(shop: TracedShop, http: httpx.Client) -> None:
    trace_id, _, parent = traceparent()
    assert http.post("/v2/checkout", json=order_body(("No Such Book", 1)), headers={"traceparent": parent}).is_error

    def rejections() -> set[str]:
        spans = shop.receiver.spans(trace_id)
        return {span.name for span in spans if span.attributes.get("bookstore.outcome") == "rejected"}

    eventually(lambda: rejections() == {"POST /v2/checkout", "event A"}, "the failed step names the outcome")
    assert errors(shop, trace_id) == []


def test_http_spans_have_the_path_without_private_parts(shop: TracedShop, http: httpx.Client) -> None:
    trace_id, _, parent = traceparent()
    order_id = http.post("/checkout", json=order_body(("Harry Potter", 1))).json()["orderId"]
    paths = {
        "/books/search?q=private": "/books/search",
        "/api/database/stock/1984": "/api/database/stock/1984",
        f"/v2/orders/{order_id}": "/v2/orders/REDACTED",
        "/book/ada@example.com": "/book/REDACTED",
        "/reset/a-token": "/REDACTED",
    }
    for path in paths:
        http.get(path, headers={"traceparent": parent})

    def requests() -> list[Span]:
        return [span for span in shop.receiver.spans(trace_id) if "url.path" in span.attributes]

    eventually(lambda: len(requests()) == len(paths), "every request has a span")
    assert [span.attributes["url.path"] for span in requests()] == list(paths.values())
    assert {span.attributes["url.scheme"] for span in requests()} == {"http"}
    assert requests()[-1].name == "GET"


def test_the_next_leader_continues_the_trace(shop: TracedShop, http: httpx.Client) -> None:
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

    def is_attached() -> bool:
        """The only spans without a parent are calls whose caller was killed before it exported its span."""
        spans = shop.receiver.spans(trace_id)
        known = {client_span, *(span.span_id for span in spans)}
        attached = [span.name for span in spans if span.parent_id in known]
        orphans = {span.name for span in spans if span.parent_id not in known}
        has_both_attempts = attached.count(prepared) >= 2 and sum(span.name == prepared for span in spans) > 2
        return "RecordAsFinished" in attached and has_both_attempts and orphans <= {prepared}

    eventually(is_attached, "the next leader's steps and their calls are attached to the request")
    spans = shop.receiver.spans(trace_id)
    [complete] = [span for span in spans if span.name == "Complete"]
    assert complete.process != killed


def test_the_log_of_an_order_names_its_trace(shop: TracedShop, http: httpx.Client) -> None:
    trace_id, _, parent = traceparent()
    order_id = http.post("/checkout", json=order_body(("1984", 1)), headers={"traceparent": parent}).json()["orderId"]

    def lines() -> list[dict[str, Any]]:
        logs = (shop.system.data_directory / "logs").glob("*.log")
        found = [json.loads(line) for log in logs for line in log.read_text().splitlines() if order_id in line]
        return [line for line in found if line.get("order_id") == order_id]

    services = {"orchestrator", "order_queue", "payment"}
    eventually(lambda: {line["service"] for line in lines() if "trace_id" in line} >= services, "the lines are written")
    assert {line["trace_id"] for line in lines() if "trace_id" in line} == {trace_id}
