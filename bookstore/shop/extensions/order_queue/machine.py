"""The state machine that a queue node replicates: the queue (queue_machine.py), and the shop's record of each order.

- An approved order with a real payment method gets a bill. The address of a rejected order is dropped.
  rules/changes has the rules for later changes. ledger_state.py adds their entries, mail_rules.py the email,
  and bookstore/shop/rules/orders/timeline.py the items of the timeline.
- When too many orders are pending or not yet in PostgreSQL, new orders and refunds are refused. Events of bills,
  outcomes of email and customers' requests are always accepted.
"""

from collections.abc import Callable, Iterable, Sequence
from typing import Final

from msgspec.structs import replace

from bookstore.shop.extensions.order_queue import commands, log_format
from bookstore.shop.extensions.order_queue.ledger_state import LedgerState
from bookstore.shop.extensions.order_queue.mail_rules import with_mails
from bookstore.shop.rules.accounts.ledger import Posting
from bookstore.shop.rules.billing.bill_rules import new_bill
from bookstore.shop.rules.changes.change import Cause, changed, timeline_item
from bookstore.shop.rules.old_formats.versions import LAST_FORMAT
from bookstore.shop.rules.orders.timeline import timeline_of, with_item
from bookstore.shop.rules.record.order_states import ChangeRefusedError
from bookstore.shop.rules.record.shop_record import SentMark, ShopRecord
from order_queue import snapshot_format
from order_queue.completed.retention import RetainedOrders
from order_queue.memory import DEFAULT_MIB, MIB, MemoryUse
from order_queue.queue_machine import QueueCore
from order_queue.snapshot_format import CapturedState, QueueState
from utils.domain.order_result import OrderState
from utils.domain.shop_identity import ALL_POSITIONS
from utils.storage.format_levels import FIRST_LEVEL, FLOOR_LEVEL

# A state within both limits, about 2,000 orders, takes only milliseconds to encode as a flat snapshot.
_FLAT_PAGES_MAX: Final = 100
_FLAT_PEAK_BYTES_MAX: Final = 16 * MIB


