"""Compares the state machine with a simple model, under reordered, duplicated and conflicting commands."""

from hypothesis import given, settings, strategies as st

from bookstore.shop.extensions.order_queue.commands import ChangeOrder, Command
from bookstore.shop.extensions.order_queue.log_format import encode
from bookstore.shop.rules.changes.money import FinishRefund, RefundAll
from order_queue.queue_commands import Bounds, CompleteOrders, Enqueue, Evict, MarkRecorded, RecordRejection
from tests.support.order_queue import words
from tests.support.order_queue.words import (
    approved,
    enqueue,
    evict,
    mark_recorded,
    order_id,
    rejected,
    rejection,
    request_refund,
)
from utils.domain.order_result import OrderState

_BOUNDS = Bounds(pending_max=6, unrecorded_max=5)
_numbers = st.integers(1, 12)
_results = st.builds(approved, _numbers) | st.builds(rejected, _numbers)
_commands: st.SearchStrategy[Command] = st.one_of(
    st.builds(lambda n, quantity: enqueue(n, quantity, bounds=_BOUNDS), _numbers, st.integers(1, 4)),
    st.builds(lambda n: rejection(n, bounds=_BOUNDS), _numbers),
    st.lists(_results, min_size=1, max_size=4).map(lambda results: CompleteOrders(tuple(results))),
    st.builds(mark_recorded, st.integers(0, 60)),
    st.builds(evict, st.integers(0, 60), st.integers(1, 4)),
    st.builds(lambda n, archived: request_refund(n, bounds=_BOUNDS, archived=archived), _numbers, st.booleans()),
    st.builds(lambda n: words.change(order_id(n), FinishRefund("REF")), _numbers),
)


class _Model:
    def __init__(self) -> None:
        self.waiting: dict[str, tuple[int, int]] = {}
        self.completed: dict[str, tuple[OrderState, str]] = {}
        self.unrecorded: list[tuple[int, str]] = []
        self.evicted: set[str] = set()
        # For each order with a refund request, records whether the refund is complete.
        self.refunds: dict[str, bool] = {}
        # The log index of the order's latest change.
        self.changed_at: dict[str, int] = {}

    def apply(self, index: int, command: Command) -> None:
        match command:
            case Enqueue(order):
                if self._has_room_for(order.order_id):
                    self.waiting[order.order_id] = (-order.quantity, index)
            case RecordRejection(rejected_id):
                if self._has_room_for(rejected_id):
                    self._end(index, rejected_id, (OrderState.REJECTED, ""))
            case CompleteOrders(results):
                for result in results:
                    if self.waiting.pop(result.order_id, None):
                        self._end(index, result.order_id, (result.state, result.confirmation_code))
            case MarkRecorded(up_to_index):
                self.unrecorded = [entry for entry in self.unrecorded if entry[0] > up_to_index]
            case Evict(up_to_index, orders_max):
                self._evict(up_to_index, orders_max)
            case ChangeOrder(refunded_id, RefundAll(), archived=archived):
                self._request_refund(index, refunded_id, is_archived=archived is not None)
            case ChangeOrder(refunded_id, FinishRefund()):
                self._complete_refund(index, refunded_id)

    def _complete_refund(self, index: int, refunded_id: str) -> None:
        if self.refunds.get(refunded_id) is False:
            self.refunds[refunded_id] = True
            self._change(index, refunded_id)

    def _evict(self, up_to_index: int, orders_max: int) -> None:
        recorded = [at for at in self.changed_at.items() if all(at[1] < index for index, _ in self.unrecorded)]
        old = [completed_id for completed_id, at in recorded if at <= up_to_index]
        for completed_id in [completed_id for completed_id in old if self.refunds.get(completed_id, True)][:orders_max]:
            del self.completed[completed_id], self.changed_at[completed_id]
            self.refunds.pop(completed_id, None)
            self.evicted.add(completed_id)

    def _request_refund(self, index: int, refunded_id: str, *, is_archived: bool) -> None:
        state, _ = self.completed.get(refunded_id, (None, ""))
        if refunded_id in self.evicted and is_archived:
            state = OrderState.APPROVED
        unfinished = [done for done in self.refunds.values() if not done]
        if state is OrderState.APPROVED and refunded_id not in self.refunds and len(unfinished) < 6 and self._has_room:
            self.refunds[refunded_id] = False
            self.evicted.discard(refunded_id)
            self.completed.setdefault(refunded_id, (OrderState.APPROVED, ""))
            self._change(index, refunded_id)

    def by_priority(self) -> list[str]:
        return sorted(self.waiting, key=self.waiting.__getitem__)

    def _has_room_for(self, new_id: str) -> bool:
        known = new_id in self.waiting or new_id in self.completed or new_id in self.evicted
        return not known and self._has_room

    @property
    def _has_room(self) -> bool:
        return len(self.waiting) < 6 and len(self.unrecorded) < 5

    def _end(self, index: int, completed_id: str, end: tuple[OrderState, str]) -> None:
        self.completed[completed_id] = end
        self._change(index, completed_id)

    def _change(self, index: int, completed_id: str) -> None:
        self.changed_at[completed_id] = index
        self.unrecorded = [entry for entry in self.unrecorded if entry[1] != completed_id]
        self.unrecorded.append((index, completed_id))


@settings(max_examples=200, deadline=None)
@given(st.lists(_commands, max_size=60), st.integers(0, 60), st.sets(_numbers))
def test_the_machine_agrees_with_its_model_and_with_a_copy_restored_on_the_way(
    commands: list[Command], snapshot_at: int, excluded: set[int]
) -> None:
    machine, copy, model = words.machine(), words.machine(), _Model()
    for index, command in enumerate(commands, 1):
        if index - 1 == snapshot_at:
            copy.restore(machine.snapshot())
        outcome = machine.apply(index, encode(command))
        if index - 1 >= snapshot_at:
            assert copy.apply(index, encode(command)) == outcome
        model.apply(index, command)

        excluded_ids = {order_id(number) for number in excluded}
        by_priority = model.by_priority()
        assert [record.order_id for record in machine.queue.first_pending(99)] == by_priority
        without_excluded = [waiting_id for waiting_id in by_priority if waiting_id not in excluded_ids]
        first = machine.queue.first_pending(2, excluding=excluded_ids)
        assert [record.order_id for record in first] == without_excluded[:2]
        assert [(r.changed_index, r.order_id) for r in machine.first_unrecorded(99)] == model.unrecorded
        unfinished = {refunded_id for refunded_id, is_done in model.refunds.items() if not is_done}
        assert {record.order_id for record in machine.unfinished_refunds(99)} == unfinished
        assert {n for n in range(1, 13) if machine.is_evicted(order_id(n))} == {
            n for n in range(1, 13) if order_id(n) in model.evicted
        }
        for place, waiting_id in enumerate(by_priority):
            ahead = [other for other in by_priority[:place] if other not in excluded_ids]
            assert machine.queue.ahead_of(waiting_id, excluding=excluded_ids) == len(ahead)
    for number in range(1, 13):
        record = machine.record(order_id(number))
        end = model.completed.get(order_id(number))
        if record is None or not record.ended_index:
            assert end is None
            assert (record is not None) == (order_id(number) in model.waiting)
        else:
            assert (record.state, record.confirmation_code) == end
    if len(commands) > snapshot_at:
        assert copy.snapshot() == machine.snapshot()
