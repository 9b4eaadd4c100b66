"""Small wrong changes to the queue of orders. See tests/simulation/mutation.py."""

import contextlib
from collections.abc import Collection
from typing import Any

import pytest

from order_queue.claims import Claims
from order_queue.commands import MarkRecorded, encode
from order_queue.order_heap import OrderHeap
from order_queue.queue_machine import QueueMachine
from order_queue.recorder import BATCH_MAX, OrderRecorder
from order_queue.servicer import OrderQueueServicer
from tests.simulation.mutation import mutant
from utils.domain.order_record import OrderRecord, OrderResult

_CLAIMS = "tests/unit/order_queue/test_claims.py::test_"
_DEQUEUE = "tests/unit/order_queue/test_dequeue.py::test_"
_HEAP = "tests/unit/order_queue/test_order_heap.py::test_"
_MACHINE = "tests/unit/order_queue/test_queue_machine.py::test_"
_RECORDER = "tests/unit/order_queue/test_recorder.py::test_"
_SERVICER = "tests/unit/order_queue/test_servicer.py::test_"


@mutant(killer=f"{_DEQUEUE}an_order_whose_hand_out_was_lost_is_handed_out_again")
def dequeue_deletes_early(patch: pytest.MonkeyPatch) -> None:
    """The order leaves the queue when it is handed out: an executor that dies takes it along."""
    hand_out = OrderQueueServicer._hand_out

    def greedy(self: OrderQueueServicer, poll: int, orders_max: int) -> list[OrderRecord]:
        records = hand_out(self, poll, orders_max)
        for record in records:
            self._machine._heap.remove(record.order_id)
        return records

    patch.setattr(OrderQueueServicer, "_hand_out", greedy)


@mutant(killer=f"{_DEQUEUE}leadership_is_confirmed_before_orders_are_handed_out")
def hands_out_without_leading(patch: pytest.MonkeyPatch) -> None:
    """A deposed leader of the queue hands out what the new one has handed out already, or has seen to end."""

    async def trusting(self: OrderQueueServicer, context: Any) -> None:
        """Nobody is asked."""

    patch.setattr(OrderQueueServicer, "_confirm_leadership", trusting)


@mutant(killer=f"{_SERVICER}only_a_confirmed_leader_says_pending_or_unknown_but_any_node_knows_an_end")
def answers_waiters_without_leading(patch: pytest.MonkeyPatch) -> None:
    """A deposed leader of the queue tells a customer who waits that the order is pending, or was never accepted."""
    hands_out_without_leading.plant(patch)


@mutant(killer=f"{_DEQUEUE}a_poll_that_outlives_its_leaders_term_hands_out_nothing")
def keeps_claims_when_deposed(patch: pytest.MonkeyPatch) -> None:
    """A node that leads again believes what an executor held in another time."""
    patch.setattr(Claims, "forget", lambda self: None)


@mutant(killer=f"{_DEQUEUE}polls_that_confirm_leadership_at_the_same_time_hand_an_order_out_once")
def every_poll_counts(patch: pytest.MonkeyPatch) -> None:
    """An older poll that still waits gets an order, and its answer has no reader."""
    patch.setattr(Claims, "counts", lambda self, poll: True)


@mutant(killer=f"{_DEQUEUE}a_deposed_executor_is_refused")
def takes_polls_of_the_deposed(patch: pytest.MonkeyPatch) -> None:
    """Two executors get orders at the same time."""
    begin = Claims.begin

    def forgiving(self: Claims, executor_id: str, epoch: int, held: Collection[str]) -> int:
        return (
            begin(self, self.executor_id, self.epoch, held)
            if epoch < self.epoch
            else begin(self, executor_id, epoch, held)
        )

    patch.setattr(Claims, "begin", forgiving)


@mutant(killer=f"{_HEAP}most_books_come_first_and_ties_go_to_the_earliest_arrival")
def forgets_the_size_of_an_order(patch: pytest.MonkeyPatch) -> None:
    """Orders are taken as they come, however many books they are for."""
    push = OrderHeap.push

    def plain(self: OrderHeap, order_id: str, *, quantity: int, position: int) -> None:
        push(self, order_id, quantity=1, position=position)

    patch.setattr(OrderHeap, "push", plain)


@mutant(killer=f"{_MACHINE}a_different_result_is_an_alarm_and_changes_nothing")
def believes_any_second_result(patch: pytest.MonkeyPatch) -> None:
    """Two ends of one order pass in silence."""
    patch.setattr(OrderResult, "agrees_with", lambda self, record: True)


@mutant(killer=f"{_MACHINE}a_forgotten_order_does_not_run_again")
def runs_a_forgotten_order_again(patch: pytest.MonkeyPatch) -> None:
    """An Idempotency-Key that is older than the queue's memory buys a second time."""
    known = QueueMachine._known
    patch.setattr(
        QueueMachine, "_known", lambda self, order_id: None if self.is_forgotten(order_id) else known(self, order_id)
    )


@mutant(killer=f"{_RECORDER}without_postgresql_nothing_is_marked_until_it_is_back")
def marks_before_it_writes(patch: pytest.MonkeyPatch) -> None:
    """PostgreSQL is away, and an ended order is never recorded."""

    async def hasty(self: OrderRecorder) -> bool:
        records = self._machine.first_unrecorded(BATCH_MAX)
        await self._node.propose(encode(MarkRecorded(records[-1].changed_index)), timeout_s=1)
        with contextlib.suppress(Exception):
            await self._store.write(records)
        return True

    patch.setattr(OrderRecorder, "_record", hasty)
