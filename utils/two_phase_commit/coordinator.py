"""Brings one order from its first attempt to its end, for one leader of the executors.

The rules (presumed abort, fenced by attempt):

1. All participants are asked at the same time. If all vote commit, the coordinator proposes COMMIT to the decision
   log. If one has a business reason to abort, it proposes REJECT. Any other answer, and silence, is a fault of ours and
   never rejects an order: the coordinator gives the attempt up, and the next attempt has a higher number.
2. Nobody is told a decision before the log has recorded it. The coordinator repeats a proposal until the log answers.
   Until then it does not know the outcome, so it does not give the attempt up.
3. The log's answer is the decision, whoever has proposed it. The coordinator repeats the decision until everybody who
   took part has acknowledged it. Then it tells the queue, and then it records the order as finished.
4. At most one attempt is alive. Answers about any other come too late and have no effect.
5. A participant may say that the order is finished. Then this leader is late, and asks the log. The log answers only
   the node that still leads.

        STARTED ──▶ PREPARING ──▶ COMMITTING ──▶ COMMITTED
           ▲            │
           │            ▼
        ABORTED ◀── ABORTING          (given up: back to STARTED with number + 1; rejected: the end)

This module does no input and output. The runtime calls a method for each answer, and carries out the actions that the
method returns, in any order. It calls `failed` for an action that got no answer.
"""

import enum
from collections.abc import Callable
from dataclasses import replace

from utils.clocks.history import PAYMENT
from utils.domain.order import REASONS_MAX
from utils.two_phase_commit.actions import (
    Action,
    Alarm,
    Complete,
    ConfirmFinished,
    OrderDecision,
    Propose,
    RecordAsFinished,
    Request,
    SendDecision,
    SendPrepare,
    TryAgain,
)
from utils.two_phase_commit.messages import Acknowledgement, Attempt, Decision, Vote, VoteKind

PREPARE_TRIES_MAX = 3


class AttemptState(enum.Enum):
    STARTED = enum.auto()
    PREPARING = enum.auto()
    # COMMIT is proposed or recorded, and not yet acknowledged by all.
    COMMITTING = enum.auto()
    COMMITTED = enum.auto()
    # The attempt is given up, or REJECT is proposed or recorded, and not yet acknowledged by all.
    ABORTING = enum.auto()
    ABORTED = enum.auto()


