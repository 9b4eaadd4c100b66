"""The state machine of a two-phase commit participant.

A participant keeps one record per order, which describes the highest attempt that it has seen:

    (none) ──Prepare──▶ PREPARED ──Commit──▶ COMMITTED (final)
       │ │                 ▲ └───Abort──▶ ABORTED
       │ └──▶ DECLINED     │ a higher Prepare releases the older hold first
       └────▶ BUSY ────────┘ the same Prepare again

- A Prepare is refused if its attempt is lower, was aborted, or was prepared with a different payload. A duplicate
  Prepare gets the same vote.
- Abort(a) aborts every attempt up to `a`, even one whose Prepare has not arrived. An abort never changes a committed
  order.
- Commit(a) commits exactly `a`.

Each Prepare carries a watermark of the orders that are fully acknowledged (`finished`). The participant refuses to
prepare those orders, and may garbage-collect their records.

Each change to a record adds one event to the order's history (utils.clocks.history); a duplicate message adds none.

This module does no I/O. `Work` is the part of an order that the resource manager needs.
"""

import enum
from typing import Generic, Protocol, TypeVar

import msgspec

from utils.clocks.history import (
    EVENTS_MAX,
    EventHistory,
    PackedClock,
    append_event,
    last_clock,
    pack_clock,
    unpack_clock,
)
from utils.domain.order import Reason
from utils.two_phase_commit.messages import Acknowledgement, Attempt, Decision, Vote, VoteKind
from utils.two_phase_commit.watermark import Watermark

Work = TypeVar("Work")
Work_contra = TypeVar("Work_contra", contravariant=True)


class HoldResult(msgspec.Struct, frozen=True):
    """A resource manager's response to a Prepare: COMMIT (the resources are held), ABORT with reasons, or BUSY."""

    kind: VoteKind
    reasons: tuple[Reason, ...] = ()


class ResourceManager(Protocol[Work_contra]):
    """The application logic behind a participant. A resource manager never receives a duplicate message."""

    def hold(self, attempt: Attempt, work: Work_contra) -> HoldResult:
        """Atomically reserves everything that the order needs, or nothing."""

    def commit(self, attempt: Attempt, work: Work_contra) -> str:
        """Commits the order's reserved resources. Returns a confirmation code, or an empty string."""

    def release(self, attempt: Attempt, work: Work_contra) -> None:
        """Releases the resources that `hold` reserved."""


class Phase(enum.StrEnum):
    BUSY = "busy"
    PREPARED = "prepared"
    DECLINED = "declined"
    ABORTED = "aborted"
    COMMITTED = "committed"


_PHASES = {VoteKind.COMMIT: Phase.PREPARED, VoteKind.ABORT: Phase.DECLINED, VoteKind.BUSY: Phase.BUSY}


class Record(msgspec.Struct, Generic[Work], frozen=True):
    """A participant's durable state for one order."""

    # The highest attempt seen, or the committed attempt once the order is committed.
    attempt: Attempt
    phase: Phase
    # The order's index in the queue's log, or 0 if no message has supplied it.
    position: int
    # `work` is set only in the PREPARED phase.
    work: Work | None = None
    # `reasons` is set only in the DECLINED phase.
    reasons: tuple[Reason, ...] = ()
    # `confirmation_code` is set only in the COMMITTED phase.
    confirmation_code: str = ""
    # The event history is empty if no message about the order carried a vector clock.
    history: EventHistory = msgspec.field(default=(), name="story")

    def without_wording(self) -> "Record[Work]":
        """For comparing replicas. Each node words its own reasons, so the messages can differ between releases."""
        reasons = tuple(msgspec.structs.replace(reason, message="") for reason in self.reasons)
        return msgspec.structs.replace(self, reasons=reasons)


class Records(Protocol[Work]):
    def is_finished(self, position: int) -> bool:
        """Whether the watermark covers this position of the queue's log."""

    def get(self, order_id: str) -> Record[Work] | None: ...

    def put(self, record: Record[Work]) -> None: ...


