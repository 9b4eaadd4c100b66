"""What a coordinator asks its runtime to do. `tries` counts how often the action has failed before."""

from dataclasses import dataclass

import msgspec

from utils.clocks.history import DATABASE, PAYMENT, EventHistory
from utils.domain.order import Reason
from utils.two_phase_commit.messages import Attempt, Decision


class OrderDecision(msgspec.Struct, frozen=True):
    """The one decision about an order, as the decision log keeps it. A rejection has at least one reason.

    A commit is about exactly `attempt`. A rejection is about all attempts up to it. `position` is the order's index in
    the queue's log. `story` ends with this decision.

    `participants` were asked to prepare the attempt, and only they are told the decision: one that joined later knows
    nothing of the order. Old decisions lack this field. Their participants were the two that are its default.
    """

    attempt: Attempt
    position: int
    commit: bool
    reasons: tuple[Reason, ...] = ()
    story: EventHistory = ()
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
    """Propose the decision to the decision log, and give `recorded` the answer."""

    decision: OrderDecision
    tries: int = 0


@dataclass(frozen=True)
class SendDecision:
    participant: str
    decision: Decision
    tries: int = 0


@dataclass(frozen=True)
class TryAgain:
    """Call `try_again` after a pause. `tries` counts the attempts that were given up."""

    attempt: Attempt
    tries: int
    why: str


@dataclass(frozen=True)
class Complete:
    """Tell the queue how the order ended: approved with a confirmation code, or rejected with reasons."""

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
    """A participant says that the order is finished. Ask the decision log whether that is so."""

    order_id: str
    tries: int = 0


@dataclass(frozen=True)
class Alarm:
    """No expected fault explains this, so a person has to look. The coordinator decides nothing because of it."""

    order_id: str
    what: str


# An action that may fail. The runtime then calls `failed`.
Request = SendPrepare | Propose | SendDecision | Complete | RecordAsFinished | ConfirmFinished
Action = Request | TryAgain | Alarm
