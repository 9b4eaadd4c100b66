"""Lists why a book's stock has changed. Orders record their sales and returns, and the database records the rest."""

from collections.abc import Iterator
from typing import Final, NamedTuple

from bookstore.shop.books import checkpoints, levels
from bookstore.shop.connection import Shop
from bookstore.shop.rules.billing.lost_sales import is_restock_skipped
from bookstore.shop.rules.orders.copies import ordered_copies, taken_copies
from bookstore.shop.rules.record.bill import Closing
from bookstore.shop.rules.record.shop_record import ShopRecord
from bookstore.shop.shop_book import ShopBook
from utils.domain.movements import MovementKind
from utils.domain.order_result import OrderState

SHOWN_MAX: Final = 50


class MovementLine(NamedTuple):
    """`at_ms` is 0, and `author` is empty, if they were not recorded."""

    kind: MovementKind
    difference: int
    at_ms: int
    author: str
    order: ShopRecord | None = None


def list_movements(shop: Shop, book: ShopBook) -> list[MovementLine]:
    """Returns the latest movements, newest first. One without a time follows the movement that came before it."""
    own = [
        MovementLine(it.kind, it.difference, it.at_ms, it.author) for it in checkpoints.stored_movements(shop, book.key)
    ]
    records = levels.orders_of(shop, book.key)
    timed = []
    for lines in (own, *(_of_order(record, book.key) for record in reversed(records))):
        latest_ms = 0
        for line in lines:
            latest_ms = max(latest_ms, line.at_ms)
            timed.append((latest_ms, line))
    timed.sort(key=lambda pair: pair[0])
    # Before the oldest order that was read, the list would have gaps.
    since_ms = records[-1].accepted_at_ms if len(records) == levels.ORDERS_MAX else 0
    return [line for at_ms, line in reversed(timed[-SHOWN_MAX:]) if at_ms >= since_ms]


def _of_order(record: ShopRecord, key: str) -> Iterator[MovementLine]:
    if record.state is not OrderState.APPROVED:
        return
    copies, bill = ordered_copies(record)[key], record.bill
    operator = record.order.terms.operator if record.order and record.order.terms else ""
    yield MovementLine(MovementKind.SALE, -copies, record.accepted_at_ms, operator or "Customer", record)
    if record.refund and not taken_copies(record):
        yield MovementLine(MovementKind.RETURN, copies, record.refund.requested_at_ms, record.refund.operator, record)
    if bill is None:
        return
    if bill.restocked and not is_restock_skipped(bill):
        # A bill from before the ledger does not record when it was closed, or by whom.
        at_ms = bill.closed_at_ms or (bill.due_at_ms if bill.closing is Closing.EXPIRED else 0)
        author = "Customer" if bill.closing is Closing.WITHDRAWN else bill.closed_by
        yield MovementLine(MovementKind.RETURN, copies, at_ms, author, record)
    for refund in bill.refunds:
        if refund.restocked and key in refund.copies and not is_restock_skipped(bill, refund.refund_id):
            yield MovementLine(MovementKind.RETURN, refund.copies[key], refund.requested_at_ms, refund.operator, record)
