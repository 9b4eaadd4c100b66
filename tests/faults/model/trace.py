"""Formats a step of a trace: which node receives which message, and what the node sends in response."""

from collections.abc import Sequence

from tests.faults.model.messages import (
    Acknowledged,
    Ask,
    Cancel,
    Completed,
    Finished,
    HandOut,
    LostDisk,
    Message,
    PowerCut,
    Recorded,
    Silence,
    Unanswered,
    Unknown,
    Voted,
)
from utils.two_phase_commit.actions import (
    Alarm,
    Complete,
    OrderDecision,
    Propose,
    RecordAsFinished,
    SendDecision,
    SendPrepare,
    TryAgain,
)
from utils.two_phase_commit.messages import Attempt

_OF_ELECTIONS: dict[str | int, str] = {
    "elect": "the next leader is elected",
    "heal": "all faults heal, and the next leader is elected",
    "raise": "the next leader raises the epoch",
    "read": "the next leader reads the decisions",
}


def line(actor: str | int, message: Message | None, sent: Sequence[Message]) -> str:
    if message is None:
        return _OF_ELECTIONS.get(actor, f"leader {actor}, deposed, applies the log")
    who = f"leader {actor}" if isinstance(actor, int) else actor
    # Omit timeouts and inquiries from the trace, because the other messages imply them.
    told = [say(item) for item in sent if not isinstance(item, Silence | Unanswered | Ask | Unknown)]
    return f"{who} <- {say(message)}" + (f"   -> {', '.join(told)}" if told else "")


def say(message: Message) -> str:  # noqa: C901 - one case per message type
    match message:
        case HandOut(order_id):
            return f"order {order_name(order_id)} is handed out"
        case Cancel(order_id):
            return f"the owner cancels order {order_name(order_id)}"
        case Unanswered(participant, decision):
            return f"timeout of Abort {attempt_name(decision.attempt)} to {participant}"
        case SendPrepare(participant, attempt):
            return f"Prepare {attempt_name(attempt)} to {participant}"
        case SendDecision(participant, decision):
            return f"{'Commit' if decision.commit else 'Abort'} {attempt_name(decision.attempt)} to {participant}"
        case Voted(participant, vote):
            return f"{participant}'s vote on {attempt_name(vote.attempt)}: {vote.kind}"
        case Silence(attempt):
            return f"timeout of Prepare {attempt_name(attempt)}"
        case TryAgain(attempt):
            return f"backoff after {attempt_name(attempt)}"
        case Propose(decision):
            return f"proposal {_decision(decision)}"
        case Unknown(decision):
            return f"timeout of proposal {_decision(decision)}"
        case Recorded(_, decision):
            return f"recorded: {_decision(decision)}"
        case Acknowledged(participant, decision, acknowledgement):
            what = f"{'Commit' if decision.commit else 'Abort'} {attempt_name(decision.attempt)}"
            return f"{participant} {'acknowledges' if acknowledgement.done else 'cannot apply'} {what}"
        case Complete(order_id, approved):
            return f"Complete {order_name(order_id)}, {'approved' if approved else 'rejected'}"
        case Completed(order_id):
            return f"the queue has the result of {order_name(order_id)}"
        case RecordAsFinished(order_id):
            return f"record {order_name(order_id)} as fully acknowledged"
        case Finished(order_id):
            return f"{order_name(order_id)} is fully acknowledged"
        case Ask(participant, attempt):
            return f"{participant}, in doubt, asks about {attempt_name(attempt)}"
        case PowerCut():
            return "a power cut"
        case LostDisk():
            return "the disk is lost"
        case Alarm(_, what):
            return f"alarm: {what}"


def order_name(order_id: str) -> str:
    return "AB"[int(order_id, 16) - 1]


def attempt_name(attempt: Attempt) -> str:
    return f"{order_name(attempt.order_id)}/{attempt.epoch}.{attempt.number}"


def _decision(decision: OrderDecision) -> str:
    return f"{'COMMIT' if decision.commit else 'REJECT'} {attempt_name(decision.attempt)}"
