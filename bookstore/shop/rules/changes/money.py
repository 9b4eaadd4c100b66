"""Changes to an order's money. bill_rules.py and bookings.py have the rules of the bill itself."""

from typing import Final

import msgspec
from msgspec.structs import replace

from bookstore.shop.rules.accounts.ledger import Posting, entries_of
from bookstore.shop.rules.billing import bill_events, bill_rules, bookings
from bookstore.shop.rules.billing.bill_events import BillEvent
from bookstore.shop.rules.changes.change import CallerRole, Cause, Change, item_of, require_text
from bookstore.shop.rules.old_formats.disputes import newly_lost
from bookstore.shop.rules.old_formats.versions import LAST_FORMAT
from bookstore.shop.rules.record.bill import REVIEW, Bill
from bookstore.shop.rules.record.order_states import WITH_CUSTOMER, ChangeRefusedError, HoldReason, PaymentState
from bookstore.shop.rules.record.shop_record import ShopRecord, TimelineItem, WholeRefund
from utils.clocks.history import ORDER_QUEUE, EventHistory, append_event, last_clock
from utils.clocks.vector_clock import VectorClock
from utils.domain.order import TEXT_LENGTH_MAX, QueuedOrder
from utils.domain.order_result import OrderState
from utils.domain.personal import Personal

# An order with this many entries takes no further payment or reversal. This bounds the size of its record.
_ENTRIES_MAX: Final = 250
_UNPACK: Final = bill_events.Noticed(
    "unpack", "The customer cancelled this packed order. Put its books back on the shelf."
)


class RefundAll(Change, frozen=True, tag="refund_all"):
    """Refunds all that is left of an approved order, or cancels an unpaid one. The first request wins."""

    by, since = CallerRole.OWNER, 14

    reason: Personal[str]
    restock: bool

    def validate(self) -> None:
        require_text("reason", self.reason, TEXT_LENGTH_MAX)

    def apply(self, record: ShopRecord, cause: Cause) -> ShopRecord:
        if record.bill is not None:
            whole = bill_events.Refund(bill_events.WHOLE, cause.operator, self.reason, self.restock)
            after = with_event(record, whole, cause)
            is_left = record.bill.cancelled_cents < record.bill.price_cents
            if after is not record or not is_left or cause.format <= LAST_FORMAT:
                return after
            # If a part of the sale is left after a whole refund, the owner has since reversed a partial one.
            return with_event(record, replace(whole, key=f"{whole.key} {len(record.entries)}"), cause)
        if record.refund is not None:
            return record
        if record.state is not OrderState.APPROVED:
            raise ChangeRefusedError(f"it is {record.state}: only an approved order is refunded")
        refund = WholeRefund(cause.operator, self.reason, self.restock, cause.at_ms, cause.index)
        history = append_event(record.history, ORDER_QUEUE, "refund requested", VectorClock())
        return replace(record, refund=refund, history=history)


class FinishRefund(Change, frozen=True, tag="finish_refund"):
    """An executor has refunded a simulated payment, and has restocked the books if that was requested."""

    by, since, is_always_accepted = CallerRole.QUEUE, 15, True

    refund_code: str
    # The events of the refund, to append to the order's event history.
    history: EventHistory = msgspec.field(default=(), name="story")

    def apply(self, record: ShopRecord, cause: Cause) -> ShopRecord:
        if record.refund is None or (record.refund.done_index and record.refund.refund_code != self.refund_code):
            raise ChangeRefusedError("it has no such refund")
        if record.refund.done_index:
            return record
        refund = replace(record.refund, refund_code=self.refund_code, done_index=cause.index)
        history = append_event((*record.history, *self.history), ORDER_QUEUE, "refunded", last_clock(record.history))
        return replace(record, refund=refund, history=history)

    def posting(self, before: ShopRecord, after: ShopRecord, cause: Cause) -> Posting:
        return Posting(cause.at_ms, after.refund.operator if after.refund else "")


class EditBill(Change, frozen=True, tag="edit_bill"):
    """The owner records money, cancels, refunds, confirms a refund or releases a notice."""

    by, since, is_always_accepted = CallerRole.OWNER, 14, True

    event: bill_events.OwnerRequest

    def validate(self) -> None:
        if isinstance(self.event, bill_events.Received) and self.event.session_id:
            raise ValueError("only the provider can report a payment on its page")
        if isinstance(self.event, bill_events.Refund) and self.event.reason.strip():
            require_text("reason", self.event.reason, TEXT_LENGTH_MAX)

    def apply(self, record: ShopRecord, cause: Cause) -> ShopRecord:
        return with_event(record, self.event, cause)

    def item(self, before: ShopRecord) -> TimelineItem:
        return item_of(self.event)

    @property
    def name(self) -> str:
        return type(self.event).__name__


