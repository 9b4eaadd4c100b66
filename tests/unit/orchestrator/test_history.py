"""Tests the API for an order's event history, at each stage of the order and while services are unavailable."""

from typing import Any

import msgspec
import pytest

from bookstore.shop.rules.record.shop_record import ShopRecord, WholeRefund
from orchestrator.model.history import Claim, CollectedHistory
from tests.support.orchestrator.api import check_response
from tests.support.orchestrator.fakes import INSTRUMENT
from tests.support.orchestrator.shop import AppOnFakes
from tests.support.shiviz import parse
from utils.clocks.history import HistoryEvent
from utils.clocks.vector_clock import TRACE_PREFIX, VectorClock
from utils.domain.order import PricedItem, QueuedOrder, Reason
from utils.domain.order_result import OrderState

ORDER_ID = "0" * 31 + "7"
ORDER = QueuedOrder(ORDER_ID, (PricedItem("Book A", 1, 1999),), 0, 1999, INSTRUMENT)
CODE = "PAY-1"
EXECUTOR_COUNTS = 3 << 20


def event(host: str, name: str, number: int = 0, **counts: int) -> HistoryEvent:
    """Builds an event. If `number` is nonzero, the event belongs to that commit attempt and follows the enqueue."""
    known = {"orchestrator": 1, "transaction_verification": 1, "order_queue": 1} if number else {}
    return HistoryEvent(host, name, VectorClock(known | counts), epoch=3 if number else 0, number=number)


RECEIVED = event("orchestrator", "received", orchestrator=1)
A = event("transaction_verification", "A", orchestrator=1, transaction_verification=1)
ENQUEUED = event("order_queue", "enqueued", orchestrator=1, transaction_verification=1, order_queue=1)
PREPARE = event("order_executor", "prepare", 2, order_executor=EXECUTOR_COUNTS + 1)
VOTES = (
    event("database", "busy", 1, order_executor=EXECUTOR_COUNTS, database=1),
    event("database", "prepared", 2, order_executor=EXECUTOR_COUNTS + 1, database=2),
    event("payment", "prepared", 2, order_executor=EXECUTOR_COUNTS + 1, payment=1),
)
DECIDED = event("order_executor", "commit decided", 2, order_executor=EXECUTOR_COUNTS + 2, database=2, payment=1)
COMMITTED = event("database", "committed", 2, order_executor=EXECUTOR_COUNTS + 2, database=3, payment=1)
PENDING = CollectedHistory(
    ShopRecord(ORDER_ID, OrderState.PENDING, 41, b"", order=ORDER),
    (RECEIVED, A, ENQUEUED),
)
UNDER_WAY = msgspec.structs.replace(
    PENDING,
    claim=Claim("order_executor_2", 3),
    under_way=(3, 2),
    events=(*PENDING.events, PREPARE, *VOTES),
)
COMMITTING = msgspec.structs.replace(
    UNDER_WAY,
    under_way=None,
    events=(*UNDER_WAY.events, DECIDED, COMMITTED),
)


@pytest.fixture
def shop() -> AppOnFakes:
    return AppOnFakes()


def trace(shop: AppOnFakes, history: CollectedHistory) -> dict[str, Any]:
    shop.histories.known[ORDER_ID] = history
    response = shop.get(f"/v2/orders/{ORDER_ID}/trace", "/v2/orders/{orderId}/trace")
    assert response.status_code == 200
    payload: dict[str, Any] = response.get_json()
    return payload


def test_a_queued_order_lists_its_remaining_steps(shop: AppOnFakes) -> None:
    payload = trace(shop, PENDING)
    assert (payload["status"], payload["queue"]["position"], payload["queue"]["ended"]) == ("PENDING", 41, False)
    assert payload["pending"] == ["an executor claims the order", "the queue records the result"]
    assert [each["event"] for each in payload["events"]] == ["received", "A", "enqueued"]
    assert (payload["attempts"], payload["decision"], payload["deliveries"]) == ([], None, {})
    assert payload["unrecorded"] == []


