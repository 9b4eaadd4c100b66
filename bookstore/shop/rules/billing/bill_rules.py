"""What each event of bill_events.py does to a bill. Start reading at `apply`.

These functions are part of the queue's state machine. Any event can be late or repeated.
"""

from typing import Final

from msgspec.structs import replace

from bookstore.shop.rules.billing import dispute_rules
from bookstore.shop.rules.billing.bill_events import (
    BillEvent,
    BillRefusedError,
    Cancel,
    CustomerCancel,
    Disputed,
    Expired,
    Noticed,
    NotOpened,
    Obstacle,
    Opened,
    Received,
    Refund,
    RefundReported,
    Release,
    Repaid,
    Restocked,
    Withdraw,
    refund_id_of,
)
from bookstore.shop.rules.record.bill import DASHBOARD, OWED, REVIEW, Bill, BillNotice, BillRefund, Closing, RefundState
from utils.domain.money import format_cents
from utils.domain.order import PaymentMethod, QueuedOrder, Tender
from utils.domain.personal import erased

# These limits bound the size of an order's record.
REFUNDS_MAX: Final = 50
NOTICES_MAX: Final = 50
_NO_PAGE: Final = "no page"
_PROGRESS: Final = list(RefundState)
_REVIEW_NOTICE: Final = BillNotice(REVIEW, "This order has a high risk of fraud. Review it before you ship it.")


def new_bill(order: QueuedOrder) -> Bill:
    """Returns the bill of an order that has just been approved."""
    assert order.terms is not None, "only an order with a real payment method has a bill"
    notices = (_REVIEW_NOTICE,) if order.review_reasons else ()
    if not order.amount_cents or order.terms.tender:
        paid = Bill(order.amount_cents, received_cents=order.amount_cents, is_paid=True, notices=notices)
        return replace(
            paid, received_at_ms=order.accepted_at_ms, due_at_ms=order.terms.due_at_ms if paid.amount_cents else 0
        )
    collecting = not order.instrument.method.is_hosted
    return Bill(order.amount_cents, order.terms.due_at_ms, collecting=collecting, notices=notices)


def without_texts(bill: Bill) -> Bill:
    """Returns the bill without the free text that may be about the customer.

    Only the notice of a failed refund quotes the provider. Other notices keep their text until they are released,
    because it tells the owner what to do.
    """
    failures = {f"{refund.refund_id} failed" for refund in bill.refunds}

    def text_of(notice: BillNotice) -> str:
        if notice.key in failures:
            return "A refund failed."
        return "This notice was erased with the customer's data." if notice.released else notice.text

    return erased(replace(bill, notices=tuple(replace(notice, text=text_of(notice)) for notice in bill.notices)))


def apply(  # noqa: C901 - one case per event
    order: QueuedOrder, bill: Bill, event: BillEvent, at_ms: int, format_version: int = 14
) -> Bill:
    """Returns the changed bill, which equals `bill` if the event has no effect. Raises BillRefusedError."""
    match event:
        case Opened(session_id, url, due_at_ms):
            if bill.collecting or bill.session_id or bill.closing or bill.is_paid:
                return bill
            return replace(bill, collecting=True, session_id=session_id, url=url, due_at_ms=due_at_ms)
        case NotOpened():
            return _not_opened(bill, event)
        case Received():
            return refund_if_closed(order, _received(order, bill, event, at_ms), at_ms)
        case Expired(session_id):
            if not bill.collecting or session_id != bill.session_id:
                return bill
            return replace(bill, collecting=False, closing=bill.closing or Closing.EXPIRED)
        case Withdraw() if order.instrument.method is not PaymentMethod.STRIPE:
            raise BillRefusedError("only the shop can cancel it, because a payment may be on its way")
        case Withdraw() | CustomerCancel():
            return _given_up(order, bill, at_ms)
        case Cancel():
            if bill.is_paid:
                raise BillRefusedError("it is paid, so it can only be refunded")
            return _cancelled(order, bill, at_ms)
        case Refund():
            return _refund(order, bill, event, at_ms)
        case RefundReported():
            return dispute_rules.with_inquiries_settled(_refund_reported(order, bill, event, at_ms, format_version))
        case Disputed():
            return dispute_rules.reported(order.currency, bill, event, format_version)
        case Restocked(""):
            return replace(bill, restocked=True) if bill.closing else bill
        case Restocked(refund_id):
            refund = bill.find_refund(refund_id)
            return bill if refund is None else _with(bill, replace(refund, restocked=True))
        case Repaid(refund_ids, tender):
            charged_back_id = refund_id_of(order.order_id, f"\0charged back {len(bill.refunds)}")
            return _repaid(dispute_rules.with_chargeback_apart(bill, charged_back_id), refund_ids, tender or None)
        case Noticed(key, text):
            return _noticed(bill, key, text)
        case Release(keys):
            return bill.with_released(*keys)
    raise AssertionError(event)


