"""The queue's replicated state machine. Every node applies the same commands in the same order.

- For each order id, the first Enqueue or RecordRejection wins, and so does the first result. Neither can be replaced.
- An order's position is the log index of its Enqueue. Orders with more books come first, and ties go to the lower
  position.
- Dispatching an order to an executor does not change the state. The order stays pending until its result is committed
  (claims.py).
- An approved order with a real payment method gets a bill. The address of a rejected order is dropped. changes.py has
  the rules for later changes. ledger_state.py adds the entries that they cause, and mail_rules.py adds the email.
- A completed order stays in memory until PostgreSQL has it and the recorder evicts it (recorder.py). An order with an
  unfinished refund or open work (open_work.py) is not evicted. The id of an evicted order is kept, because an order
  must never run twice.
- When too many orders are pending or not yet in PostgreSQL, new orders and refunds are refused. Results, events of
  bills, outcomes of email and customers' requests are always accepted.
"""

import itertools
from collections import OrderedDict
from collections.abc import Collection
from typing import Final

import msgspec
from msgspec.structs import replace

from order_queue import commands
from order_queue.completed.changes import changed, without_personal_data as without_personal_data  # noqa: PLC0414
from order_queue.completed.evicted_changes import EvictedChanges
from order_queue.completed.ledger_state import LedgerState
from order_queue.completed.mail_rules import with_mails
from order_queue.completed.open_work import OpenWork
from order_queue.order_heap import OrderHeap
from utils.clocks.history import ORDER_QUEUE, append_event, last_clock, unpack_clock
from utils.clocks.vector_clock import VectorClock
from utils.domain.bill_events import BillRefusedError, new_bill
from utils.domain.order import QUEUE_VERSION
from utils.domain.order_ids import OrderIds
from utils.domain.order_record import OrderRecord, OrderState, Sent
from utils.storage.formats import Format


class _QueueState(msgspec.Struct, frozen=True):
    # The records of the pending orders, sorted by position.
    pending: list[OrderRecord]
    # The encoded records of completed orders, in the sequence in which they completed or were reloaded from PostgreSQL.
    ended: list[bytes]
    # A (log index, order id) pair for each change that may not have been written to PostgreSQL yet.
    unrecorded: list[tuple[int, str]]
    # The ids of evicted orders, from OrderIds.dump.
    forgotten: bytes = b""
    # See `QueueMachine.test_below`.
    test_below: int = 0
    events_read_to_ms: int = 0
    ledger: LedgerState = msgspec.field(default_factory=LedgerState)


_ALL_POSITIONS: Final = 2**63 - 1
SNAPSHOT: Format[_QueueState] = Format("a snapshot of the order queue", _QueueState, version=QUEUE_VERSION)


