"""The executors' replicated state: one decision for each order, and which of these orders are finished.

The first decision that is recorded for an order stands for ever. A later proposal is answered with it. An order without
a decision was not committed (presumed abort).

The queue says below which position of its log all orders have ended. Once the decided ones among them are finished, the
log forgets their decisions and keeps only the position. No such order can be decided again: the queue does not hand it
out, and participants refuse it.
"""

import itertools
from collections.abc import Iterable, Sequence

import msgspec

from utils.clocks.history import last_clock, pack_clock
from utils.formats import Format
from utils.two_phase_commit.actions import OrderDecision
from utils.two_phase_commit.messages import Attempt, Resolution, ResolutionKind


class RecordDecision(msgspec.Struct, frozen=True, tag=True):
    decision: OrderDecision


class RecordFinished(msgspec.Struct, frozen=True, tag=True):
    """Those who took part have acknowledged the decision, and the queue has the result."""

    order_id: str


class PublishFinished(msgspec.Struct, frozen=True, tag=True):
    """The queue says that every order below this position of its log has ended."""

    ended_below: int


Command = RecordDecision | RecordFinished | PublishFinished


class _DecisionState(msgspec.Struct, frozen=True):
    # In the order in which they were recorded.
    decisions: tuple[OrderDecision, ...]
    unfinished: tuple[str, ...]
    finished_below: int = 0
    forgotten: int = 0


COMMANDS: Format[Sequence[Command]] = Format("commands of the decision log", tuple[Command, ...], version=3)
# Returns one entry of the log.
encode = COMMANDS.encode
SNAPSHOT: Format[_DecisionState] = Format("a snapshot of the decision log", _DecisionState, version=3)


class DecisionLog:
    """A utils.raft StateMachine. Any node may lag behind, but a decision that it knows is final."""

    def __init__(self) -> None:
        self._decisions: dict[str, OrderDecision] = {}
        # A set that keeps its order.
        self._unfinished: dict[str, None] = {}
        self.forgotten_count = 0
        # Every order below this position of the queue's log is finished.
        self.finished_below = 0

    def decision(self, order_id: str) -> OrderDecision | None:
        return self._decisions.get(order_id)

    def unfinished(self) -> list[OrderDecision]:
        """The decisions that a new leader has to deliver, oldest first."""
        return [self._decisions[order_id] for order_id in self._unfinished]

    def all_finished_below(self, ended_below: int) -> int:
        """Returns what PublishFinished would set `finished_below` to."""
        lowest = min((self._decisions[order_id].position for order_id in self._unfinished), default=ended_below)
        return max(self.finished_below, min(ended_below, lowest))

    @property
    def finished_count(self) -> int:
        return self.forgotten_count + len(self._decisions) - len(self._unfinished)

    def apply(self, index: int, command: bytes) -> list[OrderDecision | None]:
        """Returns what `record` returns for each command."""
        return [self.record(part) for part in COMMANDS.decode(command)]

    def record(self, command: Command) -> OrderDecision | None:
        """Returns the order's decision; None for PublishFinished, and for an order that is finished and forgotten."""
        match command:
            case RecordDecision(decision):
                if decision.order_id not in self._decisions and decision.position >= self.finished_below:
                    self._decisions[decision.order_id] = decision
                    self._unfinished[decision.order_id] = None
                return self._decisions.get(decision.order_id)
            case RecordFinished(order_id):
                self._unfinished.pop(order_id, None)
                return self._decisions.get(order_id)
            case PublishFinished(ended_below):
                below = self.finished_below = self.all_finished_below(ended_below)
                kept = {order_id: one for order_id, one in self._decisions.items() if one.position >= below}
                self.forgotten_count += len(self._decisions) - len(kept)
                self._decisions = kept
                return None

    def page(self, after: int, decisions_max: int) -> list[OrderDecision]:
        """Returns decisions in the order in which they were recorded, without the first `after`."""
        return list(itertools.islice(self._decisions.values(), after, after + decisions_max))

    @property
    def remembered_count(self) -> int:
        return len(self._decisions)

    def replace(
        self, decisions: Sequence[OrderDecision], unfinished: Iterable[str], finished_below: int, forgotten_count: int
    ) -> None:
        """Takes over the state of another log. `unfinished` are order ids."""
        self._decisions = {decision.order_id: decision for decision in decisions}
        self._unfinished = dict.fromkeys(unfinished)
        self.finished_below = finished_below
        self.forgotten_count = forgotten_count

    def snapshot(self) -> bytes:
        decisions, unfinished = tuple(self._decisions.values()), tuple(self._unfinished)
        return SNAPSHOT.encode(_DecisionState(decisions, unfinished, self.finished_below, self.forgotten_count))

    def restore(self, snapshot: bytes) -> None:
        state = SNAPSHOT.decode(snapshot)
        self.replace(state.decisions, state.unfinished, state.finished_below, state.forgotten)


def resolve(attempt: Attempt, *, epoch: int, log: DecisionLog, was_given_up: bool) -> Resolution:
    """Returns what the leader of `epoch` may tell a participant in doubt about `attempt`.

    The leader must have applied its own no-op. `was_given_up` says that it gave the attempt up before it proposed
    anything. Every answer but "undecided" stays true for ever, so a leader that is deposed meanwhile does no harm: a
    COMMIT of an earlier epoch is proposed only in that term, so it precedes the leader's no-op or is never recorded.
    """
    decision = log.decision(attempt.order_id)
    clock = pack_clock(last_clock(decision.story)) if decision is not None else b""
    return Resolution(attempt, _resolution(attempt, epoch, decision, was_given_up), clock)


def _resolution(attempt: Attempt, epoch: int, decision: OrderDecision | None, was_given_up: bool) -> ResolutionKind:
    if attempt.epoch > epoch:
        return ResolutionKind.UNDECIDED
    if decision is not None:
        is_it = decision.commit and decision.attempt == attempt
        return ResolutionKind.COMMITTED if is_it else ResolutionKind.ABORTED
    if attempt.epoch < epoch or was_given_up:
        return ResolutionKind.ABORTED
    return ResolutionKind.UNDECIDED
