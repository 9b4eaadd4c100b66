"""The fields of Stripe's objects that the shop relies on, and the bill events that they mean.

The SDK does not validate responses. Decoding them into these structs ensures that a malformed one changes no bill.
"""

from typing import Annotated, Any, Final, Generic, Literal, TypeVar

import msgspec

from bookstore.shop.extensions.payment.stripe_amounts import from_units
from bookstore.shop.rules.billing.bill_events import Noticed, Obstacle, Received, RefundReported
from bookstore.shop.rules.record.bill import RefundState
from bookstore.shop.rules.record.disputes import Case, Details, Disputed, DisputeState
from utils.domain.order import ORDER_ID

_T = TypeVar("_T")
_Id = Annotated[str, msgspec.Meta(min_length=1, max_length=255)]
_Units = Annotated[int, msgspec.Meta(ge=0, le=10**12)]
_Seconds = Annotated[int, msgspec.Meta(ge=0, le=10**11)]

_REFUND_STATES: Final = {
    "pending": RefundState.PENDING,
    "requires_action": RefundState.PENDING,
    "succeeded": RefundState.SUCCEEDED,
    "failed": RefundState.FAILED,
    "canceled": RefundState.FAILED,
}
# Any other status is an open chargeback, or its appeal.
_DISPUTE_STATES: Final = {
    "warning_needs_response": (Case.INQUIRY, DisputeState.OPEN),
    "warning_under_review": (Case.INQUIRY, DisputeState.OPEN),
    "warning_closed": (Case.INQUIRY, DisputeState.WON),
    "won": (Case.CHARGEBACK, DisputeState.WON),
    "lost": (Case.CHARGEBACK, DisputeState.LOST),
    "prevented": (Case.PREVENTION, DisputeState.LOST),
}
# These occur as a refund's `failure_reason`, and as the code of a refusal.
DISPUTE_CODES: Final = ("charge_disputed", "charge_for_pending_refund_disputed", "refund_disputed_payment")


class StripeList(msgspec.Struct, Generic[_T]):
    """Stripe lists the newest object first."""

    data: list[_T]
    has_more: bool


class Tagged(msgspec.Struct, kw_only=True):
    id: _Id
    metadata: dict[str, str] | None = None

    def tag(self, key: str) -> str:
        return (self.metadata or {}).get(key, "")

    def our_id(self, key: Literal["order_id", "refund_id"]) -> str:
        """Returns "" unless the value has the form of our ids. Other programs on the account may use the same keys."""
        return self.tag(key) if ORDER_ID.fullmatch(self.tag(key)) else ""


class PaymentIntent(Tagged):
    status: str


class Session(Tagged):
    status: Literal["open", "complete", "expired"]
    payment_status: str
    amount_total: _Units
    currency: str
    livemode: bool
    expires_at: _Units
    # This is only an id unless the request has expanded it.
    payment_intent: PaymentIntent | str | None
    url: Annotated[str, msgspec.Meta(pattern="^https?://")] | None = None

    def payment(self, currency: str, *, is_live: bool) -> Received | Noticed:
        """Returns the event for a paid session. `currency` is the order's, and `is_live` is the key's mode."""
        intent = self.payment_intent
        payment_id = intent.id if isinstance(intent, PaymentIntent) else intent
        amount_cents = from_units(self.amount_total, currency)
        if self.livemode != is_live:
            problem = f"in {'live' if self.livemode else 'test'} mode, which is not the mode of the shop's key"
        elif self.currency.upper() != currency:
            problem = f"in {self.currency.upper()} instead of {currency}"
        elif not amount_cents or not payment_id:
            problem = "without a valid amount or id"
        else:
            return Received(amount_cents, self.id, payment_id)
        return Noticed(self.id, f"Stripe reports a payment {problem}. Look for {payment_id or self.id} in Stripe.")


