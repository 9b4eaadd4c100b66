"""End-to-end tests of an order's event history, including a failover of the executors' leader."""

import itertools
import os
import signal
from typing import Any

import httpx
import pytest

from bookstore.launcher.system import PAYMENT
from bookstore.testing.running import RunningSystem
from bookstore.testing.shop_client import order_body
from tests.e2e.shop_http import exported, order_with_suggestions
from tests.support.shiviz import LoggedEvent
from tests.support.shop import bank_transfer_body, leader
from tests.support.waiting import eventually

pytestmark = pytest.mark.system

HOSTS = {
    "orchestrator", "transaction_verification", "fraud_detection", "suggestions",
    "order_queue", "order_executor", "database", "payment",
}  # fmt: skip


def trace(http: httpx.Client, order_id: str) -> dict[str, Any]:
    response = http.get(f"/v2/orders/{order_id}/trace")
    assert response.status_code == 200, response.text
    history: dict[str, Any] = response.json()
    return history


def is_completed(http: httpx.Client, order_id: str) -> bool:
    return bool(trace(http, order_id)["status"] != "PENDING")


def assert_in_causal_order(events: list[LoggedEvent], *steps: list[tuple[str, str]]) -> None:
    """Asserts that all events in each step happened before all events in the next step.

    A step is a list of events, each identified by its host and a prefix of its text.
    """

    def named(step: list[tuple[str, str]]) -> list[LoggedEvent]:
        found = [
            [event for event in events if event.host == host and event.text.startswith(text)] for host, text in step
        ]
        assert all(len(each) == 1 for each in found), (step, found)
        return [event for each in found for event in each]

    for earlier, later in itertools.pairwise(steps):
        for event in named(earlier):
            for other in named(later):
                assert event.happened_before(other), (event, other)


FIRST_STEPS = (
    [("orchestrator", "checkout received")],
    [("transaction_verification", "A")],
    [("transaction_verification", "B")],
    [("fraud_detection", "D")],
    [("transaction_verification", "C")],
    [("fraud_detection", "E")],
)


def acceptance(events: list[LoggedEvent]) -> list[list[tuple[str, str]]]:
    """Returns the steps expected until the order is enqueued. Event F is optional because suggestions may time out."""
    last_steps = [[("suggestions", "F")], [("order_queue", "enqueued")]]
    return [*FIRST_STEPS, *(last_steps if any(event.host == "suggestions" for event in events) else last_steps[1:])]


def transaction(attempt: str, vote_of_payment: str, decided: str, end: str) -> tuple[list[tuple[str, str]], ...]:
    return (
        [("order_executor", f"prepare (attempt {attempt})")],
        [("database", f"prepared (attempt {attempt})"), ("payment", f"{vote_of_payment} (attempt {attempt})")],
        [("order_executor", f"{decided} (attempt {attempt})")],
        [("database", f"{end} (attempt {attempt})"), ("payment", f"{end} (attempt {attempt})")],
        [("order_queue", "completed")],
    )


def decided_attempt(history: dict[str, Any]) -> str:
    attempt = history["decision"]["attempt"]
    return f"{attempt['epoch']}.{attempt['number']}"


def test_the_history_of_an_approved_order_covers_every_service(system: RunningSystem, http: httpx.Client) -> None:
    order_id = order_with_suggestions(system, http, "Harry Potter")["orderId"]
    events, history = exported(http, order_id), trace(http, order_id)
    assert {event.host for event in events} == HOSTS
    attempt = decided_attempt(history)
    assert_in_causal_order(
        events, *acceptance(events), *transaction(attempt, "prepared", "commit decided", "committed")
    )
    assert history["confirmationCode"] == http.get(f"/v2/orders/{order_id}").json()["confirmationCode"]
    assert history["deliveries"] == {"database": "committed", "payment": "committed"}
    assert history["attempts"][-1]["votes"] == {"database": "commit", "payment": "commit"}
    clocks = http.get(f"/v2/orders/{order_id}/clock").json()["events"]
    assert [each["clock"] for each in clocks] == [event.clock for event in events]


