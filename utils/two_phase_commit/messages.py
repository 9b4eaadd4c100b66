"""The messages of two-phase commit (presumed abort; Mohan, Lindsay & Obermarck 1986).

A `clock` field is the sender's packed vector clock, or empty if the sender keeps none. A `history` field is the
sender's part of the order's event history (utils.clocks.history).
"""

import enum

import msgspec

from utils.clocks.history import EventHistory, PackedClock
from utils.domain.order import PaymentInstrument, PricedItem, Reason


class Attempt(msgspec.Struct, frozen=True, order=True):
    """One run of two-phase commit for one order.

    An order's attempts are compared by epoch first, and then by number. `epoch` identifies the leader of the executors
    that made the attempt. Each leader numbers its attempts from 1.
    """

    order_id: str
    epoch: int
    number: int

    @property
    def log_fields(self) -> dict[str, str | int]:
        return {"order_id": self.order_id, "epoch": self.epoch, "attempt": self.number}


class Transaction(msgspec.Struct, frozen=True):
    """The payload of a Prepare. All participants get the same payload, and each reads the fields that it needs."""

    attempt: Attempt
    # The order's index in the queue's log.
    position: int
    items: tuple[PricedItem, ...]
    amount_cents: int
    instrument: PaymentInstrument
    clock: PackedClock = b""
    customer_hash: str = ""


class VoteKind(enum.StrEnum):
    """The possible responses to a Prepare. COMMIT and ABORT are binding votes; the others are not."""

    COMMIT = "commit"
    # The order is rejected for a business reason, such as a declined payment.
    ABORT = "abort"
    # The attempt was already aborted, or the participant has seen a higher attempt.
    REFUSED = "refused"
    # Undecided orders hold the resources that this order needs, so the coordinator should retry.
    BUSY = "busy"
    ALREADY_COMMITTED = "already_committed"

    @property
    def is_vote(self) -> bool:
        return self in (VoteKind.COMMIT, VoteKind.ABORT)


class Vote(msgspec.Struct, frozen=True):
    """A participant's response to the Prepare of `attempt`."""

    attempt: Attempt
    kind: VoteKind
    # An ABORT vote has at least one reason; other kinds have none.
    reasons: tuple[Reason, ...] = ()
    # For REFUSED: the highest attempt that the participant has seen, or None if the order is already fully
    # acknowledged. For ALREADY_COMMITTED: the attempt that was committed.
    other_attempt: Attempt | None = None
    clock: PackedClock = b""


class Decision(msgspec.Struct, frozen=True):
    """Tells a participant to commit exactly this attempt, or to abort all attempts of the order up to this one.

    `position` is the order's index in the queue's log, or 0 if the sender does not know it.
    """

    attempt: Attempt
    commit: bool
    position: int = 0
    clock: PackedClock = b""


class Decide(msgspec.Struct, frozen=True, tag="Decide"):
    """A batch of decisions, as a command in the log of a replicated participant. This is a stored format."""

    decisions: tuple[Decision, ...]


class Acknowledgement(msgspec.Struct, frozen=True):
    """A participant's response to a decision.

    `done` is False if the decision contradicts the participant's record: either it commits an attempt that was not
    prepared, or it aborts the attempt that was committed. Both cases raise an alarm. `finished` means that the order
    was already fully acknowledged, so the participant may have garbage-collected its record.
    """

    attempt: Attempt
    done: bool
    # Set only after a commit. The customer is shown the code from the payment service.
    confirmation_code: str = ""
    finished: bool = False
    history: EventHistory = msgspec.field(default=(), name="story")


class Compensation(msgspec.Struct, frozen=True):
    """Tells a participant to undo its part of an approved order (Garcia-Molina & Salem 1987).

    `position` is the order's index in the queue's log.
    """

    order_id: str
    position: int
    items: tuple[PricedItem, ...]
    amount_cents: int
    clock: PackedClock = b""
    # Set if `items` is the part of the order that one refund returns. Only the database gets such a compensation.
    refund_id: str = ""


class Compensated(msgspec.Struct, frozen=True):
    """A participant's response to a compensation. A retried compensation gets the same response."""

    # Only the payment service returns a refund code.
    refund_code: str = ""
    history: EventHistory = msgspec.field(default=(), name="story")


class ResolutionKind(enum.StrEnum):
    COMMITTED = "committed"
    ABORTED = "aborted"
    # The participant should ask again later.
    UNDECIDED = "undecided"


class Resolution(msgspec.Struct, frozen=True):
    """The coordinator's response to a participant that is in doubt about `attempt`."""

    attempt: Attempt
    kind: ResolutionKind
    # The decision's vector clock, or empty if no decision is recorded.
    clock: PackedClock = b""