class KeepRest(Change, frozen=True, tag="keep_rest"):
    """The owner keeps the money that the refunds of all copies have left. The ledger already counts it as a sale."""

    by, since = CallerRole.OWNER, 15

    amount_cents: int

    def apply(self, record: ShopRecord, cause: Cause) -> ShopRecord:
        _, bill = _billed(record)
        if record.items_left or self.amount_cents != bill.rest_cents:
            raise ChangeRefusedError("its refunds do not leave that amount to keep")
        return replace(record, bill=replace(bill, kept_cents=self.amount_cents))

    def item(self, before: ShopRecord) -> TimelineItem:
        return item_of(self, amount_cents=self.amount_cents)


class ReportOnBill(Change, frozen=True, tag="report_on_bill"):
    """An executor reports what the provider or the database has done."""

    by, since, is_always_accepted = CallerRole.QUEUE, 14, True

    event: bill_events.Report

    def apply(self, record: ShopRecord, cause: Cause) -> ShopRecord:
        return with_event(record, self.event, cause)

    def posting(self, before: ShopRecord, after: ShopRecord, cause: Cause) -> Posting:
        bill = after.bill or Bill()
        if not isinstance(self.event, bill_events.Disputed):
            return Posting(cause.at_ms, "Stripe" if bill.url else "")
        chargebacks = newly_lost(before.bill or Bill(), bill, self.event)
        return Posting(cause.at_ms, "Stripe", chargebacks=chargebacks)

    def item(self, before: ShopRecord) -> TimelineItem:
        is_stripes = before.bill and before.bill.url and not isinstance(self.event, bill_events.Restocked)
        return item_of(self.event, author="Stripe" if is_stripes else "")

    @property
    def name(self) -> str:
        return type(self.event).__name__


class RecordBooking(Change, frozen=True, tag="book"):
    """The owner records one payment, reverses an entry, or settles a difference."""

    by, since, is_always_accepted = CallerRole.OWNER, 14, True

    booking: bookings.Booking

    def apply(self, record: ShopRecord, cause: Cause) -> ShopRecord:
        order, before = _billed(record)
        bill = bookings.apply(order, before, entries_of(record), self.booking, cause.at_ms)
        if bill != before and not isinstance(self.booking, bookings.Settlement):
            _require_room(record)
        return replace(record, bill=bill)

    def posting(self, before: ShopRecord, after: ShopRecord, cause: Cause) -> Posting:
        match self.booking:
            case bookings.Payment(key, _, tender, arrived_at_ms, is_handover):
                method = tender or _billed(after)[0].instrument.method
                posting = Posting(cause.at_ms, cause.operator, key, method.value)
                return replace(posting, arrived_at_ms=arrived_at_ms or 0, is_handover=bool(is_handover))
            case bookings.Reversal(number):
                return Posting(cause.at_ms, cause.operator, reverses=number)
        return Posting(cause.at_ms, cause.operator)

    def item(self, before: ShopRecord) -> TimelineItem:
        return item_of(self.booking)

    @property
    def name(self) -> str:
        return type(self.booking).__name__


def with_event(record: ShopRecord, event: BillEvent, cause: Cause) -> ShopRecord:
    """Applies an event to the order's bill, with its consequences for the rest. Raises ChangeRefusedError."""
    order, before = _billed(record)
    bill = bill_rules.apply(order, before, event, cause.at_ms, cause.format)
    if bill == before:
        return record
    if bill.closing and record.fulfilment in WITH_CUSTOMER:
        # Its payment was reversed. A cancellation would put copies on sale that are not in the shop.
        raise ChangeRefusedError("its books have left the shop, so record its payment or their return, or write it off")
    if isinstance(event, bill_events.Received):
        _require_room(record)
    if isinstance(event, bill_events.CustomerCancel) and record.ready:
        # The copies go back on sale, and only the owner can take them out of the parcel.
        bill = bill_rules.apply(order, bill, _UNPACK, cause.at_ms, cause.format)
    if bill.is_paid and record.has_withdrawal_notice:
        # The payment has won the race. The order is not cancelled after all, and the withdrawal itself holds it.
        bill = bill.with_released(*(notice.key for notice in bill.notices if notice.is_about_withdrawal))
    after = replace(record, bill=bill)
    # A cancellation or a whole refund ends the fraud review. A withdrawn order can still be paid, so it stays held.
    is_cancelled = bill.closing is not None and not bill.can_be_revived
    if after.has_hold(HoldReason.REVIEW) and (is_cancelled or after.payment is PaymentState.REFUNDED):
        return with_event(after, bill_events.Release((REVIEW,)), cause)
    return after


def _billed(record: ShopRecord) -> tuple[QueuedOrder, Bill]:
    if record.order is not None and record.bill is not None:
        return record.order, record.bill
    is_simulated = record.order is not None and record.order.terms is None
    why = "its payment is simulated" if is_simulated else f"it is {record.state}"
    raise ChangeRefusedError(f"it has no bill, because {why}")


def _require_room(record: ShopRecord) -> None:
    if len(record.entries) >= _ENTRIES_MAX:
        raise ChangeRefusedError(f"it already has {_ENTRIES_MAX} entries")
