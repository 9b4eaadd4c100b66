"""The shop's record of an order.

A new field reaches PostgreSQL and other services in `more_fields`. ../convert.py shows what RPCs omit.
"""

import msgspec
from msgspec.structs import replace

from bookstore.shop.rules.record.bill import REVIEW, Bill, BillState
from bookstore.shop.rules.record.entries import Entry
from bookstore.shop.rules.record.mail import Mail
from bookstore.shop.rules.record.order_states import (
    TRANSITIONS,
    UNSENT,
    FulfilmentState,
    Hold,
    HoldReason,
    PaymentState,
    States,
    Transition,
)
from bookstore.shop.rules.record.withdrawal import Withdrawal
from utils.domain.order import PaymentMethod, PricedItem
from utils.domain.order_record import OrderRecord
from utils.domain.order_result import OrderState
from utils.domain.personal import Personal


class WholeRefund(msgspec.Struct, frozen=True, omit_defaults=True):
    """An operator's request to refund an approved order. Only the first request for an order takes effect."""

    operator: str
    reason: Personal[str]
    # True if the copies are returned to the inventory.
    restock: bool
    # This wall-clock time is only for display.
    requested_at_ms: int
    # The log index at which the refund was requested.
    requested_index: int = 0
    # The payment service's code for this refund. Empty until the refund is complete.
    refund_code: str = ""
    # The log index at which the refund was completed, or 0.
    done_index: int = 0


class SentMark(msgspec.Struct, frozen=True, omit_defaults=True):
    """Records that an operator has marked the order as shipped. A second mark can only replace the tracking link."""

    operator: str
    # The id of the packing list that includes this order.
    packing_list: str
    # This wall-clock time is only for display.
    sent_at_ms: int
    # The log index at which the order was marked as shipped, got its tracking link, or was unmarked.
    sent_index: int = 0
    # True if an operator has since marked the order as not shipped. The queue still keeps this struct, because
    # `ShopRecord.changed_index` depends on `sent_index`, but does not pass it to other services.
    taken_back: bool = False
    # The parcel's tracking link or tracking number, or empty. Show it as a link only if `delivery.is_tracking_url`.
    tracking_url: Personal[str] = ""
    # True if the customer took the books in the shop. Earlier versions marked a collection as shipped.
    is_collected: bool = False


class ReadyMark(msgspec.Struct, frozen=True):
    """Records that an operator has packed the order for collection."""

    operator: str
    packing_list: str
    at_ms: int


class TimelineItem(msgspec.Struct, frozen=True, omit_defaults=True):
    """A change that was applied to an order, or one of its effects. timeline.py adds the items."""

    # Usually the tag of the change, or of the event that it carries.
    kind: str
    # 0 if an earlier version did not record it.
    at_ms: int = 0
    author: str = ""
    # What the kind refers to, such as a packing list or the number of an entry.
    subject: str = ""
    amount_cents: int = 0
    texts: Personal[tuple[str, ...]] = ()


# The stored bytes have `refund` before `delivery`. msgspec puts keyword-only fields last, so these two classes keep
# that order although `delivery` is the checkout's field.
class _WithRefund(OrderRecord, frozen=True, forbid_unknown_fields=False):
    refund: WholeRefund | None = None


