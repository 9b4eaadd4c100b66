"""Decides what the executors must do next for a bill. Every step is idempotent, so steps need no fencing."""

import enum

import msgspec

from bookstore.shop.rules.record.bill import Bill, RefundState


class StepKind(enum.StrEnum):
    # Ask the provider for a payment page.
    OPEN = "open"
    # Ask whether the page was paid or has expired.
    READ = "read"
    # Make the page expire, and learn whether it was paid first.
    CLOSE = "close"
    # Make the refund, unless the provider already has it.
    REFUND = "refund"
    # Ask how a pending refund has ended.
    READ_REFUND = "readRefund"
    # Return the copies of a refund or, without a refund id, those of a closed bill.
    RESTOCK = "restock"


class BillStep(msgspec.Struct, frozen=True, omit_defaults=True):
    kind: StepKind
    refund_id: str = ""


def next_step(bill: Bill) -> BillStep | None:
    """Returns None if the bill is settled, or waits for the owner."""
    if bill.collecting and bill.closing:
        return BillStep(StepKind.CLOSE)
    if bill.collecting:
        return BillStep(StepKind.READ) if bill.session_id else None
    if not (bill.is_paid or bill.closing or bill.session_id):
        return BillStep(StepKind.OPEN)
    # Money is returned before copies, but a refund that is pending or owed does not hold up the copies.
    for refund in bill.refunds:
        if refund.state is RefundState.REQUESTED:
            return BillStep(StepKind.REFUND, refund.refund_id)
    if bill.closing and not bill.restocked:
        return BillStep(StepKind.RESTOCK)
    for refund in bill.refunds:
        if refund.awaits_restock:
            return BillStep(StepKind.RESTOCK, refund.refund_id)
    for refund in bill.refunds:
        if refund.state is RefundState.PENDING:
            return BillStep(StepKind.READ_REFUND, refund.refund_id)
    return None