def test_current_and_abandoned_attempts_are_listed_with_their_votes(shop: AppOnFakes) -> None:
    payload = trace(shop, UNDER_WAY)
    assert payload["queue"]["claim"] == {"executor": "order_executor_2", "epoch": 3}
    assert payload["attempts"] == [
        {"epoch": 3, "number": 1, "state": "given up", "votes": {"database": "busy"}},
        {"epoch": 3, "number": 2, "state": "under way", "votes": {"database": "commit", "payment": "commit"}},
    ]
    assert payload["pending"] == ["attempt 3.2 is decided", "the queue records the result"]
    assert payload["unrecorded"] == ["the beginning of attempt 3.1: only its leader knew of it"]


def test_each_event_also_has_its_stored_clock_without_the_trace_context(shop: AppOnFakes) -> None:
    context = VectorClock({f"{TRACE_PREFIX}abc": 1})
    events = tuple(msgspec.structs.replace(each, clock=each.clock.merge(context)) for each in COMMITTING.events)
    payload = trace(shop, msgspec.structs.replace(COMMITTING, events=events[::-1]))
    stored = {(each["host"], each["event"]): each["storedClock"] for each in payload["events"]}
    assert stored == {(each.host, each.name): each.clock.entries for each in COMMITTING.events}


def test_a_decision_is_listed_with_the_participants_that_applied_it(shop: AppOnFakes) -> None:
    payload = trace(shop, COMMITTING)
    assert payload["decision"] == {"commit": True, "attempt": {"epoch": 3, "number": 2}}
    assert payload["deliveries"] == {"database": "committed"}
    assert payload["pending"] == ["payment applies the decision", "the queue records the result"]
    assert [each["state"] for each in payload["attempts"]] == ["given up", "committed"]


def test_a_completed_order_has_nothing_pending(shop: AppOnFakes) -> None:
    record = ShopRecord(ORDER_ID, OrderState.APPROVED, 41, b"", order=ORDER, confirmation_code=CODE)
    ended = msgspec.structs.replace(COMMITTING, record=record, claim=None)
    payload = trace(shop, ended)
    assert (payload["pending"], payload["confirmationCode"]) == ([], CODE)
    assert "which executor claimed the order: only the queue's leader of that time knew" in payload["unrecorded"]


@pytest.mark.parametrize("code", ["", "REF-1"])
def test_a_refund_is_part_of_the_event_history(shop: AppOnFakes, code: str) -> None:
    refund = WholeRefund("ada", "The parcel was lost.", False, 1_900_000_000_000, refund_code=code)
    record = ShopRecord(ORDER_ID, OrderState.APPROVED, 41, b"", order=ORDER, confirmation_code=CODE, refund=refund)
    payload = trace(shop, msgspec.structs.replace(COMMITTING, record=record, claim=None))
    assert payload["status"] == "Order Approved"
    assert payload["pending"] == ([] if code else ["an executor processes the refund"])
    assert payload["refund"] == {
        "status": "REFUNDED" if code else "REQUESTED",
        "reason": "The parcel was lost.",
        "requestedAt": "2030-03-17T17:46:40+00:00",
        **({"refundCode": code} if code else {}),
    }


def test_an_order_rejected_by_verification_has_an_event_history(shop: AppOnFakes) -> None:
    reason = Reason("card_expired", "The card has expired.", "/creditCard/expirationDate")
    record = ShopRecord(ORDER_ID, OrderState.REJECTED, 5, b"", reasons=(reason,))
    kept = event("order_queue", "rejection recorded", orchestrator=1, transaction_verification=1, order_queue=1)
    payload = trace(shop, CollectedHistory(record, (RECEIVED, A, kept)))
    assert (payload["status"], payload["reasons"][0]["code"]) == ("Order Rejected", "card_expired")
    assert [each["event"] for each in payload["events"]] == ["received", "A", "rejection recorded"]
    assert (payload["pending"], payload["unrecorded"], payload["attempts"], payload["decision"]) == ([], [], [], None)


