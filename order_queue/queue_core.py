"""The state machine of the pending orders. Every node applies the same commands in the same order.

- For each order id, the first Enqueue or RecordRejection wins, and so does the first result. Neither can be replaced.
- An order's position is the log index of its Enqueue. Orders run by their priority (order_heap.py), and ties go to
  the lower position.
- Dequeuing an order does not change the state. The order stays pending until its result is committed, so it survives
  the executor that took it (claims.py).
- When too many orders are pending, new orders are refused. Results are always accepted.

Everything that happens to an order after its completion is behind the `CompletedOrders` interface (machine.py).
"""

from collections.abc import Collection, Iterable
from typing import Protocol

from msgspec import msgpack
from msgspec.structs import replace

from order_queue.order_heap import OrderHeap, priority_of
from order_queue.queue_commands import (
    Bounds,
    Completed,
    CompleteOrders,
    Enqueue,
    Full,
    InArchive,
    OrderCommand,
    RecordRejection,
    Refused,
    Registered,
    Registration,
    ResultAlarm,
)
from utils.clocks.history import ORDER_QUEUE, append_event, last_clock, unpack_clock
from utils.clocks.vector_clock import VectorClock
from utils.domain.order_record import OrderRecord
from utils.domain.order_result import OrderResult, OrderState
from utils.two_phase_commit.watermark import Watermark


class CompletedOrders(Protocol):
    """Keeps the completed orders. It is part of the replicated state, so it must be deterministic too."""

    record_type: type[OrderRecord]

    def completed_record(self, order_id: str) -> OrderRecord | None:
        """Returns None unless the order is completed and still in memory."""

    def is_evicted(self, order_id: str) -> bool:
        """Whether the order is completed and only its id is still in memory."""

    def refusal(self, command: Enqueue | RecordRejection) -> Refused | None:
        """Returns a reason to refuse a new order, or None."""

    def on_pending(self, record: OrderRecord) -> None:
        """Is called for each order that is enqueued, or restored from a snapshot."""

    def on_rejected(self, record: OrderRecord) -> None:
        """Stores an order that verification rejected."""

    def on_completed(self, pending: OrderRecord, completed: OrderRecord, command: CompleteOrders) -> OrderRecord:
        """Stores an order that the executors completed, and returns it as it is stored."""


