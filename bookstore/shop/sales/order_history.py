"""Describes an order's event history in sentences that a customer understands."""

import json
from collections.abc import Mapping
from http import HTTPStatus
from typing import Any, Final
from urllib.parse import quote

import msgspec

from bookstore.connection import TIMEOUT_S
from bookstore.shop.errors import NotFoundError, RefusedError, UnavailableError
from utils.api import plain_http
from utils.clocks.history import WAIVED
from utils.verification.events import STEPS

_GIVEN_UP: Final = "The shop gave up an attempt to reserve the copies and the payment."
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
    # The attempts whose outcome no service has reported, such as "1.1".
    unknown_attempts: list[str] = []


def get_history(orchestrator: str, order_id: str) -> OrderHistory:
    """Fetches the history from the orchestrator at this host:port.

    Raises NotFoundError, UnavailableError, or RefusedError for a live shop, which publishes no histories.
    """
    path = f"/v2/orders/{quote(order_id, safe='')}/trace"
    unavailable = f"The order's history is not available from the orchestrator: GET http://{orchestrator}{path}"
    try:
        reply = plain_http.get(orchestrator, path, timeout_s=TIMEOUT_S)
        if reply.status == HTTPStatus.OK:
            return describe(json.loads(reply.body))
    except (ConnectionError, ValueError) as error:
        raise UnavailableError(unavailable) from error
    if b'"not_public"' in reply.body:
        raise RefusedError("A live shop does not publish the history of an order.")
    raise (NotFoundError if reply.status == HTTPStatus.NOT_FOUND else UnavailableError)(unavailable)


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
            events.append(_sentence(host, name))
        elif _GIVEN_UP not in events:
            events.append(_GIVEN_UP)
    unknown = [f"{it['epoch']}.{it['number']}" for it in trace["attempts"] if it["state"] == "unknown"]
    return OrderHistory(events, trace["pending"], [part["part"] for part in trace["missing"]], unknown)


def _sentence(host: str, name: str) -> str:
    if WAIVED in name:
        return f"{name}."
    sentence = _SENTENCES.get(f"{host} {name}") or _SENTENCES.get(name) or "{host}: {name}."
    return sentence.format(host=host.capitalize(), name=name)
