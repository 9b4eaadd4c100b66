"""Before format 14, a cancellation stored no lines, and a write-off had no document."""

from collections.abc import Mapping, Sequence

from bookstore.shop.rules.old_formats.versions import LAST_FORMAT
from bookstore.shop.rules.record.bill import Bill
from bookstore.shop.rules.record.entries import Entry, EntryKind, EntryLine, LineKind, standing


def inferred_lines(sold: Sequence[EntryLine], bill: Bill, entries: Sequence[Entry]) -> tuple[EntryLine, ...]:
    """Returns the lines with which the credit note of the last of `entries` was issued. `sold` are the invoice's."""
    copies = _refunded_copies(bill, entries)
    lines = [it.with_quantity(copies[it.name]) for it in sold if it.kind is LineKind.BOOK and copies.get(it.name)]
    charges = [line for line in sold if line.kind is not LineKind.BOOK]
    rest_cents = -entries[-1].amount_cents - sum(line.cents for line in lines)
    if lines and rest_cents == sum(line.cents for line in charges):
        lines += charges
    elif rest_cents:
        lines.append(EntryLine(LineKind.REFUND if rest_cents > 0 else LineKind.WITHHELD, rest_cents))
    return tuple(line.negated for line in lines)


def _refunded_copies(bill: Bill, entries: Sequence[Entry]) -> Mapping[str, int]:
    """Only the first credit note that names a refund lists its copies."""
    entry = entries[-1]
    if any((it.kind, it.reference) == (entry.kind, entry.reference) for it in standing(entries[:-1]).values()):
        return {}
    for refund in bill.refunds:
        # After a reversal, a later refund can have the same id.
        if refund.refund_id == entry.reference and refund.requested_at_ms <= entry.at_ms:
            return refund.copies
    return {}


def is_exempt(earlier: Sequence[Entry], entry: Entry, format_version: int) -> bool:
    """Whether a new entry is a write-off that gets no document, or the reversal of one that has none."""
    if entry.kind is not EntryKind.WRITE_OFF:
        return False
    return format_version <= LAST_FORMAT or entry.reverses in undocumented_write_offs(earlier)


def undocumented_write_offs(entries: Sequence[Entry]) -> set[int]:
    """Returns their numbers. They are entered again with the sale's next change, so that its documents add up."""
    return {number for number, it in standing(entries).items() if it.kind is EntryKind.WRITE_OFF and not it.document}