class QueueCore:
    """The pending orders. Parameters named `excluding` are sets of order ids."""

    def __init__(self, completed: CompletedOrders, *, ageing: int = 0) -> None:
        self._completed = completed
        self._heap = OrderHeap(ageing=ageing)
        self._pending: dict[str, OrderRecord] = {}
        # The encoded size of each pending order, and their sum.
        self._sizes: dict[str, int] = {}
        self.pending_bytes = 0

    def apply(self, index: int, command: OrderCommand) -> Registration | Completed:
        match command:
            case Enqueue():
                return self._refusal(command.order.order_id, command) or self._enqueue(index, command)
            case RecordRejection():
                return self._refusal(command.order_id, command) or self._reject(index, command)
            case CompleteOrders():
                return self._complete(index, command)

    def first_pending(self, count: int, *, excluding: Collection[str] = ()) -> list[OrderRecord]:
        """Returns up to `count` pending orders in dequeue order, without removing them."""
        return [self._pending[order_id] for order_id in self._heap.first(count, excluding=excluding)]

    def ahead_of(self, order_id: str, *, excluding: Collection[str] = ()) -> int:
        """Counts the pending orders that come before the given order. Raises KeyError if that order is not pending."""
        return self._heap.ahead_of(order_id, excluding=excluding)

    def completed(self, next_position: int, claimed: Collection[str]) -> Watermark:
        """Returns the watermark of the completed orders. It stops at the oldest order that no executor has claimed."""
        exceptions: list[int] = []
        # Dictionaries keep insertion order, so the positions ascend.
        for order_id, record in self._pending.items():
            if order_id not in claimed:
                return Watermark(record.position, tuple(exceptions))
            exceptions.append(record.position)
        return Watermark(next_position, tuple(exceptions))

    def pending_record(self, order_id: str) -> OrderRecord | None:
        return self._pending.get(order_id)

    @property
    def pending_count(self) -> int:
        return len(self._pending)

    def full(self, bounds: Bounds) -> Full | None:
        return Full("pending orders", bounds.pending_max) if len(self._pending) >= bounds.pending_max else None

    def discard(self, order_id: str) -> None:
        """Removes an order, if it is pending, without a result. This is only for the recovery from a loss of data."""
        self._pop(order_id)

    def snapshot(self) -> list[OrderRecord]:
        """Returns the pending orders, sorted by position. They are the whole state, because they define the heap."""
        return sorted(self._pending.values(), key=lambda record: record.position)

    def restore(self, pending: Iterable[OrderRecord]) -> None:
        self._pending = {}
        self._sizes = {}
        self.pending_bytes = 0
        self._heap.clear()
        for record in pending:
            self._push(record)

    def _refusal(self, order_id: str, command: Enqueue | RecordRejection) -> Registration | None:
        """Returns None if the order may be added. A retry gets the earlier record, even from a full queue."""
        return self._known(order_id) or self.full(command.bounds) or self._completed.refusal(command)

    def _known(self, order_id: str) -> Registered | InArchive | None:
        if (record := self._pending.get(order_id) or self._completed.completed_record(order_id)) is not None:
            return Registered(record, is_new=False)
        return InArchive() if self._completed.is_evicted(order_id) else None

    def _enqueue(self, index: int, command: Enqueue) -> Registered:
        order = command.order
        record = self._completed.record_type(
            order.order_id,
            OrderState.PENDING,
            index,
            command.fingerprint,
            risk_score=order.risk_score,
            order=order,
            history=append_event(command.history, ORDER_QUEUE, "enqueued", VectorClock(order.clock)),
            delivery=command.delivery,
        )
        self._push(record)
        return Registered(record, is_new=True)

    def _push(self, record: OrderRecord) -> None:
        assert record.order is not None, "a pending order has its content"
        self._pending[record.order_id] = record
        self._heap.push(record.order_id, priority=priority_of(record.order), position=record.position)
        self._sizes[record.order_id] = len(msgpack.encode(record))
        self.pending_bytes += self._sizes[record.order_id]
        self._completed.on_pending(record)

    def _pop(self, order_id: str) -> OrderRecord | None:
        record = self._pending.pop(order_id, None)
        if record is not None:
            self._heap.remove(order_id)
            self.pending_bytes -= self._sizes.pop(order_id)
        return record

    def _reject(self, index: int, command: RecordRejection) -> Registered:
        record = self._completed.record_type(
            command.order_id,
            OrderState.REJECTED,
            index,
            command.fingerprint,
            risk_score=command.risk_score,
            reasons=command.reasons,
            ended_index=index,
            history=append_event(command.history, ORDER_QUEUE, "rejection recorded", VectorClock()),
        )
        self._completed.on_rejected(record)
        return Registered(record, is_new=True)

    def _complete(self, index: int, command: CompleteOrders) -> Completed:
        completed: list[OrderRecord] = []
        alarms: list[ResultAlarm] = []
        for result in command.results:
            pending = self._pop(result.order_id)
            if pending is not None:
                completed.append(self._completed.on_completed(pending, _with_result(pending, result, index), command))
            elif not self._completed.is_evicted(result.order_id):
                # A new leader of the executors may repeat a result, but it must be the same one.
                kept = self._completed.completed_record(result.order_id)
                if kept is None or not result.agrees_with(kept):
                    alarms.append(ResultAlarm(result, kept))
        return Completed(tuple(completed), tuple(alarms))


def _with_result(record: OrderRecord, result: OrderResult, index: int) -> OrderRecord:
    clock = last_clock(record.history).merge(unpack_clock(result.clock))
    return replace(
        record,
        state=result.state,
        reasons=result.reasons,
        confirmation_code=result.confirmation_code,
        ended_index=index,
        history=append_event((*record.history, *result.history), ORDER_QUEUE, "completed", clock, epoch=result.epoch),
    )
