import tracemalloc
from typing import Any

import msgspec
import pytest

from bookstore.shop.extensions.order_queue.commands import Command
from bookstore.shop.extensions.order_queue.log_format import encode
from bookstore.shop.extensions.order_queue.machine import ShopMachine
from bookstore.shop.extensions.order_queue.shop_state import SNAPSHOT
from bookstore.shop.rules.record.shop_record import ShopRecord
from order_queue.queue_commands import Bounds, Completed, Evicted, Full, InArchive, Registered, ResultAlarm
from tests.support.order_queue import words
from tests.support.order_queue.words import approved, complete, enqueue, mark_recorded, order_id, rejected, rejection
from utils.clocks.history import append_event
from utils.clocks.vector_clock import VectorClock
from utils.domain.order_result import OrderState


def applied(machine: ShopMachine, *commands: Command, start: int = 1) -> list[Any]:
    """Applies the commands at consecutive log indexes, beginning with `start`, and returns their results."""
    return [machine.apply(index, encode(command)) for index, command in enumerate(commands, start)]


def waiting(machine: ShopMachine) -> list[str]:
    return [record.order_id for record in machine.queue.first_pending(1_000)]


@pytest.mark.parametrize("first", [enqueue(1, 3, body=1), rejection(1, body=1)], ids=["enqueued", "rejected"])
@pytest.mark.parametrize("again", [enqueue(1, 8, body=2), rejection(1, body=2)], ids=["enqueue", "reject"])
def test_the_first_command_for_an_order_id_wins_with_its_fingerprint(first: Command, again: Command) -> None:
    machine = words.machine()
    registered, second = applied(machine, first, again)
    assert registered.record.fingerprint == words.fingerprint(1)
    assert second == Registered(registered.record, is_new=False)
    assert waiting(machine) == ([order_id(1)] if registered.record.state is OrderState.PENDING else [])


def test_orders_completed_at_the_same_index_are_recorded_together() -> None:
    machine = words.machine()
    applied(machine, enqueue(1), enqueue(2), rejection(3), complete(approved(2), approved(1)), rejection(4))
    assert [record.order_id for record in machine.first_unrecorded(2)] == [order_id(n) for n in (3, 2, 1)]


def test_an_order_arrives_at_its_index_and_waits() -> None:
    machine = words.machine()
    [outcome] = applied(machine, enqueue(1, 3, body=9), start=41)
    expected = ShopRecord(
        order_id(1),
        OrderState.PENDING,
        41,
        words.fingerprint(9),
        risk_score=12,
        order=words.order(1, 3),
        history=append_event((), "order_queue", "enqueued", VectorClock(words.order(1, 3).clock)),
    )
    assert outcome == Registered(expected, is_new=True)
    assert machine.record(order_id(1)) == expected
    assert machine.is_pending(order_id(1))


@pytest.mark.parametrize("other", [rejected(1, epoch=9), approved(1, code="ANOTHER")])
def test_a_different_result_is_an_alarm_and_changes_nothing(other: Any) -> None:
    machine = words.machine()
    _, first, second = applied(machine, enqueue(1), complete(approved(1)), complete(other))
    assert second == Completed((), (ResultAlarm(other, first.records[0]),))
    assert machine.record(order_id(1)) == first.records[0]


def test_a_result_for_an_order_that_was_never_pending_is_an_alarm() -> None:
    machine = words.machine()
    first, second = applied(machine, rejection(2), complete(approved(1), rejected(2)))
    assert second.alarms == (ResultAlarm(approved(1), None), ResultAlarm(rejected(2), first.record))
    assert machine.record(order_id(1)) is None


def test_the_queue_is_full_at_its_bound_and_has_room_again_after_a_result() -> None:
    bounds = Bounds(pending_max=2, unrecorded_max=100)
    machine = words.machine()
    outcomes = applied(machine, *(enqueue(number, bounds=bounds) for number in (1, 2, 3)), rejection(4, bounds=bounds))
    assert outcomes[2:] == [Full("pending orders", 2)] * 2
    assert machine.record(order_id(3)) is machine.record(order_id(4)) is None
    *_, again = applied(machine, complete(approved(1)), enqueue(3, bounds=bounds), start=5)
    assert again.is_new


def test_too_many_unrecorded_orders_block_new_orders_but_not_results() -> None:
    bounds = Bounds(pending_max=100, unrecorded_max=2)
    machine = words.machine()
    applied(machine, enqueue(1, bounds=bounds), enqueue(2, bounds=bounds), rejection(3, bounds=bounds))
    result, refused = applied(machine, complete(approved(1), approved(2)), enqueue(4, bounds=bounds), start=4)
    assert len(result.records) == 2
    assert refused == Full("completed orders that are not recorded yet", 2)
    _, accepted = applied(machine, mark_recorded(4), enqueue(4, bounds=bounds), start=6)
    assert accepted.is_new


def test_completed_orders_from_an_earlier_version_are_re_encoded() -> None:
    """Records from an older release must be re-encoded, so that equal states always produce identical snapshots."""
    machine, restored = words.machine(), words.machine()
    applied(machine, enqueue(1), complete(approved(1)))
    state = SNAPSHOT.decode(machine.snapshot())
    record = msgspec.msgpack.decode(state.ended[0])
    assert record["order"].pop("discount_code") == ""
    state.ended[0] = msgspec.msgpack.encode(record)
    restored.restore(SNAPSHOT.encode(state))
    assert restored.snapshot() == machine.snapshot()


def test_restoring_takes_little_more_memory_than_the_state() -> None:
    """Restoring a snapshot must need little extra memory.

    Otherwise a node near its memory limit could be killed at every start.
    """
    bounds = Bounds(pending_max=1, unrecorded_max=9_999)
    machine, copy = words.machine(), words.machine()
    applied(machine, *(rejection(number, bounds=bounds) for number in range(5_000)))
    snapshot = machine.snapshot()
    tracemalloc.start()
    try:
        copy.restore(snapshot)
        kept_bytes, peak_bytes = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()
    assert peak_bytes < 1.5 * kept_bytes


def test_an_evicted_order_does_not_run_again() -> None:
    machine = words.machine()
    machine.apply(1, encode(words.enqueue(1)))
    machine.apply(2, encode(words.complete(words.approved(1))))
    machine.apply(3, encode(words.mark_recorded(2)))
    assert machine.apply(4, encode(words.evict(2))) == Evicted(1)
    assert machine.apply(5, encode(words.enqueue(1))) == InArchive()
    assert machine.apply(6, encode(words.rejection(1))) == InArchive()
    assert (machine.queue.pending_count, machine.completed_count) == (0, 1)
