"""The model's coordinator: pure functions of one order's state, in the sequence in which the protocol uses them.

The model shares no logic with `utils.two_phase_commit.coordinator`. The explorer compares the two at every step.
"""

import enum
from typing import NamedTuple, TypeAlias

from tests.faults.model.messages import (
    PARTICIPANTS,
    TROUBLE,
    Acknowledged,
    Completed,
    Finished,
    Recorded,
    Silence,
    ToCoordinator,
    Unanswered,
    Unknown,
    Voted,
)
from tests.faults.model.participant import code_of
from tests.faults.model.rules import Rule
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
from utils.two_phase_commit.messages import Attempt, Decision, Vote, VoteKind


class Phase(enum.StrEnum):
    PREPARING = enum.auto()
    ABANDONED = enum.auto()
    PROPOSED = enum.auto()
    DELIVERING = enum.auto()
    COMPLETING = enum.auto()
    FINISHED = enum.auto()


class State(NamedTuple):
    attempt: Attempt
    position: int
    phase: Phase
    # Holds each participant's vote. False means that the Prepare timed out, and None means no response yet.
    answers: tuple[Vote | bool | None, ...] = (None,) * len(PARTICIPANTS)
    # The proposed or recorded decision.
    decision: OrderDecision | None = None
    acknowledged: frozenset[str] = frozenset()
    code: str = ""
    # The participants that have not responded to a rejection in time, and whether the queue has stored the result.
    silent: frozenset[str] = frozenset()
    is_stored: bool = False


Step: TypeAlias = tuple[State, list[Action]]


class ModelCoordinator:
    def __init__(self, without: frozenset[Rule] = frozenset()) -> None:
        self._without = without

    def start(self, order_id: str, position: int, epoch: int, known: OrderDecision | None) -> Step:
        return self._ask(State(Attempt(order_id, epoch, 1), position, Phase.PREPARING), known)

    def step(self, state: State, known: OrderDecision | None, message: ToCoordinator) -> Step:
        """Handles one message. `known` is the order's decision in this leader's copy of the log, if there is one."""
        match message:
            case Voted(participant, vote) if self._awaits(state, participant, vote.attempt):
                return self._voted(state, known, participant, vote)
            case Silence(attempt) if state.phase is Phase.PREPARING and attempt == state.attempt:
                return self._judge(state._replace(answers=tuple(answer or False for answer in state.answers)))
            case TryAgain(attempt) if state.phase is Phase.ABANDONED and attempt == state.attempt:
                return self._ask(state._replace(attempt=self._next(state)), known)
            case Unknown(decision) if state.phase is Phase.PROPOSED and decision == state.decision:
                return self._abandon(state._replace(decision=None))
            # The response to the owner's cancellation can arrive before the coordinator has proposed anything.
            case Recorded(_, decision) if state.phase in (Phase.PREPARING, Phase.ABANDONED, Phase.PROPOSED):
                return self._take(state, decision)
            case Acknowledged(participant, decision) if _delivers(state, participant, decision):
                return self._acknowledged(state, message)
            case Unanswered(participant, decision) if _delivers(state, participant, decision):
                state, actions = _conclude(state._replace(silent=state.silent | {participant}))
                return state, [SendDecision(participant, decision), *actions]
            case Completed() if state.phase is Phase.COMPLETING:
                return _conclude(state._replace(is_stored=True))
            case Finished() if state.phase is Phase.COMPLETING:
                return state._replace(phase=Phase.FINISHED), []
            case _:
                return state, []

    def has_abandoned(self, state: State, attempt: Attempt) -> bool:
        if attempt.number == state.attempt.number:
            return state.phase is Phase.ABANDONED
        return attempt.number < state.attempt.number

    def attempt(self, state: State) -> Attempt:
        return state.attempt

    def is_finished(self, state: State) -> bool:
        return state.phase is Phase.FINISHED

    def _awaits(self, state: State, participant: str, attempt: Attempt) -> bool:
        return (
            state.phase is Phase.PREPARING
            and state.answers[PARTICIPANTS.index(participant)] is None
            and (attempt == state.attempt or Rule.VOTES_COUNT_FOR_THEIR_ATTEMPT in self._without)
        )

    def _ask(self, state: State, known: OrderDecision | None) -> Step:
        if known is not None and Rule.DECIDED_IS_NOT_TRIED_AGAIN not in self._without:
            return self._take(state, known)
        asking = State(state.attempt, state.position, Phase.PREPARING)
        return asking, [SendPrepare(participant, state.attempt) for participant in PARTICIPANTS]

    def _voted(self, state: State, known: OrderDecision | None, participant: str, vote: Vote) -> Step:
        """Handles a participant's vote.

        An ALREADY_COMMITTED vote raises an alarm, with two exceptions: the log confirms the commit, or the leader's
        copy of the log may be stale.
        """
        if vote.kind is VoteKind.ALREADY_COMMITTED:
            assert vote.other_attempt is not None
            if known is not None and known.commit:
                return self._take(state, known)
            if known is not None or vote.other_attempt.epoch <= state.attempt.epoch:
                return state, [Alarm(state.attempt.order_id, f"{participant} has committed without a commit decision")]
        at = PARTICIPANTS.index(participant)
        return self._judge(state._replace(answers=(*state.answers[:at], vote, *state.answers[at + 1 :])))

    def _judge(self, state: State) -> Step:
        if Rule.COMMIT_NEEDS_ALL_VOTES in self._without and VoteKind.COMMIT in _kinds(state):
            return self._propose(state, commit=True)
        if None in state.answers:
            return state, []
        if reasons := _abort_reasons(state):
            return self._propose(state, commit=False, reasons=reasons)
        if all(kind is VoteKind.COMMIT for kind in _kinds(state)):
            return self._propose(state, commit=True)
        if Rule.TRANSIENT_NEVER_REJECTS in self._without:
            return self._propose(state, commit=False, reasons=(TROUBLE,))
        return self._abandon(state)

    def _abandon(self, state: State) -> Step:
        aborts = [SendDecision(participant, Decision(state.attempt, commit=False)) for participant in PARTICIPANTS]
        return state._replace(phase=Phase.ABANDONED), [*aborts, TryAgain(state.attempt, 0, "")]

    def _next(self, state: State) -> Attempt:
        """Returns the next attempt.

        Its number exceeds the current attempt's number, and every attempt number that votes have reported for this
        epoch.
        """
        others = [vote.other_attempt for vote in state.answers if isinstance(vote, Vote) and vote.other_attempt]
        used = [state.attempt.number, *(other.number for other in others if other.epoch == state.attempt.epoch)]
        step = 0 if Rule.NUMBER_IS_USED_ONCE in self._without else 1
        return Attempt(state.attempt.order_id, state.attempt.epoch, max(used) + step)

    def _propose(self, state: State, *, commit: bool, reasons: tuple[Reason, ...] = ()) -> Step:
        decision = OrderDecision(state.attempt, state.position, commit, reasons)
        # Drop the votes, which no longer affect anything.
        proposed = State(state.attempt, state.position, Phase.PROPOSED, decision=decision)
        actions: list[Action] = [Propose(decision)]
        if Rule.RECORDED_BEFORE_TOLD in self._without:
            actions += _send_decisions(proposed)
        if Rule.COMPLETE_AFTER_RECORDED in self._without:
            actions.append(_complete_early(proposed))
        return proposed, actions

    def _take(self, state: State, decision: OrderDecision) -> Step:
        telling = State(state.attempt, state.position, Phase.DELIVERING, decision=decision)
        if Rule.COMPLETE_AFTER_ACKNOWLEDGED in self._without:
            completing = telling._replace(phase=Phase.COMPLETING, acknowledged=frozenset(PARTICIPANTS))
            return completing, [*_send_decisions(telling), _complete_early(telling)]
        return telling, _send_decisions(telling)

    def _acknowledged(self, state: State, message: Acknowledged) -> Step:
        if not message.acknowledgement.done:
            what = f"{message.participant} cannot apply the decision to this attempt"
            return state, [Alarm(state.attempt.order_id, what), SendDecision(message.participant, message.decision)]
        state = state._replace(
            acknowledged=state.acknowledged | {message.participant},
            code=message.acknowledgement.confirmation_code or state.code,
        )
        return _conclude(state)


