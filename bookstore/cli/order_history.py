"""Tells an order's story in words that a customer understands, for `orders show`."""

from collections.abc import Iterator, Mapping
from typing import Any, Final

import httpx

_TIMEOUT_S: Final = 10.0
# By event, or by host and event. docs/event_history.md lists the events.
_WORDS: Final = {
    "received": "The shop received the order.",
    "A": "A: the items were checked.",
    "B": "B: the customer's data were checked.",
    "C": "C: the means of payment was checked.",
    "D": "D: the customer was checked for fraud.",
    "E": "E: the means of payment was checked for fraud.",
    "F": "F: books were suggested.",
    "enqueued": "The shop accepted the order.",
    "rejection recorded": "The shop refused the order.",
    "prepare": "The shop asked for the copies and the payment.",
    "database prepared": "The copies were set aside.",
    "database declined": "The copies could not be had.",
    "database busy": "Another order held the last copies, so this one had to try again.",
    "payment prepared": "The payment was authorised. Nothing was charged yet.",
    "payment declined": "The payment was refused.",
    "prepared": "{host} agreed.",
    "declined": "{host} refused.",
    "busy": "{host} was busy with another order, so this one had to try again.",
    "commit decided": "It was decided to sell.",
    "reject decided": "It was decided not to sell.",
    "database committed": "The copies left the shelf.",
    "payment committed": "The customer was charged.",
    "database aborted": "No copies were set aside any longer.",
    "payment aborted": "No payment was authorised any longer. Nothing was charged.",
    "aborted": "{host} gave up what it had reserved.",
    "completed": "The order ended.",
    "refund requested": "A refund was requested.",
    "restocked": "The copies were back on the shelf.",
    "payment refunded": "The customer got the money back.",
    "order_queue refunded": "The refund was done.",
}


def show(orchestrator: str, order_id: str) -> None:
    """Prints what the orchestrator at this host:port tells, or that it does not answer."""
    path = f"/v2/orders/{order_id}/trace"
    try:
        answer = httpx.get(f"http://{orchestrator}{path}", timeout=_TIMEOUT_S, trust_env=False)
        trace = answer.raise_for_status().json()
    except (httpx.HTTPError, ValueError):
        print(f"  The orchestrator knows what happened, and {orchestrator} does not tell it just now: GET {path}")
        return
    for line in told(trace):
        print(f"  {line}")


def told(trace: Mapping[str, Any]) -> Iterator[str]:
    """Yields a line for each event. What happened before an event is told before it."""
    yield "What happened:"
    for number, words in enumerate(_told_once(trace), 1):
        yield f"{number:3}. {words}"
    for step in trace["pending"]:
        yield f"   Still to happen: {step}."
    for part in trace["missing"]:
        yield f"   {part['part']} did not answer, so its part is not told."


def _told_once(trace: Mapping[str, Any]) -> Iterator[str]:
    """Yields the words for each event, and one sentence for all attempts that were given up: there may be many."""
    given_up = [
        {"epoch": attempt["epoch"], "number": attempt["number"]}
        for attempt in trace["attempts"]
        if attempt["state"] == "given up"
    ]
    is_told = False
    for event in trace["events"]:
        host, name = event["host"], event["event"]
        if event.get("attempt") not in given_up:
            words = _WORDS.get(f"{host} {name}") or _WORDS.get(name) or f"{{host}}: {name}."
            yield words.format(host=host.capitalize())
        elif not is_told:
            is_told = True
            yield "The shop asked for the copies and the payment, did not get both at once, and tried again."
