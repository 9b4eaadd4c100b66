"""Extends the queue's state machine (order_queue/machine.py) with everything that happens to an approved order.

- An approved order with a real payment method gets a bill. rules/changes has the rules for later changes.
  ledger_state.py adds their entries, mail_rules.py the email, and rules/orders/timeline.py the items of the timeline.
- When the queue is full, new refunds are refused too. Events of bills, outcomes of email and customers' requests are
  always accepted.
"""

import itertools
from collections.abc import Callable, Collection, Iterable, Sequence
from typing import Any, Self

from msgspec.structs import asdict, replace

from bookstore.shop.extensions.order_queue import commands, log_format
from bookstore.shop.extensions.order_queue.ledger_state import LedgerState
from bookstore.shop.extensions.order_queue.mail_rules import with_mails
from bookstore.shop.extensions.order_queue.open_work import OpenWork
from bookstore.shop.extensions.order_queue.shop_state import SNAPSHOT, ShopState
from bookstore.shop.rules.accounts.ledger import Posting
from bookstore.shop.rules.billing.bill_rules import new_bill
from bookstore.shop.rules.changes.change import Cause, changed, timeline_item
from bookstore.shop.rules.old_formats.versions import LAST_FORMAT
from bookstore.shop.rules.orders.timeline import timeline_of, with_item
from bookstore.shop.rules.record.order_states import ChangeRefusedError
from bookstore.shop.rules.record.shop_record import SentMark, ShopRecord, as_shop_record
from order_queue import queue_commands, snapshot_format
from order_queue.machine import QueueMachine
from order_queue.memory import DEFAULT_MIB
from utils.domain.order_record import OrderRecord
from utils.domain.order_result import OrderState
from utils.domain.shop_identity import ALL_POSITIONS
from utils.extensions import WRITTEN_WITHOUT_SHOP
from utils.storage.formats import ForeignFormatError


