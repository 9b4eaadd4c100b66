"""Returns and takings at the counter. owner_orders.py makes the sales."""

import contextlib
from collections import Counter
from datetime import date
from typing import Final, NamedTuple

from bookstore.shop.books import browsing, levels
from bookstore.shop.connection import Shop
from bookstore.shop.errors import InvalidInputError, NotFoundError, RefusedError, UnavailableError
from bookstore.shop.rules.accounts.ledger import refund_tender
from bookstore.shop.rules.record.bill import RETURNED, BillRefund
from bookstore.shop.rules.record.entries import EntryKind
from bookstore.shop.rules.record.order_states import WITH_CUSTOMER, PaymentState
from bookstore.shop.rules.record.shop_record import ShopRecord
from bookstore.shop.sales import accounts, bills, orders, refunds
from bookstore.shop.sales.owner_orders import WAIT_S
from utils.domain.order import ORDER_ID, PaymentMethod, Tender

SALES_MAX: Final = 10
_BOOKS_MAX: Final = 10
# A payment on collection has its order's method if nobody recorded how the customer paid.
_METHODS: Final = (Tender.CASH, Tender.TERMINAL, PaymentMethod.ON_COLLECTION)


class Takings(NamedTuple):
    is_simulated: bool
    currency: str
    method: str
    received_cents: int
    refunded_cents: int

    @property
    def net_cents(self) -> int:
        return self.received_cents - self.refunded_cents


class FoundSale(NamedTuple):
    """`lines` are the numbers, from 1, of the items that match the search."""

    record: ShopRecord
    lines: list[int]


def takings(shop: Shop, day: date, time_zone: str = "") -> list[Takings]:
    """Returns the money that changed hands in the shop, including that for collected orders. Real money comes first."""
    received = Counter[tuple[bool, str, str]]()
    refunded = Counter[tuple[bool, str, str]]()
    for one in accounts.entry_sums(shop, day, day, time_zone):
        if one.kind.is_money and one.method in _METHODS:
            totals = received if one.kind is EntryKind.PAYMENT else refunded
            totals[one.is_simulated, one.currency, one.method] += one.amount_cents
    return [Takings(*group, received[group], -refunded[group]) for group in sorted({*received, *refunded})]


def why_no_return(record: ShopRecord) -> str:
    """Returns "" if the counter can take back copies of the order. Anything else is done on the order's page."""
    if record.payment is PaymentState.DUE:
        return "it is not paid"
    if record.fulfilment not in WITH_CUSTOMER:
        return "its books are not marked as shipped or collected"
    if record.bill is None:
        return "its payment was simulated"
    return "its payment is disputed" if record.bill.is_disputed else ""


def is_refunded_by_stripe(record: ShopRecord) -> bool:
    return record.order is not None and record.order.instrument.method.is_hosted


def find_sales(shop: Shop, code: str) -> list[FoundSale]:
    """Returns the order with this number or document, and then the latest sales of this ISBN, SKU or title."""
    found: dict[str, FoundSale] = {}
    with contextlib.suppress(InvalidInputError, NotFoundError):
        order_id = orders.resolve_order_id(shop, code)
        if ORDER_ID.fullmatch(order_id):
            record = orders.get_order(shop, order_id)
            found[order_id] = FoundSale(record, list(range(1, len(record.items) + 1)))
    books = browsing.identify(shop, code, is_sale=False).items or browsing.find_books(shop, code).books[:_BOOKS_MAX]
    keys = {book.key for book in books}
    records: list[ShopRecord] = []
    for key in keys:
        records += [record for record in levels.orders_of(shop, key) if record.fulfilment in WITH_CUSTOMER]
    for record in sorted(records, key=lambda record: -record.position):
        left = keys & {item.book_key for item in record.items_left}
        if lines := [number for number, item in enumerate(record.items, 1) if item.book_key in left]:
            found.setdefault(record.order_id, FoundSale(record, lines))
    return list(found.values())[:SALES_MAX]


def return_copies(
    shop: Shop,
    order_id: str,
    line: int,
    copies: int,
    *,
    key: str,
    operator: str,
    wait_s: float = WAIT_S,
    tender: Tender | None = None,
    shown_cents: int | None = None,
) -> tuple[ShopRecord, BillRefund]:
    """Refunds and restocks copies that a customer brings back.

    Stripe refunds its own payments, whatever `tender` says. Otherwise, `tender` defaults to `ledger.refund_tender`.
    Cash or the terminal is recorded as paid back, and a bank transfer stays owed until the owner confirms it.

    Only the first return of a line with a `key` takes effect. After UnavailableError, repeat the call. Otherwise the
    refund may stay owed, which the order then shows as a problem.
    """
    before = orders.get_order(shop, order_id)
    if cause := why_no_return(before):
        raise RefusedError(f"order {before.number} cannot be returned at the counter: {cause}")
    if not 1 <= line <= len(before.items):
        raise InvalidInputError(f"the sale has no line {line}")
    requested = refunds.refund_part(
        shop,
        order_id,
        operator=operator,
        reason="Returned at the counter.",
        copies=[(f"line {line}", copies)],
        key=f"{key} {line}",
        wait_s=wait_s,
        shown_cents=shown_cents,
    )
    record = requested.record
    tender = tender or refund_tender(before)
    is_handed_over = not is_refunded_by_stripe(before) and tender is not Tender.TRANSFER
    if is_handed_over:
        record = bills.confirm_refunds(shop, order_id, [requested.refund_id], operator=operator, tender=tender)
    (refund,) = (it for it in bills.require_bill(record).refunds if it.refund_id == requested.refund_id)
    if is_handed_over and refund.state not in RETURNED:
        raise UnavailableError(
            "the return is recorded, but its refund is still being processed. Try again before you hand over the "
            "money: the book will not be returned twice"
        )
    return record, refund
