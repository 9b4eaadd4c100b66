"""The database's replicated state machine, and the commands in its log."""

from collections.abc import Callable, Iterable, Iterator, Sequence
from itertools import chain, islice, starmap
from typing import assert_never

import msgspec

from db_node import snapshot_parts, stock_history
from db_node.change_history import ChangeHistory
from db_node.keyspace import Keyspace
from db_node.remembered_requests import LastRequest, RememberedRequests, RequestId
from db_node.values import LoggedOperation, Quantities, Refusal, RefusalReason, StoredValue, Value, WriteResult
from utils.clocks.history import DATABASE, EventHistory, PackedClock, append_event, unpack_clock
from utils.domain.movements import MovementCause
from utils.domain.order_ids import OrderIds, order_ids_in
from utils.storage.formats import Format
from utils.two_phase_commit.actions import OrderDecision
from utils.two_phase_commit.decision_log import Command as DecisionCommand, DecisionLog, has_exceptions
from utils.two_phase_commit.fenced_log import NO_EPOCH, Epoch, FencedLog
from utils.two_phase_commit.messages import Acknowledgement, Attempt, Decide, Decision, Vote
from utils.two_phase_commit.participant import MemoryRecords, ParticipantCore, Phase, Record
from utils.two_phase_commit.watermark import StoredWatermark, Watermark


class Write(msgspec.Struct, frozen=True, tag="Write"):
    key: str
    value: Value
    # An expected version of None makes the write unconditional. With version 0, the key must not exist yet.
    expected_version: int | None
    request_id: RequestId


class WriteAll(msgspec.Struct, frozen=True, tag="WriteAll"):
    """Writes all values atomically, without checking their versions."""

    values: dict[str, Value]
    request_id: RequestId


class Transact(msgspec.Struct, frozen=True, tag="Transact", omit_defaults=True):
    """Applies all operations or none. With a `cause`, its changes of stock are recorded as movements."""

    operations: tuple[LoggedOperation, ...]
    request_id: RequestId
    cause: MovementCause | None = None


class DecrementStock(msgspec.Struct, frozen=True, tag="DecrementStock"):
    book_key: str = msgspec.field(name="title")
    quantity: int
    request_id: RequestId


class Seed(msgspec.Struct, frozen=True, tag="Seed"):
    """Writes only the keys that do not exist yet."""

    integers: dict[str, int]


class OrderedCopies(msgspec.Struct, frozen=True):
    """The copies to reserve for an order during one commit attempt."""

    attempt: Attempt
    position: int
    quantities: Quantities
    clock: PackedClock = b""


class Prepare(msgspec.Struct, frozen=True, tag="Prepare"):
    orders: tuple[OrderedCopies, ...]
    finished: StoredWatermark = msgspec.field(name="finished_below")


class Restock(msgspec.Struct, frozen=True, tag="Restock", omit_defaults=True):
    """Returns refunded copies to the inventory. Idempotent by `refund_id` if it is set, and otherwise by order id."""

    order_id: str
    position: int
    quantities: Quantities
    clock: PackedClock = b""
    refund_id: str = ""


class RaiseEpoch(msgspec.Struct, frozen=True, tag="RaiseEpoch"):
    """Starts a new epoch for an executor that has won a Bully election."""

    expected_number: int
    node_id: str
    incarnation: str


class RecordDecisions(msgspec.Struct, frozen=True, tag="RecordDecisions"):
    """Appends to the executors' decision log, but only if `epoch` is still the current epoch."""

    epoch: Epoch
    commands: tuple[DecisionCommand, ...]


ClientWrite = Write | WriteAll | Transact | DecrementStock
Command = ClientWrite | Seed | Prepare | Decide | Restock | RaiseEpoch | RecordDecisions
# RecordDecisions returns one result per command. If the request's epoch is stale, it returns the current Epoch.
Recorded = tuple[OrderDecision | None, ...]
Result = WriteResult | None | tuple[Vote, ...] | tuple[Acknowledgement, ...] | EventHistory | Epoch | Recorded

COMMAND: Format[Command] = Format("a command of the database", Command, version=8)


def encode(command: Command) -> bytes:
    """Only a watermark with exceptions needs version 8."""
    needs_newest = isinstance(command, Prepare) and isinstance(command.finished, Watermark)
    needs_newest |= isinstance(command, RecordDecisions) and has_exceptions(command.commands)
    return COMMAND.encode(command, version=8 if needs_newest else 7)


