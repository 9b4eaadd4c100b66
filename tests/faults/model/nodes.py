"""How each kind of node handles a message: its next state, the messages that it sends, and any violation."""

from typing import Any, NamedTuple, TypeAlias

from tests.faults.model.customer import check_later_answer
from tests.faults.model.invariants import Fault, check_participant
from tests.faults.model.messages import (
    CANCELLED,
    HEALED_EPOCH,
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
    plain,
)
from tests.faults.model.parts import Parts
from tests.faults.model.rules import Rule
from tests.faults.model.scenario import Scenario
from utils.two_phase_commit.actions import (
    Action,
    Alarm,
    Complete,
    ConfirmFinished,
    OrderDecision,
    Propose,
    RecordAsFinished,
    SendDecision,
    SendPrepare,
    TryAgain,
)
from utils.two_phase_commit.messages import Acknowledgement, Attempt, Decision, ResolutionKind, Vote, VoteKind

# Once all faults have healed, the leader may use this many attempts.
HEALED_ATTEMPTS = 5


class Leader(NamedTuple):
    """A leader's state. `log` is the part of the log that the leader has applied.

    Each coordinator records which response it is waiting for, Completed or Finished. This mirrors the real runtime,
    which delivers a response only to the coordinator that sent the request.
    """

    epoch: int
    log: Any
    # One item per order: (coordinator state, awaited response), or None if the order is not in flight.
    orders: tuple[Any, ...]


class Dead(NamedTuple):
    """The state of a deposed leader that has stopped. No message is addressed to epoch 0, so it receives none."""

    epoch: int = 0


class Abandoned(NamedTuple):
    """The state of a coordinator that has used up all the attempts that the scenario allows."""

    attempt: Attempt


class FullyAcknowledged(NamedTuple):
    """A coordinator's state after every participant has acknowledged the decision.

    From then on, the queue does not dispatch the order to this leader again.
    """


# The next state, the messages sent, and the violation, if any.
Outcome: TypeAlias = tuple[Any, list[Message], Fault | None]


