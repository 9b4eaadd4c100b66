"""The state machine that a queue node replicates: the pending orders (queue_core.py), and the completed ones.

It decodes each entry of the log, applies it, and reads and writes snapshots. New orders are refused when too many are
pending or not yet in PostgreSQL.
"""

import heapq
from collections.abc import Callable, Iterable, Sequence
from typing import Any, Final, Self

import msgspec
from msgspec.structs import replace

from order_queue import log_format, queue_commands as commands, snapshot_format
from order_queue.completed.record_pages import opened
from order_queue.completed.retention import RetainedOrders
from order_queue.memory import DEFAULT_MIB, MIB, MemoryUse
from order_queue.queue_core import QueueCore
from order_queue.snapshot_format import SNAPSHOT, CapturedState, QueueState
from utils.domain.order_ids import order_ids_in
from utils.domain.order_record import OrderRecord
from utils.domain.order_result import OrderState
from utils.extensions import WRITTEN_WITH_SHOP
from utils.storage.format_levels import FIRST_LEVEL, FLOOR_LEVEL
from utils.storage.formats import ForeignFormatError, Format

# A state within both limits, about 2,000 orders, takes only milliseconds to encode as a flat snapshot.
_FLAT_PAGES_MAX: Final = 100
_FLAT_PEAK_BYTES_MAX: Final = 16 * MIB
_ABOVE_ALL_INDEXES: Final = 2**53


