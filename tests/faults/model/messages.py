"""The messages of the model.

Coordinators and participants use the real message types (`utils.two_phase_commit`) with the retry counters removed,
because no rule depends on those counters. The additional types here represent timeouts, inquiries, faults and
responses.
"""

from dataclasses import dataclass, replace
from typing import NamedTuple

from utils.domain.order import Reason
from utils.two_phase_commit.actions import (
    Action,
    Alarm,
    Complete,
    OrderDecision,
    Propose,
    RecordAsFinished,
    SendDecision,
    SendPrepare,
    TryAgain,
)
from utils.two_phase_commit.messages import Acknowledgement, Attempt, Decision, Vote

DATABASE, PAYMENT = "database", "payment"
PARTICIPANTS = (DATABASE, PAYMENT)
# The epochs of the leaders. Their numeric order differs from their string order, to expose code that compares epochs as
# text.
EPOCHS = (9, 10, 11)
# The epoch of the leader that is elected after all faults have healed.
HEALED_EPOCH = 12

OUT_OF_STOCK = Reason("out_of_stock", "")
DECLINED = Reason("payment_declined", "")
# The reason that a leader gives when it wrongly rejects an order after a transient fault.
TROUBLE = Reason("trouble", "")
CANCELLED = Reason("cancelled", "")


@dataclass(frozen=True)
class HandOut:
    """The queue dispatches an order. This message may reach any leader, and may arrive late or more than once."""

    order_id: str


@dataclass(frozen=True)
class Cancel:
    """The owner cancels an order. This message may reach any leader, at any moment and more than once."""

    order_id: str


@dataclass(frozen=True)
class Voted:
    """A participant's response to a Prepare."""

    participant: str
    vote: Vote


@dataclass(frozen=True)
class Silence:
    """A Prepare timeout: the coordinator gives up on all participants that have not responded yet.

    One message stands for the timeouts of all these participants, because only the last timeout has a visible effect.
    The outcome depends on which participants have responded by then.
    """

    attempt: Attempt


@dataclass(frozen=True)
class Unknown:
    """A proposal timed out, so its outcome is unknown.

    Leaders ignore this message unless the rule UNKNOWN_IS_REPEATED is disabled.
    """

    decision: OrderDecision


@dataclass(frozen=True)
class Recorded:
    """The log's response to a proposal made in `epoch`."""

    epoch: int
    decision: OrderDecision


@dataclass(frozen=True)
class Acknowledged:
    """A participant's response to a decision."""

    participant: str
    decision: Decision
    acknowledgement: Acknowledgement


@dataclass(frozen=True)
class Unanswered:
    """An Abort timed out. Only the scenarios with a cancellation have this message."""

    participant: str
    decision: Decision


@dataclass(frozen=True)
class Completed:
    """The queue confirms that it has stored the order's result."""

    order_id: str


@dataclass(frozen=True)
class Finished:
    """The log's confirmation that it has marked the decision as fully acknowledged."""

    order_id: str


@dataclass(frozen=True)
class Ask:
    """A prepared participant asks for the decision on its attempt. Any leader may receive this inquiry."""

    participant: str
    attempt: Attempt


@dataclass(frozen=True)
class PowerCut:
    """A participant crashes and restarts, losing all state that was not durable."""

    participant: str


@dataclass(frozen=True)
class LostDisk:
    """A participant restarts with an empty disk. The protocol may block, but must not report a false result."""

    participant: str


ToCoordinator = Voted | Silence | TryAgain | Unknown | Recorded | Acknowledged | Unanswered | Completed | Finished
ToParticipant = SendPrepare | SendDecision | PowerCut | LostDisk
Message = HandOut | Cancel | ToCoordinator | ToParticipant | Ask | Propose | RecordAsFinished | Complete | Alarm


class Standing(NamedTuple):
    """A participant's state for one order. `attempt` and `phase` come from its record, if it has one."""

    attempt: Attempt | None = None
    # The phase is "busy", "prepared", "declined", "aborted" or "committed". It is empty if the order has no record.
    phase: str = ""
    # The number of copies reserved (at the database) or authorisations held (at the payment service) for the order.
    held: int = 0
    # The number of copies sold (at the database) or payments captured (at the payment service) for the order.
    done: int = 0


NOTHING = Standing()


def plain(action: Action) -> Action:
    """Returns the action without its retry counter and its explanatory text."""
    match action:
        case TryAgain():
            return TryAgain(action.attempt, 0, "")
        case Alarm():
            return action
        case _:
            return replace(action, tries=0)