class Nodes:
    """Provides `outcome`, a single interface to all nodes of the model."""

    def __init__(self, scenario: Scenario, parts: Parts, without: frozenset[Rule], *, only_guarantees: bool) -> None:
        self.parts = parts
        self._scenario = scenario
        self._order_ids = scenario.order_ids
        self._without = without
        # A lost disk can legitimately trigger any alarm, so scenarios that lose a disk check only that no node reports
        # a false result.
        self._only_guarantees = only_guarantees or scenario.has_lost_disk

    def new_leader(self, epoch: int, log: Any) -> Leader:
        return Leader(epoch, log, (None,) * len(self._order_ids))

    def outcome(self, actor: str, state: Any, message: Message) -> Outcome:
        """`actor` is `leader`, `log`, `queue`, or a participant's name."""
        try:
            match actor:
                case "leader":
                    return self.at_leader(state, message)
                case "log":
                    return self._at_log(state, message)
                case "queue":
                    return self._at_queue(state, message)
                case _:
                    return self._at_participant(actor, state, message)
        except Exception as error:  # noqa: BLE001 - any exception in a node is a finding
            return state, [], Fault("no exception", f"{type(error).__name__}: {error}")

    def _at_participant(self, name: str, state: Any, message: Any) -> Outcome:
        part = self.parts.participants[name]
        after, answer = part.step(state, message)
        sent: list[Message] = []
        if isinstance(answer, Vote):
            sent.append(Voted(name, answer))
            if answer.kind is VoteKind.COMMIT:
                sent.append(Ask(name, answer.attempt))
        elif isinstance(answer, Acknowledgement):
            sent.append(Acknowledged(name, message.decision, answer))
        standings = (part.standings(state), part.standings(after))
        before, then = (dict(zip(self._order_ids, standing, strict=True)) for standing in standings)
        fault = check_participant(name, before, then, message, answer, only_guarantees=self._only_guarantees)
        return after, sent, fault

    def _at_log(self, state: Any, message: Any) -> Outcome:
        if isinstance(message, RecordAsFinished):
            return self.parts.log.finish(state, message.order_id), [Finished(message.order_id)], None
        assert isinstance(message, Propose)
        before = self.parts.log.decision(state, message.decision.order_id)
        after, answer = self.parts.log.record(state, message.decision)
        if answer is None:
            return state, [], None
        fault = None
        if before is not None and self.parts.log.decision(after, before.order_id) != before:
            fault = Fault("one decision", f"it was {before}, and is {answer}")
        return after, [Recorded(message.decision.attempt.epoch, answer)], fault

    def _at_queue(self, results: tuple[Complete | None, ...], message: Any) -> Outcome:
        at = self._order_ids.index(message.order_id)
        if (first := results[at]) is None:
            results = (*results[:at], message, *results[at + 1 :])
        elif fault := check_later_answer(first, message):
            return results, [], fault
        return results, [Completed(message.order_id)], None

    def at_leader(self, leader: Any, message: Any) -> Outcome:
        if isinstance(leader, Dead):
            return leader, [], None
        if isinstance(message, Ask):
            return leader, self.answer(leader, message), None
        if isinstance(message, Cancel):
            return leader, self._cancellation(leader, message.order_id), None
        at = self._order_ids.index(_order_id(message))
        in_flight = leader.orders[at]
        known = self.parts.log.decision(leader.log, self._order_ids[at])
        if isinstance(message, HandOut):
            if in_flight is not None:
                return leader, [], None
            waits = None
            state, actions = self.parts.coordinator.start(message.order_id, at + 1, leader.epoch, known)
        elif in_flight is None or isinstance(in_flight, Abandoned | FullyAcknowledged):
            return leader, [], None
        else:
            before, waits = in_flight
            if isinstance(message, Completed | Finished) and waits is not type(message):
                return leader, [], None
            state, actions = self.parts.coordinator.step(before, known, message)
        for action in actions:
            if isinstance(action, Complete | RecordAsFinished):
                waits = Completed if isinstance(action, Complete) else Finished
        in_flight = FullyAcknowledged() if self.parts.coordinator.is_finished(state) else (state, waits)
        attempts_max = HEALED_ATTEMPTS if leader.epoch == HEALED_EPOCH else self._scenario.attempts[at]
        for action in actions:
            if isinstance(action, TryAgain) and action.attempt.number >= attempts_max:
                in_flight = Abandoned(action.attempt)
        orders = (*leader.orders[:at], in_flight, *leader.orders[at + 1 :])
        return leader._replace(orders=orders), *self._sent(actions)

    def _cancellation(self, leader: Leader, order_id: str) -> list[Message]:
        """The leader proposes a rejection beside its coordinator, which hears of it only from the log's response."""
        at = self._order_ids.index(order_id)
        match leader.orders[at]:
            case None | FullyAcknowledged():
                attempt = Attempt(order_id, leader.epoch, 1)
            case Abandoned(attempt):
                pass
            case state, _:
                attempt = self.parts.coordinator.attempt(state)
        return [Propose(OrderDecision(attempt, at + 1, commit=False, reasons=(CANCELLED,)))]

    def _sent(self, actions: list[Action]) -> tuple[list[Message], Fault | None]:
        sent: list[Message] = []
        fault = None
        for action in map(plain, actions):
            match action:
                case Alarm():
                    fault = Fault("no alarm", action.what)
                case ConfirmFinished():
                    fault = Fault(
                        "no alarm", "an order is reported as fully acknowledged, but no watermark was published"
                    )
                case SendPrepare(_, attempt):
                    sent += [action, Silence(attempt)]
                case SendDecision(participant, abort) if self._scenario.has_cancellation and not abort.commit:
                    sent += [action, Unanswered(participant, abort)]
                case Propose(decision) if Rule.UNKNOWN_IS_REPEATED in self._without:
                    sent += [action, Unknown(decision)]
                case _:
                    sent.append(action)
        return sent, None if self._only_guarantees else fault

    def answer(self, leader: Leader, ask: Ask) -> list[Message]:
        match leader.orders[self._order_ids.index(ask.attempt.order_id)]:
            case None | FullyAcknowledged():
                abandoned = False
            case Abandoned(attempt):
                abandoned = ask.attempt <= attempt
            case state, _:
                abandoned = self.parts.coordinator.has_abandoned(state, ask.attempt)
        kind = self.parts.log.resolve(
            leader.log, ask.attempt, leader.epoch, was_abandoned=abandoned and ask.attempt.epoch == leader.epoch
        )
        if kind is ResolutionKind.UNDECIDED:
            return []
        return [SendDecision(ask.participant, Decision(ask.attempt, commit=kind is ResolutionKind.COMMITTED))]


def addressee(message: Message) -> str | int:
    """Returns the recipient: a participant's name, "log", "queue", a leader's epoch, or "leaders" (any leader)."""
    match message:
        case SendPrepare(participant) | SendDecision(participant) | PowerCut(participant) | LostDisk(participant):
            return participant
        case Propose() | RecordAsFinished():
            return "log"
        case Complete():
            return "queue"
        case Voted(_, vote):
            return vote.attempt.epoch
        case Silence(attempt) | TryAgain(attempt):
            return attempt.epoch
        case Unknown(decision):
            return decision.attempt.epoch
        case Unanswered(_, abort):
            return abort.attempt.epoch
        case Recorded(epoch):
            return epoch
        case _:
            return "leaders"


def _order_id(message: Any) -> str:
    match message:
        case HandOut(order_id) | Completed(order_id) | Finished(order_id):
            return order_id
        case Voted(_, vote):
            return vote.attempt.order_id
        case Silence(attempt) | TryAgain(attempt):
            return attempt.order_id
        case Unknown(decision) | Recorded(_, decision):
            return decision.order_id
        case Acknowledged(_, decision) | Unanswered(_, decision):
            return decision.attempt.order_id
    raise AssertionError(message)
