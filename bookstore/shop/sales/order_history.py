"""Describes an order's event history in sentences that a customer understands."""

from collections.abc import Mapping
from typing import Any, Final
from urllib.parse import quote

import msgspec

from bookstore.shop.connection import TIMEOUT_S
from bookstore.shop.errors import NotFoundError, RefusedError, UnavailableError
from utils.verification.events import STEPS

_RETRIED: Final = "The shop could not reserve both the copies and the payment, and retried."
# The keys are "<event>" or "<host> <event>". docs/learn/clocks.md lists the events.
_SENTENCES: Final = {
    "received": "The shop received the order.",
    **{event.value: f"{event}: {step.in_history}." for event, step in STEPS.items()},
    "enqueued": "The shop accepted the order.",
    "rejection recorded": "The shop rejected the order.",
    "prepare": "The shop requested the copies and the payment.",
    "database prepared": "The copies were reserved.",
    "database declined": "The copies were not available.",
    "database busy": "Another order had reserved the last copies, so this one had to retry.",
    "payment prepared": "The payment was authorised. Nothing was charged yet.",
    "payment declined": "The payment was declined.",
    "prepared": "{host} agreed.",
    "declined": "{host} declined.",
    "busy": "{host} was busy with another order, so this one had to retry.",
    "commit decided": "The shop approved the sale.",
    "reject decided": "The shop rejected the sale.",
    "database committed": "The copies were taken from stock.",
    "payment committed": "The customer was charged.",
    "database aborted": "Any reserved copies were released.",
    "payment aborted": "Any payment authorisation was cancelled. Nothing was charged.",
    "aborted": "{host} released its reservation.",
    "completed": "The order was completed.",
    "refund requested": "A refund was requested.",
    "restocked": "The copies were returned to stock.",
    "payment refunded": "The payment was refunded.",
    "order_queue refunded": "The refund was completed.",
}


class OrderHistory(msgspec.Struct, frozen=True):
    """An order's history, with `events` in causal order. Events from the services in `unavailable` are missing."""

    events: list[str]
    pending: list[str]
    unavailable: list[str]


def get_history(orchestrator: str, order_id: str) -> OrderHistory:
    """Fetches the history from the orchestrator at this host:port.

    Raises NotFoundError, UnavailableError, or RefusedError for a live shop, which publishes no histories.
    """
    import httpx2  # noqa: PLC0415 - it would slow down every other `orders` command

    url = f"http://{orchestrator}/v2/orders/{quote(order_id, safe='')}/trace"
    try:
        trace = httpx2.get(url, timeout=TIMEOUT_S, trust_env=False).raise_for_status().json()
    except (httpx2.HTTPError, ValueError) as error:
        is_unknown = isinstance(error, httpx2.HTTPStatusError) and error.response.status_code == 404
        if isinstance(error, httpx2.HTTPStatusError) and '"not_public"' in error.response.text:
            raise RefusedError("A live shop does not publish the history of an order.") from error
        kind = NotFoundError if is_unknown else UnavailableError
        raise kind(f"The order's history is not available from the orchestrator: GET {url}") from error
    return describe(trace)


def describe(trace: Mapping[str, Any]) -> OrderHistory:
    """Describes each event of a trace in a sentence. All abandoned attempts are summarized in one sentence."""
    abandoned = [
        {"epoch": attempt["epoch"], "number": attempt["number"]}
        for attempt in trace["attempts"]
        if attempt["state"] == "given up"
    ]
    events = []
    for event in trace["events"]:
        host = event["host"]
        name = event["event"]
        if event.get("attempt") not in abandoned:
            sentence = _SENTENCES.get(f"{host} {name}") or _SENTENCES.get(name) or f"{{host}}: {name}."
            events.append(sentence.format(host=host.capitalize()))
        elif _RETRIED not in events:
            events.append(_RETRIED)
    return OrderHistory(events, trace["pending"], [part["part"] for part in trace["missing"]])
