"""An order's story in words."""

from bookstore.cli.order_history import told
from tests.unit.lab.scenes import trace


def test_attempts_that_were_given_up_are_told_once() -> None:
    attempts = [{"epoch": 1, "number": number} for number in (1, 2, 3)]
    story = trace() | {"attempts": [{**attempt, "state": "given up"} for attempt in attempts[:2]]}
    told_before = len(list(told(story)))
    for attempt in attempts:
        story["events"].append({"host": "database", "event": "prepared", "clock": {}, "attempt": attempt})
    assert [line[5:] for line in list(told(story))[told_before : told_before + 2]] == [
        "The shop asked for the copies and the payment, did not get both at once, and tried again.",
        "The copies were set aside.",
    ]


def test_each_event_is_told_in_causal_order() -> None:
    story = trace()
    for event in ("prepare", "declined", "committed", "something new"):
        story["events"].append({"host": "payment", "event": event, "clock": {}})
    story |= {"pending": ["payment has to hear the decision"], "missing": [{"part": "database"}]}
    lines = list(told(story))
    assert lines[1:5] == [
        "  1. The shop received the order.",
        "  2. A: the items were checked.",
        "  3. B: the customer's data were checked.",
        "  4. D: the customer was checked for fraud.",
    ]
    assert lines[9:] == [
        "  9. The shop asked for the copies and the payment.",
        " 10. The payment was refused.",
        " 11. The customer was charged.",
        " 12. Payment: something new.",
        "   Still to happen: payment has to hear the decision.",
        "   database did not answer, so its part is not told.",
    ]
