"""Tests when the recorder writes completed orders to PostgreSQL, marks them as recorded, and evicts them.

These tests use a fake store. The tests in tests/integration/order_queue use a real PostgreSQL.
"""

import asyncio
from collections.abc import Iterator, Sequence
from unittest import mock

import psycopg
import pytest
import structlog

from bookstore.shop.rules.record.shop_record import ShopRecord
from order_queue.log_format import EXCEPTIONS_SINCE
from order_queue.queue_commands import Bounds
from order_queue.records import watermark
from order_queue.records.recorder import BATCH_MAX, EVICT_BATCH_MAX
from tests.support.order_queue import words
from tests.support.order_queue.fake_store import FakeStore, recording
from tests.support.order_queue.harness import Harness
from tests.support.waiting import eventually_async
from utils.raft.errors import OutcomeUnknownError


async def test_completed_orders_are_written_in_order_and_marked() -> None:
    queue, store = Harness(), FakeStore()
    queue.commit(words.enqueue(1), words.enqueue(2), words.rejection(3))
    async with recording(queue, store):
        queue.commit(words.complete(words.approved(2)))
        await eventually_async(lambda: queue.machine.unrecorded_count == 0, "all orders are recorded")
    assert store.order_ids == [words.order_id(3), words.order_id(2)]
    assert queue.machine.record(words.order_id(2)) is not None
    assert store.closed == 1


async def test_orders_that_complete_together_are_written_together() -> None:
    queue, store = Harness(), FakeStore()
    async with recording(queue, store, interval_s=0.05):
        await asyncio.sleep(0)
        for number in range(20):
            queue.commit(words.rejection(number))
            await asyncio.sleep(0)
        await eventually_async(lambda: queue.machine.unrecorded_count == 0, "all orders are recorded")
    assert [len(batch) for batch in store.batches] == [20]


async def test_orders_that_complete_during_a_write_are_batched() -> None:
    queue = Harness()

    class BusyStore(FakeStore):
        async def write(self, records: Sequence[ShopRecord]) -> None:
            await super().write(records)
            if len(self.batches) == 1:
                queue.commit(words.rejection(2))
                asyncio.get_running_loop().call_later(0.001, queue.commit, words.rejection(3))

    store = BusyStore()
    async with recording(queue, store, interval_s=0.1):
        queue.commit(words.rejection(1))
        await eventually_async(lambda: len(store.order_ids) == 3, "all orders are written")
    assert [len(batch) for batch in store.batches] == [1, 2]


async def test_batches_shrink_while_they_time_out_and_grow_again_afterwards() -> None:
    queue, store = Harness(), FakeStore()
    store.failures = [TimeoutError(), TimeoutError()]
    queue.commit(*(words.rejection(number) for number in range(16)))
    async with recording(queue, store):
        await eventually_async(lambda: queue.machine.unrecorded_count == 0, "all orders are recorded")
    assert [len(batch) for batch in store.batches] == [4, 8, 4]


async def test_a_backlog_is_written_in_bounded_batches() -> None:
    queue, store = Harness(), FakeStore()
    bounds = Bounds(pending_max=9, unrecorded_max=9_999)
    queue.commit(*(words.rejection(number, bounds=bounds) for number in range(2 * BATCH_MAX + 1)))
    async with recording(queue, store):
        await eventually_async(lambda: queue.machine.unrecorded_count == 0, "all orders are recorded")
    assert [len(batch) for batch in store.batches] == [BATCH_MAX, BATCH_MAX, 1]


