"""Mutants of the order queue, for mutation testing. See tests/faults/simulation/mutation.py."""

import contextlib
from collections.abc import Collection
from typing import Any

import pytest

from bookstore.shop.extensions.order_queue.log_format import encode
from bookstore.shop.extensions.order_queue.replica import ShopReplica
from bookstore.shop.rules.record.shop_record import ShopRecord
from order_queue.claims import Claims
from order_queue.order_heap import OrderHeap
from order_queue.queue_commands import MarkRecorded
from order_queue.queue_core import QueueCore
from order_queue.records.recorder import OrderRecorder
from order_queue.servicer import QueueServicer
from tests.faults.simulation.mutation import mutant
from utils.domain.order_record import OrderRecord
from utils.domain.order_result import OrderResult

_DEQUEUE = "tests/unit/order_queue/test_dequeue.py::test_"
_HEAP = "tests/unit/order_queue/test_order_heap.py::test_"
_MACHINE = "tests/unit/order_queue/test_queue_machine.py::test_"
_RECORDER = "tests/unit/order_queue/test_recorder.py::test_"
_SERVICER = "tests/unit/order_queue/test_servicer.py::test_"


@mutant(killer=f"{_DEQUEUE}an_order_whose_hand_out_was_lost_is_handed_out_again")
def dequeue_deletes_early(patch: pytest.MonkeyPatch) -> None:
    """Mutant: an order is deleted from the queue as soon as it is dequeued, so it is lost if the executor crashes."""
    hand_out = QueueServicer._hand_out

    def greedy(self: QueueServicer, poll: int, orders_max: int) -> list[ShopRecord]:
        records = hand_out(self, poll, orders_max)
        for record in records:
            self._queue._heap.remove(record.order_id)
        return records

    patch.setattr(QueueServicer, "_hand_out", greedy)


@mutant(killer=f"{_DEQUEUE}leadership_is_confirmed_before_orders_are_handed_out")
def hands_out_without_leading(patch: pytest.MonkeyPatch) -> None:
    """Mutant: a deposed queue leader dispatches orders that the new leader has already dispatched or completed."""

    async def trusting(self: ShopReplica, context: Any) -> None:
        """Does not confirm that this node is still the leader."""

    patch.setattr(ShopReplica, "confirm_leadership", trusting)


@mutant(killer=f"{_SERVICER}only_a_confirmed_leader_reports_pending_or_unknown_but_any_node_reports_completed")
def responds_to_waiters_without_leading(patch: pytest.MonkeyPatch) -> None:
    """Mutant: a deposed queue leader wrongly tells a waiting customer that the order is pending or unknown."""
    hands_out_without_leading.apply(patch)


@mutant(killer=f"{_DEQUEUE}a_poll_that_outlives_its_leaders_term_hands_out_nothing")
def keeps_claims_when_deposed(patch: pytest.MonkeyPatch) -> None:
    """Mutant: a node that becomes the leader again keeps stale claims from its earlier term."""
    patch.setattr(Claims, "release_all", lambda self: None)


@mutant(killer=f"{_DEQUEUE}polls_that_confirm_leadership_at_the_same_time_hand_an_order_out_once")
def treats_every_poll_as_the_latest(patch: pytest.MonkeyPatch) -> None:
    """Mutant: the queue returns an order to a poll that has been superseded, so the executor never sees the order."""
    patch.setattr(Claims, "is_latest", lambda self, poll: True)


@mutant(killer=f"{_DEQUEUE}a_deposed_executor_is_refused")
def accepts_polls_of_a_deposed_executor(patch: pytest.MonkeyPatch) -> None:
    """Mutant: the queue accepts polls from a deposed executor, so two executors receive orders concurrently."""
    begin = Claims.begin

    def forgiving(self: Claims, executor_id: str, epoch: int, held: Collection[str]) -> int:
        return (
            begin(self, self.executor_id, self.epoch, held)
            if epoch < self.epoch
            else begin(self, executor_id, epoch, held)
        )

    patch.setattr(Claims, "begin", forgiving)


@mutant(killer=f"{_HEAP}most_books_come_first_and_ties_go_to_the_earliest_arrival")
def ignores_the_size_of_an_order(patch: pytest.MonkeyPatch) -> None:
    """Mutant: orders are dequeued first come, first served, no matter how many books they contain."""
    push = OrderHeap.push

    def plain(self: OrderHeap, order_id: str, *, priority: int, position: int) -> None:
        push(self, order_id, priority=1, position=position)

    patch.setattr(OrderHeap, "push", plain)


@mutant(killer=f"{_MACHINE}a_different_result_is_an_alarm_and_changes_nothing")
def accepts_any_second_result(patch: pytest.MonkeyPatch) -> None:
    """Mutant: two conflicting results for one order raise no alarm."""
    patch.setattr(OrderResult, "agrees_with", lambda self, record: True)


@mutant(killer=f"{_MACHINE}an_evicted_order_does_not_run_again")
def runs_an_evicted_order_again(patch: pytest.MonkeyPatch) -> None:
    """Mutant: retrying an order that the queue has evicted executes the order a second time."""
    known = QueueCore._known
    patch.setattr(
        QueueCore,
        "_known",
        lambda self, order_id: None if self._completed.is_evicted(order_id) else known(self, order_id),
    )


@mutant(killer=f"{_RECORDER}nothing_is_marked_until_postgresql_recovers")
def marks_before_it_writes(patch: pytest.MonkeyPatch) -> None:
    """Mutant: an order is marked as recorded before it is written, so a PostgreSQL outage loses its record."""

    async def hasty(self: OrderRecorder, records: list[OrderRecord], _retried_ids: list[str]) -> bool:
        await self.node.propose(encode(MarkRecorded(records[-1].changed_index)), timeout_s=1)
        with contextlib.suppress(Exception):
            await self.store.write(records)
        return True

    patch.setattr(OrderRecorder, "_record", hasty)
