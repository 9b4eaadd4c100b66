"""Refunds approved orders, as a whole or in part.

A refund of only missing copies restocks them whatever `restock` says. That puts none of them on sale, and ends the
shortage. Otherwise, the next delivery would be kept for an order that no longer needs it.
"""

import hashlib
import re
from collections.abc import Collection, Mapping, Sequence

import msgspec

from bookstore.shop.books import levels
from bookstore.shop.connection import Shop
from bookstore.shop.errors import InvalidInputError, RefusedError
from bookstore.shop.owner_money import with_amounts
from bookstore.shop.rules.accounts.entry_lines import credited_lines
from bookstore.shop.rules.accounts.ledger import entries_of
from bookstore.shop.rules.accounts.sales import sale_of_record
from bookstore.shop.rules.billing.bill_events import Refund, refund_id_of
from bookstore.shop.rules.changes.change import Cause, Change
from bookstore.shop.rules.changes.money import EditBill, RefundAll
from bookstore.shop.rules.orders.copies import committed_copies
from bookstore.shop.rules.record.disputes import DisputeState
from bookstore.shop.rules.record.entries import LineKind
from bookstore.shop.rules.record.order_states import ChangeRefusedError
from bookstore.shop.rules.record.shop_record import ShopRecord
from bookstore.shop.sales.bills import amount_in_currency_of, change_bill, require_bill
from bookstore.shop.sales.order_facts import money
from bookstore.shop.sales.orders import get_order
from utils.domain import spelling
from utils.domain.order import ITEMS_MAX, QUANTITY_MAX, PricedItem
from utils.domain.order_result import OrderState


class PartialRefund(msgspec.Struct, frozen=True):
    """`refund_id` names the refund in the record's bill. `is_repeat` is True if an earlier call had requested it."""

    record: ShopRecord
    refund_id: str
    is_repeat: bool


class OtherAmountError(RefusedError):
    """The refund would be for `amount_cents`, and not for the `shown_cents` that the owner has confirmed."""

    def __init__(self, record: ShopRecord, amount_cents: int) -> None:
        super().__init__(f"the refund is now {money(record, amount_cents)}, so nothing was done")
        self.amount_cents = amount_cents


def refund_order(
    shop: Shop,
    order_id: str,
    *,
    operator: str,
    reason: str,
    restock: bool = True,
    wait_s: float = 0,
    shown_cents: int | None = None,
) -> ShopRecord:
    """Requests a full refund, and waits up to `wait_s` for it. It is complete once `refund.refund_code` is set.

    An unpaid order is cancelled instead, and only its bill shows the outcome. The customer sees `reason` unless the
    shop is live. Idempotent: the first request wins. Raises RefusedError unless the order is approved, or if it is
    unpaid and `restock` is False.
    """
    record = get_order(shop, order_id)
    if not restock:
        _require_paid(record)
        restock = _are_missing(shop, record, committed_copies(record))
    change: Change = RefundAll(reason, restock)
    if is_charged_back(record):
        if not (copies := {item.book_key: item.quantity for item in record.items_left}):
            return record
        change = EditBill(Refund("charged back", operator, reason, restock, copies, amount_cents=0))
    _require_shown(record, change, shown_cents)
    return shop.change(order_id, change, operator=operator, wait_s=wait_s)


def _require_shown(record: ShopRecord, change: Change, shown_cents: int | None) -> None:
    """Tries the queue's own rule, so that the owner confirms the amount that it will refund. A repeat passes."""
    if shown_cents is None or record.order is None:
        return
    try:
        after = change.apply(record, Cause(0, 0, "", change.since))
    except ChangeRefusedError as error:
        raise RefusedError(f"order {record.number}: {with_amounts(str(error))}") from None
    old = record.bill
    new = after.bill
    cents = old.refundable_cents - new.refundable_cents if old and new else record.order.amount_cents
    if after != record and cents != shown_cents:
        raise OtherAmountError(record, cents)


def is_charged_back(record: ShopRecord) -> bool:
    """Whether a lost dispute has left no money, so that a refund of the order only takes its copies out."""
    return bool(record.bill and record.bill.dispute is DisputeState.LOST) and sale_of_record(record).net_cents <= 0


def _are_missing(shop: Shop, record: ShopRecord, copies: Mapping[str, int]) -> bool:
    missing = levels.missing_copies(shop, record) if copies else {}
    return bool(missing) and all(count <= missing.get(key, 0) for key, count in copies.items())


def _require_paid(record: ShopRecord) -> None:
    """A pending order counts as unpaid, because it can get its bill before the request arrives."""
    is_billed = record.order is not None and record.order.terms is not None and record.state is not OrderState.REJECTED
    if is_billed and not (record.bill and record.bill.is_paid):
        raise RefusedError(
            f"order {record.number} was not paid, so it can only be cancelled, which always returns "
            "its copies to stock. Nothing was changed. To keep a copy off sale, cancel the order and then lower the "
            "book's stock",
            argument="restock",
        )


