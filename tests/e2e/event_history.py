"""Reads an order's event history, and describes the steps that it should have."""

import itertools
from typing import Any

import httpx

from tests.support.shiviz import LoggedEvent
from utils.verification.events import CAUSAL_ORDER, OWNER

HOSTS = {
    "orchestrator", "transaction_verification", "fraud_detection", "suggestions",
    "order_queue", "order_executor", "database", "payment",
}  # fmt: skip


def trace(http: httpx.Client, order_id: str) -> dict[str, Any]:
    response = http.get(f"/v2/orders/{order_id}/trace")
    assert response.status_code == 200, response.text
    history: dict[str, Any] = response.json()
    return history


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
    *([(OWNER[event], event.value)] for event in CAUSAL_ORDER[:-1]),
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