class StripeRefund(Tagged):
    status: Literal["pending", "requires_action", "succeeded", "failed", "canceled"]
    amount: _Units
    currency: str
    payment_intent: str | None
    failure_reason: str | None = None
    pending_reason: str | None = None

    @property
    def state(self) -> RefundState:
        return _REFUND_STATES[self.status]

    @property
    def obstacle(self) -> Obstacle | msgspec.UnsetType:
        if self.state is RefundState.FAILED and self.failure_reason in DISPUTE_CODES:
            return Obstacle.DISPUTE
        if self.state is RefundState.PENDING and self.pending_reason == "insufficient_funds":
            return Obstacle.FUNDS
        return msgspec.UNSET

    def report(self, refund_id: str) -> RefundReported | Noticed:
        """`refund_id` is our id of the refund, or empty if the shop did not request it."""
        if not (amount_cents := from_units(self.amount, self.currency.upper())):
            return Noticed(self.id, f"Stripe reports a refund without a valid amount. Look for {self.id} in Stripe.")
        detail = f"Stripe reports {self.failure_reason or self.status}." if self.state is RefundState.FAILED else ""
        return RefundReported(self.state, refund_id, self.id, amount_cents, detail, obstacle=self.obstacle)

    def event(self, refund_id: str) -> RefundReported | Noticed:
        """Like `report`, for a refund that was found in Stripe's events. Its payment need not be the bill's."""
        report = self.report(refund_id)
        if isinstance(report, Noticed) or not self.payment_intent:
            return report
        return msgspec.structs.replace(report, payment_id=self.payment_intent)


class BalanceTransaction(msgspec.Struct):
    currency: str


class DisputedCard(msgspec.Struct):
    case_type: str | None = None


class DisputedMethod(msgspec.Struct):
    card: DisputedCard | None = None


class EvidenceDetails(msgspec.Struct):
    due_by: _Seconds | None = None


class StripeDispute(msgspec.Struct):
    id: _Id
    payment_intent: str | None
    status: str
    amount: _Units
    currency: str
    # The money that Stripe has taken or returned, in the currency of the account's balance.
    balance_transactions: list[BalanceTransaction] | None = None
    payment_method_details: DisputedMethod | None = None
    reason: str | None = None
    evidence_details: EvidenceDetails | None = None

    def event(self, at_s: int = 0) -> Disputed:
        """`at_s` is the time of Stripe's event, which has the dispute as it was then."""
        case, state = _DISPUTE_STATES.get(self.status, (Case.CHARGEBACK, DisputeState.OPEN))
        card = self.payment_method_details.card if self.payment_method_details else None
        # Any other prevention is taken to have returned the money, so that the owner never returns it twice.
        if case is Case.PREVENTION and card is not None and card.case_type == "block":
            state = DisputeState.WON
        is_converted = any(moved.currency != self.currency for moved in self.balance_transactions or ())
        amount_cents = from_units(self.amount, self.currency.upper()) or 0
        due_s = self.evidence_details.due_by if self.evidence_details and "needs_response" in self.status else 0
        details = Details(at_s * 1_000, (self.reason or "")[:100], (due_s or 0) * 1_000, "appeal" in self.status)
        return Disputed(self.id, state, amount_cents, case, is_converted or msgspec.UNSET, details)


class StripeEvent(msgspec.Struct):
    """Only `id` is required, so that one strange event cannot make a whole page unreadable."""

    id: _Id
    type: Any = None
    livemode: Any = None
    data: Any = None
    created: Any = None

    @property
    def at_s(self) -> int:
        return self.created if isinstance(self.created, int) and 0 < self.created < 10**11 else 0

    def subject(self) -> Session | StripeRefund | StripeDispute | None:
        """Returns None for an event of another type or shape."""
        try:
            return msgspec.convert(self.data["object"], EVENT_SUBJECTS[self.type])
        except (msgspec.ValidationError, LookupError, TypeError):
            return None


EVENT_SUBJECTS: Final[dict[str, type[Session | StripeRefund | StripeDispute]]] = {
    "checkout.session.completed": Session,
    "refund.created": StripeRefund,
    "refund.updated": StripeRefund,
    "refund.failed": StripeRefund,
    "charge.dispute.created": StripeDispute,
    # An inquiry that becomes a chargeback has only these two.
    "charge.dispute.updated": StripeDispute,
    "charge.dispute.funds_withdrawn": StripeDispute,
    "charge.dispute.closed": StripeDispute,
    "charge.dispute.funds_reinstated": StripeDispute,
}