class Coordinator:
    def __init__(
        self,
        order_id: str,
        position: int,
        *,
        epoch: int,
        participants: tuple[str, ...],
        recorded_decision: Callable[[str], OrderDecision | None],
    ) -> None:
        """`recorded_decision` looks up an order in the part of the decision log that this leader has applied."""
        self.attempt = Attempt(order_id, epoch, 1)
        self.state = AttemptState.STARTED
        # The proposal, or the log's answer to it. None while the attempt can still be given up.
        self.decision: OrderDecision | None = None
        self.is_recorded = False
        self.is_finished = False
        self._position = position
        self._participants = participants
        self._recorded_decision = recorded_decision
        self._given_up = 0
        # The votes on this attempt, by participant. None: the participant has not answered, after all tries.
        self._answers: dict[str, Vote | None] = {}
        self._acknowledged: set[str] = set()
        self._confirmation_code = ""

    @property
    def order_id(self) -> str:
        return self.attempt.order_id

    def start(self) -> list[Action]:
        """Asks the participants to prepare, or takes over the decision if the log has one."""
        if (known := self._recorded_decision(self.order_id)) is not None:
            return self._take(known)
        self._answers = {}
        self.state = AttemptState.PREPARING
        return [SendPrepare(participant, self.attempt) for participant in self._participants]

    def voted(self, participant: str, vote: Vote) -> list[Action]:
        """A participant has answered a Prepare. The answer may be late or repeated."""
        if not self._awaits(participant, vote.attempt):
            return []
        actions: list[Action] = []
        if vote.kind is VoteKind.ALREADY_COMMITTED or (vote.kind is VoteKind.REFUSED and vote.other_attempt is None):
            # The participant says that the order has ended. This log has the decision, unless a later leader made it.
            if (known := self._recorded_decision(self.order_id)) is not None:
                if vote.kind is VoteKind.ALREADY_COMMITTED and not known.commit:
                    actions.append(self._alarm(f"{participant} has committed what is rejected"))
                return actions + self._take(known)
            if vote.other_attempt is None:
                actions.append(ConfirmFinished(self.order_id))
            elif vote.other_attempt.epoch <= self.attempt.epoch:
                actions.append(self._alarm(f"{participant} says that the order has ended, and the log does not"))
        if vote.kind is VoteKind.ABORT and not vote.reasons:
            actions.append(self._alarm(f"{participant} voted abort without a reason"))
        self._answers[participant] = vote
        return actions + self._decide()

    def failed(self, action: Request) -> list[Action]:
        """The action got no answer, or an error that leaves its outcome open. Only a Prepare is ever given up."""
        again = replace(action, tries=action.tries + 1)
        match action:
            case SendPrepare():
                if not self._awaits(action.participant, action.attempt):
                    return []
                if again.tries < PREPARE_TRIES_MAX:
                    return [again]
                self._answers[action.participant] = None
                return self._decide()
            case Propose():
                return [] if self.is_recorded else [again]
            case SendDecision():
                # The abort of an attempt that was given up is sent only once.
                return [again] if self._delivers(action) else []
            case _:
                return [again]

    def try_again(self, attempt: Attempt) -> list[Action]:
        """The pause after the given-up `attempt` is over."""
        if attempt != self.attempt or self.decision is not None:
            return []
        others = [answer.other_attempt for answer in self._answers.values() if answer and answer.other_attempt]
        numbers = [other.number for other in others if other.epoch == attempt.epoch]
        self.attempt = Attempt(self.order_id, attempt.epoch, max([attempt.number, *numbers]) + 1)
        return self.start()

    def recorded(self, decision: OrderDecision) -> list[Action]:
        """The log has answered the proposal with the order's decision."""
        return [] if self.is_recorded else self._take(decision)

    def acknowledged(self, action: SendDecision, acknowledgement: Acknowledgement) -> list[Action]:
        """A participant has answered a decision."""
        if not self._delivers(action):
            return []
        if acknowledgement.finished:
            return [ConfirmFinished(self.order_id)]
        if acknowledgement.attempt != action.decision.attempt or not acknowledgement.done:
            return [
                self._alarm(f"{action.participant} does not know the attempt that it is told to end"),
                replace(action, tries=action.tries + 1),
            ]
        if action.decision.commit and action.participant == PAYMENT:
            # Other participants may have codes of their own. The customer gets that of the payment.
            self._confirmation_code = acknowledgement.confirmation_code
        self._acknowledged.add(action.participant)
        assert self.decision is not None
        if len(self._acknowledged) < len(self.decision.participants):
            return []
        if self.decision.commit and not self._confirmation_code:
            # An approval needs its code. Participants that have committed can always acknowledge again.
            self._acknowledged = set()
            return [self._alarm("committed without a confirmation code"), *self._tell_all(action.tries + 1)]
        self.state = AttemptState.COMMITTED if self.decision.commit else AttemptState.ABORTED
        return [Complete(self.order_id, self.decision.commit, self._confirmation_code, self.decision.reasons)]

    def completed(self) -> list[Action]:
        """The queue has the result."""
        assert self.state in (AttemptState.COMMITTED, AttemptState.ABORTED)
        return [RecordAsFinished(self.order_id)]

    def confirmed(self, finished_below: int) -> list[Action]:
        """The log has answered ConfirmFinished: all orders below this position of the queue's log are finished."""
        if self._position < finished_below:
            return self.finished()
        return [self._alarm("a participant says that the order is finished, and the log does not")]

    def finished(self) -> list[Action]:
        """The log has the order as finished."""
        self.is_finished = True
        return []

    def has_given_up(self, attempt: Attempt) -> bool:
        """Whether `attempt`, one of this epoch, was given up before anything was proposed for it."""
        if attempt.number == self.attempt.number:
            return self.state is AttemptState.ABORTING and self.decision is None
        return attempt.number < self.attempt.number

    def _awaits(self, participant: str, attempt: Attempt) -> bool:
        return self.state is AttemptState.PREPARING and attempt == self.attempt and participant not in self._answers

    def _delivers(self, action: SendDecision) -> bool:
        return (
            self.is_recorded
            and self.state in (AttemptState.COMMITTING, AttemptState.ABORTING)
            and action.decision == self._told()
            and action.participant not in self._acknowledged
        )

    def _decide(self) -> list[Action]:
        if len(self._answers) < len(self._participants):
            return []
        # The reasons of all participants count, in the order of the participants and not of their answers.
        answers = [self._answers[participant] for participant in self._participants]
        kinds = [None if answer is None else answer.kind for answer in answers]
        noes = [answer for answer in answers if answer is not None and answer.kind is VoteKind.ABORT]
        reasons = tuple(reason for no in noes for reason in no.reasons)[:REASONS_MAX]
        if reasons or all(kind is VoteKind.COMMIT for kind in kinds):
            self.state = AttemptState.ABORTING if reasons else AttemptState.COMMITTING
            self.decision = OrderDecision(
                self.attempt, self._position, not reasons, reasons, participants=self._participants
            )
            return [Propose(self.decision)]
        return self._give_up(kinds)

    def _give_up(self, kinds: list[VoteKind | None]) -> list[Action]:
        self.state = AttemptState.ABORTING
        self._given_up += 1
        why = ", ".join(
            f"{participant}: {kind.value if kind else 'no answer'}"
            for participant, kind in zip(self._participants, kinds, strict=True)
        )
        # The aborts free what is held early. If one is lost, the next attempt frees it, or the participant asks.
        aborts = [SendDecision(participant, Decision(self.attempt, commit=False)) for participant in self._participants]
        return [*aborts, TryAgain(self.attempt, self._given_up, why)]

    def _take(self, decision: OrderDecision) -> list[Action]:
        self.state = AttemptState.COMMITTING if decision.commit else AttemptState.ABORTING
        self.decision = decision
        self.is_recorded = True
        self._acknowledged = set()
        return self._tell_all(0)

    def _told(self) -> Decision:
        """Returns what the participants are told of the decision."""
        assert self.decision is not None
        if self.decision.commit:
            return Decision(self.decision.attempt, commit=True)
        # An old rejection also ends what this leader has prepared since.
        return Decision(max(self.decision.attempt, self.attempt), commit=False)

    def _tell_all(self, tries: int) -> list[Action]:
        assert self.decision is not None
        return [SendDecision(participant, self._told(), tries) for participant in self.decision.participants]

    def _alarm(self, what: str) -> Alarm:
        return Alarm(self.order_id, what)
