"""The executors' replicated state: one decision per order, and which orders are fully acknowledged ("finished").

The first decision recorded for an order is final, and a later proposal gets that decision as its response. An order
without a decision was not committed (presumed abort).

The queue reports a watermark of the completed orders (watermark.py). Once those orders are also fully acknowledged, the
log garbage-collects their decisions and keeps only the watermark. Such an order cannot be decided again, because it can
no longer be dequeued and participants refuse to prepare it.
"""

import itertools
from collections.abc import Iterable, Sequence

import msgspec

from utils.clocks.history import last_clock, pack_clock
from utils.domain.order_ids import order_ids_in
from utils.storage.formats import Format
from utils.two_phase_commit.actions import OrderDecision
from utils.two_phase_commit.messages import Attempt, Resolution, ResolutionKind
from utils.two_phase_commit.watermark import StoredWatermark, Watermark


class RecordDecision(msgspec.Struct, frozen=True, tag="RecordDecision"):
    decision: OrderDecision


class RecordFinished(msgspec.Struct, frozen=True, tag="RecordFinished"):
    """Records that every participant has acknowledged the order's decision and that the queue has the result."""

    order_id: str


class PublishFinished(msgspec.Struct, frozen=True, tag="PublishFinished"):
    """Advances the garbage-collection watermark.

    The queue has reported that the orders which `ended` covers are completed. A number stops at the first order that is
    not fully acknowledged, whereas a `Watermark` passes such orders.
    """

    ended: StoredWatermark = msgspec.field(name="ended_below")


Command = RecordDecision | RecordFinished | PublishFinished


class _DecisionState(msgspec.Struct, frozen=True):
    # The decisions are listed in the order in which they were recorded.
    decisions: tuple[OrderDecision, ...]
    unfinished: tuple[str, ...]
    finished: StoredWatermark = msgspec.field(default=0, name="finished_below")
    forgotten: int = 0


COMMANDS: Format[Sequence[Command]] = Format("commands of the decision log", tuple[Command, ...], version=4)
SNAPSHOT: Format[_DecisionState] = Format("a snapshot of the decision log", _DecisionState, version=4)
_WITHOUT_EXCEPTIONS = 3


def has_exceptions(commands: Sequence[Command]) -> bool:
    """Whether the commands need the newest format."""
    return any(isinstance(command, PublishFinished) and isinstance(command.ended, Watermark) for command in commands)


def encode(commands: Sequence[Command]) -> bytes:
    return COMMANDS.encode(commands, version=None if has_exceptions(commands) else _WITHOUT_EXCEPTIONS)


