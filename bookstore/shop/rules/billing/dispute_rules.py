"""What the provider's reports about a dispute do to a bill, and what the owner is told (docs/shop/payments.md).

Each new status adds a notice, which holds the order even if the owner has released the previous one.
"""

from collections.abc import Iterator
from datetime import UTC, datetime
from typing import Final

from msgspec.structs import replace

from bookstore.shop.rules.old_formats import disputes as old_disputes
from bookstore.shop.rules.old_formats.versions import LAST_FORMAT
from bookstore.shop.rules.record.bill import OWED, Bill, BillNotice, BillRefund, RefundState
from bookstore.shop.rules.record.dispute_keys import key_of, marked
from bookstore.shop.rules.record.disputes import (
    NO_DETAILS,
    UNREPORTED_DISPUTE,
    Dispute,
    Disputed,
    DisputeState,
    DisputeStatus,
)
from utils.domain.money import format_cents

_WINS: Final = (DisputeStatus.BLOCKED, DisputeStatus.WON)
_TEXTS: Final = {
    DisputeStatus.INQUIRY: (
        "The customer's bank has opened an inquiry about {}, and has taken no money. Respond in Stripe's dashboard, or"
        " refund the whole order, which settles it without a dispute fee. Return no money outside Stripe."
    ),
    DisputeStatus.CLOSED: "The inquiry about {} was closed without a chargeback.",
    DisputeStatus.OPEN: "The customer's bank disputes {}. Respond in Stripe's dashboard. Return no money meanwhile.",
    DisputeStatus.RESOLVED: "Stripe has prevented a dispute by returning {} to the customer. Do not return it again.",
    DisputeStatus.LOST: "You lost the dispute about {}, so the bank has repaid the customer. Do not return it again.",
    DisputeStatus.BLOCKED: "Stripe has blocked a dispute about {}, so the payment stands. You need not respond.",
    DisputeStatus.WON: "The dispute about {} was closed in your favour, so the payment stands.",
}
_APPEAL: Final = "The dispute about {} has gone to appeal. Respond in Stripe's dashboard. Return no money meanwhile."


def reported(currency: str, bill: Bill, event: Disputed, format_version: int) -> Bill:
    if old_disputes.applies_to(bill, event, format_version):
        return old_disputes.disputed(currency, bill, event)
    details = event.details or NO_DETAILS
    dispute = Dispute(marked(event.dispute_id), event.status, event.amount_cents, bool(event.is_converted), details)
    known = next((one for one in bill.all_disputes if one.dispute_id == dispute.dispute_id), None)
    if known is None:
        return _advanced(currency, bill, dispute, None)
    if known in bill.stored_disputes:
        dispute = replace(dispute, is_converted=dispute.is_converted or known.is_converted)
        return _updated(currency, bill, dispute, known)
    # An earlier version did not tell the cases apart, so what it called open may have been an inquiry until now.
    is_news = known.status is DisputeStatus.OPEN or dispute.rank > known.rank
    return _advanced(currency, bill, dispute, known) if is_news else bill


def refund_stopped(currency: str, bill: Bill, refund: BillRefund, state: RefundState, format_version: int) -> Bill:
    """A dispute has put the refund into `state`. The refund is not owed, even before the dispute is reported."""
    if bill.is_disputed:
        return bill
    # The report can arrive after its dispute was won.
    is_refusal = state is RefundState.OWED and refund.state is RefundState.REQUESTED
    is_after_win = is_refusal and refund in bill.refunds[bill.refunds_before_win :]
    if not is_after_win and any(one.status in _WINS for one in bill.all_disputes):
        return bill
    dispute_id = f"{UNREPORTED_DISPUTE}_{refund.refund_id}" if bill.all_disputes else UNREPORTED_DISPUTE
    if format_version <= LAST_FORMAT:
        return old_disputes.disputed(currency, bill, Disputed(dispute_id, DisputeState.OPEN))
    return _advanced(currency, bill, Dispute(dispute_id, DisputeStatus.OPEN), None)


def with_inquiries_settled(bill: Bill) -> Bill:
    """A full refund settles an inquiry, so the owner has nothing left to do about it."""
    if not bill.is_refunded_by_provider:
        return bill
    settled = (one for one in bill.stored_disputes if one.status in (DisputeStatus.INQUIRY, DisputeStatus.CLOSED))
    return bill.with_released(*map(key_of, settled))


def with_rest_refunded(bill: Bill, amount_cents: int) -> Bill:
    """A refund in the provider's dashboard takes the place of what is still owed after a partial chargeback."""
    return _with_less_owed(bill, amount_cents) if bill.chargebacks and amount_cents == bill.owed_cents else bill


def with_chargeback_apart(bill: Bill, refund_id: str) -> Bill:
    """Moves what a partial chargeback has returned into a refund of its own, so that the owner repays only the rest."""
    if not 0 < bill.owed_cents < bill.unreturned_cents:
        return bill
    # Failed refunds from the provider's dashboard can make these add up to more than the payment.
    unmade = [refund for refund in bill.refunds if refund.state in OWED]
    apart_cents = sum(refund.amount_cents for refund in unmade) - bill.owed_cents
    apart = BillRefund(refund_id, apart_cents, RefundState.FAILED, requested_at_ms=unmade[0].requested_at_ms)
    return replace(bill, refunds=(*_with_less_owed(bill, apart_cents).refunds, apart))