class _State(msgspec.Struct):
    """The content of a snapshot. Reservations are rebuilt from the records of prepared orders."""

    stored: dict[str, StoredValue]
    clients: dict[str, LastRequest]
    records: dict[str, Record[Quantities]]
    finished: StoredWatermark = msgspec.field(name="finished_below")
    # `epoch` and `decisions` are used only if the executors elect their leader by Bully.
    epoch: Epoch = NO_EPOCH
    decisions: bytes | None = None
    # The highest epoch of any commit attempt so far, including attempts that have been garbage-collected.
    highest_epoch: int = 0
    # The ids of the orders and refunds whose copies were returned to stock, serialized by OrderIds.dump.
    restocked: bytes = b""


SNAPSHOT: Format[_State] = Format("a snapshot of the database", _State, version=7)
# A version 5 snapshot is a sequence of parts. The first part is a version 4 snapshot that holds only the first batch of
# keys. Each further part is a dictionary with the next batch. In version 6, some stock has a history.
# If the watermark has exceptions, the first or only part has version 7 instead of 4.
_IN_PARTS, _WITH_HISTORIES = bytes((5,)), bytes((6,))
# Encoding a part holds the GIL, so parts are kept small.
_PART_KEYS = 1_000
_PART = msgspec.msgpack.Decoder(dict[str, StoredValue])