def _not_opened(bill: Bill, event: NotOpened) -> Bill:
    if bill.collecting or bill.session_id or bill.is_paid:
        return bill
    if event.reason and not bill.closing:
        bill = _noticed(bill, _NO_PAGE, f"The customer could not pay. {event.reason}")
        if event.is_repeat:
            bill = bill.with_released(_NO_PAGE)
    return replace(bill, closing=bill.closing or Closing.NOT_OPENED)


def _received(order: QueuedOrder, bill: Bill, event: Received, at_ms: int) -> Bill:
    is_hosted = order.instrument.method.is_hosted
    amount = amount_text(order, event.amount_cents)
    if is_hosted and not event.session_id:
        raise BillRefusedError("only Stripe can confirm its payment")
    if event.session_id != bill.session_id:
        text = f"{amount} was paid on a page that the shop never showed ({event.session_id}). Refund it in Stripe."
        return _noticed(bill, event.session_id, text)
    if event.amount_cents == bill.received_cents or (is_hosted and bill.received_cents):
        return bill
    if bill.is_paid:
        paid = amount_text(order, bill.received_cents)
        raise BillRefusedError(f"it is already paid with {paid}, so record further money as a payment of its own")
    if bill.closing and event.amount_cents < bill.received_cents:
        raise BillRefusedError(
            f"it is cancelled, and {amount_text(order, bill.received_cents)} is already being refunded"
        )
    pays = event.amount_cents == bill.amount_cents and bill.collecting and bill.closing in (None, Closing.WITHDRAWN)
    bill = replace(bill, received_cents=event.amount_cents, received_at_ms=at_ms, payment_id=event.payment_id)
    if pays:
        return replace(bill, is_paid=True, collecting=False, closing=None, closed_at_ms=0)
    if not is_hosted:
        return bill
    # A payment page takes one payment, so no more money can arrive.
    bill = replace(bill, collecting=False)
    text = (
        f"Stripe received {amount} instead of {amount_text(order, bill.amount_cents)}. Cancel the order to refund it."
    )
    return bill if bill.closing else _noticed(bill, event.session_id, text)


def _given_up(order: QueuedOrder, bill: Bill, at_ms: int) -> Bill:
    if bill.closing or bill.is_paid:
        return bill
    if order.instrument.method.is_hosted:
        return bill if bill.received_cents else replace(bill, closing=Closing.WITHDRAWN)
    # There is no page to close. Collecting ends here, or the rest of a part payment would revive a refunded order.
    return refund_if_closed(order, replace(bill, closing=Closing.WITHDRAWN, collecting=False), at_ms)


def _cancelled(order: QueuedOrder, bill: Bill, at_ms: int) -> Bill:
    # While the page can still be paid, the owner's decision replaces the customer's, which a payment would undo.
    closing = Closing.CANCELLED if bill.collecting else bill.closing or Closing.CANCELLED
    return refund_if_closed(order, replace(bill, closing=closing), at_ms)


def refund_if_closed(order: QueuedOrder, bill: Bill, at_ms: int) -> Bill:
    """The shop never keeps money for a closed bill, and the order never revives: its copies may be sold again."""
    if not bill.closing or not bill.refundable_cents:
        return bill
    refund_id = refund_id_of(order.order_id, f"\0closed with {bill.received_cents}")
    # After a reversal, the same total can occur again.
    while bill.find_refund(refund_id):
        refund_id = refund_id_of(order.order_id, f"\0{refund_id}")
    reason = "The money arrived for a cancelled order."
    refund = BillRefund(refund_id, bill.refundable_cents, reason=reason, requested_at_ms=at_ms)
    return replace(bill, refunds=(*bill.refunds, refund))