def _with_less_owed(bill: Bill, amount_cents: int) -> Bill:
    refunds = []
    for refund in bill.refunds:
        less = min(amount_cents, refund.amount_cents) if refund.state in OWED else 0
        state = RefundState.REPAID if 0 < less == refund.amount_cents else refund.state
        refunds.append(replace(refund, amount_cents=refund.amount_cents - less, state=state))
        amount_cents -= less
    return replace(bill, refunds=tuple(refunds))


def _updated(currency: str, bill: Bill, dispute: Dispute, known: Dispute) -> Bill:
    if dispute.rank > known.rank:
        new = dispute.details
        old = known.details
        if new.is_appeal and known.status is DisputeStatus.LOST:
            # The customer keeps the money during the appeal, so the chargeback and its credit note stand.
            dispute = replace(dispute, status=DisputeStatus.LOST)
        if (dispute.status, new.is_appeal) != (known.status, old.is_appeal) or new.due_at_ms > old.due_at_ms:
            return _advanced(currency, bill, dispute, known)
        # Only the report's time is new. It needs no notice, but is stored so that an older report cannot undo this one.
        known = replace(known, details=replace(old, at_ms=new.at_ms))
        bill = _stored(bill, known)
    if dispute.is_converted and not known.is_converted:
        return _converted(currency, bill, known)
    return bill


def _advanced(currency: str, bill: Bill, dispute: Dispute, known: Dispute | None) -> Bill:
    replaced = [known] if known else []
    # An inquiry stops no refund, so it cannot be the dispute that has stopped one.
    if dispute.status.follows(DisputeStatus.CLOSED):
        replaced += [one for one in bill.all_disputes if one.dispute_id.startswith(UNREPORTED_DISPUTE)]
    bill = bill.with_released(*map(key_of, replaced))
    kept = tuple(one for one in bill.stored_disputes if one not in replaced)
    bill = _stored(replace(bill, stored_disputes=kept), dispute)
    if dispute.status in _WINS:
        bill = replace(bill, refunds_before_win=len(bill.refunds))
    # A payment has few disputes, so these notices need no limit.
    notice = BillNotice(key_of(dispute), _notice_text(currency, bill, dispute))
    return with_inquiries_settled(replace(bill, notices=(*bill.notices, notice)))


def _converted(currency: str, bill: Bill, known: Dispute) -> Bill:
    """Corrects the amounts in the notice once a report shows a currency conversion. The order is not held again."""
    dispute = replace(known, is_converted=True)
    bill = _stored(bill, dispute)
    key = key_of(known)
    text = _notice_text(currency, bill, dispute)
    notices = (replace(notice, text=text) if notice.key == key else notice for notice in bill.notices)
    return replace(bill, notices=tuple(notices))


def _stored(bill: Bill, dispute: Dispute) -> Bill:
    others = (one for one in bill.stored_disputes if one.dispute_id != dispute.dispute_id)
    return replace(bill, stored_disputes=(*others, dispute))


def _notice_text(currency: str, bill: Bill, dispute: Dispute) -> str:
    share_cents = dispute.share_cents(bill.received_cents, bill.provider_refunded_cents) or dispute.amount_cents
    sentences = list(_about_status(currency, bill, dispute, share_cents))
    if dispute.status.takes_money and bill.received_cents and dispute.amount_cents:
        sentences += _about_amounts(currency, bill, dispute, share_cents)
    return " ".join(sentences)


def _about_status(currency: str, bill: Bill, dispute: Dispute, share_cents: int) -> Iterator[str]:
    """Yields the sentences that say what has happened, why, and by when the owner must respond."""
    details = dispute.details
    inquiry_key = key_of(replace(dispute, status=DisputeStatus.INQUIRY))
    was_inquiry = any(notice.key == inquiry_key for notice in bill.notices)
    if was_inquiry and dispute.status is DisputeStatus.OPEN and not details.is_appeal:
        yield "The inquiry has become a chargeback."
    template = _APPEAL if details.is_appeal else _TEXTS[dispute.status]
    is_amount_known = share_cents and dispute.amount_cents
    yield template.format(_money(share_cents, currency) if is_amount_known else "the payment")
    if details.reason:
        yield f"The bank's reason is “{details.reason.replace('_', ' ')}”."
    if details.due_at_ms:
        # All nodes must write the same text, and their time zone databases may differ.
        due = datetime.fromtimestamp(details.due_at_ms // 1_000, UTC)
        yield f"Your response is due by {due:%Y-%m-%d %H:%M} (UTC)."


def _about_amounts(currency: str, bill: Bill, dispute: Dispute, share_cents: int) -> Iterator[str]:
    """Yields the sentences that relate the disputed amount to the order's payment and refunds."""
    if share_cents != dispute.amount_cents:
        cause = "because of a currency conversion" if dispute.is_converted else "which is more than this order covers"
        yield f"Stripe shows {_money(dispute.amount_cents, currency)}, {cause}."
    is_open = dispute.status is DisputeStatus.OPEN
    returned_twice_cents = share_cents + bill.refunded_cents - bill.received_cents
    undisputed_cents = bill.received_cents - bill.provider_refunded_cents - share_cents
    if returned_twice_cents > 0 and dispute.status is not DisputeStatus.RESOLVED:
        advice = "Say so in your response." if is_open else "The customer owes you that."
        yield f"You had already refunded {_money(returned_twice_cents, currency)} of it. {advice}"
    elif not is_open and bill.owed_cents:
        owed = _money(bill.owed_cents, currency)
        yield f"It leaves {owed} of a refund that Stripe has not made, which you still owe."
    elif not is_open and undisputed_cents > 0:
        yield f"It does not cover the other {_money(undisputed_cents, currency)} of the payment."


def _money(cents: int, currency: str) -> str:
    return f"{format_cents(cents, currency)} {currency}"
