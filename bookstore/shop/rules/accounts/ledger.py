"""Turns each change of an order's money into entries. The queue stores both in the same step, so they cannot differ.

The bill says what each kind of entry must add up to. `posted` appends the difference, so no event needs a rule of its
own, and none can be forgotten.

These functions are part of the queue's state machine. Their results for existing data must never change.
"""

from collections.abc import Collection, Iterable, Iterator

import msgspec
from msgspec.structs import replace

from bookstore.shop.rules.accounts.entry_lines import cancellation_lines
from bookstore.shop.rules.old_formats import disputes as old_disputes, documents as old_documents
from bookstore.shop.rules.old_formats.versions import LAST_FORMAT, LAST_FORMAT_OF_LOSSES
from bookstore.shop.rules.record.bill import RETURNED, Bill, BillRefund, RefundState
from bookstore.shop.rules.record.entries import (
    BY_HAND,
    LOST_DISPUTE,
    Entry,
    EntryKind,
    EntrySum,
    lost_cents,
    standing,
    total_cents,
)
from bookstore.shop.rules.record.shop_record import ShopRecord
from utils.domain.lab_orders import is_lab_order
from utils.domain.order import PaymentMethod, QueuedOrder, Tender
from utils.domain.order_result import OrderState


class Posting(msgspec.Struct, frozen=True):
    """What new entries need to know about a change, and the bill does not store."""

    at_ms: int
    author: str = ""
    payment_key: str = ""
    payment_method: str = ""
    # The number of the entry that the owner reverses.
    reverses: int = 0
    # See `old_disputes.newly_lost`.
    chargebacks: dict[str, int] = {}
    # See `Cause.format`. The state machine fills it in.
    format: int = LAST_FORMAT
    # See `bookings.Payment`.
    arrived_at_ms: int = 0
    is_handover: bool = False


def entries_of(record: ShopRecord) -> tuple[Entry, ...]:
    """Returns the stored entries. An order from before the ledger has those that its payment and refunds imply."""
    if record.entries or record.order is None:
        return record.entries
    bill = _bill_of(record)
    if bill is None:
        return record.entries
    paid = Posting(bill.received_at_ms or record.accepted_at_ms)
    entries = _with_differences(record.order, replace(bill, refunds=()), (), paid)
    for count, refund in enumerate(bill.refunds, 1):
        posting = Posting(refund.requested_at_ms, refund.operator)
        entries = _with_differences(record.order, replace(bill, refunds=bill.refunds[:count]), entries, posting)
    return entries


def posted(record: ShopRecord, entries: tuple[Entry, ...], posting: Posting) -> tuple[Entry, ...]:
    """Returns the `entries` from before the record's change, followed by those that the change causes."""
    order = record.order
    bill = _bill_of(record)
    if order is None or bill is None:
        return entries
    after = _with_differences(order, bill, entries, posting)
    if posting.format <= LAST_FORMAT or all(it.kind.is_money for it in after[len(entries) :]):
        return after
    if order.terms and order.terms.seller:
        after = _with_differences(order, bill, entries, posting, old_documents.undocumented_write_offs(entries))
    after = _with_differences(order, bill, after, posting, _misrounded(after))
    described = list(entries)
    for entry in after[len(entries) :]:
        described.append(_described(record, order, bill, (*described, entry), posting))
    return tuple(described)


def has_document(record: ShopRecord, entry: Entry, posting: Posting) -> bool:
    """Whether a new entry needs a document's number. Every change of a sale does, if the order has a seller."""
    if entry.kind.is_money or not (record.order and record.order.terms and record.order.terms.seller):
        return False
    return not old_documents.is_exempt(record.entries, entry, posting.format)


def is_simulated(record: ShopRecord) -> bool:
    """Whether no real money pays the order. Unlike `is_test`, this never changes once the order has entries."""
    terms = record.order.terms if record.order else None
    return terms is None or terms.is_practice or (record.bill is not None and record.bill.is_sandbox)


def country_of(record: ShopRecord) -> str:
    """See `BillTerms.country`."""
    return record.order.terms.country if record.order and record.order.terms else ""


def paid_by(record: ShopRecord) -> str:
    """Returns the method of the order's largest payment. Without a payment, it is the method that was planned."""
    return _main_method(record.order, standing(entries_of(record)).values()) if record.order else ""


def refund_tender(record: ShopRecord) -> Tender:
    """Returns how the owner is likely to return money by hand."""
    method = paid_by(record)
    otherwise = Tender.CASH if method == PaymentMethod.ON_COLLECTION else Tender.TRANSFER
    return next((tender for tender in Tender if tender == method), otherwise)