class ShopRecord(_WithRefund, frozen=True, kw_only=True):
    """The checkout's record of an order, with everything that the shop adds once the order is completed.

    A completed order can be paid, refunded or shipped, and its personal data can be erased. The record stores facts.
    `states` derives the named states of order_states.py from them.
    """

    # It is also empty if the customer's data was erased.
    delivery: Personal[bytes] = b""
    sent: SentMark | None = None
    # The log index at which the customer's data was erased, or 0. Outside the queue, it is 1 for any erased order.
    erased_index: int = 0
    # Set once an order with a real payment method is approved. Its refunds are in the bill, and `refund` stays None.
    bill: Bill | None = None
    mails: tuple[Mail, ...] = ()
    # The log index of the latest change to `bill`, `mails`, `ready`, `note` or `withdrawals`, or correction of
    # `delivery`, or 0.
    revised_index: int = 0
    # True if the payment was simulated and the shop has gone live since. A test order is never shipped or counted.
    # Outside the queue it is also True for the lab's orders. The queue's state machine does not know about those,
    # because logged commands that shipped them must keep their effect.
    is_test: bool = False
    # Read them with `ledger.entries_of`, because an order from before the ledger stores none.
    entries: tuple[Entry, ...] = ()
    # Stays set after the collection.
    ready: ReadyMark | None = None
    # The owner's private note, encrypted.
    note: Personal[bytes] = b""
    withdrawals: tuple[Withdrawal, ...] = ()
    # Read it with `timeline.timeline_of`, because an order stores none until it is changed.
    timeline: tuple[TimelineItem, ...] = ()
    # The log has no time for an order that verification rejected, so this says when PostgreSQL received the order.
    # It is set only in responses to ListOrders, and never stored.
    recorded_at_ms: int = 0

    @property
    def is_erased(self) -> bool:
        return self.erased_index > 0

    @property
    def changed_index(self) -> int:
        """The log index of the latest change to a completed order's record."""
        refunded = (self.refund.requested_index, self.refund.done_index) if self.refund else ()
        sent_index = self.sent.sent_index if self.sent else 0
        return max(self.ended_index, self.erased_index, self.revised_index, sent_index, *refunded)

    @property
    def is_outcome_final(self) -> bool:
        return self.ended_index > 0 and self.bill is None

    @property
    def is_in_progress(self) -> bool:
        """Whether a waiting customer should keep waiting: for the outcome, the payment page, or a cancellation."""
        bill = self.bill
        if bill is None:
            return self.state is OrderState.PENDING
        awaits_page = bill.state is BillState.DUE and not (bill.collecting or bill.url)
        return awaits_page or bill.state is BillState.CLOSING

    @property
    def items_left(self) -> tuple[PricedItem, ...]:
        """The ordered items without the copies that a bill has refunded."""
        bill = self.bill or Bill()
        left = (replace(item, quantity=item.quantity - bill.refunded_copies(item.book_key)) for item in self.items)
        return tuple(item for item in left if item.quantity)

    @property
    def is_sent(self) -> bool:
        """Whether the books have left the shop, even if they have come back since."""
        return self.packing_list != ""

    @property
    def packing_list(self) -> str:
        """Returns the id of the order's packing list, or "" if the order has not been shipped."""
        return self.sent.packing_list if self.sent is not None and not self.sent.taken_back else ""

    @property
    def tracking_url(self) -> str:
        return self.sent.tracking_url if self.sent is not None and self.is_sent else ""

    @property
    def states(self) -> States:
        return States(self.payment, self.fulfilment, self.bill.dispute_status if self.bill else None)

    def allows(self, transition: Transition) -> bool:
        """Whether the table has this transition from the order's states. Some also need the record's address."""
        row = TRANSITIONS[transition]
        return row.starts_from(self.states) and (self.delivery != b"" or not row.needs_address)

    @property
    def payment(self) -> PaymentState:
        bill = self.bill
        if bill is None:
            return self._payment_without_bill()
        if bill.is_paid:
            is_free = not bill.price_cents
            keeps_money = bill.cancelled_cents < bill.price_cents
            if (is_free or keeps_money) and self.items_left:
                return PaymentState.PAID
            return PaymentState.REFUNDED
        if bill.closing:
            return PaymentState.CANCELLED if bill.restocked else PaymentState.CANCELLING
        return PaymentState.DUE

    def _payment_without_bill(self) -> PaymentState:
        """Returns the state of an order that is not approved, or whose payment was simulated."""
        if self.state is OrderState.PENDING:
            return PaymentState.PENDING
        if self.state is not OrderState.APPROVED:
            return PaymentState.REJECTED
        if self.refund:
            return PaymentState.REFUNDED
        return PaymentState.TEST if self.is_test else PaymentState.PAID

    @property
    def fulfilment(self) -> FulfilmentState:
        payment = self.payment
        if self.sent is not None and self.is_sent:
            if payment.is_cancelled:
                return FulfilmentState.RETURNED
            return FulfilmentState.COLLECTED if self.sent.is_collected else FulfilmentState.SHIPPED
        # Early releases stored no address, and had neither bills nor collections. A response may omit the address.
        if not payment.is_standing or self.is_erased or not (self.delivery or self.bill or self.ready):
            return FulfilmentState.NONE
        if self.holds:
            return FulfilmentState.HELD
        if self.ready:
            return FulfilmentState.READY
        pays_later = self.order is not None and self.order.instrument.method is PaymentMethod.ON_COLLECTION
        return FulfilmentState.TO_PACK if payment is PaymentState.PAID or pays_later else FulfilmentState.WAITING

    @property
    def holds(self) -> list[Hold]:
        """The reasons for the state HELD, the most urgent first. They hold only an order that is in the shop."""
        holds = []
        if self.is_withdrawn:
            holds.append(Hold(HoldReason.WITHDRAWAL, "the customer has withdrawn from the order"))
        if self.lacks_money:
            holds.append(Hold(HoldReason.DISPUTE, "the order is not paid, because a dispute has taken money back"))
        for notice in self.bill.open_notices if self.bill else ():
            reason = HoldReason.REVIEW if notice.key == REVIEW else HoldReason.NOTICE
            holds.append(Hold(reason, notice.text))
        return holds

    @property
    def lacks_money(self) -> bool:
        """Whether a dispute has taken money for books that are still in the shop. The owner cannot release this."""
        return bool(self.bill and self.bill.shortfall_cents) and self.payment.is_standing and not self.is_sent

    def has_hold(self, reason: HoldReason) -> bool:
        return any(hold.reason == reason for hold in self.holds)

    @property
    def open_withdrawals(self) -> tuple[Withdrawal, ...]:
        """The withdrawals that wait for the owner. None does while the order is cancelled or wholly refunded."""
        unclosed = tuple(one for one in self.withdrawals if not one.closed_at_ms)
        return unclosed if unclosed and self.payment.is_standing else ()

    @property
    def is_withdrawn(self) -> bool:
        """Whether a verified withdrawal is open."""
        return any(one.is_verified for one in self.open_withdrawals)

    @property
    def has_withdrawal_notice(self) -> bool:
        """Whether the owner has yet to dismiss the notice about a withdrawal from this unpaid, cancelled order."""
        return self.bill is not None and any(notice.is_about_withdrawal for notice in self.bill.open_notices)

    @property
    def is_ready(self) -> bool:
        """Whether the order is READY, or will be again once nothing holds it."""
        return self.ready is not None and self.fulfilment in UNSENT

    @property
    def can_be_collected(self) -> bool:
        """Whether the customer is invited to collect the books. They know only of the holds that they have caused."""
        return self.is_ready and not self.is_withdrawn and not self.lacks_money

    @property
    def can_be_cancelled(self) -> bool:
        """Whether the customer can cancel the order. A wrong amount on a payment page is left to the owner."""
        is_wrong_amount = self.bill is not None and bool(self.bill.url and self.bill.received_cents)
        return self.allows(Transition.CANCEL) and not self.is_sent and not is_wrong_amount

    @property
    def needs_personal_data(self) -> bool:
        """Whether the shop may still have to ship this order, or to contact the customer about money."""
        if self.open_withdrawals:
            return True
        if self.bill is not None and self.bill.state not in (BillState.PAID, BillState.LAPSED, BillState.REFUNDED):
            return True
        # A dispute that is still open can be won, and the refund is then owed.
        if self.bill is not None and (self.bill.suspended_cents or self.bill.difference_cents > 0):
            return True
        payment, fulfilment, _ = self.states
        is_to_leave = payment is PaymentState.PAID and fulfilment in UNSENT and self.delivery != b""
        return payment is PaymentState.PENDING or is_to_leave


def as_shop_record(record: OrderRecord) -> ShopRecord:
    """Narrows the type of a record that the checkout's code has passed on. With the shop, it makes only these."""
    assert isinstance(record, ShopRecord)
    return record