def _refund(order: QueuedOrder, bill: Bill, request: Refund, at_ms: int) -> Bill:
    refund_id = refund_id_of(order.order_id, request.key)
    if bill.find_refund(refund_id):
        return bill
    is_whole = not request.copies and not request.delivery and request.amount_cents is None
    if not bill.is_paid:
        if is_whole:
            return _cancelled(order, bill, at_ms)
        raise BillRefusedError("it is not paid, so it can only be cancelled as a whole")
    left = {item.book_key: item.quantity - bill.refunded_copies(item.book_key) for item in order.items}
    if is_whole:
        copies = {key: count for key, count in left.items() if count}
        amount_cents = bill.refundable_cents
        if not copies and not amount_cents:
            return bill
    else:
        _check_part_allowed(order, bill, request)
        copies = _part_copies(order, request, left)
        amount_cents = _part_amount_cents(order, bill, request, copies, left)
    refund = BillRefund(
        refund_id,
        amount_cents,
        RefundState.REQUESTED if amount_cents else RefundState.SUCCEEDED,
        copies,
        restock=request.restock and bool(copies),
        operator=request.operator,
        reason=request.reason,
        requested_at_ms=at_ms,
        delivery=bool(request.delivery),
    )
    return replace(bill, refunds=(*bill.refunds, refund))


def _check_part_allowed(order: QueuedOrder, bill: Bill, request: Refund) -> None:
    if len(bill.refunds) >= REFUNDS_MAX:
        raise BillRefusedError(f"it already has {REFUNDS_MAX} refunds, so only the whole rest can be refunded")
    if not request.copies and bill.difference_cents > 0:
        # The refund would lower the sale, and the surplus would then be returned a second time.
        raise BillRefusedError(f"{amount_text(order, bill.difference_cents)} too much was paid: repay or keep it first")


def _part_copies(order: QueuedOrder, request: Refund, left: dict[str, int]) -> dict[str, int]:
    """Returns the copies of a partial refund. `left` has the copies that are not refunded yet, by book key."""
    if request.copies.keys() - left.keys():
        raise BillRefusedError("it does not contain that book")
    copies = {}
    for item in order.items:
        count = request.copies.get(item.book_key, 0)
        if count > left[item.book_key]:
            raise BillRefusedError(f"it has only {left[item.book_key]} × {item.display_title} left to refund")
        if count:
            copies[item.book_key] = count
    return copies


def _part_amount_cents(
    order: QueuedOrder, bill: Bill, request: Refund, copies: dict[str, int], left: dict[str, int]
) -> int:
    """Returns the requested amount, or else the price of the refunded copies and delivery."""
    price_cents = sum(copies.get(item.book_key, 0) * item.unit_price_cents for item in order.items)
    if request.delivery:
        _check_delivery(order, bill, request)
        price_cents += order.shipping_cents
        leaves_nothing = all(copies.get(key, 0) == count for key, count in left.items())
        if leaves_nothing:
            # Earlier refunds may already have returned a part of this price.
            price_cents = min(price_cents, bill.refundable_cents)
    amount_cents = price_cents if request.amount_cents is None else request.amount_cents
    if amount_cents > bill.refundable_cents:
        raise BillRefusedError(f"only {amount_text(order, bill.refundable_cents)} of its payment is left to refund")
    if not copies and not amount_cents:
        raise BillRefusedError("the refund has neither copies nor an amount")
    return amount_cents


def _check_delivery(order: QueuedOrder, bill: Bill, request: Refund) -> None:
    if not (order.shipping_cents and bill.refundable_cents) or any(refund.delivery for refund in bill.refunds):
        raise BillRefusedError("it has no delivery charge left to refund")
    if request.amount_cents == 0:
        raise BillRefusedError("a refund of the delivery must be more than 0")


def _refund_reported(order: QueuedOrder, bill: Bill, report: RefundReported, at_ms: int, format_version: int) -> Bill:
    # A restored shop can hear of a payment on a page that it does not know. That money was never the bill's.
    may_be_unrecorded = bill.session_id and not bill.payment_id
    if report.payment_id and report.payment_id != bill.payment_id and not may_be_unrecorded:
        return bill
    known = bill.find_refund(report.refund_id)
    if known is None and not (order.instrument.method.is_hosted or report.provider_id):
        # A reversal has removed the refund while an executor was working on it.
        return bill
    if known is None or _is_another(known, report):
        refund_id = refund_id_of(order.order_id, f"\0{report.provider_id}")
        if bill.find_refund(refund_id) is None:
            bill = _with_unrequested(order, bill, report, refund_id, at_ms)
        known = bill.find_refund(refund_id)
        assert known is not None
    if report.obstacle is Obstacle.DISPUTE:
        bill = dispute_rules.refund_stopped(order.currency, bill, known, report.state, format_version)
    bill = _with_funds_notice(order, bill, known, report)
    if _PROGRESS.index(report.state) <= _PROGRESS.index(known.state):
        return bill
    bill = _with(bill, replace(known, state=report.state, provider_id=report.provider_id, detail=report.detail))
    if report.state is not RefundState.PENDING:
        bill = bill.with_released(f"{known.refund_id} waits")
    if report.state is RefundState.FAILED and not (report.obstacle is Obstacle.DISPUTE and bill.is_disputed):
        text = f"The refund of {amount_text(order, known.amount_cents)} failed: {report.detail}"
        return _noticed(bill, f"{known.refund_id} failed", text)
    return bill


