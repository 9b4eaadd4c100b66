"""What the owner enters in the ledger, and what that does to a bill. A repeated booking changes nothing.

Each tag is part of the on-disk format, and names a field in utils/pb/ledger.proto.
"""

from collections.abc import Sequence

import msgspec
from msgspec.structs import replace

from bookstore.shop.rules.billing.bill_events import BillRefusedError, refund_id_of
from bookstore.shop.rules.billing.bill_rules import amount_text, refund_if_closed
from bookstore.shop.rules.record.bill import RETURNED, Bill, BillRefund, RefundState
from bookstore.shop.rules.record.entries import Entry, EntryKind
from utils.domain.order import QueuedOrder, Tender


class Payment(msgspec.Struct, frozen=True, tag="payment"):
    """One transfer, or one payment at the counter. Only the first payment with a `key` takes effect."""

    key: str
    amount_cents: int
    # None means the order's payment method.
    tender: Tender | None = None
    # See `Entry.arrived_at_ms`.
    arrived_at_ms: int | msgspec.UnsetType = msgspec.UNSET
    # True if the customer takes the books as they pay.
    is_handover: bool | msgspec.UnsetType = msgspec.UNSET


class Reversal(msgspec.Struct, frozen=True, tag="reversal"):
    """The entry with this number was a mistake."""

    number: int


class Settlement(msgspec.Struct, frozen=True, tag="settlement"):
    """Writes off the difference between the money and the price, or repays a surplus. The bill is then paid."""

    # The `Bill.difference_cents` that the owner has seen.
    difference_cents: int
    repay: bool = False


Booking = Payment | Reversal | Settlement


def apply(order: QueuedOrder, bill: Bill, entries: Sequence[Entry], booking: Booking, at_ms: int) -> Bill:
    """Returns the changed bill, which equals `bill` if the booking has no effect. Raises BillRefusedError."""
    if isinstance(booking, Reversal):
        return _reversed(order, bill, entries, booking.number, at_ms)
    if order.instrument.method.is_hosted:
        raise BillRefusedError("only Stripe can confirm its payment")
    if isinstance(booking, Settlement):
        return _settled(order, bill, booking, len(entries), at_ms)
    for entry in entries:
        if entry.kind is EntryKind.PAYMENT and entry.reference == booking.key:
            if entry.amount_cents != booking.amount_cents:
                raise BillRefusedError(f"that payment is already recorded as {amount_text(order, entry.amount_cents)}")
            return bill
    bill = replace(bill, received_cents=bill.received_cents + booking.amount_cents)
    return _concluded(order, bill if bill.is_paid else replace(bill, received_at_ms=at_ms), at_ms)


def _concluded(order: QueuedOrder, bill: Bill, at_ms: int) -> Bill:
    """Only the exact amount pays a bill by itself. Too much is often a typing error, so the owner must decide."""
    if bill.closing:
        return refund_if_closed(order, bill, at_ms)
    return bill if bill.difference_cents else replace(bill, is_paid=True, collecting=False)


def _settled(order: QueuedOrder, bill: Bill, settlement: Settlement, entry_count: int, at_ms: int) -> Bill:
    if bill.closing:
        raise BillRefusedError("it is cancelled, so all its money is refunded")
    if not (difference := bill.difference_cents):
        return bill
    if difference != settlement.difference_cents:
        raise BillRefusedError("its payments have changed in the meantime")
    if not settlement.repay:
        if bill.cancelled_cents and bill.cancelled_cents >= bill.price_cents:
            raise BillRefusedError("it is refunded in full, so further money can only be repaid")
        bill = replace(bill, written_off_cents=bill.written_off_cents - difference)
    elif difference < 0:
        raise BillRefusedError(f"{amount_text(order, -difference)} is missing, so there is nothing to repay")
    else:
        refund_id = refund_id_of(order.order_id, f"\0surplus after {entry_count} entries")
        reason = "The customer paid too much."
        refund = BillRefund(refund_id, difference, reason=reason, requested_at_ms=at_ms, is_surplus=True)
        bill = replace(bill, refunds=(*bill.refunds, refund))
    return _concluded(order, replace(bill, received_at_ms=bill.received_at_ms or at_ms), at_ms)