def test_an_unavailable_service_is_named_and_an_incomplete_shiviz_log_is_refused(shop: AppOnFakes) -> None:
    incomplete = msgspec.structs.replace(PENDING, missing={"order_executor": "no leader answered", "payment": "gone"})
    payload = trace(shop, incomplete)
    assert [part["part"] for part in payload["missing"]] == ["order_executor", "payment"]
    assert payload["pending"] == ["the queue records the result"]
    path = "/v2/orders/{orderId}/clock"
    assert shop.get(f"/v2/orders/{ORDER_ID}/clock", path).status_code == 200
    refused = shop.get(f"/v2/orders/{ORDER_ID}/clock?format=shiviz", path)
    assert (refused.status_code, refused.get_json()["error"]["code"]) == (503, "unavailable")
    assert "order_executor, payment" in refused.get_json()["error"]["message"]


SILENT = {"order_executor": "no leader answered", "payment": "gone"}
ABORTED = event("database", "aborted", 2, order_executor=EXECUTOR_COUNTS + 1, database=3)


@pytest.mark.parametrize(
    ("events", "missing", "states"),
    [
        pytest.param(VOTES[1:2], SILENT, ["unknown"], id="it holds the copies, and may still commit"),
        pytest.param(VOTES[:2], SILENT, ["given up", "unknown"], id="a later attempt has begun"),
        pytest.param((VOTES[1], COMMITTED), SILENT, ["committed"], id="a participant has committed"),
        pytest.param((VOTES[1], ABORTED), SILENT, ["unknown"], id="the abort may be a rejection"),
        pytest.param((VOTES[1], ABORTED), {}, ["given up"], id="the executors have no decision for the abort"),
        pytest.param(VOTES[1:], {}, ["unknown"], id="the executors responded before they took the order"),
    ],
)
def test_an_attempt_is_unknown_unless_a_report_proves_its_state(shop, events, missing, states) -> None:
    payload = trace(shop, msgspec.structs.replace(PENDING, events=(*PENDING.events, *events), missing=missing))
    assert [each["state"] for each in payload["attempts"]] == states
    assert payload["deliveries"] == ({"database": "committed"} if COMMITTED in events else {})


def test_an_added_participant_that_does_not_respond_is_named(shop: AppOnFakes) -> None:
    payload = trace(shop, msgspec.structs.replace(PENDING, missing={"loyalty": "gone"}))
    assert payload["missing"] == [{"part": "loyalty", "why": "gone"}]


def test_the_clocks_count_the_listed_events_in_json_and_shiviz_format(shop: AppOnFakes) -> None:
    shop.histories.known[ORDER_ID] = COMMITTING
    response = shop.get(f"/v2/orders/{ORDER_ID}/clock?format=json", "/v2/orders/{orderId}/clock")
    counted = [(each["host"], each["clock"]) for each in response.get_json()["events"]]
    log = shop.client.get(f"/v2/orders/{ORDER_ID}/clock?format=shiviz")
    assert log.mimetype == "text/plain"
    events = parse(log.text)
    assert counted == [(each.host, each.clock) for each in events]
    assert events[1].text == "A: items checked"
    assert events[-1].text == "committed (attempt 3.2)"


@pytest.mark.parametrize("kind", ["trace", "clock"])
@pytest.mark.parametrize("order_id", ["f" * 32, "F" * 32, "unknown"])
def test_an_unknown_order_is_not_found(shop: AppOnFakes, kind: str, order_id: str) -> None:
    response = shop.get(f"/v2/orders/{order_id}/{kind}", f"/v2/orders/{{orderId}}/{kind}")
    assert (response.status_code, response.get_json()["error"]["code"]) == (404, "order_not_found")


def test_an_unknown_format_is_refused(shop: AppOnFakes) -> None:
    shop.histories.known[ORDER_ID] = PENDING
    response = shop.client.get(f"/v2/orders/{ORDER_ID}/clock?format=png")
    check_response("get", "/v2/orders/{orderId}/clock", response)
    assert (response.status_code, response.get_json()["error"]["code"]) == (400, "request_invalid")
