"""The messages of two-phase commit (presumed abort; Mohan, Lindsay & Obermarck 1986).

`clock` is the sender's vector clock, packed. It is empty if the sender keeps none. `story` holds the sender's events of
the order (utils.clocks.history).
"""

import enum

import msgspec

from utils.clocks.history import EventHistory, PackedClock
from utils.domain.order import PaymentInstrument, PricedItem, Reason


class Attempt(msgspec.Struct, frozen=True, order=True):
    """One try to commit one order.

    Attempts of the same order compare by epoch first, then by number. `epoch` is that of the executors' leader. It
    counts its attempts from 1.
    """

    order_id: str
    epoch: int
    number: int

    @property
    def log_fields(self) -> dict[str, str | int]:
        return {"order_id": self.order_id, "epoch": self.epoch, "attempt": self.number}


class Transaction(msgspec.Struct, frozen=True):
    """What a Prepare asks for. It has everything that any participant needs, and each reads its own part."""

    attempt: Attempt
    # The order's index in the queue's log.
    position: int
    items: tuple[PricedItem, ...]
    amount_cents: int
    instrument: PaymentInstrument
    clock: PackedClock = b""
    customer_hash: str = ""


class VoteKind(enum.StrEnum):
    """Only COMMIT and ABORT are votes: they bind the participant."""

    COMMIT = "commit"
    # For a business reason.
    ABORT = "abort"
    # The attempt ended before, or the participant has seen a higher one.
    REFUSED = "refused"
    # Undecided orders hold what this one needs. Try again.
    BUSY = "busy"
    ALREADY_COMMITTED = "already_committed"


class Vote(msgspec.Struct, frozen=True):
    """A participant's answer to the Prepare of `attempt`."""

    attempt: Attempt
    kind: VoteKind
    # At least one with ABORT, none otherwise.
    reasons: tuple[Reason, ...] = ()
    # With REFUSED, the highest attempt that the participant has seen, or None if the order is finished. With
    # ALREADY_COMMITTED, the committed attempt.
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


class Acknowledgement(msgspec.Struct, frozen=True):
    """A participant's answer to a decision.

    It is not `done` if the participant is told to commit an attempt that it has not prepared, or to abort the attempt
    that it has committed. That is an alarm. `finished` means that the order is finished, and that the participant may
    have forgotten it.
    """

    attempt: Attempt
    done: bool
    # Only with a commit. The customer gets the one of payment.
    confirmation_code: str = ""
    finished: bool = False
    story: EventHistory = ()


class Compensation(msgspec.Struct, frozen=True):
    """Tells a participant to undo its part of an approved order (Garcia-Molina & Salem 1987).

    `position` is the order's index in the queue's log.
    """

    order_id: str
    position: int
    items: tuple[PricedItem, ...]
    amount_cents: int
    clock: PackedClock = b""


class Compensated(msgspec.Struct, frozen=True):
    """A participant's answer to a compensation. A repeated compensation gets the same answer."""

    # Only from payment.
    refund_code: str = ""
    story: EventHistory = ()


class ResolutionKind(enum.StrEnum):
    COMMITTED = "committed"
    ABORTED = "aborted"
    # Ask again later.
    UNDECIDED = "undecided"


class Resolution(msgspec.Struct, frozen=True):
    """The coordinator's answer to a participant in doubt about exactly this attempt."""

    attempt: Attempt
    kind: ResolutionKind
    # Empty without a decision.
    clock: PackedClock = b""