class ShopMachine(RetainedOrders):
    """A queue node's whole replicated state. Raft sees it as a `StateMachine`, and `queue` as its `CompletedOrders`."""

    def __init__(self, *, ageing: int = 0, memory_mib: int = DEFAULT_MIB) -> None:
        super().__init__()
        self._ageing = ageing
        self._memory_mib = memory_mib
        self.queue = QueueCore(self, ageing=ageing)
        # An order with a simulated payment is a test order if its position is below this index. Going live raises it
        # from 0 to ALL_POSITIONS. Up to release 2.0, a return to test mode lowered it again (see stay_live.py).
        self.test_below = 0
        # See `commands.MarkEventsRead`.
        self.events_read_to_ms = 0
        self.ledger = LedgerState()
        # See `Cause.format`. All versions up to 13 count as 13.
        self.format = LAST_FORMAT
        # The state's indexes are those of the log plus this number, so that none is used again after a loss of data.
        self.skipped = 0
        # The index of the latest command, or None if a snapshot hides it. It is not part of the replicated state.
        self.last_command: int | None = 0
        # Whether that command only activated a format level.
        self.is_activation_last = False

    def apply(self, index: int, command: bytes) -> commands.CommandResult:
        decoded, version, opens_ledger = log_format.decode(command)
        # Older nodes stop before this command, so from here on its version's rules can apply to all commands.
        self.format = max(self.format, version)
        self.ledger.is_open |= opens_ledger
        index = self.last_command = index + self.skipped
        self.is_activation_last = decoded == log_format.ACTIVATION
        match decoded:
            case commands.Enqueue() | commands.RecordRejection() | commands.CompleteOrders():
                result = self.queue.apply(index, decoded)
                if isinstance(result, commands.Registered) and not result.is_new:
                    return replace(result, record=self.marked(result.record))
                return result
            case commands.MarkRecorded(up_to_index):
                self._mark_recorded(up_to_index)
            case commands.Evict(up_to_index, orders_max):
                return self._evict(up_to_index, orders_max)
            case commands.SetLive(live) if live != self.are_all_simulated_orders_tests:
                self.test_below = ALL_POSITIONS if live else index
            case commands.MarkEventsRead(read_to_ms):
                self.events_read_to_ms = read_to_ms
            case commands.ClosePeriod(before_ms):
                self.ledger.closed_before_ms = max(before_ms, self.ledger.closed_before_ms)
            case commands.ReopenPeriod(from_ms):
                self.ledger.closed_before_ms = min(from_ms, self.ledger.closed_before_ms)
            case commands.ChangeOrder():
                return self._change(index, decoded)
            case commands.Resume() | commands.Adopt():
                self._recover(index, decoded)
        return None

    def dry_run(self, command: bytes, records: Sequence[ShopRecord] = ()) -> commands.CommandResult:
        """Applies a command to a scratch copy of the state that has only these orders, and raises what `apply` raises.

        `records` are the orders that the command completes or changes.
        """
        copy = ShopMachine(ageing=self._ageing)
        copy.format = self.next_level
        copy.test_below = self.test_below
        copy.ledger = self.ledger.copy()
        copy.queue.restore(record for record in records if not record.ended_index)
        index = self.last_command or 0
        for record in records:
            index = max(index, record.position, record.changed_index)
            if record.ended_index:
                copy._keep(record)
        result = copy.apply(index + 1, command)
        # A field of the wrong type is stored without an error, and fails only when it is decoded.
        for order_id in copy.completed_ids():
            copy.record(order_id)
        return result

    def snapshot(self) -> bytes:
        """Serializes the state deterministically: equal states give equal bytes. Nodes use `capture` instead."""
        return self._captured().encode_flat()

    def capture(self) -> Callable[[], bytes]:
        """Implements utils.raft.state_machine.Capturing."""
        captured = self._captured()
        is_small = len(captured.pages) <= _FLAT_PAGES_MAX and self.memory.peak_bytes <= _FLAT_PEAK_BYTES_MAX
        return captured.encode_flat if is_small else captured.encode_paged

    def restore(self, snapshot: bytes) -> None:
        """Raises FormatTooNewError, without changing the state, if a later version wrote the snapshot."""
        state, pages = snapshot_format.decode(snapshot)
        self.test_below = state.test_below
        self.events_read_to_ms = state.events_read_to_ms
        self.ledger = state.ledger
        self.format = state.format
        self.skipped = state.skipped
        self.last_command = None
        self._reload(state.ended, pages, state.unrecorded, state.forgotten)
        self.queue.restore(state.pending)

    def contents(self) -> Iterable[object]:
        """Implements utils.cluster.digest_service.Comparable."""
        return self._captured().contents()

    def record(self, order_id: str) -> ShopRecord | None:
        """Returns None if the queue never had the order, or has evicted it."""
        pending = self.queue.pending_record(order_id)
        return self.completed_record(order_id) if pending is None else self.marked(pending)

    def completed_at(self, position: int) -> ShopRecord | None:
        """Returns None unless the order at this position is completed and still in memory."""
        return self.record(self._completed_ids_by_position.get(position, ""))

    def marked(self, record: ShopRecord) -> ShopRecord:
        """Returns the record with `is_test` set if it is a test order."""
        is_test = record.position < self.test_below and record.order is not None and record.order.terms is None
        return replace(record, is_test=True) if is_test else record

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

    @property
    def are_all_simulated_orders_tests(self) -> bool:
        """The same as `is_live`, except after an earlier release's return to test mode."""
        return self.test_below == ALL_POSITIONS

    def unarchived(self) -> list[ShopRecord]:
        """Returns the pending orders, and the completed ones whose latest change PostgreSQL may not have."""
        unrecorded = self.first_unrecorded(self.unrecorded_count)
        return [self.marked(record) for record in (*self.queue.snapshot(), *unrecorded)]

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
        return {
            "waiting for PostgreSQL": self.unrecorded_count,
            "waiting for the mail server": len(self.work.next_mails),
            "waiting for a payment or refund": len(self.work.steps),
        }

    # The `CompletedOrders` interface of queue_machine.py.

    def completed_record(self, order_id: str) -> ShopRecord | None:
        record = self._load(order_id)
        return None if record is None else self.marked(record)

    def refusal(
        self, command: commands.Enqueue | commands.RecordRejection
    ) -> commands.Full | commands.UnpaidLimitExceeded | None:
        if (full := self.full(command.bounds)) is not None:
            return full
        if isinstance(command, commands.RecordRejection) or command.unpaid_limits is None:
            return None
        limit = self.work.exceeded(command.order, command.unpaid_limits)
        return commands.UnpaidLimitExceeded(limit) if limit else None

    def on_pending(self, record: ShopRecord) -> None:
        self.work.track(record)

    def on_rejected(self, record: ShopRecord) -> None:
        self._store(record)

    def on_completed(self, pending: ShopRecord, completed: ShopRecord, command: commands.CompleteOrders) -> ShopRecord:
        record, order = self.marked(completed), completed.order
        if record.state is OrderState.REJECTED:
            # A rejected order is never shipped, so its address is dropped.
            record = replace(record, delivery=b"")
        elif order and (terms := order.terms):
            record = replace(record, bill=new_bill(order))
            if terms.tender:
                sent = SentMark(terms.operator, "counter", order.accepted_at_ms, record.ended_index, is_collected=True)
                record = replace(record, sent=sent)
        operator = order.terms.operator if order and order.terms else ""
        record = self._with_consequences(self.marked(pending), record, Posting(command.at_ms, operator or "Checkout"))
        self._store(record)
        return record

    def is_pending(self, order_id: str) -> bool:
        return self.queue.pending_record(order_id) is not None

    def _captured(self) -> CapturedState:
        state = QueueState(
            pending=self.queue.snapshot(),
            ended=[],
            unrecorded=[],
            test_below=self.test_below,
            events_read_to_ms=self.events_read_to_ms,
            ledger=self.ledger.copy(),
            format=self.format,
            skipped=self.skipped,
        )
        return CapturedState(state, self._completed.capture(), self._unrecorded.copy(), self._evicted.capture())

    def _change(self, index: int, command: commands.ChangeOrder) -> commands.ChangeResult:
        order_id, bounds = command.order_id, command.bounds
        record = self.record(order_id)
        if record is None and self.is_evicted(order_id):
            if command.archived is None:
                return commands.InArchive()
            record = self.marked(command.archived)
        if record is None:
            return commands.ChangeRefused(None)
        cause = Cause(index, command.at_ms, command.operator, self.format)
        has_timeline = self.format >= log_format.TIMELINES
        try:
            # The change must see the implied items too, or an erasure would miss their texts.
            before = replace(record, timeline=timeline_of(record)) if has_timeline else record
            after = changed(before, command.change, cause)
        except ChangeRefusedError as error:
            return commands.ChangeRefused(record, str(error))
        if after is None:
            return commands.Changed(record, is_new=False)
        is_refund = after.refund is not None and record.refund is None
        if bounds is not None:
            if is_refund and len(self._unfinished_refunds) >= bounds.pending_max:
                return commands.Full("unfinished refunds", bounds.pending_max)
            if (full := self.full(bounds)) is not None:
                return full
        self._evicted.discard(order_id)
        if is_refund:
            self._unfinished_refunds[order_id] = None
        elif after.refund is not None and after.refund.done_index:
            self._unfinished_refunds.pop(order_id, None)
        after = self._with_consequences(record, after, command.change.posting(record, after, cause), command.operator)
        if has_timeline:
            after = with_item(record, after, timeline_item(record, command.change, cause))
        self._store(after)
        return commands.Changed(after, is_new=True)

    def _recover(self, index: int, command: commands.Resume | commands.Adopt) -> None:
        if isinstance(command, commands.Resume):
            self.last_command = max(index, command.index)
            self.skipped += self.last_command - index
            self.ledger.series, self.test_below = command.series, command.test_below
            return
        for order_id in (*command.evicted_ids, *(record.order_id for record in command.records)):
            self.queue.discard(order_id)
            self._drop(order_id)
        for order_id in command.evicted_ids:
            self._evicted.add(order_id)
        for record in command.records:
            self._keep(record)
            if record.refund is not None and not record.refund.done_index:
                self._unfinished_refunds[record.order_id] = None

    def _with_consequences(
        self, before: ShopRecord, after: ShopRecord, posting: Posting, operator: str = ""
    ) -> ShopRecord:
        posting = replace(posting, format=self.format)
        return with_mails(before, self.ledger.with_entries(before, after, posting, operator))
