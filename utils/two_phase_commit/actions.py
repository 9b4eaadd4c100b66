"""The actions that a coordinator asks its runtime to perform.

In an action, `tries` is the number of times that the action has already failed.
"""

from dataclasses import dataclass

import msgspec

from utils.clocks.history import DATABASE, PAYMENT, EventHistory
from utils.domain.order import Reason
from utils.two_phase_commit.messages import Attempt, Decision


class OrderDecision(msgspec.Struct, frozen=True):
    """The final decision on an order, as stored in the decision log. A rejection has at least one reason.

    A commit applies to exactly `attempt`; a rejection applies to all attempts up to `attempt`. `position` is the
    order's index in the queue's log. `history` is the executors' event history, which ends with this decision.

    `participants` lists the participants that were sent a Prepare. The decision goes only to them, because a
    participant that was added later has no record of the order. Older stored decisions lack this field and get its
    default value.
    """

    attempt: Attempt
    position: int
    commit: bool
    reasons: tuple[Reason, ...] = ()
    history: EventHistory = msgspec.field(default=(), name="story")
    participants: tuple[str, ...] = (DATABASE, PAYMENT)

    @property
    def order_id(self) -> str:
        return self.attempt.order_id


@dataclass(frozen=True)
class SendPrepare:
    participant: str
    attempt: Attempt
    tries: int = 0


@dataclass(frozen=True)
class Propose:
    """Ask the decision log to record the decision, and pass the log's response to `Coordinator.recorded`."""

    decision: OrderDecision
    tries: int = 0


@dataclass(frozen=True)
class SendDecision:
    participant: str
    decision: Decision
    tries: int = 0


@dataclass(frozen=True)
class TryAgain:
    """Call `Coordinator.try_again` after a backoff. `tries` counts the abandoned attempts."""

    attempt: Attempt
    tries: int
    why: str


@dataclass(frozen=True)
class Complete:
    """Send the order's result to the queue: approved with a confirmation code, or rejected with reasons."""

    order_id: str
    approved: bool
    confirmation_code: str
    reasons: tuple[Reason, ...]
    tries: int = 0


@dataclass(frozen=True)
class RecordAsFinished:
    order_id: str
    tries: int = 0


@dataclass(frozen=True)
class ConfirmFinished:
    """Check with the decision log whether a participant is right that the order is fully acknowledged."""

    order_id: str
    tries: int = 0


@dataclass(frozen=True)
class Alarm:
    """Alert an operator to a state that no expected fault explains. The alarm does not affect any decision."""

    order_id: str
    what: str


# These actions can fail, in which case the runtime calls `Coordinator.failed`.
Request = SendPrepare | Propose | SendDecision | Complete | RecordAsFinished | ConfirmFinished
Action = Request | TryAgain | Alarm
