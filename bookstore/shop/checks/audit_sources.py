"""Reads what the audit compares with the orders: captures, reservations and the payment provider's records."""

import time
from collections import Counter, defaultdict
from typing import Final

import msgspec

from bookstore.connection import TIMEOUT_S
from bookstore.shop.connection import Shop
from bookstore.shop.errors import RefusedError, UnavailableError
from bookstore.shop.rules.billing.bill_events import BillEvent
from bookstore.shop.rules.convert import event_from_proto
from utils.pb.billing_pb2 import LedgerLine, ListLedgerRequest, ListProviderEventsRequest
from utils.pb.payment_pb2 import ListCapturesRequest, ListCapturesResponse
from utils.rpc.errors import ServiceError

# A new shop also rebuilds its journal, which takes a moment.
REBUILD_WAIT_S: Final = 10.0
_REBUILD_POLL_S: Final = 0.5
_PROVIDER_TIMEOUT_S: Final = 16.0
# The shop reads the provider's events at least once a day.
_UNREAD_MS_MAX: Final = 25 * 3_600_000


class CapturedPayment(msgspec.Struct, frozen=True, gc=False):
    """A captured payment. It takes much less memory than its protobuf message."""

    amount_cents: int
    confirmation_code: str
    refund_code: str


class SimulatedPayments(msgspec.Struct, frozen=True):
    """The payment service's simulated payments, by order id."""

    captures: dict[str, CapturedPayment]
    held: set[str]
    # A cluster may have evicted the payments of the orders below this position.
    evicted_below: int = 0


class Ledger(msgspec.Struct, frozen=True):
    """The provider's payments by order id, and the refunded amounts by payment id."""

    payments: dict[str, list[LedgerLine]]
    refunded_cents: Counter[str]
    is_sandbox: bool


def read_journal(shop: Shop) -> SimulatedPayments | None:
    """Returns None if the service is rebuilding its journal, which may then lack any capture."""
    deadline = time.monotonic() + REBUILD_WAIT_S

    def page_after(order_id: str) -> ListCapturesResponse:
        return shop.run(shop.payments.ListCaptures, ListCapturesRequest(after_order_id=order_id), timeout=TIMEOUT_S)

    while (page := page_after("")).is_rebuilding and time.monotonic() < deadline:
        time.sleep(_REBUILD_POLL_S)
    held = set(page.held_order_ids)
    captures: dict[str, CapturedPayment] = {}
    while page.captures and not page.is_rebuilding:
        for capture in page.captures:
            captures[capture.order_id] = CapturedPayment(
                capture.amount_cents, capture.confirmation_code, capture.refund_code
            )
        page = page_after(page.captures[-1].order_id)
    # The last page's mark also covers what was evicted during the reading.
    return None if page.is_rebuilding else SimulatedPayments(captures, held, page.evicted_below)


def read_reservations(shop: Shop) -> set[str]:
    """Returns the ids of the orders that have reserved copies."""
    statuses = shop.run(shop.database.node_statuses, timeout_s=TIMEOUT_S).values()
    if not (primaries := [it for it in statuses if not isinstance(it, ServiceError) and it.is_primary]):
        raise UnavailableError("the database has no primary")
    return {reservation.order_id for reservation in max(primaries, key=lambda it: it.term).reservations}


def read_ledger(shop: Shop) -> Ledger | None:
    """Returns None if the shop has no key for the provider."""
    payments: dict[str, list[LedgerLine]] = defaultdict(list)
    refunded_cents: Counter[str] = Counter()
    try:
        for page in shop.pages(shop.provider.ListLedger, ListLedgerRequest(), "after", _PROVIDER_TIMEOUT_S):
            for line in page.lines:
                if line.is_refund:
                    refunded_cents[line.payment_id] += line.amount_cents
                else:
                    payments[line.order_id].append(line)
    except RefusedError:
        return None
    return Ledger(dict(payments), refunded_cents, page.is_sandbox)


def read_recent_events(shop: Shop) -> dict[str, list[BillEvent]]:
    """Returns the provider's events that the shop may not have read yet, by order id."""
    events: dict[str, list[BillEvent]] = defaultdict(list)
    request = ListProviderEventsRequest(since_ms=int(time.time() * 1_000) - _UNREAD_MS_MAX)
    for page in shop.pages(shop.provider.ListProviderEvents, request, "after", _PROVIDER_TIMEOUT_S):
        for entry in page.entries:
            if (event := event_from_proto(entry.event)) is not None:
                events[entry.order_id].append(event)
    return events
