"""A dispute of a card payment, and the provider's report about it. dispute_rules.py says what a report does to a bill.

INQUIRY ──▶ OPEN ──▶ LOST ──▶ WON            RESOLVED
   └──▶ CLOSED  └─────────────▲              BLOCKED

An appeal can take a dispute from WON back to OPEN, and so to LOST.
"""

import enum
from typing import Final

import msgspec

# The id of a dispute that is known only because it has stopped a refund starts with this. The next reported
# chargeback takes its place.
UNREPORTED_DISPUTE: Final = "du_unreported"
# How far an exchange rate is taken to move between a payment and its dispute. Stripe's own example has 8 %.
_DRIFT_PERCENT_MAX: Final = 15


class DisputeState(enum.StrEnum):
    """Whether a case is undecided, or who has the money. Earlier versions decode this, so it cannot get new members."""

    OPEN = "open"
    LOST = "lost"
    # The shop keeps the payment. A bank can return it even after a loss.
    WON = "won"


class Case(enum.StrEnum):
    # The bank asks about the payment, and takes no money.
    INQUIRY = "inquiry"
    CHARGEBACK = "chargeback"
    # The provider has ended the dispute before the bank filed it.
    PREVENTION = "prevention"


class DisputeStatus(enum.StrEnum):
    """A dispute moves down this list unless it is appealed. See `Dispute.rank`."""

    INQUIRY = "inquiry"
    # The inquiry has ended without a chargeback.
    CLOSED = "closed"
    # The bank has taken the money, and has yet to decide.
    OPEN = "open"
    # The provider has prevented a chargeback by returning the money.
    RESOLVED = "resolved"
    LOST = "lost"
    # The provider has prevented a chargeback, and the shop keeps the money.
    BLOCKED = "blocked"
    WON = "won"

    @property
    def state(self) -> DisputeState:
        if self in (DisputeStatus.INQUIRY, DisputeStatus.OPEN):
            return DisputeState.OPEN
        return DisputeState.LOST if self in (DisputeStatus.RESOLVED, DisputeStatus.LOST) else DisputeState.WON

    @property
    def takes_money(self) -> bool:
        """Whether the money has left the shop, for now or for good."""
        return self in (DisputeStatus.OPEN, DisputeStatus.RESOLVED, DisputeStatus.LOST)

    @property
    def label(self) -> str:
        """Returns the owner's words, such as "dispute open" or "inquiry closed"."""
        inquiries = {DisputeStatus.INQUIRY: "inquiry open", DisputeStatus.CLOSED: "inquiry closed"}
        return inquiries.get(self, f"dispute {self}")

    def follows(self, other: "DisputeStatus") -> bool:
        return list(DisputeStatus).index(self) > list(DisputeStatus).index(other)


# If a payment has several disputes, the first of these stands for all of them.
BY_URGENCY: Final = tuple(map(DisputeStatus, ("open", "lost", "resolved", "inquiry", "won", "blocked", "closed")))


class Details(msgspec.Struct, frozen=True, omit_defaults=True):
    """What the provider says about a dispute. Reports up to format 14 have none of it."""

    # When the dispute was in the reported state, by the provider's clock.
    at_ms: int = 0
    # The provider's code, such as "product_not_received".
    reason: str = ""
    # The deadline for the owner's response, or 0.
    due_at_ms: int = 0
    is_appeal: bool = False


# msgspec omits a default only if it is this very object, and a record of format 14 must keep its bytes.
NO_DETAILS: Final = Details()


class Disputed(msgspec.Struct, frozen=True, tag="disputed"):
    """The customer's bank disputes all or part of the payment, or has decided such a dispute."""

    dispute_id: str
    state: DisputeState
    amount_cents: int = 0
    # Unset if the payment service is of a version that does not tell the cases apart.
    case: Case | msgspec.UnsetType = msgspec.UNSET
    is_converted: bool | msgspec.UnsetType = msgspec.UNSET
    details: Details | msgspec.UnsetType = msgspec.UNSET

    @property
    def status(self) -> DisputeStatus:
        match self.case, self.state:
            case Case.INQUIRY, DisputeState.OPEN:
                return DisputeStatus.INQUIRY
            case Case.INQUIRY, DisputeState.WON:
                return DisputeStatus.CLOSED
            case Case.PREVENTION, DisputeState.LOST:
                return DisputeStatus.RESOLVED
            case Case.PREVENTION, DisputeState.WON:
                return DisputeStatus.BLOCKED
        return DisputeStatus(self.state)


class Dispute(msgspec.Struct, frozen=True, omit_defaults=True):
    dispute_id: str
    status: DisputeStatus
    # The provider's figure, or 0 if it is not known. It can exceed the payment.
    amount_cents: int = 0
    # True if the provider took the money in another currency than the payment's.
    is_converted: bool = False
    details: Details = NO_DETAILS

    @property
    def rank(self) -> tuple[int, int, bool]:
        """The report with the highest rank counts, so reports may be repeated, delayed or reordered.

        Stripe reports the decision of an appeal like the first one, so only their times put them in order.
        """
        is_timed = self.details.is_appeal or self.status in (DisputeStatus.LOST, DisputeStatus.WON)
        return self.details.at_ms * is_timed, list(DisputeStatus).index(self.status), self.details.is_appeal

    def share_cents(self, paid_cents: int, refunded_cents: int) -> int:
        """Returns the part of the payment that is disputed. `refunded_cents` is what the provider has refunded.

        The provider does not say whether a dispute is partial. After a conversion, an amount near the payment, or near
        its unrefunded rest, stands for exactly that. The difference is the provider's exchange rate, and is no more
        between the shop and the customer than the provider's fees are.
        """
        kept_cents = max(0, paid_cents - refunded_cents)
        cents = min(self.amount_cents or paid_cents, paid_cents)
        if self.is_converted:
            nearest = min(paid_cents, kept_cents, key=lambda whole: abs(whole - cents))
            cents = nearest if 100 * abs(nearest - cents) <= _DRIFT_PERCENT_MAX * nearest else cents
        # The provider may report the money of a resolution as a refund, too.
        return min(cents, kept_cents) if self.status is DisputeStatus.RESOLVED else cents
