"""The queue's default limits fit its containers, it refuses orders in time, and a large state has cheap snapshots."""

import dataclasses
import tracemalloc
from functools import partial

import pytest

from benchmarks.memory.orders import Orders
from bookstore.shop.extensions.order_queue import log_format
from bookstore.shop.extensions.order_queue.commands import ClosePeriod
from bookstore.shop.extensions.order_queue.machine import ShopMachine
from bookstore.shop.extensions.order_queue.wakeups import shop_topics_of
from bookstore.shop.rules.changes.money import RefundAll
from deploy.compose_file import read_compose
from order_queue import memory, snapshot_format
from order_queue.capacity import capacity_problem
from order_queue.completed import record_pages
from order_queue.config import QueueConfig
from order_queue.queue_commands import Bounds
from order_queue.wakeups import WakingMachine
from tests.support.order_queue import words
from tests.support.order_queue.fake_store import FakeStore, recording
from tests.support.order_queue.harness import Harness
from tests.support.order_queue.in_memory import NO_BOUNDS, MemoryQueue
from tests.support.waiting import eventually_async
from tests.support.wording import Containing
from utils.raft.state_machine import capture
from utils.rpc.errors import ResourceExhausted
from utils.storage.formats import FormatTooNewError

COMPLETED = 2_500
PENDING = 120


@pytest.fixture(scope="module")
def large_snapshot() -> bytes:
    queue = MemoryQueue()
    queue.commit(words.rejection(1), words.mark_recorded(1), words.evict(1))
    queue.consensus.apply(log_format.activation(16))
    orders = Orders(NO_BOUNDS)
    commands = [orders.enqueue() for _ in range(COMPLETED + PENDING)]
    queue.commit(*commands, words.complete(*map(orders.approval, commands[:COMPLETED])))
    return queue.machine.snapshot()


def restored(snapshot: bytes) -> ShopMachine:
    machine = ShopMachine()
    machine.restore(snapshot)
    return machine


def test_the_default_limits_fit_the_containers(large_snapshot: bytes) -> None:
    """tests/deploy checks that Swarm and Kubernetes have the limits of Compose."""
    services = read_compose()["services"]
    limits = {service["mem_limit"] for name, service in services.items() if name.startswith("order_queue_")}
    assert limits == {f"{QueueConfig.memory_mib}m"}

    paged = capture(restored(large_snapshot))()
    sample = restored(paged).memory

    def scaled(completed: int, pending: int) -> memory.MemoryUse:
        return dataclasses.replace(
            sample,
            pending_bytes=sample.pending_bytes * pending // PENDING,
            completed_orders=completed,
            completed_bytes=sample.completed_bytes * completed // COMPLETED,
        )

    assert not scaled(QueueConfig.remembered_max, 0).should_evict
    assert not scaled(QueueConfig.remembered_max + QueueConfig.unrecorded_max, QueueConfig.pending_max).is_full


def test_the_estimate_covers_the_state_and_two_snapshots(large_snapshot: bytes) -> None:
    paged = capture(restored(large_snapshot))()
    tracemalloc.start()
    try:
        machine = restored(paged)
        snapshots = [capture(machine)() for _ in range(2)]
        used_bytes, _ = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()
    assert snapshots == [paged, paged]
    assert used_bytes < machine.memory.peak_bytes < 1.3 * used_bytes


def test_a_large_state_is_captured_whole_and_unaffected_by_later_commands(large_snapshot: bytes) -> None:
    queue = MemoryQueue()
    queue.machine.restore(large_snapshot)
    encode = capture(WakingMachine(queue.machine, queue.wakeups, partial(shop_topics_of, queue.machine)))
    queue.execute(queue.machine.queue.first_pending(1)[0].order_id)
    queue.commit(
        words.rejection(2, bounds=NO_BOUNDS),
        ClosePeriod(7),
        words.mark_recorded(10**6),
        words.evict(10**6, orders_max=10**6),
    )
    queue.machine.ledger.issued["INV"] = 1
    paged = encode()
    assert len(paged) < len(large_snapshot) / 2
    assert restored(paged).snapshot() == large_snapshot
    assert paged[0] == 16, "release 1.0 must refuse it as too new"
    with pytest.raises(FormatTooNewError):
        restored(bytes([snapshot_format.SNAPSHOT.version + 1]) + paged[1:])


def test_a_small_state_is_captured_for_earlier_releases() -> None:
    queue = MemoryQueue()
    queue.commit(words.enqueue(1), words.rejection(2))
    assert capture(queue.machine)() == queue.machine.snapshot()


@pytest.fixture
def small_budget(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(memory.MemoryUse, "budget_bytes", 100_000)
    monkeypatch.setattr(record_pages, "CACHED_PAGES_MAX", 1)


@pytest.mark.usefixtures("small_budget")
async def test_one_large_order_fills_the_memory_until_it_is_rejected() -> None:
    queue = Harness()
    queue.commit(words.enqueue(1), words.complete(words.approved(1)))
    queue.put(words.order(2), delivery=bytes(20_000))
    refund = RefundAll("Lost.", restock=False)
    for call in (queue.enqueue(3), queue.change_order(words.order_id(1), refund)):
        with pytest.raises(ResourceExhausted, match="the queue is full: 1024 MiB of memory"):
            await call
    assert "is full, and refuses new orders (QUEUE_MEMORY_MIB)" in capacity_problem(queue.machine, queue.bounds)
    assert (await queue.enqueue(1)).position == 1, "a retry is answered"
    queue.commit(words.complete(words.rejected(2)))
    await queue.enqueue(3)


@pytest.mark.usefixtures("small_budget")
async def test_a_state_over_the_budget_opens_whole_and_shrinks_without_a_new_order(large_snapshot: bytes) -> None:
    queue = Harness()
    queue.machine.restore(large_snapshot)
    queue.machine.skipped = 10**6
    queue.commit(words.mark_recorded(10**6))
    assert (queue.machine.remembered_count, queue.machine.queue.pending_count) == (COMPLETED, PENDING)
    assert queue.machine.memory.should_evict
    async with recording(queue, FakeStore()):
        await eventually_async(lambda: not queue.machine.memory.should_evict, "the surplus is evicted")


def test_the_owner_is_warned_before_a_limit_is_reached() -> None:
    queue = MemoryQueue(Bounds(pending_max=5, unrecorded_max=5))
    queue.commit(*map(words.rejection, range(3)))
    assert capacity_problem(queue.machine, queue.bounds) == ""
    queue.commit(words.rejection(3))
    expected = Containing("may soon refuse", "QUEUE_UNRECORDED_MAX", "4 waiting for PostgreSQL", "4 in total")
    assert capacity_problem(queue.machine, queue.bounds) == expected
