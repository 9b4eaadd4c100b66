"""The two-phase commit coordinator for one order, within one epoch of the executors' leader.

The protocol is presumed abort, fenced by attempt:

1. Prepare goes to all participants in parallel. If all vote commit, the coordinator proposes COMMIT to the decision
   log. If a participant votes abort, the coordinator proposes REJECT. Any other response, or a timeout, is a system
   fault and never rejects an order: the coordinator abandons the attempt and starts an attempt with a higher number.
2. No decision is sent before the log has recorded it. A proposal is retried until the log responds. Until then the
   proposal's outcome is unknown, so the attempt cannot be abandoned.
3. The log's response is the decision, whichever leader proposed it. The coordinator resends the decision until every
   participant has acknowledged it, sends the result to the queue, and records the order as fully acknowledged
   ("finished"). A rejection's result does not wait for a participant that has failed to respond to it, because
   that participant can never commit the order.
4. At most one attempt is active. Responses for any other attempt are stale and are ignored.
5. If a participant reports that the order is already fully acknowledged, this leader may have been deposed. The leader
   checks with the log, which responds only to the current leader.
6. The owner may cancel the order at any moment. That proposes a REJECT beside the coordinator's own proposal, and
   the first to reach the log wins.

        STARTED ──▶ PREPARING ──▶ COMMITTING ──▶ COMMITTED
           ▲            │
           │            ▼
        ABORTED ◀── ABORTING          (abandoned: back to STARTED with number + 1; rejected: final)

This module does no I/O. The runtime calls a method for each response and executes the returned actions in any order.
The runtime calls `failed` for an action that got no response.
"""

import enum
from collections.abc import Callable
from dataclasses import replace

from utils.clocks.history import DATABASE, PAYMENT
from utils.domain.order import REASONS_MAX, Reason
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
from utils.two_phase_commit.watermark import Watermark

PREPARE_TRIES_MAX = 3
# A rejection needs a reason. This one stands in if a participant votes abort without one.
VETOED = Reason("vetoed", "We cannot accept this order.")


class AttemptState(enum.Enum):
    STARTED = enum.auto()
    PREPARING = enum.auto()
    # COMMIT is proposed or recorded, but not every participant has acknowledged it.
    COMMITTING = enum.auto()
    COMMITTED = enum.auto()
    # This state covers two cases: the attempt was abandoned, or a REJECT (proposed or recorded) has not yet been
    # acknowledged by every participant.
    ABORTING = enum.auto()
    ABORTED = enum.auto()