def test_the_history_of_a_declined_order_shows_who_voted_to_abort(http: httpx.Client) -> None:
    order_id = http.post("/checkout", json=bank_transfer_body(("Harry Potter", 1))).json()["orderId"]
    history = trace(http, order_id)
    assert history["attempts"][-1]["votes"] == {"database": "commit", "payment": "abort"}
    assert [reason["code"] for reason in history["reasons"]] == ["payment_declined"]
    ending = transaction(decided_attempt(history), "declined", "reject decided", "aborted")
    events = exported(http, order_id)
    assert_in_causal_order(events, *acceptance(events), *ending)


def test_the_history_of_a_rejected_order_stops_at_the_failed_verification(http: httpx.Client) -> None:
    body = order_body(("Harry Potter", 1))
    body["creditCard"]["expirationDate"] = "01/20"
    order_id = http.post("/checkout", json=body).json()["orderId"]
    history = trace(http, order_id)
    assert (history["status"], history["pending"], history["attempts"]) == ("Order Rejected", [], [])
    events = exported(http, order_id)
    assert_in_causal_order(events, *FIRST_STEPS[:4], [("order_queue", "rejection recorded")])
    assert {event.text[0] for event in events if event.host == "transaction_verification"} == {"A", "B"}


def test_the_history_shows_both_attempts_after_the_executor_leader_is_killed(
    system: RunningSystem, http: httpx.Client
) -> None:
    payment = system.pid(PAYMENT)
    # While the payment service is paused, only the database votes, so the two-phase commit cannot finish.
    os.kill(payment, signal.SIGSTOP)
    try:
        order_id = http.post("/v2/checkout", json=order_body(("Clean Code", 1))).json()["orderId"]

        def is_half_prepared() -> bool:
            return any(each["votes"] == {"database": "commit"} for each in trace(http, order_id)["attempts"])

        eventually(is_half_prepared, "the database votes")
        in_flight = trace(http, order_id)
        assert [part["part"] for part in in_flight["missing"]] == ["payment"]
        assert in_flight["queue"]["claim"]["executor"] == leader(system, "order_executor")
        [first] = in_flight["attempts"]
        assert first["state"] == "under way"
        assert http.get(f"/v2/orders/{order_id}/clock", params={"format": "shiviz"}).status_code == 503
        os.kill(system.pid(leader(system, "order_executor")), signal.SIGKILL)
    finally:
        os.kill(payment, signal.SIGCONT)
    eventually(lambda: is_completed(http, order_id), "the next leader completes the order")
    history, events = trace(http, order_id), exported(http, order_id)
    assert history["status"] == "Order Approved"
    assert history["decision"]["attempt"]["epoch"] > first["epoch"]
    abandoned = f"{first['epoch']}.{first['number']}"
    assert [each["state"] for each in history["attempts"]][:1] == ["given up"]
    assert f"the beginning of attempt {abandoned}: only its leader knew of it" in history["unrecorded"]
    ending = transaction(decided_attempt(history), "prepared", "commit decided", "committed")
    assert_in_causal_order(events, *acceptance(events), *ending)
    first_vote = [("database", f"prepared (attempt {abandoned})")]
    second_vote = [("database", f"prepared (attempt {decided_attempt(history)})")]
    assert_in_causal_order(events, acceptance(events)[-1], first_vote, second_vote, *ending[2:])
    assert {event.host for event in events} >= HOSTS - {"suggestions"}


def test_an_unknown_order_has_no_history(http: httpx.Client) -> None:
    for kind in ("trace", "clock"):
        response = http.get(f"/v2/orders/{'f' * 32}/{kind}")
        assert (response.status_code, response.json()["error"]["code"]) == (404, "order_not_found")
