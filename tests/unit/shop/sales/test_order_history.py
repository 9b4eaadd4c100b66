"""Tests how an order's event history is rendered as sentences."""

from bookstore.shop.sales.order_history import describe
from tests.support.lab.scenes import trace


def test_attempts_that_were_abandoned_share_one_sentence() -> None:
    attempts = [{"epoch": 1, "number": number} for number in (1, 2, 3)]
    response = trace() | {"attempts": [{**attempt, "state": "given up"} for attempt in attempts[:2]]}
    before = len(describe(response).events)
    for attempt in attempts:
        response["events"].append({"host": "database", "event": "prepared", "clock": {}, "attempt": attempt})
    assert describe(response).events[before:] == [
        "The shop gave up an attempt to reserve the copies and the payment.",
        "The copies were reserved.",
    ]


def test_an_attempt_whose_outcome_is_unknown_keeps_its_events() -> None:
    attempt = {"epoch": 1, "number": 1}
    response = trace() | {"attempts": [{**attempt, "state": "unknown"}]}
    response["events"].append({"host": "database", "event": "prepared", "clock": {}, "attempt": attempt})
    history = describe(response)
    assert (history.events[-1], history.unknown_attempts) == ("The copies were reserved.", ["1.1"])


def test_events_are_described_in_causal_order() -> None:
    response = trace()
    for event in ("prepare", "declined", "committed", "something new"):
        response["events"].append({"host": "payment", "event": event, "clock": {}})
    response |= {"pending": ["payment has not acknowledged the decision"], "missing": [{"part": "database"}]}
    history = describe(response)
    assert history.events[:4] == [
        "The shop received the order.",
        "A: the items were checked.",
        "B: the customer's details were checked.",
        "D: the customer was checked for fraud.",
    ]
    assert history.events[8:] == [
        "The shop requested the copies and the payment.",
        "The payment was declined.",
        "The customer was charged.",
        "Payment: something new.",
    ]
    assert (history.pending, history.unavailable) == (["payment has not acknowledged the decision"], ["database"])
