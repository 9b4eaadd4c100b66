"""The rules by which a participant of two-phase commit answers.

A participant keeps one record for each order. The record is about the highest attempt that the participant has seen:

    (none) ──Prepare──▶ PREPARED ──Commit──▶ COMMITTED, for ever
       │ │                 ▲ └───Abort──▶ ABORTED
       │ └──▶ DECLINED     │ a higher Prepare releases the older hold first
       └────▶ BUSY ────────┘ the same Prepare again

- A Prepare is refused if its attempt is lower, was aborted, or is prepared with another content. A repeated Prepare
  gets the same answer.
- Abort(a) ends every attempt up to `a`, also those that are still to come. It never changes a committed order.
- Commit(a) commits exactly `a`.

The coordinators say below which position of the queue's log all orders are finished. The participant refuses to prepare
these orders, and may forget them.

Each change of a record is one event of the order's story (utils.clocks.history). A repeated message changes nothing, so
it adds no event.

This module does no input and output. `Work` is what the business has to know of an order.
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

Work = TypeVar("Work")
Work_contra = TypeVar("Work_contra", contravariant=True)


class HoldResult(msgspec.Struct, frozen=True):
    """The answer of the business to a Prepare: COMMIT (it holds what the order needs), ABORT with reasons, or BUSY."""

    kind: VoteKind
    reasons: tuple[Reason, ...] = ()


class ResourceManager(Protocol[Work_contra]):
    """What a participant does for an order. No method is called again for a repeated message."""

    def hold(self, attempt: Attempt, work: Work_contra) -> HoldResult:
        """Takes hold of everything that the order needs, or of nothing."""

    def commit(self, attempt: Attempt, work: Work_contra) -> str:
        """Makes the hold final. Returns a confirmation code, or an empty string."""

    def release(self, attempt: Attempt, work: Work_contra) -> None:
        """Gives the hold back."""


class Phase(enum.StrEnum):
    BUSY = "busy"
    PREPARED = "prepared"
    DECLINED = "declined"
    ABORTED = "aborted"
    COMMITTED = "committed"


_PHASES = {VoteKind.COMMIT: Phase.PREPARED, VoteKind.ABORT: Phase.DECLINED, VoteKind.BUSY: Phase.BUSY}


class Record(msgspec.Struct, Generic[Work], frozen=True):
    """What is remembered of one order."""

    # The highest attempt seen; once committed, the committed one.
    attempt: Attempt
    phase: Phase
    # The order's index in the queue's log; 0 if no message has named it.
    position: int
    # Only while prepared.
    work: Work | None = None
    # Only when declined.
    reasons: tuple[Reason, ...] = ()
    # Only when committed.
    confirmation_code: str = ""
    # Empty if no message about the order had a clock.
    story: EventHistory = ()


class Records(Protocol[Work]):
    """Where a participant keeps its records."""

    @property
    def finished_below(self) -> int:
        """All orders below this position of the queue's log are finished."""

    def get(self, order_id: str) -> Record[Work] | None: ...

    def put(self, record: Record[Work]) -> None: ...


