"""Tests Dequeue: long polling, how executors claim orders, and how the queue confirms that it is still the leader."""

import asyncio

import pytest
import structlog

from tests.support.order_queue import words
from tests.support.order_queue.harness import WAIT_MS, Harness, started
from utils.rpc.errors import FailedPrecondition, NotLeader


async def test_orders_are_handed_out_by_priority_and_once() -> None:
    queue = Harness()
    queue.commit(words.enqueue(1, 2), words.enqueue(2, 9), words.enqueue(3, 2), words.enqueue(4, 9))
    assert await queue.poll(max_orders=3) == [2, 4, 1]
    assert await queue.poll(2, 4, 1) == [3]
    assert await queue.poll(2, 4, 1, 3) == []


async def test_an_order_whose_hand_out_was_lost_is_handed_out_again() -> None:
    queue = Harness()
    queue.commit(words.enqueue(1), words.enqueue(2))
    assert await queue.poll(max_orders=1) == [1]
    assert await queue.poll(max_orders=1) == [1]


async def test_a_poll_waits_for_the_first_order() -> None:
    queue = Harness()
    queue.commit(words.enqueue(1))
    poll = await started(queue.poll(1, wait_ms=WAIT_MS))
    assert not poll.done()
    queue.commit(words.rejection(2), words.enqueue(3))
    assert await poll == [3]


async def test_leadership_is_confirmed_before_orders_are_handed_out() -> None:
    queue = Harness()
    queue.commit(words.enqueue(1))
    queue.consensus.majority.clear()
    poll = await started(queue.poll())
    assert queue.consensus.barriers == 1
    queue.lose_leadership()
    queue.consensus.majority.set()
    with pytest.raises(NotLeader):
        await poll
    assert not queue.claims.held


async def test_leadership_is_also_confirmed_for_an_order_that_arrives_during_the_poll() -> None:
    queue = Harness()
    poll = await started(queue.poll(wait_ms=WAIT_MS))
    queue.consensus.majority.clear()
    queue.commit(words.enqueue(1))
    await started(asyncio.sleep(0))
    assert not poll.done()
    queue.lose_leadership()
    queue.consensus.majority.set()
    with pytest.raises(NotLeader):
        await poll
    assert not queue.claims.held


async def test_the_commit_of_an_order_confirms_leadership_only_for_a_poll_that_arrived_before_it() -> None:
    queue = Harness()
    poll = await started(queue.poll(wait_ms=WAIT_MS))
    await queue.enqueue(1)
    assert (await poll, queue.consensus.barriers) == ([1], 0)
    await queue.enqueue(2)
    assert (await queue.poll(1), queue.consensus.barriers) == ([2], 1)


async def test_orders_are_chosen_after_leadership_was_confirmed() -> None:
    queue = Harness()
    queue.commit(words.enqueue(1, 1), words.enqueue(2, 1))
    queue.consensus.majority.clear()
    poll = await started(queue.poll(max_orders=2))
    queue.commit(words.enqueue(3, 50), words.complete(words.approved(1)))
    queue.consensus.majority.set()
    assert await poll == [3, 2]


async def test_a_poll_keeps_waiting_if_its_orders_complete_while_leadership_is_confirmed() -> None:
    queue = Harness()
    queue.commit(words.enqueue(1))
    queue.consensus.majority.clear()
    poll = await started(queue.poll(wait_ms=WAIT_MS))
    queue.commit(words.complete(words.approved(1)))
    queue.consensus.majority.set()
    queue.commit(words.enqueue(2))
    assert await poll == [2]


async def test_a_newer_poll_ends_the_one_that_waits_and_only_it_gets_orders() -> None:
    queue = Harness()
    older = await started(queue.poll(wait_ms=WAIT_MS))
    newer = await started(queue.poll(wait_ms=WAIT_MS))
    assert await older == []
    queue.commit(words.enqueue(1))
    assert await newer == [1]


async def test_polls_that_confirm_leadership_at_the_same_time_hand_an_order_out_once() -> None:
    queue = Harness()
    queue.commit(words.enqueue(1), words.enqueue(2))
    queue.consensus.majority.clear()
    polls = [await started(queue.poll(max_orders=2)) for _ in range(3)]
    assert queue.consensus.barriers == 3
    queue.consensus.majority.set()
    assert await asyncio.gather(*polls) == [[], [], [1, 2]]


async def test_a_late_duplicate_of_an_older_poll_is_healed_by_the_next_poll() -> None:
    queue = Harness()
    queue.commit(words.enqueue(1), words.enqueue(2))
    assert await queue.poll(max_orders=1) == [1]
    waiting = await started(queue.poll(1, 2, wait_ms=WAIT_MS))
    await queue.poll(max_orders=1)  # This is a delayed duplicate of the first poll. Nobody reads its response.
    assert await waiting == []
    assert await queue.poll(1, 2) == []


async def test_a_deposed_executor_is_refused() -> None:
    queue = Harness()
    queue.commit(words.enqueue(1))
    assert await queue.poll(epoch=4) == [1]
    with pytest.raises(FailedPrecondition) as refused:
        await queue.poll(1, epoch=3)
    assert refused.value.metadata == {"highest_epoch": "4"}
    assert await queue.poll(1, epoch=4) == []


async def test_a_new_executor_takes_over_what_the_old_one_held_and_ends_its_poll() -> None:
    queue = Harness()
    queue.commit(words.enqueue(1), words.enqueue(2))
    assert await queue.poll(epoch=1, max_orders=2) == [1, 2]
    old = await started(queue.poll(1, 2, epoch=1, wait_ms=WAIT_MS))
    # The new executor recovered order 2 from its decision log, but does not know about order 1.
    assert await queue.poll(2, epoch=2, executor_id="order_executor_2") == [1]
    assert await old == []


async def test_two_executors_in_one_epoch_are_an_alarm() -> None:
    queue = Harness()
    await queue.poll(epoch=2)
    with structlog.testing.capture_logs() as logs, pytest.raises(FailedPrecondition, match="order_executor_1 leads"):
        await queue.poll(epoch=2, executor_id="order_executor_2")
    assert [entry["log_level"] for entry in logs] == ["error"]


async def test_a_new_leader_of_the_queue_hands_out_only_what_the_executor_does_not_hold() -> None:
    queue = Harness()
    queue.lose_leadership()
    queue.commit(words.enqueue(1, 3), words.enqueue(2, 2), words.enqueue(3, 1))
    queue.consensus.win_leadership()
    assert await queue.poll(1, 3, epoch=7) == [2]


async def test_a_poll_that_outlives_its_leaders_term_hands_out_nothing() -> None:
    queue = Harness()
    poll = await started(queue.poll(9, epoch=4, wait_ms=WAIT_MS))
    queue.lose_leadership()
    queue.consensus.win_leadership()
    queue.commit(words.enqueue(1))
    assert await poll == []
    assert not queue.claims.held
    # The queue still remembers the highest epoch, and refuses a lower epoch.
    with pytest.raises(FailedPrecondition):
        await queue.poll(epoch=3)


async def test_a_cancelled_poll_hands_out_nothing() -> None:
    queue = Harness()
    poll = await started(queue.poll(wait_ms=WAIT_MS))
    poll.cancel()
    await asyncio.wait((poll,))
    queue.commit(words.enqueue(1))
    assert await queue.poll() == [1]