class ParticipantCore(Generic[Work]):
    """Handles Prepare and Decide. The caller must make the record durable before it sends the response."""

    def __init__(self, business: ResourceManager[Work], records: Records[Work], *, host: str) -> None:
        """`business` is the resource manager. `host` is the participant's name in an order's event history."""
        self._resource_manager = business
        self._records = records
        self._host = host

    def prepare(self, attempt: Attempt, position: int, work: Work, clock: PackedClock = b"") -> Vote:
        if work is None:
            # A record stores None when nothing is held, so this order could get a vote, but never its commit.
            raise TypeError("the work of a Prepare must not be None")
        before = self._records.get(attempt.order_id)
        vote, record = self._vote(before, attempt, position, work)
        history = self._store(before, record, clock)
        return msgspec.structs.replace(vote, clock=pack_clock(last_clock(history)))

    def decide(self, decision: Decision) -> Acknowledgement:
        before = self._records.get(decision.attempt.order_id)
        if before is None and decision.position and self._records.is_finished(decision.position):
            return Acknowledgement(decision.attempt, done=True, finished=True)
        acknowledgement, record = self._commit(before, decision) if decision.commit else self._abort(before, decision)
        return msgspec.structs.replace(acknowledgement, history=self._store(before, record, decision.clock))

    def _vote(
        self, record: Record[Work] | None, attempt: Attempt, position: int, work: Work
    ) -> tuple[Vote, Record[Work] | None]:
        if self._records.is_finished(position):
            return Vote(attempt, VoteKind.REFUSED), record
        if record is not None:
            refusal = Vote(attempt, VoteKind.REFUSED, other_attempt=record.attempt)
            if record.phase is Phase.COMMITTED:
                return Vote(attempt, VoteKind.ALREADY_COMMITTED, other_attempt=record.attempt), record
            if attempt < record.attempt:
                return refusal, record
            if attempt == record.attempt and record.phase is not Phase.BUSY:
                if record.phase is Phase.DECLINED:
                    return Vote(attempt, VoteKind.ABORT, record.reasons), record
                # If a Prepare repeats the attempt with a different payload, refuse it and keep the existing hold.
                is_repeated = record.phase is Phase.PREPARED and work == record.work
                return Vote(attempt, VoteKind.COMMIT) if is_repeated else refusal, record
            self._release(record)
        result = self._resource_manager.hold(attempt, work)
        held = work if result.kind is VoteKind.COMMIT else None
        vote = Vote(attempt, result.kind, result.reasons)
        return vote, Record(attempt, _PHASES[result.kind], position, held, result.reasons)

    def _commit(self, record: Record[Work] | None, decision: Decision) -> tuple[Acknowledgement, Record[Work] | None]:
        attempt = decision.attempt
        if record is None or record.attempt != attempt or record.phase not in (Phase.PREPARED, Phase.COMMITTED):
            return Acknowledgement(attempt, done=False), record
        if record.phase is Phase.PREPARED:
            assert record.work is not None
            code = self._resource_manager.commit(attempt, record.work)
            record = Record(attempt, Phase.COMMITTED, record.position, confirmation_code=code)
        return Acknowledgement(attempt, done=True, confirmation_code=record.confirmation_code), record

    def _abort(self, record: Record[Work] | None, decision: Decision) -> tuple[Acknowledgement, Record[Work] | None]:
        attempt = decision.attempt
        done = Acknowledgement(attempt, done=True)
        if record is None:
            return done, Record(attempt, Phase.ABORTED, decision.position)
        if record.phase is Phase.COMMITTED:
            # An abort contradicts the commit only if it names the committed attempt. Other late aborts are harmless.
            return Acknowledgement(attempt, done=attempt != record.attempt), record
        if attempt < record.attempt:
            return done, record
        self._release(record)
        return done, Record(attempt, Phase.ABORTED, record.position)

    def _release(self, record: Record[Work]) -> None:
        if record.phase is Phase.PREPARED:
            assert record.work is not None
            self._resource_manager.release(record.attempt, record.work)

    def _store(self, before: Record[Work] | None, record: Record[Work] | None, received: PackedClock) -> EventHistory:
        """If `record` differs from `before`, adds an event to its history and stores it. Returns the event history."""
        if record is None:
            return ()
        history = before.history if before is not None else ()
        record = msgspec.structs.replace(record, history=history)
        if record != before:
            if received or history:
                attempt, clock = record.attempt, unpack_clock(received)
                history = append_event(
                    history, self._host, record.phase.value, clock, epoch=attempt.epoch, number=attempt.number
                )
                history = history[-EVENTS_MAX:]
            self._records.put(msgspec.structs.replace(record, history=history))
        return history


class MemoryRecords(Generic[Work]):
    """In-memory records for a replicated state machine. Records of fully acknowledged orders are evicted."""

    def __init__(self, by_order_id: dict[str, Record[Work]], finished: Watermark) -> None:
        self.by_order_id = by_order_id
        self.finished = finished

    @property
    def in_doubt(self) -> tuple[Attempt, ...]:
        """The attempts that are prepared and still waiting for a decision."""
        return tuple(record.attempt for record in self.by_order_id.values() if record.phase is Phase.PREPARED)

    def is_finished(self, position: int) -> bool:
        return self.finished.covers(position)

    def get(self, order_id: str) -> Record[Work] | None:
        return self.by_order_id.get(order_id)

    def put(self, record: Record[Work]) -> None:
        self.by_order_id[record.attempt.order_id] = record

    def finish(self, finished: Watermark) -> None:
        """Evicts the records of these orders, which are fully acknowledged.

        None of those records should still be prepared. If one is, it is kept, so that the participant asks the
        coordinator for the decision.
        """
        merged = self.finished.merge(finished)
        if merged != self.finished:
            self.finished = merged
            for record in list(self.by_order_id.values()):
                if record.position and merged.covers(record.position) and record.phase is not Phase.PREPARED:
                    del self.by_order_id[record.attempt.order_id]