def _delivers(state: State, participant: str, decision: Decision) -> bool:
    is_recorded = state.phase in (Phase.DELIVERING, Phase.COMPLETING)
    return is_recorded and participant not in state.acknowledged and decision == _decision_message(state)


def _conclude(state: State) -> Step:
    """The result needs an acknowledgement or a timeout of each participant. The last step needs acknowledgements."""
    if state.phase is Phase.DELIVERING and len(state.acknowledged | state.silent) == len(PARTICIPANTS):
        return state._replace(phase=Phase.COMPLETING), [_complete(state)]
    if state.is_stored and len(state.acknowledged) == len(PARTICIPANTS):
        return state, [RecordAsFinished(state.attempt.order_id)]
    return state, []


def _kinds(state: State) -> list[VoteKind | None]:
    return [vote.kind if isinstance(vote, Vote) else None for vote in state.answers]


def _abort_reasons(state: State) -> tuple[Reason, ...]:
    votes = [vote for vote in state.answers if isinstance(vote, Vote)]
    return tuple(reason for vote in votes if vote.kind is VoteKind.ABORT for reason in vote.reasons)


def _decision_message(state: State) -> Decision:
    """A commit applies only to the decided attempt.

    An abort applies to the current attempt and all earlier attempts.
    """
    assert state.decision is not None
    attempt = state.decision.attempt
    return Decision(attempt, commit=True) if state.decision.commit else Decision(max(attempt, state.attempt), False)


def _send_decisions(state: State) -> list[Action]:
    return [SendDecision(participant, _decision_message(state)) for participant in PARTICIPANTS]


def _complete_early(state: State) -> Complete:
    """Assumes the best case for an early answer: payment's vote already carried the confirmation code."""
    assert state.decision is not None
    return _complete(state._replace(code=code_of(state.decision.attempt) if state.decision.commit else ""))


def _complete(state: State) -> Complete:
    assert state.decision is not None
    return Complete(state.attempt.order_id, state.decision.commit, state.code, state.decision.reasons)
