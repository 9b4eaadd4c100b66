"""The bill of an order that is paid with real money. Two-phase commit takes the stock; the bill collects the money.

A bill stores facts, and its state is derived from them. bill_rules.py and bookings.py have the rules by which the
facts change. Only the owner's reversal of a mistaken entry goes against the arrows.

    DUE ──▶ PAID ──▶ REFUNDING ──▶ PAID (after a partial refund), REFUNDED or REFUND_OWED
     └──▶ CLOSING ──▶ LAPSED, or REFUNDING if the money came first
"""

import enum
from typing import Final

import msgspec
from msgspec.structs import replace

from bookstore.shop.rules.record.dispute_keys import with_noticed
from bookstore.shop.rules.record.disputes import BY_URGENCY, Dispute, DisputeState, DisputeStatus
from utils.domain.order import Tender
from utils.domain.personal import Personal


class BillState(enum.StrEnum):
    """The REST API, commands and exports have released this summary. Pages use the states of order_states.py."""

    DUE = "due"
    PAID = "paid"
    CLOSING = "closing"
    LAPSED = "lapsed"
    REFUNDING = "refunding"
    REFUNDED = "refunded"
    # The owner must return money by hand, and then confirm it.
    REFUND_OWED = "refundOwed"


class Closing(enum.StrEnum):
    """Why a bill was closed before it was paid."""

    EXPIRED = "expired"
    CANCELLED = "cancelled"
    # The customer has cancelled the order. If a payment on the provider's page wins the race, the order stands.
    WITHDRAWN = "withdrawn"
    # The provider created no payment page, which is the shop's fault.
    NOT_OPENED = "notOpened"


class RefundState(enum.StrEnum):
    """A refund only moves down this list, so reports may be repeated, delayed or reordered."""

    REQUESTED = "requested"
    # The provider cannot make this refund, has refused it, or cannot tell whether it made it.
    OWED = "owed"
    PENDING = "pending"
    SUCCEEDED = "succeeded"
    # A bank can return a refund weeks after it succeeded.
    FAILED = "failed"
    # The owner has confirmed that the customer got the money in another way.
    REPAID = "repaid"


RETURNED: Final = (RefundState.SUCCEEDED, RefundState.REPAID)
OWED: Final = (RefundState.OWED, RefundState.FAILED)
# The operator of a refund that the shop did not request.
DASHBOARD: Final = "Stripe dashboard"


class BillRefund(msgspec.Struct, frozen=True, omit_defaults=True):
    # 32 hexadecimal digits. The provider and the database use this id to act only once.
    refund_id: str
    amount_cents: int = 0
    state: RefundState = RefundState.REQUESTED
    # The copies that the refund is for, by book key. They are no longer shipped.
    copies: dict[str, int] = {}
    restock: bool = False
    restocked: bool = False
    provider_id: str = ""
    # `operator`, `reason` and `detail` are not for customers. `detail` says why the refund is owed.
    operator: str = ""
    reason: Personal[str] = ""
    detail: Personal[str] = ""
    requested_at_ms: int = 0
    # True if the refund returns money that was paid on top of the price. It then cancels no part of the sale.
    is_surplus: bool = False
    # True if the refund is for the delivery charge, too. Money that is for neither copies nor delivery is goodwill.
    delivery: bool = False
    # How the owner has returned the money by hand, if they have said so.
    tender: Tender | None = None

    @property
    def awaits_restock(self) -> bool:
        return self.restock and not self.restocked


# The key of the notice with which the bill of an order with `review_reasons` starts.
REVIEW: Final = "review"
# The start of the key of a notice about a withdrawal from an unpaid order.
WITHDRAWAL: Final = "withdrawal "


class BillNotice(msgspec.Struct, frozen=True, omit_defaults=True):
    """Something that the owner must see, such as a dispute. The order is not packed until the owner releases it."""

    key: str
    # An open notice outlives an erasure. See `bill_rules.without_texts`.
    text: str
    released: bool = False

    @property
    def is_about_withdrawal(self) -> bool:
        return self.key.startswith(WITHDRAWAL)