def _reversed(order: QueuedOrder, bill: Bill, entries: Sequence[Entry], number: int, at_ms: int) -> Bill:
    if not 1 <= number <= len(entries):
        raise BillRefusedError(f"it has no entry {number}")
    if any(entry.reverses == number for entry in entries):
        return bill
    entry = entries[number - 1]
    if entry.reverses:
        raise BillRefusedError(f"entry {number} is a reversal, so enter the right amount instead")
    if entry.kind is EntryKind.SALE:
        raise BillRefusedError("a sale ends when you refund the order, or reverse its payment")
    refund = bill.find_refund(entry.reference)
    if entry.kind is EntryKind.REFUND and refund is not None and refund.state is RefundState.REPAID:
        # FAILED comes after every state that Stripe may report again.
        owed = replace(refund, state=RefundState.FAILED if refund.provider_id else RefundState.OWED, tender=None)
        return replace(bill, refunds=tuple(owed if one is refund else one for one in bill.refunds))
    if order.instrument.method.is_hosted:
        raise BillRefusedError(f"entry {number} follows Stripe's records")
    if entry.kind is EntryKind.PAYMENT:
        return _corrected(order, replace(bill, received_cents=bill.received_cents - entry.amount_cents), at_ms)
    if entry.kind is EntryKind.WRITE_OFF:
        return _corrected(order, replace(bill, written_off_cents=bill.written_off_cents + entry.amount_cents), at_ms)
    return _without_refund(bill, refund)


def _without_refund(bill: Bill, refund: BillRefund | None) -> Bill:
    if refund is None or refund.copies:
        raise BillRefusedError("the refunded copies may have been sold again, so they need a new order")
    if bill.uncollected_cents:
        raise BillRefusedError("the payment for it was reversed, so it is final")
    if refund.state in RETURNED:
        raise BillRefusedError("the money was returned, so reverse that refund first")
    return replace(bill, refunds=tuple(one for one in bill.refunds if one is not refund))


def _corrected(order: QueuedOrder, bill: Bill, at_ms: int) -> Bill:
    """Draws the consequences of a reversal. Money that never arrived is not owed, and does not pay the bill."""
    kept = tuple(one for one in bill.refunds if one.state in RETURNED or not (bill.closing or one.is_surplus))
    bill = replace(bill, refunds=kept)
    if bill.written_off_cents < 0 and bill.difference_cents < 0:
        bill = replace(bill, written_off_cents=min(0, bill.written_off_cents - bill.difference_cents))
    if kept:
        bill = _with_less_owed(bill)
    elif bill.difference_cents < 0:
        bill = replace(bill, is_paid=False, collecting=True, written_off_cents=0)
    return _concluded(order, bill, at_ms)


def _with_less_owed(bill: Bill) -> Bill:
    """Takes the missing money out of the unreturned refunds. What they have cancelled stays cancelled."""
    missing = max(0, -bill.difference_cents)
    excess, refunds = max(missing, sum(one.amount_cents for one in bill.refunds) - bill.received_cents), []
    for refund in bill.refunds:
        less = 0 if refund.state in RETURNED else min(excess, refund.amount_cents)
        state = RefundState.SUCCEEDED if 0 < less == refund.amount_cents else refund.state
        refunds.append(replace(refund, amount_cents=refund.amount_cents - less, state=state))
        excess -= less
    if excess:
        raise BillRefusedError(
            "it has a refund, so first record the right payment, refund the rest, or reverse a confirmed refund"
        )
    return replace(bill, refunds=tuple(refunds), uncollected_cents=bill.uncollected_cents + missing)