def sum_of(record: ShopRecord, entry: Entry, period: int = 0) -> EntrySum:
    assert record.order is not None, "an order with entries has its content"
    return EntrySum(
        kind=entry.kind,
        period=period,
        currency=record.currency,
        is_simulated=is_simulated(record),
        method=entry.method,
        tax_percent=record.order.tax_percent,
        country=country_of(record),
        count=-1 if entry.reverses else 1,
        amount_cents=entry.amount_cents,
        tax_cents=entry.tax_cents,
    )


def _bill_of(record: ShopRecord) -> Bill | None:
    """Describes a simulated payment as a bill, too. Returns None for an order that is not in the ledger."""
    order = record.order
    refund = record.refund
    if order is None or record.state is not OrderState.APPROVED or is_lab_order(order):
        return None
    if record.bill is not None:
        return record.bill
    bill = Bill(order.amount_cents, received_cents=order.amount_cents, is_paid=True)
    if refund is None:
        return bill
    state = RefundState.SUCCEEDED if refund.refund_code else RefundState.REQUESTED
    whole = BillRefund("", order.amount_cents, state, operator=refund.operator, requested_at_ms=refund.requested_at_ms)
    return replace(bill, refunds=(whole,))


def _described(
    record: ShopRecord, order: QueuedOrder, bill: Bill, entries: tuple[Entry, ...], posting: Posting
) -> Entry:
    """Returns the last entry with the facts that its document needs, and that could change in the record."""
    entry = entries[-1]
    if entry.reverses:
        return entry
    if entry.kind is EntryKind.CANCELLATION and record.bill:
        return replace(entry, lines=cancellation_lines(order, bill, entries))
    if entry.kind is EntryKind.SALE and record.sent and record.is_sent:
        return replace(entry, supplied_at_ms=record.sent.sent_at_ms)
    if entry.kind is EntryKind.SALE and posting.is_handover:
        return replace(entry, supplied_at_ms=entry.at_ms)
    return entry


def _misrounded(entries: tuple[Entry, ...]) -> list[int]:
    """Returns the number of the entry to renew if the sales add up to 0, but their tax does not.

    That can happen because a reversal negates a rounded share of the tax.
    """
    sales = {number: entry for number, entry in standing(entries).items() if not entry.kind.is_money}
    is_off = sum(it.tax_cents for it in sales.values()) and not sum(it.amount_cents for it in sales.values())
    return [max(sales)] if is_off else []


def _with_differences(
    order: QueuedOrder, bill: Bill, before: tuple[Entry, ...], posting: Posting, renewed: Collection[int] = ()
) -> tuple[Entry, ...]:
    """Returns the entries `before`, followed by the reversals and new entries that make them add up to the bill.

    The entries with the numbers `renewed` are always reversed. What the bill still has of them is entered again.
    """
    to_reverse = {posting.reverses, *renewed}
    old_entries = standing(before)
    current = [entry for number, entry in old_entries.items() if number not in to_reverse]
    totals = {_group(total): total for total in _totals(order, bill, current, posting)}
    missing_cents = {group: total.amount_cents for group, total in totals.items()}
    entries = list(before)

    # Keep each entry that still fits into the total of its group, and reverse the others.
    for number, entry in old_entries.items():
        group = _group(entry)
        fits = group in totals and _is_part_of(entry.amount_cents, missing_cents[group])
        if fits and number not in to_reverse:
            missing_cents[group] -= entry.amount_cents
        else:
            entries.append(_reversal(entry, number))

    # Enter what each group still lacks.
    for group, total in totals.items():
        amount_cents = missing_cents[group]
        # A free order is a sale, too.
        if amount_cents or (total.kind is EntryKind.SALE and not before):
            tax_cents = 0 if total.kind.is_money else _tax_cents(order, entries, amount_cents)
            entries.append(replace(total, amount_cents=amount_cents, tax_cents=tax_cents))

    # An order's entries stay in sequence, even if a new leader's clock is behind.
    at_ms = max(posting.at_ms, before[-1].at_ms if before else 0)
    added = [replace(entry, at_ms=at_ms, author=posting.author) for entry in entries[len(before) :]]
    return (*before, *added)


def _is_part_of(part_cents: int, whole_cents: int) -> bool:
    """Whether the part lies between 0 and the whole, which may be negative."""
    return min(0, whole_cents) <= part_cents <= max(0, whole_cents)


