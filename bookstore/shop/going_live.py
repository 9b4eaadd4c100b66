"""Returns the copies that test orders and practice sales hold, when the shop goes live.

Each such order is refunded or cancelled. An order restocks at most once, so any step can be repeated, even
concurrently. A key in the database marks the work as unfinished. Earlier releases did not write it, so the stock of a
shop that they made live is left alone.

| what happens | outcome |
|---|---|
| The owner has refunded or cancelled the order. | That decision stands, with or without its restock. |
| The owner has set a book's stock since (books/recounts.py). | The order is refunded, but that book is not restocked. |
| An order is pending, a service is down, or the process dies. | The back office finishes the work, as does an import. |
| A checkout with the old settings places one more test order. | Likewise, because the key stays set for a minute. |
"""

import time
from collections.abc import Mapping
from typing import Final

from bookstore.connection import TIMEOUT_S
from bookstore.shop import storage
from bookstore.shop.books import recounts, stock
from bookstore.shop.books.recounts import GOING_LIVE
from bookstore.shop.connection import Shop
from bookstore.shop.errors import UnavailableError
from bookstore.shop.rules.billing.bill_events import Received
from bookstore.shop.rules.billing.bill_steps import next_step
from bookstore.shop.rules.changes.money import RefundAll
from bookstore.shop.rules.orders.copies import changing_copies, committed_copies, ordered_copies
from bookstore.shop.rules.orders.order_status import is_test_or_practice
from bookstore.shop.rules.record.bill import OWED
from bookstore.shop.rules.record.order_states import PaymentState
from bookstore.shop.rules.record.shop_record import ShopRecord
from bookstore.shop.sales import bills, orders
from utils.db_client.client import Operation
from utils.db_client.keys import GOING_LIVE_KEY
from utils.domain.movements import MovementKind
from utils.domain.order_result import OrderState
from utils.pb.order_queue_pb2 import GetOrderRequest

LATE_ORDERS_MS: Final = 60_000
_WAIT_S: Final = 8.0
_REASON: Final = "This order was only a test, and the shop has gone live."


def begin(shop: Shop) -> None:
    """Call it before any store is told that the shop is live. It has no effect until the settings are live."""
    storage.transact(shop, [Operation(GOING_LIVE_KEY, put=_now_ms())], ())


def return_copies(shop: Shop) -> bool:
    """Does the unfinished work, and returns whether none can follow. After a ShopError, call it again."""
    if not storage.read_settings(shop).is_live:
        return False
    began = storage.read_entry(shop, GOING_LIVE_KEY)
    if began is None or not began.value:
        return True
    is_last_round = _now_ms() >= int(began.value) + LATE_ORDERS_MS

    # All refunds are requested first, so that the executors work on them together.
    tests = filter(is_test_or_practice, orders.iter_matching(shop, orders.OrderFilter()))
    for record in [_close(shop, record) for record in tests]:
        _finish(shop, record)

    if is_last_round:
        storage.transact(shop, [Operation(GOING_LIVE_KEY, put=0)], ())
    return is_last_round


def _close(shop: Shop, record: ShopRecord) -> ShopRecord:
    """Requests the refund or cancellation of an order that still has copies."""
    bill = record.bill
    is_closed = (bill.closing or not record.items_left) if bill else record.refund
    if record.state is not OrderState.APPROVED or is_closed:
        return record
    # A whole refund restocks all books or none. `_restock_others` returns the rest of a mixed order.
    restock = not any(_is_stock_set(shop, record, item.book_key) for item in record.items_left)
    if bill and record.payment is PaymentState.DUE and (record.is_sent or not restock):
        # A cancellation always restocks, and is refused after a shipment. The money is simulated in any case.
        bills.change_bill(shop, record.order_id, Received(bill.amount_cents), GOING_LIVE)
    return shop.change(record.order_id, RefundAll(_REASON, restock), operator=GOING_LIVE)


def _finish(shop: Shop, record: ShopRecord) -> None:
    """Waits for the executors, and then does what they cannot. Raises UnavailableError if they take too long."""
    if record.state is OrderState.PENDING:
        request = GetOrderRequest(order_id=record.order_id, wait_ms=int(_WAIT_S * 1_000))
        record = _close(shop, shop.run_for_order(shop.queue.GetOrder, request, timeout=_WAIT_S + TIMEOUT_S))
    if record.state is OrderState.APPROVED and _awaits_executors(record):
        # The order is closed already, so this change only waits.
        record = shop.change(record.order_id, RefundAll(_REASON, restock=False), operator=GOING_LIVE, wait_s=_WAIT_S)
    if _awaits_executors(record):
        raise UnavailableError(f"order {record.number} is still being processed")

    _restock_others(shop, record)
    # Otherwise Today would ask the owner to pay simulated money back.
    owed = [refund.refund_id for refund in record.bill.refunds if refund.state in OWED] if record.bill else []
    if owed:
        bills.confirm_refunds(shop, record.order_id, owed, operator=GOING_LIVE)


def _awaits_executors(record: ShopRecord) -> bool:
    return next_step(record.bill) is not None if record.bill else bool(changing_copies(record))


def _restock_others(shop: Shop, record: ShopRecord) -> None:
    """Returns the copies that `_close` has not restocked only because of another book in the order."""
    for key, copies in _withheld_copies(record).items():
        if _is_stock_set(shop, record, key):
            continue
        currency = storage.read_settings(shop).currency
        if book := storage.read_books(shop, [key]).book(key, currency=currency, has_samples=False):
            reference = f"{GOING_LIVE} {record.order_id}"
            stock.adjust_stock(shop, book, copies, reference=reference, kind=MovementKind.RETURN, operator=GOING_LIVE)


def _withheld_copies(record: ShopRecord) -> Mapping[str, int]:
    refund = record.refund
    if record.bill is None:
        return ordered_copies(record) if refund and refund.operator == GOING_LIVE and not refund.restock else {}
    return next((it.copies for it in record.bill.refunds if it.operator == GOING_LIVE and not it.restock), {})


def _is_stock_set(shop: Shop, record: ShopRecord, key: str) -> bool:
    return recounts.is_stock_set(shop, key, ordered_ms=record.accepted_at_ms, left_ms=_left_ms(record))


def _left_ms(record: ShopRecord) -> int | None:
    """Returns since when the order's copies have not been on hand, or None if they are."""
    if record.sent is not None and record.is_sent:
        return record.sent.sent_at_ms
    if record.refund is not None:
        return record.refund.requested_at_ms
    return None if committed_copies(record) else record.accepted_at_ms


def _now_ms() -> int:
    return time.time_ns() // 1_000_000