@pytest.mark.parametrize("failure", [psycopg.OperationalError("gone"), OSError("no route"), TimeoutError()], ids=type)
async def test_nothing_is_marked_until_postgresql_recovers(failure: Exception) -> None:
    queue, store = Harness(), FakeStore()
    queue.commit(words.rejection(1))
    store.failures = [failure] * 4
    with structlog.testing.capture_logs() as logs:
        async with recording(queue, store):
            await eventually_async(lambda: len(store.failures) < 4, "a write has failed")
            assert queue.machine.unrecorded_count == 1
            await eventually_async(lambda: queue.machine.unrecorded_count == 0, "all orders are recorded")
    assert store.order_ids == [words.order_id(1)]
    # An outage is logged when it begins, not at every retry.
    assert [entry["log_level"] for entry in logs] == ["warning", "info"]


@pytest.fixture
def _quiet() -> Iterator[None]:
    """Without a service's configuration, structlog takes seconds to draw a traceback."""
    with structlog.testing.capture_logs():
        yield


def _queue_at(level: int) -> Harness:
    queue = Harness()
    queue.consensus.apply(queue.machine.activation(level))
    return queue


@pytest.mark.usefixtures("_quiet")
@pytest.mark.parametrize(
    ("bug", "cause"),
    [(KeyError("a name"), "raised KeyError"), (psycopg.errors.UntranslatableCharacter("a name"), "SQLSTATE 22P05")],
)
async def test_the_others_are_recorded_and_evicted_while_one_order_fails(bug: Exception, cause: str) -> None:
    queue, store = _queue_at(EXCEPTIONS_SINCE), FakeStore()
    stuck = words.order_id(1)
    store.bugs[stuck] = bug
    bounds = Bounds(pending_max=9, unrecorded_max=5)
    async with recording(queue, store, remembered_max=1) as recorder:
        for first in range(0, 20, 4):
            queue.commit(*(words.rejection(number, bounds=bounds) for number in range(first, first + 4)))
            await eventually_async(lambda: queue.machine.completed_ids() == [stuck], "the others are evicted")
        assert (queue.machine.completed_count, queue.machine.unrecorded_ids()) == (20, [stuck])
        assert len(store.order_ids) == 19
        assert f"order {queue.machine.record(stuck).number} " in recorder.problem()
        assert cause in recorder.problem()
        assert "a name" not in recorder.problem()
        store.bugs.clear()
        await eventually_async(lambda: not queue.machine.unrecorded_count, "it is retried without a new order")
        assert (store.order_ids[-1], recorder.problem()) == (stuck, "")


@pytest.mark.usefixtures("_quiet")
async def test_during_an_upgrade_the_orders_behind_a_failing_one_are_written_once_and_marked_later() -> None:
    queue, store = _queue_at(EXCEPTIONS_SINCE - 1), FakeStore()
    store.bugs[words.order_id(1)] = KeyError()
    bounds = Bounds(pending_max=9, unrecorded_max=9_999)
    queue.commit(*(words.rejection(number, bounds=bounds) for number in range(BATCH_MAX + 9)))
    async with recording(queue, store, remembered_max=0) as recorder:
        await eventually_async(lambda: len(store.order_ids) == BATCH_MAX + 8, "the others are written")
        assert queue.machine.unrecorded_count == queue.machine.remembered_count == BATCH_MAX + 8
        assert queue.machine.active_level == EXCEPTIONS_SINCE - 1
        assert "upgrade finish" in recorder.problem()
        queue.consensus.apply(queue.machine.activation(EXCEPTIONS_SINCE))
        await eventually_async(lambda: queue.machine.remembered_count == 1, "the others are evicted")
    assert len(store.order_ids) == BATCH_MAX + 8