class Coordinator:
    """The state machine that takes one order from its first Prepare until it is fully acknowledged.

    It keeps nothing durable. After a change of leader, a new Coordinator continues from the decision log.

    Replace an attribute's value instead of modifying it. The runtime keeps a shallow copy of the attributes, to which
    it returns if a method raises an exception.
    """

    def __init__(
        self,
        order_id: str,
        position: int,
        *,
        epoch: int,
        participants: tuple[str, ...],
        recorded_decision: Callable[[str], OrderDecision | None],
    ) -> None:
        """`recorded_decision` returns an order's decision from this leader's copy of the decision log, or None."""
        self.attempt = Attempt(order_id, epoch, 1)
        self.state = AttemptState.STARTED
        # None until a decision is proposed; after that the attempt can no longer be abandoned. When the log responds,
        # the recorded decision replaces the proposed one.
        self.decision: OrderDecision | None = None
        self.is_recorded = False
        self.is_finished = False
        self._position = position
        self._participants = participants
        self._recorded_decision = recorded_decision
        self._abandoned = 0
        # The current attempt's votes, by participant. None means that every Prepare to that participant failed.
        self._votes: dict[str, Vote | None] = {}
        self._acknowledged: frozenset[str] = frozenset()
        # The participants that have failed to respond to a rejection, and those that cannot apply the decision.
        self._silent: frozenset[str] = frozenset()
        self._contradicting: frozenset[str] = frozenset()
        self._confirmation_code = ""
        self._has_sent_result = False
        self._is_result_stored = False

    @property
    def order_id(self) -> str:
        return self.attempt.order_id

    def start(self) -> list[Action]:
        """Starts the attempt by sending Prepare. If the order is already decided, delivers that decision instead."""
        if (known := self._recorded_decision(self.order_id)) is not None:
            return self._adopt(known)
        self._votes = {}
        self.state = AttemptState.PREPARING
        return [SendPrepare(participant, self.attempt) for participant in self._participants]

    def voted(self, participant: str, vote: Vote) -> list[Action]:
        """Handles a participant's response to a Prepare, which may be late or a duplicate."""
        if not self._awaits(participant, vote.attempt):
            return []
        actions: list[Action] = []
        if vote.kind is VoteKind.ALREADY_COMMITTED or (vote.kind is VoteKind.REFUSED and vote.other_attempt is None):
            # The participant says that the order has already been decided. The decision should be in this leader's log,
            # unless it was made by a newer leader.
            if (known := self._recorded_decision(self.order_id)) is not None:
                if vote.kind is VoteKind.ALREADY_COMMITTED and not known.commit:
                    actions.append(self._alarm(f"{participant} has committed a rejected order"))
                return actions + self._adopt(known)
            if vote.other_attempt is None:
                actions.append(ConfirmFinished(self.order_id))
            elif vote.other_attempt.epoch <= self.attempt.epoch:
                actions.append(self._alarm(f"{participant} reports a commit that is not in the decision log"))
        self._votes = {**self._votes, participant: vote}
        return actions + self._decide()

    def failed(self, action: Request) -> list[Action]:
        """Handles a timeout, or an error that leaves the outcome unknown. Only Prepare has a retry limit."""
        again = replace(action, tries=action.tries + 1)
        match action:
            case SendPrepare():
                if not self._awaits(action.participant, action.attempt):
                    return []
                if again.tries < PREPARE_TRIES_MAX:
                    return [again]
                self._votes = {**self._votes, action.participant: None}
                return self._decide()
            case Propose():
                return [] if self.is_recorded else [again]
            case SendDecision():
                # The abort of an abandoned attempt is not retried.
                if not self._delivers(action):
                    return []
                if not action.decision.commit:
                    self._silent |= {action.participant}
                return [again, *self._conclude()]
            case _:
                return [again]

    def raised(self, action: Request) -> list[Action]:
        """Handles an error that a prompt retry would only repeat, such as a bug. The order gives up its holds."""
        if isinstance(action, SendPrepare) and self._awaits(action.participant, action.attempt):
            return self._abandon()
        return self.failed(action)

    def try_again(self, attempt: Attempt) -> list[Action]:
        """Starts the next attempt once the backoff after the abandoned `attempt` has elapsed."""
        if attempt != self.attempt or self.decision is not None:
            return []
        others = [vote.other_attempt for vote in self._votes.values() if vote and vote.other_attempt]
        numbers = [other.number for other in others if other.epoch == attempt.epoch]
        self.attempt = Attempt(self.order_id, attempt.epoch, max([attempt.number, *numbers]) + 1)
        return self.start()

    def recorded(self, decision: OrderDecision) -> list[Action]:
        """Handles the log's response to a proposal. The recorded `decision` may differ from the proposal."""
        return [] if self.is_recorded else self._adopt(decision)

    def acknowledged(self, action: SendDecision, acknowledgement: Acknowledgement) -> list[Action]:
        if not self._delivers(action):
            return []
        if acknowledgement.finished:
            return [ConfirmFinished(self.order_id)]
        if acknowledgement.attempt != action.decision.attempt or not acknowledgement.done:
            self._contradicting |= {action.participant}
            return [
                self._alarm(f"{action.participant} cannot apply the decision to this attempt"),
                replace(action, tries=action.tries + 1),
            ]
        if action.decision.commit and action.participant == PAYMENT:
            # Other participants may return codes too, but the customer gets only the payment's confirmation code.
            self._confirmation_code = acknowledgement.confirmation_code
        self._acknowledged |= {action.participant}
        return self._conclude(action.tries)

    def waived(self, participant: str) -> list[Action]:
        """Does without the acknowledgement of a participant in `waivable`, because the owner says so."""
        assert participant in self.waivable
        self._acknowledged |= {participant}
        return self._conclude()

    def completed(self) -> list[Action]:
        """Handles the queue's confirmation that it has stored the result."""
        assert self._has_sent_result
        self._is_result_stored = True
        return self._conclude()

    def confirmed(self, finished: Watermark) -> list[Action]:
        """Handles the log's response to ConfirmFinished: the orders that `finished` covers are fully acknowledged."""
        if finished.covers(self._position):
            return self.finished()
        return [self._alarm("a participant reports the order as fully acknowledged, but the decision log does not")]

    def finished(self) -> list[Action]:
        """Called once the decision log has recorded that the order is fully acknowledged."""
        self.is_finished = True
        return []

    def has_abandoned(self, attempt: Attempt) -> bool:
        """Returns True if `attempt` was abandoned with no decision proposed. It must be an attempt from this epoch."""
        if attempt.number == self.attempt.number:
            return self.state is AttemptState.ABORTING and self.decision is None
        return attempt.number < self.attempt.number

    @property
    def votes(self) -> dict[str, VoteKind | None]:
        """The responses to the current attempt so far. None means that every Prepare to that participant failed."""
        return {participant: vote.kind if vote else None for participant, vote in self._votes.items()}

    @property
    def unacknowledged(self) -> list[str]:
        """The participants that have yet to acknowledge the recorded decision."""
        if self.decision is None or not self.is_recorded:
            return []
        return [participant for participant in self.decision.participants if participant not in self._acknowledged]

    @property
    def waivable(self) -> list[str]:
        """The added participants that can never acknowledge the commit: they have lost their vote, or were removed."""
        if self.state is not AttemptState.COMMITTING:
            return []
        added = [participant for participant in self.unacknowledged if participant not in (DATABASE, PAYMENT)]
        return [name for name in added if self.is_contradicted_by(name) or name not in self._participants]

    def is_obsolete(self, action: Request | TryAgain) -> bool:
        """Whether the recorded decision has made the action needless, so that its failure delays nothing."""
        if isinstance(action, SendDecision):
            return self.is_recorded and not self._delivers(action)
        return self.is_recorded and isinstance(action, SendPrepare | TryAgain | Propose)

    def is_contradicted_by(self, participant: str) -> bool:
        """Whether the participant cannot apply the decision, because it has no record of its vote."""
        return participant in self._contradicting and participant not in self._acknowledged

    def _awaits(self, participant: str, attempt: Attempt) -> bool:
        return self.state is AttemptState.PREPARING and attempt == self.attempt and participant not in self._votes

    def _delivers(self, action: SendDecision) -> bool:
        return (
            self.is_recorded
            and self.state in (AttemptState.COMMITTING, AttemptState.ABORTING)
            and action.decision == self._decision_message()
            and action.participant not in self._acknowledged
        )

    def _decide(self) -> list[Action]:
        if len(self._votes) < len(self._participants):
            return []
        # Collect the reasons in participant order, so that the result does not depend on which vote arrived first.
        votes = [self._votes[participant] for participant in self._participants]
        kinds = [None if vote is None else vote.kind for vote in votes]
        aborts = [vote for vote in votes if vote is not None and vote.kind is VoteKind.ABORT]
        reasons = tuple(reason for abort in aborts for reason in abort.reasons or (VETOED,))[:REASONS_MAX]
        if reasons or all(kind is VoteKind.COMMIT for kind in kinds):
            self.state = AttemptState.ABORTING if reasons else AttemptState.COMMITTING
            self.decision = OrderDecision(
                self.attempt, self._position, not reasons, reasons, participants=self._participants
            )
            return [Propose(self.decision)]
        return self._abandon()

    def _abandon(self) -> list[Action]:
        self.state = AttemptState.ABORTING
        self._abandoned += 1
        votes = self.votes
        why = ", ".join(f"{name}: {votes.get(name) or 'no response'}" for name in self._participants)
        # These aborts are only an optimization that lets the participants release their holds early. If an abort is
        # lost, the participant releases its hold when it receives the next Prepare or asks for the decision.
        aborts = [SendDecision(participant, Decision(self.attempt, commit=False)) for participant in self._participants]
        return [*aborts, TryAgain(self.attempt, self._abandoned, why)]

    def _adopt(self, decision: OrderDecision) -> list[Action]:
        self.state = AttemptState.COMMITTING if decision.commit else AttemptState.ABORTING
        self.decision = decision
        self.is_recorded = True
        # Under presumed abort, a participant that has since been removed need not hear of a rejection. If it returns
        # with a hold, it asks for the decision.
        removed = frozenset(decision.participants).difference(self._participants)
        self._acknowledged = frozenset() if decision.commit else removed
        return self._send_decisions(0)

    def _conclude(self, tries: int = 0) -> list[Action]:
        """Sends the result, and then records the order as fully acknowledged, once the participants allow each."""
        assert self.decision is not None
        unacknowledged = self.unacknowledged
        if not self._silent.issuperset(unacknowledged):
            return []
        if self.decision.commit and not self._confirmation_code:
            # An approval needs a confirmation code. Commit is idempotent, so send it again to get the code.
            self._acknowledged = frozenset()
            return [self._alarm("committed without a confirmation code"), *self._send_decisions(tries + 1)]
        if not unacknowledged:
            self.state = AttemptState.COMMITTED if self.decision.commit else AttemptState.ABORTED
        if not self._has_sent_result:
            self._has_sent_result = True
            return [Complete(self.order_id, self.decision.commit, self._confirmation_code, self.decision.reasons)]
        return [RecordAsFinished(self.order_id)] if self._is_result_stored and not unacknowledged else []

    def _decision_message(self) -> Decision:
        assert self.decision is not None
        if self.decision.commit:
            return Decision(self.decision.attempt, commit=True)
        # The rejection may name an earlier attempt, but participants may also have prepared the current one. Abort up
        # to whichever attempt is higher.
        return Decision(max(self.decision.attempt, self.attempt), commit=False)

    def _send_decisions(self, tries: int) -> list[Action]:
        return [SendDecision(name, self._decision_message(), tries) for name in self.unacknowledged]

    def _alarm(self, what: str) -> Alarm:
        return Alarm(self.order_id, what)