def _with_funds_notice(order: QueuedOrder, bill: Bill, refund: BillRefund, report: RefundReported) -> Bill:
    if report.obstacle is Obstacle.FUNDS and _PROGRESS.index(refund.state) <= _PROGRESS.index(RefundState.PENDING):
        text = (
            f"The refund of {amount_text(order, refund.amount_cents)} waits, because your balance at Stripe is too low."
            " Add funds in Stripe's dashboard, and Stripe sends it. Do not return the money in another way."
        )
        return _noticed(bill, f"{refund.refund_id} waits", text)
    return bill


def _is_another(known: BillRefund, report: RefundReported) -> bool:
    """Whether the provider has made a refund with this id, although another one or a repayment has taken its place."""
    is_taken = known.provider_id != "" or known.state is RefundState.REPAID
    return is_taken and report.provider_id not in ("", known.provider_id)


def _with_unrequested(order: QueuedOrder, bill: Bill, report: RefundReported, refund_id: str, at_ms: int) -> Bill:
    """Adds a refund that the shop did not expect, so that the bill's amounts equal the provider's."""
    if not bill.received_cents:
        raise BillRefusedError("its payment is not recorded yet")
    amount = amount_text(order, report.amount_cents)
    text = f"Stripe refunded {amount} that the shop had already returned or given up on."
    if not report.refund_id:
        text = f"{amount} was refunded in Stripe's dashboard."
        replaced = _refunds_replaced_by(bill, report.amount_cents)
        if not replaced:
            bill = dispute_rules.with_rest_refunded(bill, report.amount_cents)
        for refund in replaced:
            bill = _with(bill, replace(refund, state=RefundState.REPAID, amount_cents=0))
    refund = BillRefund(refund_id, report.amount_cents, operator=DASHBOARD, requested_at_ms=at_ms)
    return _noticed(replace(bill, refunds=(*bill.refunds, refund)), refund_id, text)


def _refunds_replaced_by(bill: Bill, amount_cents: int) -> list[BillRefund]:
    """Returns the refunds that add up to the amount of a refund in the dashboard.

    An owner who refunds exactly what is owed has repaid it, whether or not they have marked it as repaid.
    """
    owed = [refund for refund in bill.refunds if refund.state in OWED]
    repaid = [refund for refund in bill.refunds if refund.state is RefundState.REPAID]
    singles = [[refund] for refund in owed + repaid]
    for group in (owed, *singles, repaid):
        if sum(refund.amount_cents for refund in group) == amount_cents:
            return group
    return []


def _with(bill: Bill, changed: BillRefund) -> Bill:
    return replace(bill, refunds=tuple(changed if r.refund_id == changed.refund_id else r for r in bill.refunds))


def _repaid(bill: Bill, refund_ids: tuple[str, ...], tender: Tender | None) -> Bill:
    """The money has left the shop, so this counts even if a dispute has begun meanwhile."""
    for refund in bill.refunds:
        if refund.refund_id in refund_ids and refund.state in OWED and bill.unreturned_cents:
            amount_cents = min(refund.amount_cents, bill.unreturned_cents)
            bill = _with(bill, replace(refund, state=RefundState.REPAID, amount_cents=amount_cents, tender=tender))
    return bill


def _noticed(bill: Bill, key: str, text: str) -> Bill:
    if len(bill.notices) >= NOTICES_MAX or any(notice.key == key for notice in bill.notices):
        return bill
    return replace(bill, notices=(*bill.notices, BillNotice(key, text)))


def amount_text(order: QueuedOrder, amount_cents: int) -> str:
    return f"{format_cents(amount_cents, order.currency)} {order.currency}"