class QueueMachine(RetainedOrders):
    """A queue node's whole replicated state. Raft sees it as a `StateMachine`, and `queue` as its `CompletedOrders`."""

    state_format: Format[Any] = SNAPSHOT

    def __init__(self, *, ageing: int = 0, memory_mib: int = DEFAULT_MIB) -> None:
        super().__init__()
        self._ageing = ageing
        self._memory_mib = memory_mib
        self.queue = QueueCore(self, ageing=ageing)
        # The highest version whose rules a command has started (log_format.py).
        self.format = 0
        # The state's indexes are those of the log plus this number, so that none is used again after a loss of data.
        self.skipped = 0
        # This stays 0 until the shop goes live. The simulated orders below this position are then test orders.
        self.test_below = 0
        # The index of the latest command, or None if a snapshot hides it. It is not part of the replicated state.
        self.last_command: int | None = 0
        # Whether that command only activated a format level.
        self.is_activation_last = False
        # The hashes of the latest snapshot's pages. Most of them recur in the next one, and need no second check.
        self._checked_pages: set[int] = set()

    def apply(self, index: int, command: bytes) -> object:
        decoded, version = self._decode(command)
        # Older nodes stop before this command, so from here on its version's rules can apply to all commands.
        self.format = max(self.format, version)
        self.last_command = index + self.skipped
        self.is_activation_last = isinstance(decoded, commands.Activate)
        return self._execute(self.last_command, decoded)

    def dry_run(self, entries: Sequence[bytes]) -> None:
        """Implements utils.raft.state_machine.Checked. The copy has the orders that the entries name."""
        order_ids = order_ids_in(entries)
        copy = self._copy_without_orders()
        copy.queue.restore(filter(None, map(self.queue.pending_record, order_ids)))
        for order_id in order_ids:
            if (record := self._load(order_id)) is not None:
                copy._keep(record)  # noqa: SLF001
            elif self.is_evicted(order_id):
                copy._evicted.add(order_id)  # noqa: SLF001
        next_index = _ABOVE_ALL_INDEXES // 2 if self.last_command is None else self.last_command + 1
        for index, entry in enumerate(entries, next_index):
            copy.apply(index, entry)
        # Snapshots and evictions name no order, so this is the last chance to try them on these orders.
        copy.restore(copy.snapshot())
        for order_id in copy.completed_ids():
            assert copy.record(order_id) is not None, "a completed order can be read"
        copy._mark_recorded(_ABOVE_ALL_INDEXES)  # noqa: SLF001
        copy._evict(_ABOVE_ALL_INDEXES, len(order_ids))  # noqa: SLF001

    def check_snapshot(self, snapshot: bytes) -> None:
        state, pages = snapshot_format.decode(snapshot, self.state_format, self.record_type)
        decode_record = msgspec.msgpack.Decoder(self.record_type).decode
        for encoded in state.ended:
            decode_record(encoded)
        checked_pages = set()
        for page in pages:
            checked_pages.add(hash(page))
            if hash(page) not in self._checked_pages:
                for encoded in opened(page).values():
                    decode_record(encoded)
        self._checked_pages = checked_pages

    def activation(self, level: int) -> bytes:
        """Returns the log entry that activates a format level."""
        return log_format.activation(level)

    def snapshot(self) -> bytes:
        """Serializes the state deterministically: equal states give equal bytes. Nodes use `capture` instead."""
        return self._captured().encode_flat()

    def capture(self) -> Callable[[], bytes]:
        """Implements utils.raft.state_machine.Capturing."""
        captured = self._captured()
        is_small = len(captured.pages) <= _FLAT_PAGES_MAX and self.memory.peak_bytes <= _FLAT_PEAK_BYTES_MAX
        return captured.encode_flat if is_small else captured.encode_paged

    def restore(self, snapshot: bytes) -> None:
        """Raises FormatTooNewError, without changing the state, if a later version or the shop wrote the snapshot."""
        try:
            state, pages = snapshot_format.decode(snapshot, SNAPSHOT, self.record_type)
        except msgspec.ValidationError as error:
            raise ForeignFormatError(SNAPSHOT.what, WRITTEN_WITH_SHOP) from error
        self._restore(state, pages)

    def contents(self) -> Iterable[object]:
        """Implements utils.cluster.digest_service.Comparable."""
        return self._captured().contents(self._completed.decode_record)

    def record(self, order_id: str) -> OrderRecord | None:
        """Returns None if the queue never had the order, or has evicted it."""
        return self.queue.pending_record(order_id) or self._load(order_id)

    def is_pending(self, order_id: str) -> bool:
        return self.queue.pending_record(order_id) is not None

    def unarchived(self) -> Sequence[OrderRecord]:
        """Returns the pending orders, and the completed ones whose latest change PostgreSQL may not have."""
        return [*self.queue.snapshot(), *self.first_unrecorded(self.unrecorded_count)]

    def unarchived_after(self, position: int, count: int) -> list[OrderRecord]:
        """Returns the first `count` of those orders above a position, and decodes no other."""
        heads = self._completed.heads
        positions = {record.order_id: record.position for record in self.queue.snapshot()}
        positions |= {order_id: heads[order_id].position for order_id in self._unrecorded}
        later = (order_id for order_id, at in positions.items() if at > position)
        first = heapq.nsmallest(count, later, key=positions.__getitem__)
        return [record for order_id in first if (record := self.record(order_id))]

    def has_open_work(self, record: OrderRecord) -> bool:
        """Whether a completed order must stay in memory. The checkout has nothing left to do for one."""
        return False

    @property
    def active_level(self) -> int:
        return max(self.format, FIRST_LEVEL)

    @property
    def next_level(self) -> int:
        """The level at which a new command is applied, because the leader first raises a lower one to the floor."""
        return max(self.format, FLOOR_LEVEL)

    @property
    def is_live(self) -> bool:
        return self.test_below > 0

    def full(self, bounds: commands.Bounds) -> commands.Full | None:
        """Returns the limit that a new order would exceed, or None if there is room."""
        if (full := self.queue.full(bounds)) is None and self.unrecorded_count >= bounds.unrecorded_max:
            return commands.Full("completed orders that are not recorded yet", bounds.unrecorded_max)
        return full

    @property
    def memory(self) -> MemoryUse:
        """It can differ between nodes, so no command may depend on it."""
        return MemoryUse(
            limit_mib=self._memory_mib,
            pending_bytes=self.queue.pending_bytes,
            completed_orders=self.remembered_count,
            completed_bytes=self._completed.compressed_bytes,
            evicted_orders=len(self._evicted),
        )

    def out_of_memory(self) -> commands.Full | None:
        """The leader checks this before it proposes a new order or a change."""
        return commands.Full("MiB of memory", self._memory_mib) if self.memory.is_full else None

    def backlogs(self) -> dict[str, int]:
        """Counts the completed orders that cannot be evicted, by a description for the owner."""
        return {"waiting for PostgreSQL": self.unrecorded_count}

    # The `CompletedOrders` interface of queue_core.py.

    def completed_record(self, order_id: str) -> OrderRecord | None:
        return self._load(order_id)

    def refusal(self, command: commands.NewOrder) -> commands.Refused | None:
        return self.full(command.bounds)

    def on_pending(self, record: OrderRecord) -> None:
        pass

    def on_rejected(self, record: OrderRecord) -> None:
        self._store(record)

    def on_completed(
        self, pending: OrderRecord, completed: OrderRecord, command: commands.CompleteOrders
    ) -> OrderRecord:
        if completed.state is OrderState.REJECTED:
            # A rejected order is never shipped, so its address is dropped.
            completed = replace(completed, delivery=b"")
        record = self._finished(pending, completed, command.at_ms)
        self._store(record)
        return record

    def _finished(self, pending: OrderRecord, completed: OrderRecord, at_ms: int) -> OrderRecord:
        """Returns the record to store. This is where the checkout ends, and where the shop adds its bill."""
        return completed

    def _decode(self, command: bytes) -> tuple[Any, int]:
        return log_format.decode(command)

    def _execute(self, index: int, command: commands.QueueCommand) -> object:
        match command:
            case commands.Enqueue() | commands.RecordRejection() | commands.CompleteOrders():
                return self.queue.apply(index, command)
            case commands.MarkRecorded(up_to_index, except_ids):
                self._mark_recorded(up_to_index, except_ids)
            case commands.Evict(up_to_index, orders_max, except_ids):
                return self._evict(up_to_index, orders_max, except_ids)
            case commands.Resume():
                self._resume(index, command)
            case commands.Adopt():
                self._adopt(command)
        return None

    def _resume(self, index: int, command: commands.Resume) -> None:
        if command.test_below and not self.is_live:
            raise ForeignFormatError("the identity of a live shop", WRITTEN_WITH_SHOP)
        self.last_command = max(index, command.index)
        self.skipped += self.last_command - index

    def _adopt(self, command: commands.Adopt) -> None:
        for order_id in (*command.evicted_ids, *(record.order_id for record in command.records)):
            self.queue.discard(order_id)
            self._drop(order_id)
        for order_id in command.evicted_ids:
            self._evicted.add(order_id)
        for record in command.records:
            self._keep(record)

    def _copy_without_orders(self) -> Self:
        copy = type(self)(ageing=self._ageing)
        copy.format = self.next_level
        copy.test_below = self.test_below
        return copy

    def _state(self) -> QueueState:
        """Returns a copy of the state without the completed orders."""
        return QueueState(self.queue.snapshot(), [], [], forgotten=b"", format=self.format, skipped=self.skipped)

    def _captured(self) -> CapturedState:
        return CapturedState(self._state(), self._completed.capture(), self._unrecorded.copy(), self._evicted.capture())

    def _restore(self, state: QueueState, pages: Iterable[bytes]) -> None:
        self.format = state.format
        self.skipped = state.skipped
        self.last_command = None
        self._reload(state.ended, pages, state.unrecorded, state.forgotten)
        self.queue.restore(state.pending)