@pytest.mark.usefixtures("_quiet")
async def test_a_full_list_of_exceptions_marks_no_failing_order(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(watermark, "EXCEPTIONS_MAX", 2)
    queue, store = _queue_at(EXCEPTIONS_SINCE), FakeStore()
    store.bugs = {words.order_id(number): KeyError() for number in (1, 3, 5)}
    queue.commit(*(words.rejection(number) for number in range(7)))
    async with recording(queue, store, remembered_max=0):
        await eventually_async(lambda: queue.machine.remembered_count == 4, "some are evicted")
        assert list(map(words.number_of, queue.machine.unrecorded_ids())) == [1, 3, 5, 6]


@pytest.mark.usefixtures("_quiet")
async def test_the_recorder_survives_a_bug_that_belongs_to_no_order() -> None:
    queue, store = Harness(), FakeStore()
    store.recorded_before = mock.AsyncMock(side_effect=[KeyError(), 0])
    queue.commit(words.rejection(1))
    async with recording(queue, store):
        await eventually_async(lambda: store.recorded_before.called, "the bug is met")
        queue.commit(words.rejection(2))
        await eventually_async(lambda: len(store.order_ids) == 2, "all orders are written")


async def test_orders_that_were_written_but_not_marked_are_written_again() -> None:
    queue, store = Harness(), FakeStore()
    queue.commit(words.rejection(1))
    queue.consensus.failures = [OutcomeUnknownError("lost")]
    async with recording(queue, store):
        await eventually_async(lambda: queue.machine.unrecorded_count == 0, "all orders are recorded")
    assert store.order_ids == [words.order_id(1)] * 2


async def test_only_the_leader_writes_and_a_new_leader_resumes() -> None:
    queue, store = Harness(), FakeStore()
    queue.lose_leadership()
    async with recording(queue, store):
        queue.commit(words.rejection(1))
        for _ in range(20):
            await asyncio.sleep(0)
        assert not store.tried.is_set()
        queue.consensus.win_leadership()
        queue.wakeups.wake_all()
        await eventually_async(lambda: queue.machine.unrecorded_count == 0, "all orders are recorded")
    assert store.order_ids == [words.order_id(1)]


async def test_old_orders_are_evicted_in_bounded_batches() -> None:
    queue, store = Harness(), FakeStore()
    bounds = Bounds(pending_max=9, unrecorded_max=9_999)
    queue.commit(*(words.rejection(number, bounds=bounds) for number in range(EVICT_BATCH_MAX + 1)))
    store.old_up_to = EVICT_BATCH_MAX + 1
    async with recording(queue, store):
        await eventually_async(lambda: queue.machine.is_evicted(words.order_id(0)), "the order is evicted")
        queue.commit(words.rejection(5_000))
        await eventually_async(
            lambda: queue.machine.is_evicted(words.order_id(EVICT_BATCH_MAX)), "the order is evicted"
        )
    assert not queue.machine.is_evicted(words.order_id(5_000))
    assert queue.machine.completed_count == EVICT_BATCH_MAX + 2


async def test_the_oldest_orders_are_evicted_when_there_are_too_many() -> None:
    queue, store = Harness(), FakeStore()
    queue.commit(*(words.rejection(number) for number in range(8)))
    async with recording(queue, store, remembered_max=5):
        await eventually_async(lambda: queue.machine.remembered_count == 5, "the oldest orders are evicted")
        assert [queue.machine.is_evicted(words.order_id(number)) for number in range(8)] == [True] * 3 + [False] * 5
        store.failures = [psycopg.OperationalError("gone")] * 2
        queue.commit(*(words.rejection(number) for number in range(8, 12)))
        await eventually_async(lambda: len(store.failures) == 1, "a write has failed")
        assert queue.machine.remembered_count == 9, "what PostgreSQL does not have is kept"
        await eventually_async(lambda: queue.machine.remembered_count == 5, "the oldest orders are evicted")


async def test_orders_are_recorded_also_when_their_age_cannot_be_read() -> None:
    queue, store = Harness(), FakeStore()

    async def unavailable(age_s: float) -> int:
        raise psycopg.OperationalError("gone")

    store.recorded_before = unavailable
    queue.commit(words.rejection(1))
    async with recording(queue, store):
        await eventually_async(lambda: queue.machine.unrecorded_count == 0, "all orders are recorded")
        queue.commit(words.rejection(2))
        await eventually_async(lambda: len(store.order_ids) == 2, "all orders are written")