def refund_part(
    shop: Shop,
    order_id: str,
    *,
    operator: str,
    reason: str,
    copies: Sequence[tuple[str, int]] = (),
    amount: str | None = None,
    restock: bool = True,
    key: str = "",
    wait_s: float = 0,
    delivery: bool = False,
    shown_cents: int | None = None,
) -> PartialRefund:
    """Refunds copies and the delivery at their price, or for an amount in the order's currency. The rest is goodwill.

    `copies` pairs a book (see `find_item`) with a count. Only the first request with a `key` takes effect. The default
    key is derived from the other arguments, so repeating a call never refunds twice. Raises OtherAmountError.
    """
    before = get_order(shop, order_id)
    bill = require_bill(before)
    items = before.items
    counts = _copies_by_key(shop, items, copies)
    if amount is not None:
        amount_cents = amount_in_currency_of(before, amount)
    elif counts or delivery:
        amount_cents = sum(counts.get(item.book_key, 0) * item.unit_price_cents for item in items)
    else:
        raise InvalidInputError("a partial refund needs copies, the delivery or an amount")

    identity = key or _default_identity(amount_cents, counts, reason, delivery=delivery)
    request_key = hashlib.sha256(msgspec.json.encode(identity)).hexdigest()
    refund_id = refund_id_of(order_id, request_key)
    # The response's `is_new` cannot tell a repeated call from a retry within this call.
    earlier = bill.find_refund(refund_id)
    if amount is None:
        if delivery and before.order:
            amount_cents += before.order.shipping_cents
        # Goodwill or a write-off may have left less than the price. A repeated call must not count its own refund.
        own_cents = earlier.amount_cents if earlier else 0
        amount_cents = min(amount_cents, bill.refundable_cents + own_cents)
    is_other = earlier and (earlier.copies, earlier.delivery, earlier.amount_cents) != (counts, delivery, amount_cents)
    if key and is_other:
        raise RefusedError(f"the key {key!r} was used for another refund of this order", argument="key")

    event = Refund(
        key=request_key,
        operator=operator,
        reason=reason,
        restock=restock or _are_missing(shop, before, counts),
        copies=counts,
        amount_cents=amount_cents,
        delivery=delivery or msgspec.UNSET,
    )
    _require_shown(before, EditBill(event), shown_cents)
    after = change_bill(shop, order_id, event, operator, wait_s)
    return PartialRefund(after, refund_id, is_repeat=earlier is not None)


def _default_identity(amount_cents: int, counts: dict[str, int], reason: str, *, delivery: bool) -> list[object]:
    """Returns the values by which a repeated refund without a key is recognised."""
    # The reason is normalized, because somebody who types the command again may spell it slightly differently.
    identity: list[object] = [amount_cents, sorted(counts.items()), spelling.key(reason)]
    if delivery:
        identity.append("delivery")
    return identity


def delivery_left_cents(record: ShopRecord) -> int:
    """Returns the delivery charge, or 0 if a credit note has it."""
    if record.order is None or record.bill is None:
        return 0
    credited = credited_lines(record.order, record.bill, entries_of(record))
    return 0 if any(line.kind is LineKind.DELIVERY for line in credited) else record.order.shipping_cents


def find_item(items: Sequence[PricedItem], book: str, keys: Collection[str] = ()) -> PricedItem:
    """Finds the line with this number, SKU or title, or else the only one with this part of a title.

    "line 2" is always a line, and "2" can also be a title or an SKU. An empty text selects the only line. The items
    with these `keys` match, too. Raises InvalidInputError, which lists the lines.
    """
    wanted = spelling.key(book)
    lines = list(enumerate(items, 1))
    found = [item for number, item in lines if wanted == f"line{number}"] or [
        item for number, item in lines if wanted == str(number) or _is_named(item, wanted) or item.book_key in keys
    ]
    # A mistyped line number must not select a title that contains this digit.
    is_line = re.fullmatch(r"line[0-9]+", wanted) or (re.fullmatch(r"[0-9]{1,3}", wanted) and int(wanted) <= ITEMS_MAX)
    if not found and not is_line:
        found = [item for item in items if wanted in spelling.key(item.display_title)]
    if len(found) == 1:
        return found[0]
    problem = f"{book!r} matches {'several books' if found else 'no book'}" if book else "name the book"
    choices = "; ".join(f"line {number}: {item.display_title}" for number, item in lines)
    raise InvalidInputError(f'{problem}. The order has {choices}. Name a line like this: "line 1"', argument="book")


def _is_named(item: PricedItem, wanted: str) -> bool:
    # A label is the title, and then the format and the condition in parentheses.
    names = (item.sku, item.display_title, item.label.rpartition(" (")[0])
    return wanted != "" and wanted in map(spelling.key, names)


def _copies_by_key(shop: Shop, items: Sequence[PricedItem], copies: Sequence[tuple[str, int]]) -> dict[str, int]:
    counts: dict[str, int] = {}
    for book, count in copies:
        if not 0 < count <= QUANTITY_MAX:
            raise InvalidInputError(f"the number of copies must be from 1 to {QUANTITY_MAX}", argument="copies")
        book_key = find_item(items, book, _keys_with_isbn(shop, items, book)).book_key
        counts[book_key] = counts.get(book_key, 0) + count
    return counts


def _keys_with_isbn(shop: Shop, items: Sequence[PricedItem], book: str) -> set[str]:
    """An order stores no ISBNs, so they come from the catalogue. An SKU that is an ISBN needs no catalogue."""
    from bookstore.shop.books import candidates, lookup  # noqa: PLC0415 - slow, and only a refund of books needs them

    if (isbn := lookup.isbn_in(book)) is None or any(_is_named(item, spelling.key(book)) for item in items):
        return set()
    return {each.key for each in candidates.read_named(shop, [isbn]).books if each.details.isbn == isbn}