def _reversal(entry: Entry, number: int) -> Entry:
    return Entry(
        entry.kind,
        amount_cents=-entry.amount_cents,
        tax_cents=-entry.tax_cents,
        method=entry.method,
        reference=entry.reference,
        reverses=number,
    )


def _main_method(order: QueuedOrder, entries: Iterable[Entry]) -> str:
    """Among equal payments, the latest counts."""
    payments = [entry for entry in entries if entry.kind is EntryKind.PAYMENT and entry.amount_cents > 0]
    if not payments:
        return ((order.terms.tender if order.terms else None) or order.instrument.method).value
    return max(reversed(payments), key=lambda payment: payment.amount_cents).method


def _group(entry: Entry) -> tuple[EntryKind, str]:
    """The bill has one total for each group. It does not list its payments, and one refund can replace another."""
    return entry.kind, "" if entry.kind in (EntryKind.PAYMENT, EntryKind.CANCELLATION) else entry.reference


def _totals(order: QueuedOrder, bill: Bill, current: list[Entry], posting: Posting) -> Iterator[Entry]:
    """Yields what each group must add up to, with the method and reference for a new entry of that group."""
    payment = Entry(
        EntryKind.PAYMENT,
        amount_cents=bill.received_cents - total_cents(current, EntryKind.PAYMENT),
        method=posting.payment_method or _main_method(order, ()),
        reference=posting.payment_key or bill.payment_id,
        arrived_at_ms=posting.arrived_at_ms,
    )
    method = _main_method(order, (*current, payment))

    # What lowers a sale has the sale's method, even after a correction of its payment. Otherwise, a refund would leave
    # sales under one method, and negative sales under another.
    sold_by = method
    if posting.format > LAST_FORMAT:
        sold_by = next((entry.method for entry in current if entry.kind is EntryKind.SALE), method)

    def total(kind: EntryKind, amount_cents: int, reference: str = "", how: str = sold_by) -> Entry:
        return Entry(kind, amount_cents=amount_cents, method=how, reference=reference)

    chargebacks = old_disputes.chargebacks(bill, current, posting.chargebacks)
    yield replace(payment, amount_cents=bill.received_cents)
    for dispute_id, amount_cents in chargebacks.items():
        yield total(EntryKind.CHARGEBACK, -amount_cents, dispute_id, method)
    if bill.is_paid:
        yield total(EntryKind.SALE, bill.amount_cents)
        yield total(EntryKind.WRITE_OFF, -bill.written_off_cents)
        cancelled = min(bill.cancelled_cents, bill.price_cents)
        # A chargeback first takes the place of the refunds that were not made. The rest is the shop's loss.
        lost = sum(chargebacks.values()) - max(0, cancelled - bill.refunded_cents)
        reduction = cancelled + max(0, min(lost, bill.price_cents - cancelled))
        if posting.format > LAST_FORMAT_OF_LOSSES:
            # What the credit note of a loss has covered is not invoiced and credited again when the order is refunded.
            credited = min(lost_cents(current), sum(chargebacks.values()))
            cancelled = min(cancelled, max(-total_cents(current, EntryKind.CANCELLATION), reduction - credited))
        yield total(EntryKind.CANCELLATION, -cancelled, bill.refunds[-1].refund_id if bill.refunds else "")
        yield total(EntryKind.WRITE_OFF, cancelled - reduction, LOST_DISPUTE)
    for refund in bill.refunds:
        if refund.state in RETURNED:
            how = _refund_method(order, refund, method)
            yield total(EntryKind.REFUND, -refund.amount_cents, refund.refund_id, how)


def _refund_method(order: QueuedOrder, refund: BillRefund, payment_method: str) -> str:
    if refund.tender:
        return refund.tender.value
    bypassed_provider = refund.state is RefundState.REPAID and order.instrument.method.is_hosted
    return BY_HAND if bypassed_provider else payment_method


def _tax_cents(order: QueuedOrder, entries: list[Entry], amount_cents: int) -> int:
    """Rounds the tax of all reductions together, so that the parts of a refund never add up to more than the tax."""
    if not order.tax_cents:
        return 0
    sales = [entry for entry in entries if not entry.kind.is_money]
    reduction = order.amount_cents - sum(entry.amount_cents for entry in sales) - amount_cents
    share = (2 * order.tax_cents * reduction + order.amount_cents) // (2 * order.amount_cents)
    return order.tax_cents - share - sum(entry.tax_cents for entry in sales)
