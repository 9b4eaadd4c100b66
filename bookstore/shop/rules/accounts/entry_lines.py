"""What the document of an entry lists. The lines add up to the entry's amount.

A cancellation stores its lines, because they depend on the bill, which changes. All other lines follow from the order.
"""

from collections import Counter
from collections.abc import Iterable, Sequence

from bookstore.shop.rules.old_formats.documents import inferred_lines
from bookstore.shop.rules.record.bill import DASHBOARD, Bill, BillRefund
from bookstore.shop.rules.record.entries import (
    LOST_DISPUTE,
    Entry,
    EntryKind,
    EntryLine,
    LineKind,
    standing,
    total_cents,
)
from utils.domain.order import QueuedOrder


def lines_of(order: QueuedOrder, bill: Bill, entries: Sequence[Entry]) -> tuple[EntryLine, ...]:
    """Returns the lines of the last of `entries`, which must be an entry of the sales."""
    entry = entries[-1]
    if entry.reverses:
        return tuple(line.negated for line in lines_of(order, bill, entries[: entry.reverses]))
    if entry.kind is EntryKind.SALE:
        return _sold(order)
    if entry.kind is EntryKind.CANCELLATION:
        return entry.lines or inferred_lines(_sold(order), bill, entries)
    kind = LineKind.OVERPAYMENT if entry.amount_cents > 0 else LineKind.WRITE_OFF
    return (EntryLine(LineKind.CHARGEBACK if entry.reference == LOST_DISPUTE else kind, entry.amount_cents),)


def credited_lines(order: QueuedOrder, bill: Bill, entries: Sequence[Entry]) -> list[EntryLine]:
    """Returns the lines of all standing cancellations."""
    numbers = (number for number, entry in standing(entries).items() if entry.kind is EntryKind.CANCELLATION)
    return [line for number in numbers for line in lines_of(order, bill, entries[:number])]


def cancellation_lines(order: QueuedOrder, bill: Bill, entries: Sequence[Entry]) -> tuple[EntryLine, ...]:
    """Returns the lines for the new cancellation at the end of `entries`.

    They are what the bill's refunds are for, less what earlier cancellations list. One more line explains the rest.
    """
    refunds = _refunds_to_credit(bill, entries)
    is_whole = _is_wholly_returned(order, bill)
    refunded = _whole_sale(order, bill) if is_whole else _refunded_part(order, refunds)
    already_credited = credited_lines(order, bill, entries[:-1])
    lines = [line.negated for line in _less(refunded, already_credited)]
    rest_cents = entries[-1].amount_cents - sum(line.cents for line in lines)
    if rest_cents > 0:
        lines.append(EntryLine(_kind_of_deduction(bill, entries), rest_cents))
    elif rest_cents < 0:
        lines.append(EntryLine(_kind_of_extra(refunds, is_whole=is_whole), rest_cents))
    return tuple(lines)


def _is_fully_cancelled(bill: Bill) -> bool:
    return bill.cancelled_cents >= bill.price_cents


def _is_wholly_returned(order: QueuedOrder, bill: Bill) -> bool:
    return _is_fully_cancelled(bill) and all(
        bill.refunded_copies(item.book_key) == item.quantity for item in order.items
    )


def _refunds_to_credit(bill: Bill, entries: Sequence[Entry]) -> Sequence[BillRefund]:
    """Copies that were taken out of the order for no money are credited only when the sale ends."""
    if _is_fully_cancelled(bill):
        return bill.refunds
    named = {entry.reference for entry in entries if entry.kind is EntryKind.CANCELLATION}
    return [refund for refund in bill.refunds if refund.amount_cents or refund.refund_id in named]


def _whole_sale(order: QueuedOrder, bill: Bill) -> Iterable[EntryLine]:
    yield from _sold(order)
    if bill.written_off_cents < 0:
        yield EntryLine(LineKind.OVERPAYMENT, -bill.written_off_cents)


def _refunded_part(order: QueuedOrder, refunds: Sequence[BillRefund]) -> Iterable[EntryLine]:
    copies = sum((Counter(refund.copies) for refund in refunds), Counter[str]())
    has_delivery = any(refund.delivery for refund in refunds)
    for line in _sold(order):
        if line.kind is LineKind.BOOK:
            yield line.with_quantity(copies[line.name])
        elif line.kind is LineKind.DELIVERY and has_delivery:
            yield line


def _kind_of_deduction(bill: Bill, entries: Sequence[Entry]) -> LineKind:
    """Explains why the cancellation is for less than its lines."""
    entered_cents = -total_cents(entries, EntryKind.CANCELLATION)
    is_credited = _is_fully_cancelled(bill) or entered_cents < bill.cancelled_cents
    return LineKind.CREDITED if is_credited else LineKind.WITHHELD


def _kind_of_extra(refunds: Sequence[BillRefund], *, is_whole: bool) -> LineKind:
    """Explains why the cancellation is for more than its lines. A refund in the provider's dashboard has no reason."""
    if is_whole or not refunds or refunds[-1].operator == DASHBOARD:
        return LineKind.REFUND
    return LineKind.GOODWILL


def _sold(order: QueuedOrder) -> tuple[EntryLine, ...]:
    books = (
        EntryLine(LineKind.BOOK, it.quantity * it.unit_price_cents, it.book_key, it.quantity) for it in order.items
    )
    charges = (
        *(EntryLine(LineKind.ADJUSTMENT, line.cents, line.label) for line in order.adjustments),
        EntryLine(LineKind.DELIVERY, order.shipping_cents),
    )
    return (*books, *(line for line in charges if line.cents))


def _less(lines: Iterable[EntryLine], credited: Sequence[EntryLine]) -> Iterable[EntryLine]:
    for line in lines:
        same = [it for it in credited if (it.kind, it.name) == (line.kind, line.name)]
        if (quantity := line.quantity + sum(it.quantity for it in same)) > 0:
            yield line.with_quantity(quantity)
        elif line.kind is not LineKind.BOOK and not same:
            yield line