class QueueMachine:
    """The queue's `utils.raft.state_machine.StateMachine`. Parameters named `excluding` are sets of order ids."""

    def __init__(self, *, ageing: int = 0) -> None:
        self._heap = OrderHeap(ageing=ageing)
        self._pending: dict[str, OrderRecord] = {}
        # Completed orders are kept as encoded bytes, which take a third of the memory of objects and which the garbage
        # collector does not have to traverse.
        self._completed: dict[str, bytes] = {}
        self._completed_ids_by_position: dict[int, str] = {}
        # The log index of each order's latest change, oldest first, until that change is known to be in PostgreSQL.
        self._unrecorded: OrderedDict[str, int] = OrderedDict()
        # An ordered set of order ids, oldest refund request first.
        self._unfinished_refunds: dict[str, None] = {}
        self._evicted = OrderIds()
        self.evicted_changes = EvictedChanges()
        self.work = OpenWork()
        # An order with a simulated payment is a test order if its position is below this index. The index is infinite
        # while the shop is live, and afterwards it is the index at which the shop stopped being live.
        self.test_below = 0
        # See `commands.MarkEventsRead`.
        self.events_read_to_ms = 0
        self.ledger = LedgerState()
        self._encoder = msgspec.msgpack.Encoder()
        self._decoder = msgspec.msgpack.Decoder(OrderRecord)

    def apply(self, index: int, command: bytes) -> commands.CommandResult:
        decoded = commands.COMMAND.decode(command)
        self.ledger.is_open |= commands.opens_ledger(decoded)
        match decoded:
            case commands.Enqueue() as enqueue:
                return self._enqueue(index, enqueue)
            case commands.RecordRejection() as rejection:
                return self._record_rejection(index, rejection)
            case commands.CompleteOrders() as results:
                return self._complete(index, results)
            case commands.MarkRecorded(up_to_index):
                while (first := self.first_unrecorded_index) is not None and first <= up_to_index:
                    self._unrecorded.popitem(last=False)
                return None
            case commands.Evict(up_to_index, orders_max):
                return self._evict(up_to_index, orders_max)
            case commands.CompleteRefund() as completion:
                return self._complete_refund(index, completion)
            case commands.SetLive(live):
                self._set_live(index, live=live)
                return None
            case commands.MarkEventsRead(read_to_ms):
                self.events_read_to_ms = read_to_ms
                return None
            case commands.ClosePeriod(before_ms):
                self.ledger.closed_before_ms = max(before_ms, self.ledger.closed_before_ms)
                return None
            case change:
                return self._change(index, change)

    def snapshot(self) -> bytes:
        """Serializes the state deterministically: equal states give equal bytes."""
        pending = sorted(self._pending.values(), key=lambda record: record.position)
        completed = list(self._completed.values())
        unrecorded = [(index, order_id) for order_id, index in self._unrecorded.items()]
        marks = (self.test_below, self.events_read_to_ms, self.ledger)
        return SNAPSHOT.encode(_QueueState(pending, completed, unrecorded, self._evicted.dump(), *marks))

    def restore(self, snapshot: bytes) -> None:
        """Raises FormatTooNewError, without changing the state, if a later version wrote the snapshot."""
        state = SNAPSHOT.decode(snapshot)
        self._pending = {record.order_id: record for record in state.pending}
        self._completed, self._completed_ids_by_position = {}, {}
        self.work, self.test_below, self.events_read_to_ms = OpenWork(), state.test_below, state.events_read_to_ms
        self.ledger = state.ledger
        requested: list[tuple[int, str]] = []
        # Convert one record at a time. Decoding all records together would take several times the memory.
        state.ended.reverse()
        while state.ended:
            record = self._decoder.decode(state.ended.pop())
            # Re-encode the record: an older version may have encoded it differently, and snapshots must be identical.
            self._completed[record.order_id] = self._encoder.encode(record)
            self._completed_ids_by_position[record.position] = record.order_id
            self.work.track(record)
            if record.refund is not None and not record.refund.done_index:
                requested.append((record.refund.requested_index, record.order_id))
        self._unfinished_refunds = dict.fromkeys(order_id for _, order_id in sorted(requested))
        self._unrecorded = OrderedDict((order_id, index) for index, order_id in state.unrecorded)
        self._evicted = OrderIds(state.forgotten)
        self._heap.clear()
        for record in state.pending:
            self._push(record)

    def record(self, order_id: str) -> OrderRecord | None:
        """Returns None if the queue never had the order, or has evicted it."""
        if (pending := self._pending.get(order_id)) is not None:
            return self.marked(pending)
        if (encoded := self._completed.get(order_id)) is not None:
            return self.marked(self._decoder.decode(encoded))
        return None

    def completed_at(self, position: int) -> OrderRecord | None:
        """Returns None unless the order at this position is completed and still in memory."""
        return self.record(self._completed_ids_by_position.get(position, ""))

    def marked(self, record: OrderRecord) -> OrderRecord:
        """Returns the record with `is_test` set if it is a test order."""
        is_test = record.position < self.test_below and record.order is not None and record.order.terms is None
        return replace(record, is_test=True) if is_test else record

    @property
    def is_live(self) -> bool:
        return self.test_below == _ALL_POSITIONS

    def is_evicted(self, order_id: str) -> bool:
        """Whether the order is completed and only PostgreSQL has its record."""
        return order_id in self._evicted

    def is_pending(self, order_id: str) -> bool:
        return order_id in self._pending

    def first_pending(self, count: int, *, excluding: Collection[str] = ()) -> list[OrderRecord]:
        """Returns up to `count` pending orders, highest priority first."""
        return [self._pending[order_id] for order_id in self._heap.first(count, excluding=excluding)]

    def ahead_of(self, order_id: str, *, excluding: Collection[str] = ()) -> int:
        """Counts the pending orders that come before the given order. Raises KeyError if that order is not pending."""
        return self._heap.ahead_of(order_id, excluding=excluding)

    def first_pending_position(self) -> int | None:
        # Dictionaries keep insertion order, so the first record has the lowest position.
        return next((record.position for record in self._pending.values()), None)

    def first_unrecorded(self, count: int) -> list[OrderRecord]:
        """Returns the next `count` completed orders to write to PostgreSQL, oldest change first.

        Orders that changed at the same log index are always returned together, because MarkRecorded marks all of them
        as written. The result may therefore be longer than `count`.
        """
        chosen: list[OrderRecord] = []
        for order_id, index in self._unrecorded.items():
            if len(chosen) >= count and index != chosen[-1].changed_index:
                break
            chosen.append(self._decoder.decode(self._completed[order_id]))
        return chosen

    def unarchived(self) -> list[OrderRecord]:
        """Returns the pending orders, and the completed ones whose latest change PostgreSQL may not have."""
        unrecorded = (self._decoder.decode(self._completed[order_id]) for order_id in self._unrecorded)
        return [self.marked(record) for record in (*self._pending.values(), *unrecorded)]

    def unfinished_refunds(self, count: int, *, excluding: Collection[str] = ()) -> list[OrderRecord]:
        """Returns up to `count` orders whose refund was requested and is not complete."""
        waiting = (order_id for order_id in self._unfinished_refunds if order_id not in excluding)
        return [self._decoder.decode(self._completed[order_id]) for order_id in itertools.islice(waiting, count)]

    def completed_ids(self) -> list[str]:
        """Returns the ids of the completed orders that are still in memory."""
        return list(self._completed)

    def evictable(self, up_to_index: int, orders_max: int) -> list[str]:
        """Returns the ids of the orders that `commands.Evict` would evict now."""
        if (first := self.first_unrecorded_index) is not None:
            up_to_index = min(up_to_index, first - 1)
        found: list[str] = []
        for order_id, data in self._completed.items():
            if order_id in self.work:
                continue
            record = self._decoder.decode(data)
            if len(found) == orders_max or record.ended_index > up_to_index:
                break
            if record.changed_index <= up_to_index and order_id not in self._unfinished_refunds:
                found.append(order_id)
        return found

    @property
    def first_unrecorded_index(self) -> int | None:
        """The log index of the oldest change that PostgreSQL may not have."""
        return next(iter(self._unrecorded.values()), None)

    @property
    def pending_count(self) -> int:
        return len(self._pending)

    @property
    def remembered_count(self) -> int:
        """The number of completed orders that are still in memory."""
        return len(self._completed)

    @property
    def completed_count(self) -> int:
        """The number of completed orders, including evicted ones."""
        return len(self._completed) + len(self._evicted)

    @property
    def unrecorded_count(self) -> int:
        return len(self._unrecorded)

    def full(self, bounds: commands.Bounds) -> commands.Full | None:
        """Returns the limit that a new order would exceed, or None if there is room."""
        if len(self._pending) >= bounds.pending_max:
            return commands.Full("pending orders", bounds.pending_max)
        if len(self._unrecorded) >= bounds.unrecorded_max:
            return commands.Full("completed orders that are not recorded yet", bounds.unrecorded_max)
        return None

    def _enqueue(self, index: int, command: commands.Enqueue) -> commands.Registration:
        order = command.order
        if (known := self._known(order.order_id) or self.full(command.bounds)) is not None:
            return known
        if command.unpaid_limits is not None and (limit := self.work.exceeded(order, command.unpaid_limits)):
            return commands.TooManyUnpaid(limit)
        record = OrderRecord(
            order.order_id,
            OrderState.PENDING,
            index,
            command.fingerprint,
            risk_score=order.risk_score,
            order=order,
            story=append_event(command.story, ORDER_QUEUE, "enqueued", VectorClock(order.clock)),
            delivery=command.delivery,
        )
        self._pending[order.order_id] = record
        self._push(record)
        return commands.Registered(record, is_new=True)

    def _record_rejection(self, index: int, command: commands.RecordRejection) -> commands.Registration:
        if (known := self._known(command.order_id) or self.full(command.bounds)) is not None:
            return known
        record = OrderRecord(
            command.order_id,
            OrderState.REJECTED,
            index,
            command.fingerprint,
            risk_score=command.risk_score,
            reasons=command.reasons,
            ended_index=index,
            story=append_event(command.story, ORDER_QUEUE, "rejection recorded", VectorClock()),
        )
        self._store_completed(record)
        return commands.Registered(record, is_new=True)

    def _complete(self, index: int, command: commands.CompleteOrders) -> commands.Completed:
        completed: list[OrderRecord] = []
        alarms: list[commands.ResultAlarm] = []
        for result in command.results:
            if self.is_evicted(result.order_id):
                continue
            record = self.record(result.order_id)
            if record is None or (record.ended_index and not result.agrees_with(record)):
                alarms.append(commands.ResultAlarm(result, record))
            elif not record.ended_index:
                self._heap.remove(result.order_id)
                del self._pending[result.order_id]
                clock = last_clock(record.story).merge(unpack_clock(result.clock))
                history = (*record.story, *result.story)
                order = record.order
                ended = replace(
                    record,
                    # A rejected order is never shipped, so its address is dropped.
                    delivery=record.delivery if result.approved else b"",
                    state=result.state,
                    reasons=result.reasons,
                    confirmation_code=result.confirmation_code,
                    ended_index=index,
                    story=append_event(history, ORDER_QUEUE, "completed", clock, epoch=result.epoch),
                    bill=new_bill(order) if result.approved and order and order.terms else None,
                )
                if result.approved and order and order.terms and order.terms.tender:
                    handed_over = Sent(order.terms.operator, "counter", order.accepted_at_ms, index, is_collected=True)
                    ended = replace(ended, sent=handed_over)
                completed.append(self._store_change(record, ended, command))
        return commands.Completed(tuple(completed), tuple(alarms))

    def _evict(self, up_to_index: int, orders_max: int) -> commands.Evicted:
        evicted = self.evictable(up_to_index, orders_max)
        for order_id in evicted:
            record = self._decoder.decode(self._completed.pop(order_id))
            self._completed_ids_by_position.pop(record.position, None)
            if record.changed_index > record.ended_index:
                self.evicted_changes.add(order_id, record.changed_index)
            self._evicted.add(order_id)
        return commands.Evicted(len(evicted))

    def _change(self, index: int, command: commands.Change) -> commands.ChangeResult:
        order_id = command.order_id
        record = self.record(order_id)
        if record is None and self.is_evicted(order_id):
            if command.archived is None:
                return commands.InArchive()
            record = self.marked(command.archived)
        try:
            after = None if record is None else changed(record, command, index)
        except BillRefusedError as error:
            return commands.ChangeRefused(record, str(error))
        if record is None or after is None:
            return commands.ChangeRefused(record)
        if after is record:
            return commands.Changed(record, is_new=False)
        is_refund = after.refund is not None and record.refund is None
        if not isinstance(command, commands.AlwaysAccepted):
            if is_refund and len(self._unfinished_refunds) >= command.bounds.pending_max:
                return commands.Full("unfinished refunds", command.bounds.pending_max)
            if (full := self.full(command.bounds)) is not None:
                return full
        self._evicted.discard(order_id)
        if is_refund:
            self._unfinished_refunds[order_id] = None
        return commands.Changed(self._store_change(record, after, command), is_new=True)

    def _complete_refund(self, index: int, command: commands.CompleteRefund) -> commands.RefundCompleted:
        order_id = command.order_id
        record = self.record(order_id)
        if record is None or record.refund is None:
            return commands.RefundCompleted(order_id, is_new=False, is_alarm=not self.is_evicted(order_id))
        if record.refund.done_index:
            is_alarm = record.refund.refund_code != command.refund_code
            return commands.RefundCompleted(order_id, is_new=False, is_alarm=is_alarm)
        refund = replace(record.refund, refund_code=command.refund_code, done_index=index)
        history = append_event((*record.story, *command.story), ORDER_QUEUE, "refunded", last_clock(record.story))
        del self._unfinished_refunds[order_id]
        self._store_change(record, replace(record, refund=refund, story=history), command)
        return commands.RefundCompleted(order_id, is_new=True, is_alarm=False)

    def _set_live(self, index: int, *, live: bool) -> None:
        if live != self.is_live:
            self.test_below = _ALL_POSITIONS if live else index

    def _known(self, order_id: str) -> commands.Registered | commands.InArchive | None:
        if (existing := self.record(order_id)) is not None:
            return commands.Registered(existing, is_new=False)
        return commands.InArchive() if self.is_evicted(order_id) else None

    def _push(self, record: OrderRecord) -> None:
        assert record.order is not None, "a pending order has its content"
        self._heap.push(record.order_id, quantity=record.order.quantity, position=record.position)
        self.work.track(record)

    def _store_change(self, before: OrderRecord, after: OrderRecord, command: commands.Command) -> OrderRecord:
        after = with_mails(before, self.ledger.with_entries(before, after, command))
        self._store_completed(after)
        return after

    def _store_completed(self, record: OrderRecord) -> None:
        self._completed[record.order_id] = self._encoder.encode(record)
        self._completed_ids_by_position[record.position] = record.order_id
        # PostgreSQL needs only the order's latest change, which replaces any earlier one that is still unrecorded.
        self._unrecorded[record.order_id] = record.changed_index
        self._unrecorded.move_to_end(record.order_id)
        self.work.track(record)