class DecisionLog:
    """The decisions that a participant may still need, as a utils.raft StateMachine.

    A node may lag behind, but every decision that it has applied is final.
    """

    def __init__(self) -> None:
        self._decisions: dict[str, OrderDecision] = {}
        # This dict serves as an insertion-ordered set of order ids.
        self._unfinished: dict[str, None] = {}
        self.evicted_count = 0
        # These orders are fully acknowledged, and their decisions are evicted.
        self.finished = Watermark()

    def decision(self, order_id: str) -> OrderDecision | None:
        return self._decisions.get(order_id)

    def unfinished(self) -> list[OrderDecision]:
        """The decisions that a new leader has to deliver, oldest first."""
        return [self._decisions[order_id] for order_id in self._unfinished]

    def finished_among(self, ended: StoredWatermark) -> Watermark:
        """Returns those of the completed orders that are fully acknowledged. See `PublishFinished`."""
        finished = Watermark.of(ended).without(self._decisions[order_id].position for order_id in self._unfinished)
        return Watermark(finished.first_uncovered) if isinstance(ended, int) else finished

    @property
    def finished_count(self) -> int:
        return self.evicted_count + len(self._decisions) - len(self._unfinished)

    def apply(self, index: int, command: bytes) -> list[OrderDecision | None]:
        """Applies a batch of commands, and returns the result of `record` for each."""
        return [self.record(part) for part in COMMANDS.decode(command)]

    def dry_run(self, entries: Sequence[bytes]) -> None:
        """Implements utils.raft.state_machine.Checked."""
        order_ids = order_ids_in(entries)
        copy = self.copy_with(order_ids)
        for entry in entries:
            copy.apply(0, entry)
        copy.restore(copy.snapshot())

    def check_snapshot(self, snapshot: bytes) -> None:
        SNAPSHOT.decode(snapshot)

    def copy_with(self, order_ids: Sequence[str]) -> "DecisionLog":
        """Returns a scratch copy that has only these orders."""
        decisions = [self._decisions[order_id] for order_id in order_ids if order_id in self._decisions]
        unfinished = [order_id for order_id in order_ids if order_id in self._unfinished]
        copy = DecisionLog()
        copy.replace(decisions, unfinished, self.finished, self.evicted_count)
        return copy

    def record(self, command: Command) -> OrderDecision | None:
        """Applies a command and returns the order's decision. Returns None for PublishFinished or an evicted order."""
        match command:
            case RecordDecision(decision):
                if decision.order_id not in self._decisions and not self.finished.covers(decision.position):
                    self._decisions[decision.order_id] = decision
                    self._unfinished[decision.order_id] = None
                return self._decisions.get(decision.order_id)
            case RecordFinished(order_id):
                self._unfinished.pop(order_id, None)
                return self._decisions.get(order_id)
            case PublishFinished(ended):
                self.finished = self.finished.merge(self.finished_among(ended))
                is_evicted = self.finished.covers
                kept = {order_id: one for order_id, one in self._decisions.items() if not is_evicted(one.position)}
                self.evicted_count += len(self._decisions) - len(kept)
                self._decisions = kept
                return None

    def page(self, after: int, decisions_max: int) -> list[OrderDecision]:
        """Returns up to `decisions_max` decisions, oldest first. `after` is the number of decisions to skip."""
        first = min(after, len(self._decisions))
        return list(itertools.islice(self._decisions.values(), first, first + decisions_max))

    @property
    def retained_count(self) -> int:
        return len(self._decisions)

    def replace(
        self, decisions: Sequence[OrderDecision], unfinished: Iterable[str], finished: Watermark, evicted_count: int
    ) -> None:
        """Replaces this log's state with a copy of another log's state. `unfinished` is a collection of order ids."""
        self._decisions = {decision.order_id: decision for decision in decisions}
        self._unfinished = dict.fromkeys(unfinished)
        self.finished = finished
        self.evicted_count = evicted_count

    def contents(self) -> Iterable[object]:
        """Implements utils.cluster.digest_service.Comparable."""
        counts = (self.finished.stored, self.evicted_count)
        return [counts, *self._decisions.values(), *self._unfinished]

    def snapshot(self) -> bytes:
        decisions, unfinished = tuple(self._decisions.values()), tuple(self._unfinished)
        state = _DecisionState(decisions, unfinished, self.finished.stored, self.evicted_count)
        return SNAPSHOT.encode(state, version=None if self.finished.exceptions else _WITHOUT_EXCEPTIONS)

    def restore(self, snapshot: bytes) -> None:
        state = SNAPSHOT.decode(snapshot)
        self.replace(state.decisions, state.unfinished, Watermark.of(state.finished), state.forgotten)


def resolve(attempt: Attempt, *, epoch: int, log: DecisionLog, was_abandoned: bool) -> Resolution:
    """Returns the response that the leader of `epoch` gives to a participant that is in doubt about `attempt`.

    The leader must have applied its own no-op entry. `was_abandoned` means that the leader abandoned the attempt before
    proposing a decision.

    Every response except "undecided" is final, even if the leader has been deposed in the meantime. This is safe
    because a COMMIT for an attempt can only be proposed in the term that matches the attempt's epoch. A COMMIT from an
    earlier epoch therefore either precedes this leader's no-op in the log, or is never recorded.
    """
    decision = log.decision(attempt.order_id)
    clock = pack_clock(last_clock(decision.history)) if decision is not None else b""
    return Resolution(attempt, _resolution(attempt, epoch, decision, was_abandoned), clock)


def _resolution(attempt: Attempt, epoch: int, decision: OrderDecision | None, was_abandoned: bool) -> ResolutionKind:
    if attempt.epoch > epoch:
        return ResolutionKind.UNDECIDED
    if decision is not None:
        is_it = decision.commit and decision.attempt == attempt
        return ResolutionKind.COMMITTED if is_it else ResolutionKind.ABORTED
    if attempt.epoch < epoch or was_abandoned:
        return ResolutionKind.ABORTED
    return ResolutionKind.UNDECIDED
