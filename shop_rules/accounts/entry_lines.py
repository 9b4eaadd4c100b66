"""What the document of an entry lists. The lines add up to the entry's amount.

A cancellation stores its lines, because they depend on the bill, which changes. All other lines follow from the order.
"""

from collections import Counter
from collections.abc import Iterable, Sequence

from shop_rules.record.bill import DASHBOARD, Bill
from shop_rules.record.entries import LOST_DISPUTE, Entry, EntryKind, EntryLine, LineKind, standing, total_cents
from shop_rules.released.documents import inferred_lines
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
    is_last = bill.cancelled_cents >= bill.price_cents
    is_whole = is_last and all(bill.refunded_copies(item.title) == item.quantity for item in order.items)
    # Copies that were taken out of the order for no money are credited only when the sale ends.
    named = {entry.reference for entry in entries if entry.kind is EntryKind.CANCELLATION}
    refunds = [refund for refund in bill.refunds if is_last or refund.amount_cents or refund.refund_id in named]
    copies = sum((Counter(refund.copies) for refund in refunds), Counter[str]())
    has_delivery = is_whole or any(refund.delivery for refund in refunds)
    refunded = [
        line.with_quantity(copies[line.name]) if line.kind is LineKind.BOOK else line
        for line in _sold(order)
        if is_whole or line.kind is LineKind.BOOK or (line.kind is LineKind.DELIVERY and has_delivery)
    ]
    if is_whole and bill.written_off_cents < 0:
        refunded.append(EntryLine(LineKind.OVERPAYMENT, -bill.written_off_cents))
    lines = [line.negated for line in _less(refunded, credited_lines(order, bill, entries[:-1]))]
    rest_cents = entries[-1].amount_cents - sum(line.cents for line in lines)
    if rest_cents > 0:
        is_credited = is_last or -total_cents(entries, EntryKind.CANCELLATION) < bill.cancelled_cents
        lines.append(EntryLine(LineKind.CREDITED if is_credited else LineKind.WITHHELD, rest_cents))
    elif rest_cents < 0:
        is_explained = not is_whole and bool(refunds) and refunds[-1].operator != DASHBOARD
        lines.append(EntryLine(LineKind.GOODWILL if is_explained else LineKind.REFUND, rest_cents))
    return tuple(lines)


def _sold(order: QueuedOrder) -> tuple[EntryLine, ...]:
    books = (EntryLine(LineKind.BOOK, it.quantity * it.unit_price_cents, it.title, it.quantity) for it in order.items)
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
