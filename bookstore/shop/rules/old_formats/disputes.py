"""The released rules for disputes. Format 13 stored only notices. Their results must never change."""

from collections.abc import Iterable
from typing import Final

import msgspec
from msgspec.structs import replace

from bookstore.shop.rules.old_formats.versions import LAST_FORMAT, LAST_FORMAT_OF_LOSSES
from bookstore.shop.rules.record.bill import Bill, BillNotice
from bookstore.shop.rules.record.dispute_keys import marked
from bookstore.shop.rules.record.disputes import UNREPORTED_DISPUTE, Disputed, DisputeState
from bookstore.shop.rules.record.entries import Entry, EntryKind
from bookstore.shop.rules.record.shop_record import ShopRecord
from utils.domain.money import format_cents

_TEXTS: Final = {
    DisputeState.OPEN: "The customer's bank disputes {}. Respond in Stripe's dashboard. Return no money meanwhile.",
    DisputeState.LOST: "You lost the dispute about {}, so the bank has repaid the customer. Do not refund it.",
    DisputeState.WON: "The dispute about {} was closed in your favour, so the payment stands.",
}


def applies_to(bill: Bill, event: Disputed, format_version: int) -> bool:
    """An older payment service reports an inquiry as open, too. That stays a notice until the case is known."""
    if bill.stored_disputes or event.case is not msgspec.UNSET or event.details:
        return False
    return format_version <= LAST_FORMAT or event.state is DisputeState.OPEN


def disputed(currency: str, bill: Bill, event: Disputed) -> Bill:
    dispute_id, state, states = marked(event.dispute_id), event.state, list(DisputeState)
    if dispute_id in bill.disputes and states.index(state) <= states.index(bill.disputes[dispute_id]):
        return bill
    key = dispute_id if state is DisputeState.OPEN else f"{dispute_id} {state}"
    notice = BillNotice(key, _text(currency, bill, event))
    unreported = (known for known in bill.disputes if known.startswith(UNREPORTED_DISPUTE))
    bill = bill.with_released(*unreported, dispute_id, f"{dispute_id} {DisputeState.LOST}")
    if state is DisputeState.WON:
        bill = replace(bill, refunds_before_win=len(bill.refunds))
    return replace(bill, notices=(*bill.notices, notice))


def for_handover(record: ShopRecord, format_version: int) -> ShopRecord:
    """Returns the order as packing and shipping see it. Up to format 14, a dispute held it only by its open notice."""
    if record.bill is None or format_version > LAST_FORMAT_OF_LOSSES:
        return record
    return replace(record, bill=replace(record.bill, stored_disputes=(), notices=record.bill.open_notices))


def newly_lost(before: Bill, after: Bill, event: Disputed) -> dict[str, int]:
    """Returns `Posting.chargebacks`. A notice has no amount, so the ledger takes it from the event."""
    lost = sorted(key for key, state in after.disputes.items() - before.disputes.items() if state is DisputeState.LOST)
    return dict.fromkeys(lost, event.amount_cents or after.received_cents)


def chargebacks(bill: Bill, standing: Iterable[Entry], new: dict[str, int]) -> dict[str, int]:
    """Returns `bill.chargebacks`, and the lost disputes whose amounts only the ledger knows."""
    amounts = new | {entry.reference: -entry.amount_cents for entry in standing if entry.kind is EntryKind.CHARGEBACK}
    stored = {dispute.dispute_id for dispute in bill.stored_disputes}
    lost = {key for key, state in bill.disputes.items() if state is DisputeState.LOST} - stored
    return {key: cents for key, cents in amounts.items() if key in lost} | bill.chargebacks


def _text(currency: str, bill: Bill, event: Disputed) -> str:
    def money(cents: int) -> str:
        return f"{format_cents(cents, currency)} {currency}"

    amount = money(event.amount_cents) if event.amount_cents else "the payment"
    if event.state is not DisputeState.LOST or not 0 < event.amount_cents < bill.received_cents:
        return _TEXTS[event.state].format(amount)
    text = f"You lost the dispute about {amount}, so the bank has repaid that part. Do not refund that part."
    if (rest_cents := bill.unreturned_cents - event.amount_cents) > 0:
        rest = f"It leaves {money(rest_cents)} of a refund that Stripe has not made."
        return f"{text} {rest} Check the payment in Stripe's dashboard, and refund the rest there."
    rest = money(bill.received_cents - event.amount_cents)
    return f"{text} It does not cover the other {rest} of the payment. Make any refund of that in Stripe's dashboard."