class ShopMachine(QueueMachine):
    """The queue's state, with bills, email and the ledger. An order with open work is not evicted."""

    record_type = ShopRecord
    state_format = SNAPSHOT

    def __init__(self, *, ageing: int = 0, memory_mib: int = DEFAULT_MIB) -> None:
        super().__init__(ageing=ageing, memory_mib=memory_mib)
        # See `Cause.format`. All versions up to 13 count as 13.
        self.format = LAST_FORMAT
        # See `commands.MarkEventsRead`.
        self.events_read_to_ms = 0
        self.ledger = LedgerState()
        self.work = OpenWork()
        # An ordered set of order ids, oldest refund request first.
        self._unfinished_refunds: dict[str, None] = {}

    def activation(self, level: int) -> bytes:
        return log_format.activation(level)

    def restore(self, snapshot: bytes) -> None:
        """Raises FormatTooNewError, without changing the state, if a later version wrote the snapshot."""
        state, pages = snapshot_format.decode(snapshot, SNAPSHOT, ShopRecord)
        if state.is_without_shop:
            raise ForeignFormatError(SNAPSHOT.what, WRITTEN_WITHOUT_SHOP)
        self.test_below = state.test_below
        self.events_read_to_ms = state.events_read_to_ms
        self.ledger = state.ledger or LedgerState()
        self.work = OpenWork()
        self._unfinished_refunds = {}
        self._restore(state, pages)
        self._unfinished_refunds = dict.fromkeys(sorted(self._unfinished_refunds, key=self._refund_rank))

    def record(self, order_id: str) -> ShopRecord | None:
        record = super().record(order_id)
        return None if record is None else self.marked(record)

    def completed_at(self, position: int) -> ShopRecord | None:
        """Returns None unless the order at this position is completed and still in memory."""
        return self.record(self._completed_ids_by_position.get(position, ""))

    def marked(self, record: OrderRecord) -> ShopRecord:
        """Returns the record with `is_test` set if it is a test order."""
        stored = as_shop_record(record)
        is_test = record.position < self.test_below and record.order is not None and record.order.terms is None
        return replace(stored, is_test=True) if is_test else stored

    @property
    def are_all_simulated_orders_tests(self) -> bool:
        """The same as `is_live`, except after an earlier release's return to test mode (see stay_live.py)."""
        return self.test_below == ALL_POSITIONS

    def unarchived(self) -> Sequence[ShopRecord]:
        return [self.marked(record) for record in super().unarchived()]

    def unfinished_refunds(self, count: int, *, excluding: Collection[str] = ()) -> list[ShopRecord]:
        """Returns up to `count` orders whose refund was requested and is not complete."""
        waiting = (order_id for order_id in self._unfinished_refunds if order_id not in excluding)
        return [as_shop_record(self._completed.get(order_id)) for order_id in itertools.islice(waiting, count)]

    def rewrite_completed(self, rewrite: Callable[[ShopRecord], ShopRecord]) -> None:
        """Replaces records without a command. This is only for preparing the state of a new cluster."""
        for order_id in self.completed_ids():
            record = as_shop_record(self._completed.get(order_id))
            rewritten = rewrite(record)
            if rewritten is not record:
                self._keep(rewritten)

    def has_open_work(self, record: OrderRecord) -> bool:
        work = OpenWork()
        work.track(as_shop_record(record))
        return record.order_id in work or _has_unfinished_refund(as_shop_record(record))

    def backlogs(self) -> dict[str, int]:
        return super().backlogs() | {
            "waiting for the mail server": len(self.work.next_mails),
            "waiting for a payment or refund": len(self.work.steps),
        }

    def completed_record(self, order_id: str) -> ShopRecord | None:
        record = self._load(order_id)
        return None if record is None else self.marked(record)

    def refusal(self, command: queue_commands.NewOrder) -> queue_commands.Refused | None:
        if (full := self.full(command.bounds)) is not None:
            return full
        if isinstance(command, queue_commands.RecordRejection) or command.unpaid_limits is None:
            return None
        limit = self.work.exceeded(command.order, command.unpaid_limits)
        return commands.UnpaidLimitExceeded(limit) if limit else None

    def on_pending(self, record: OrderRecord) -> None:
        self.work.track(as_shop_record(record))

    def _finished(self, pending: OrderRecord, completed: OrderRecord, at_ms: int) -> ShopRecord:
        record, order = self.marked(completed), completed.order
        if record.state is not OrderState.REJECTED and order and (terms := order.terms):
            record = replace(record, bill=new_bill(order))
            if terms.tender:
                sent = SentMark(terms.operator, "counter", order.accepted_at_ms, record.ended_index, is_collected=True)
                record = replace(record, sent=sent)
        operator = order.terms.operator if order and order.terms else ""
        return self._with_consequences(self.marked(pending), record, Posting(at_ms, operator or "Checkout"))

    def _decode(self, command: bytes) -> tuple[Any, int]:
        decoded, version, opens_ledger = log_format.decode(command)
        self.ledger.is_open |= opens_ledger
        return queue_commands.Activate() if decoded == log_format.ACTIVATION else decoded, version

    def _execute(self, index: int, command: commands.Command | queue_commands.QueueCommand) -> object:
        match command:
            case commands.ChangeOrder():
                return self._change(index, command)
            case commands.SetLive(live):
                if live != self.are_all_simulated_orders_tests:
                    self.test_below = ALL_POSITIONS if live else index
            case commands.MarkEventsRead(read_to_ms):
                self.events_read_to_ms = read_to_ms
            case commands.ClosePeriod(before_ms):
                self.ledger.closed_before_ms = max(before_ms, self.ledger.closed_before_ms)
            case commands.ReopenPeriod(from_ms):
                self.ledger.closed_before_ms = min(from_ms, self.ledger.closed_before_ms)
            case _:
                result = super()._execute(index, command)
                if isinstance(result, queue_commands.Registered) and not result.is_new:
                    return replace(result, record=self.marked(result.record))
                return result
        return None

    def _change(self, index: int, command: commands.ChangeOrder) -> commands.ChangeResult:
        order_id, bounds = command.order_id, command.bounds
        record = self.record(order_id)
        if record is None and self.is_evicted(order_id):
            if command.archived is None:
                return queue_commands.InArchive()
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
                return queue_commands.Full("unfinished refunds", bounds.pending_max)
            if (full := self.full(bounds)) is not None:
                return full
        self._evicted.discard(order_id)
        after = self._with_consequences(record, after, command.change.posting(record, after, cause), command.operator)
        if has_timeline:
            after = with_item(record, after, timeline_item(record, command.change, cause))
        self._store(after)
        return commands.Changed(after, is_new=True)

    def _with_consequences(
        self, before: ShopRecord, after: ShopRecord, posting: Posting, operator: str = ""
    ) -> ShopRecord:
        posting = replace(posting, format=self.format)
        return with_mails(before, self.ledger.with_entries(before, after, posting, operator))

    def _resume(self, index: int, command: queue_commands.Resume) -> None:
        self.ledger.series, self.test_below = command.series, command.test_below
        super()._resume(index, command)

    def _copy_without_orders(self) -> Self:
        copy = super()._copy_without_orders()
        copy.ledger = self.ledger.copy()
        return copy

    def _state(self) -> ShopState:
        return ShopState(
            **asdict(super()._state()),
            test_below=self.test_below,
            events_read_to_ms=self.events_read_to_ms,
            ledger=self.ledger.copy(),
        )

    def _index(self, record: OrderRecord) -> None:
        super()._index(record)
        stored = as_shop_record(record)
        self.work.track(stored)
        if _has_unfinished_refund(stored):
            self._unfinished_refunds[record.order_id] = None
        else:
            self._unfinished_refunds.pop(record.order_id, None)

    def _drop(self, order_id: str) -> None:
        super()._drop(order_id)
        self._unfinished_refunds.pop(order_id, None)
        self.work.discard(order_id)

    def _eviction_candidates(self) -> Iterable[str]:
        return self.work.without_work(super()._eviction_candidates())

    def _is_settled(self, order_id: str, up_to_index: int) -> bool:
        return super()._is_settled(order_id, up_to_index) and order_id not in self._unfinished_refunds

    def _refund_rank(self, order_id: str) -> tuple[int, str]:
        refund = as_shop_record(self._completed.get(order_id)).refund
        assert refund is not None
        return refund.requested_index, order_id


def _has_unfinished_refund(record: ShopRecord) -> bool:
    return record.refund is not None and not record.refund.done_index