class Bill(msgspec.Struct, frozen=True, omit_defaults=True):
    amount_cents: int = 0
    # The customer is told to pay by this time. The clock alone never closes a bill.
    due_at_ms: int = 0
    # True while money can arrive in the expected way: through the kept payment page, or by the owner's record.
    collecting: bool = False
    # The first payment page that the provider created. No other page is ever shown, so no other can be paid.
    session_id: str = ""
    url: str = ""
    payment_id: str = ""
    # The money that has arrived. It pays the bill only if it is the exact amount and came in time.
    received_cents: int = 0
    received_at_ms: int = 0
    is_paid: bool = False
    closing: Closing | None = None
    # True once the copies of a closed bill are back in the inventory, or cannot return (billing/lost_sales.py).
    restocked: bool = False
    refunds: tuple[BillRefund, ...] = ()
    notices: tuple[BillNotice, ...] = ()
    # How many refunds the bill had when a dispute was last won. That dispute cannot have stopped a later refund.
    refunds_before_win: int = 0
    # The part of the amount that the owner does without. It is negative if the owner keeps a surplus.
    written_off_cents: int = 0
    # When the bill was closed, and by which operator, if any. Neither is known for a bill from before the ledger.
    closed_at_ms: int = 0
    closed_by: str = ""
    # The part of the refunds that needs no money, because the owner has since reversed the payment for it.
    uncollected_cents: int = 0
    # Read them with `all_disputes`, because an order from an earlier version stores none.
    stored_disputes: tuple[Dispute, ...] = ()
    # The `rest_cents` that the owner has decided to keep, although all copies are refunded.
    kept_cents: int = 0

    @property
    def state(self) -> BillState:
        if self.owed_cents:
            return BillState.REFUND_OWED
        if self.is_refunding:
            return BillState.REFUNDING
        if self.closing and not self.restocked:
            return BillState.CLOSING
        if any(not r.is_surplus for r in self.refunds) and self.refunded_cents >= self.received_cents:
            return BillState.REFUNDED
        if self.closing:
            return BillState.LAPSED
        return BillState.PAID if self.is_paid else BillState.DUE

    @property
    def is_refunding(self) -> bool:
        return any(r.state in (RefundState.REQUESTED, RefundState.PENDING) or r.awaits_restock for r in self.refunds)

    @property
    def can_be_revived(self) -> bool:
        """Whether the customer has cancelled, but the payment page is still open. A payment makes the order stand."""
        return self.closing is Closing.WITHDRAWN and self.collecting

    @property
    def price_cents(self) -> int:
        """The money that pays the bill."""
        return self.amount_cents - self.written_off_cents

    @property
    def cancelled_cents(self) -> int:
        """The refunds that lower the sale, whether or not the money has been returned yet."""
        return self.uncollected_cents + sum(refund.amount_cents for refund in self.refunds if not refund.is_surplus)

    @property
    def difference_cents(self) -> int:
        """The surplus that no refund has claimed or, if it is negative, the money that is missing."""
        if self.closing:
            return 0
        repaid = sum(refund.amount_cents for refund in self.refunds if refund.is_surplus)
        return min(self.received_cents + self.uncollected_cents - repaid - self.price_cents, self.refundable_cents)

    @property
    def refunded_cents(self) -> int:
        """The money that the customer got back."""
        return sum(refund.amount_cents for refund in self.refunds if refund.state in RETURNED)

    @property
    def owed_cents(self) -> int:
        """The money that the owner must return by hand. A refund in the provider's dashboard can settle it, too."""
        if not (unreturned_cents := self.unreturned_cents):
            return 0
        chargebacks = self.chargebacks
        # Nothing is owed until it is known how much each dispute returns.
        if any(one.status.takes_money and one.dispute_id not in chargebacks for one in self.all_disputes):
            return 0
        return max(0, unreturned_cents - sum(chargebacks.values()))

    @property
    def suspended_cents(self) -> int:
        """The money that is owed if the open dispute is won. The shop may have missed the dispute's closing event."""
        return self.unreturned_cents if self.dispute_status is DisputeStatus.OPEN else 0

    @property
    def unreturned_cents(self) -> int:
        """The money of the refunds that the provider has not made. It is owed, unless a dispute returns it."""
        owed = sum(refund.amount_cents for refund in self.refunds if refund.state in OWED)
        others = sum(refund.amount_cents for refund in self.refunds if refund.state not in OWED)
        return max(0, min(owed, self.received_cents - others))

    @property
    def refundable_cents(self) -> int:
        """The money that no refund has claimed yet."""
        return max(0, self.received_cents - sum(refund.amount_cents for refund in self.refunds))

    @property
    def rest_cents(self) -> int:
        """The money that neither a refund nor a dispute has claimed."""
        return max(0, self.refundable_cents - self.shortfall_cents)

    @property
    def provider_refunded_cents(self) -> int:
        """The money that went back to the customer's card."""
        return sum(refund.amount_cents for refund in self.refunds if refund.state is RefundState.SUCCEEDED)

    @property
    def is_refunded_by_provider(self) -> bool:
        return 0 < self.received_cents <= self.provider_refunded_cents

    @property
    def all_disputes(self) -> tuple[Dispute, ...]:
        return with_noticed(self.stored_disputes, (notice.key for notice in self.notices)) if self.notices else ()

    @property
    def dispute_status(self) -> DisputeStatus | None:
        """The status of the payment's most urgent dispute. A full refund closes an inquiry."""
        status = min((dispute.status for dispute in self.all_disputes), key=BY_URGENCY.index, default=None)
        return DisputeStatus.CLOSED if status is DisputeStatus.INQUIRY and self.is_refunded_by_provider else status

    @property
    def is_disputed(self) -> bool:
        """Whether a dispute has taken money back, for now or for good. An inquiry takes none."""
        return any(dispute.status.takes_money for dispute in self.all_disputes)

    @property
    def shortfall_cents(self) -> int:
        """What disputes have taken, for now or for good, beyond the refunds whose place they take."""
        paid, refunded = self.received_cents, self.provider_refunded_cents
        taken = sum(one.share_cents(paid, refunded) for one in self.all_disputes if one.status.takes_money)
        return max(0, min(taken, paid) - self.unreturned_cents)

    @property
    def chargebacks(self) -> dict[str, int]:
        """The part of the payment that each dispute has returned to the customer for good, by the dispute's id."""
        final = (one for one in self.stored_disputes if one.status.state is DisputeState.LOST)
        return {one.dispute_id: one.share_cents(self.received_cents, self.provider_refunded_cents) for one in final}

    @property
    def disputes(self) -> dict[str, DisputeState]:
        """A summary of `all_disputes`, by id."""
        return {dispute.dispute_id: dispute.status.state for dispute in self.all_disputes}

    @property
    def dispute(self) -> DisputeState | None:
        """A summary of `dispute_status`."""
        return status.state if (status := self.dispute_status) else None

    @property
    def is_sandbox(self) -> bool:
        """Whether the payment page is in Stripe's sandbox, where test cards pay without real money."""
        return self.session_id.startswith("cs_test_")

    @property
    def holds_unpaid_copies(self) -> bool:
        return not self.is_paid and not self.restocked

    @property
    def open_notices(self) -> tuple[BillNotice, ...]:
        return tuple(notice for notice in self.notices if not notice.released)

    def with_released(self, *keys: str) -> "Bill":
        return replace(self, notices=tuple(replace(n, released=True) if n.key in keys else n for n in self.notices))

    def find_refund(self, refund_id: str) -> BillRefund | None:
        return next((refund for refund in self.refunds if refund.refund_id == refund_id), None)

    def refunded_copies(self, key: str) -> int:
        return sum(refund.copies.get(key, 0) for refund in self.refunds)