class DatabaseMachine:
    """One node's keys, reservations and deduplication table, as a utils.raft StateMachine.

    Its public attributes may be read between calls of `apply`.
    """

    def __init__(self, state: _State | None = None) -> None:
        self._load(state or _State({}, {}, {}, 0))
        self.changes = ChangeHistory(is_complete=True)

    def _load(self, state: _State) -> None:
        held = [record.work for record in state.records.values() if record.work is not None]
        self.keyspace = Keyspace(state.stored, held, lambda attempt: state.records[attempt.order_id].position)
        self.records = MemoryRecords(state.records, Watermark.of(state.finished))
        # The epoch and decision log of executors that elect their leader by Bully.
        self.executors = FencedLog(state.epoch, state.decisions)
        self._participant = ParticipantCore(self.keyspace, self.records, host=DATABASE)
        self._requests = RememberedRequests(state.clients)
        self._highest_epoch = state.highest_epoch
        self._note_epochs(record.attempt for record in state.records.values())
        # The orders whose copies were returned to stock. Their ids are kept forever, because a refund may be retried at
        # any time.
        self._restocked = OrderIds(state.restocked)

    def snapshot(self) -> bytes:
        return self.capture()()

    def capture(self) -> Callable[[], bytes]:
        """Implements utils.raft.state_machine.Capturing. A shallow copy suffices, because the values are immutable."""
        stored = self.keyspace.stored.copy()
        state = _State(
            {},
            self._requests.clients.copy(),
            self.records.by_order_id.copy(),
            self.records.finished.stored,
            self.executors.epoch,
            self.executors.decisions.snapshot(),
            self._highest_epoch,
            self._restocked.dump(),
        )

        def encode_state() -> bytes:
            items = iter(stored.items())
            state.stored = dict(islice(items, _PART_KEYS))
            first = SNAPSHOT.encode(state, version=7 if isinstance(state.finished, Watermark) else 4)
            has_histories = any(each.history for each in stored.values())
            if len(stored) <= _PART_KEYS and not has_histories:
                return first
            others = map(msgspec.msgpack.encode, iter(lambda: dict(islice(items, _PART_KEYS)), {}))
            return snapshot_parts.pack(_WITH_HISTORIES if has_histories else _IN_PARTS, chain([first], others))

        return encode_state

    def restore(self, snapshot: bytes) -> None:
        state, parts = _decode_snapshot(snapshot)
        # The snapshot has a known format, so the old keys can go. A full node has no room for both sets.
        self._load(_State({}, {}, {}, 0))
        for part in parts:
            state.stored.update(part)
        self._load(state)
        self.changes = ChangeHistory(is_complete=False)

    def check_snapshot(self, snapshot: bytes) -> None:
        state, parts = _decode_snapshot(snapshot)
        if state.decisions is not None:
            DecisionLog().check_snapshot(state.decisions)
        for part in chain([state.stored], parts):
            for stored in part.values():
                stock_history.unpack(stored.history)

    def apply(self, index: int, command: bytes) -> Result:
        result = self._apply(COMMAND.decode(command))
        self.changes.record(index, self.keyspace.take_changed())
        return result

    def dry_run(self, entries: Sequence[bytes]) -> None:
        """Implements utils.raft.state_machine.Checked. The copy has the orders that the entries name, and all keys."""
        order_ids = order_ids_in(entries)
        records = {order_id: record for order_id in order_ids if (record := self.records.get(order_id))}
        written: dict[str, StoredValue] = {}
        copy = DatabaseMachine(_State(written, {}, records, self.records.finished, self.executors.epoch))
        copy.executors.decisions = self.executors.decisions.copy_with(order_ids)
        copy.keyspace.overlay(self.keyspace)
        for index, entry in enumerate(entries, 1):
            copy.apply(index, entry)
        # Only what the entries have written is read back.
        copy.keyspace.stored = written
        self.check_snapshot(copy.snapshot())
        # An abort can enter the log before a Prepare is applied, and its own dry run then finds no hold.
        copy._apply(Decide(tuple(Decision(attempt, commit=False) for attempt in copy.records.in_doubt)))

    def _apply(self, command: Command) -> Result:
        match command:
            case Write() | WriteAll() | Transact() | DecrementStock():
                return self._write_once(command)
            case Seed(integers):
                self.keyspace.seed(integers)
                return None
            case Prepare(orders, finished):
                self.records.finish(Watermark.of(finished))
                self._note_epochs(order.attempt for order in orders)
                return tuple(
                    self._participant.prepare(order.attempt, order.position, order.quantities, order.clock)
                    for order in orders
                )
            case Decide(decisions):
                self._note_epochs(decision.attempt for decision in decisions)
                return tuple(self._participant.decide(decision) for decision in decisions)
            case Restock():
                return self._restock(command)
            case RaiseEpoch(expected_number, node_id, incarnation):
                # The executors may have used Raft before they switched to Bully. Their Raft terms served as epochs, so
                # the new epoch must be higher than those too.
                return self.executors.raise_epoch(expected_number, node_id, incarnation, above=self._highest_epoch)
            case RecordDecisions(epoch, commands):
                return self.executors.record(epoch, commands)
        assert_never(command)

    def contents(self) -> Iterable[object]:
        """Implements utils.cluster.digest_service.Comparable."""
        return chain(
            [(self.records.finished.stored, self.executors.epoch, self._highest_epoch)],
            starmap(_comparable_key, self.keyspace.stored.copy().items()),
            starmap(_comparable_request, self._requests.clients.copy().items()),
            map(Record.without_wording, list(self.records.by_order_id.values())),
            self.executors.decisions.contents(),
            (ids.tolist() for ids in self._restocked.capture() if ids),
        )

    def is_retry(self, command: ClientWrite) -> bool:
        return self._requests.recall(command.request_id) is not None

    def _write_once(self, command: ClientWrite) -> WriteResult:
        if (stored := self._requests.recall(command.request_id)) is not None:
            return stored
        result: WriteResult
        match command:
            case Write():
                result = self.keyspace.write(command.key, command.value, command.expected_version)
            case WriteAll():
                result = self.keyspace.write_all(command.values)
            case Transact():
                result = self.keyspace.transact(command.operations, command.cause, self._unseen_position())
            case DecrementStock():
                result = self.keyspace.decrement(command.book_key, command.quantity)
        self._requests.remember(command.request_id, result)
        return result

    def _restock(self, command: Restock) -> EventHistory | Refusal:
        """Idempotent: a retry changes nothing and returns the same event history."""
        order_id, restock_id = command.order_id, command.refund_id or command.order_id
        if restock_id not in self._restocked:
            if not self.is_committed(order_id, command.position):
                return Refusal(RefusalReason.NOT_COMMITTED, f"no copy was sold to order {order_id}")
            if (refusal := self.keyspace.restock(command.quantities, command.position)) is not None:
                return refusal
            self._restocked.add(restock_id)
        return append_event((), DATABASE, "restocked", unpack_clock(command.clock))

    def _unseen_position(self) -> int:
        """Returns a position of the queue's log from which no order has reached the database."""
        return max(
            [self.records.finished.below, *(record.position + 1 for record in self.records.by_order_id.values())]
        )

    def is_committed(self, order_id: str, position: int) -> bool:
        """Returns whether the order committed. A garbage-collected order is assumed to have committed."""
        if (record := self.records.get(order_id)) is None:
            return position > 0 and self.records.is_finished(position)
        return record.phase is Phase.COMMITTED

    def _note_epochs(self, attempts: Iterable[Attempt]) -> None:
        self._highest_epoch = max([self._highest_epoch, *(attempt.epoch for attempt in attempts)])


def _decode_snapshot(snapshot: bytes) -> tuple[_State, Iterator[dict[str, StoredValue]]]:
    """Returns the state with its first batch of keys, and the other batches, which are decoded one at a time."""
    is_packed = snapshot[:1] in (_IN_PARTS, _WITH_HISTORIES)
    parts = snapshot_parts.unpack(snapshot[:1], snapshot) if is_packed else iter([snapshot])
    return SNAPSHOT.decode(next(parts)), map(_PART.decode, parts)


def _comparable_key(key: str, stored: StoredValue) -> object:
    return key, stored.value, stored.version, stock_history.unpack(stored.history)


def _comparable_request(client_id: str, last: LastRequest) -> object:
    """Leaves out the wording of a refusal, which can differ between releases."""
    return client_id, last.sequence, last.result.reason if isinstance(last.result, Refusal) else last.result