class ParticipantCore(Generic[Work]):
    """Answers messages. An answer may leave only once the record that it speaks of is durable."""

    def __init__(self, business: ResourceManager[Work], records: Records[Work], *, host: str) -> None:
        """`host` is the participant's name in an order's story."""
        self._business = business
        self._records = records
        self._host = host

    def prepare(self, attempt: Attempt, position: int, work: Work, clock: PackedClock = b"") -> Vote:
        before = self._records.get(attempt.order_id)
        vote, record = self._vote(before, attempt, position, work)
        story = self._keep(before, record, clock)
        return msgspec.structs.replace(vote, clock=pack_clock(last_clock(story)))

    def decide(self, decision: Decision) -> Acknowledgement:
        before = self._records.get(decision.attempt.order_id)
        if before is None and 0 < decision.position < self._records.finished_below:
            return Acknowledgement(decision.attempt, done=True, finished=True)
        answer, record = self._commit(before, decision) if decision.commit else self._abort(before, decision)
        return msgspec.structs.replace(answer, story=self._keep(before, record, decision.clock))

    def _vote(
        self, record: Record[Work] | None, attempt: Attempt, position: int, work: Work
    ) -> tuple[Vote, Record[Work] | None]:
        if position < self._records.finished_below:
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
                # What is held stays held if the content is another one, and this is no vote for it.
                is_repeated = record.phase is Phase.PREPARED and work == record.work
                return Vote(attempt, VoteKind.COMMIT) if is_repeated else refusal, record
            self._release(record)
        verdict = self._business.hold(attempt, work)
        held = work if verdict.kind is VoteKind.COMMIT else None
        vote = Vote(attempt, verdict.kind, verdict.reasons)
        return vote, Record(attempt, _PHASES[verdict.kind], position, held, verdict.reasons)

    def _commit(self, record: Record[Work] | None, decision: Decision) -> tuple[Acknowledgement, Record[Work] | None]:
        attempt = decision.attempt
        if record is None or record.attempt != attempt or record.phase not in (Phase.PREPARED, Phase.COMMITTED):
            return Acknowledgement(attempt, done=False), record
        if record.phase is Phase.PREPARED:
            assert record.work is not None
            code = self._business.commit(attempt, record.work)
            record = Record(attempt, Phase.COMMITTED, record.position, confirmation_code=code)
        return Acknowledgement(attempt, done=True, confirmation_code=record.confirmation_code), record

    def _abort(self, record: Record[Work] | None, decision: Decision) -> tuple[Acknowledgement, Record[Work] | None]:
        attempt = decision.attempt
        done = Acknowledgement(attempt, done=True)
        if record is None:
            return done, Record(attempt, Phase.ABORTED, decision.position)
        if record.phase is Phase.COMMITTED:
            # Another attempt may be given up after the commit. Only the abort of the committed one is a contradiction.
            return Acknowledgement(attempt, done=attempt != record.attempt), record
        if attempt < record.attempt:
            return done, record
        self._release(record)
        return done, Record(attempt, Phase.ABORTED, record.position)

    def _release(self, record: Record[Work]) -> None:
        if record.phase is Phase.PREPARED:
            assert record.work is not None
            self._business.release(record.attempt, record.work)

    def _keep(self, before: Record[Work] | None, record: Record[Work] | None, heard: PackedClock) -> EventHistory:
        """Keeps the record if the message has changed it. Returns the order's story, with an event for the change."""
        if record is None:
            return ()
        story = before.story if before is not None else ()
        record = msgspec.structs.replace(record, story=story)
        if record != before:
            if heard or story:
                attempt, clock = record.attempt, unpack_clock(heard)
                story = append_event(
                    story, self._host, record.phase.value, clock, epoch=attempt.epoch, number=attempt.number
                )
                story = story[-EVENTS_MAX:]
            self._records.put(msgspec.structs.replace(record, story=story))
        return story


class MemoryRecords(Generic[Work]):
    """Records in memory, for a replicated machine. It forgets the orders that are finished."""

    def __init__(self, by_order_id: dict[str, Record[Work]], finished_below: int) -> None:
        self.by_order_id = by_order_id
        self.finished_below = finished_below

    @property
    def in_doubt(self) -> tuple[Attempt, ...]:
        """The prepared attempts. Their decision is not known here."""
        return tuple(record.attempt for record in self.by_order_id.values() if record.phase is Phase.PREPARED)

    def get(self, order_id: str) -> Record[Work] | None:
        return self.by_order_id.get(order_id)

    def put(self, record: Record[Work]) -> None:
        self.by_order_id[record.attempt.order_id] = record

    def finish_below(self, position: int) -> None:
        """Says that all orders below this position of the queue's log are finished.

        A prepared order among them contradicts the coordinators. It stays, and the participant asks about it.
        """
        if position > self.finished_below:
            self.finished_below = position
            for record in list(self.by_order_id.values()):
                if 0 < record.position < position and record.phase is not Phase.PREPARED:
                    del self.by_order_id[record.attempt.order_id]
