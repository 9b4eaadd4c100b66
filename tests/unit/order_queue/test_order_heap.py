import threading
from collections.abc import Callable

import pytest
from hypothesis import given, strategies as st

from order_queue.order_heap import OrderHeap


def heap_of(*orders: tuple[str, int, int]) -> OrderHeap:
    heap = OrderHeap()
    for order_id, quantity, position in orders:
        heap.push(order_id, priority=quantity, position=position)
    return heap


def test_most_books_come_first_and_ties_go_to_the_earliest_arrival() -> None:
    heap = heap_of(("late", 5, 9), ("small", 1, 1), ("early", 5, 4), ("large", 7, 8))
    assert heap.first(10) == ["large", "early", "late", "small"]


def test_removed_orders_do_not_pile_up_in_the_heap() -> None:
    heap = heap_of(("large", 99, 0))
    for position in range(1, 2_000):
        heap.push(f"{position}", priority=1, position=position)
        heap.remove(f"{position}")
    assert len(heap._heap) < 100
    assert heap.first(2) == ["large"]


def test_counting_the_orders_ahead_does_not_look_at_every_order() -> None:
    """Counting must be cheap, because it runs on the event loop that sends Raft heartbeats.

    Thousands of customers may poll their orders each second.
    """
    looks = 0

    class Position(int):
        __hash__ = int.__hash__

        def __eq__(self, other: object) -> bool:
            nonlocal looks
            looks += 1
            return int(self) == other

    heap = heap_of(*((f"{position}", 1, Position(position)) for position in range(10_000)))
    looks = 0
    assert heap.ahead_of("7000") == 7_000
    assert 0 < looks < 100


def test_with_ageing_an_order_overtakes_larger_orders_that_arrive_much_later() -> None:
    heap = OrderHeap(ageing=10)
    for order_id, quantity, position in (("small", 1, 1), ("at once", 3, 20), ("just in time", 3, 21), ("late", 3, 22)):
        heap.push(order_id, priority=quantity, position=position)
    assert heap.first(4) == ["at once", "small", "just in time", "late"]


def test_an_order_is_not_pushed_twice() -> None:
    heap = heap_of(("a", 3, 1))
    with pytest.raises(AssertionError, match="already in the heap"):
        heap.push("a", priority=3, position=2)


@given(st.lists(st.tuples(st.integers(1, 5), st.booleans()), max_size=200), st.integers(0, 20))
def test_it_agrees_with_a_sorted_list(steps: list[tuple[int, bool]], count: int) -> None:
    heap = heap_of()
    model: list[tuple[int, int, str]] = []
    for position, (quantity, remove_first) in enumerate(steps):
        heap.push(f"{position}", priority=quantity, position=position)
        model.append((-quantity, position, f"{position}"))
        model.sort()
        if remove_first:
            assert heap.first(1) == [model[0][2]]
            heap.remove(model.pop(0)[2])
    excluded = {entry[2] for entry in model[::2]}
    assert heap.first(count) == [entry[2] for entry in model][:count]
    assert heap.first(count, excluding=excluded) == [entry[2] for entry in model[1::2]][:count]
    assert heap.first(len(model) + 1) == [entry[2] for entry in model]


@given(st.lists(st.tuples(st.integers(1, 5), st.booleans()), max_size=60), st.sampled_from([0, 1, 20, 1_000]))
def test_the_orders_ahead_are_those_that_leave_the_heap_earlier(steps: list[tuple[int, bool]], ageing: int) -> None:
    heap = OrderHeap(ageing=ageing)
    for number, (quantity, is_removed) in enumerate(steps):
        heap.push(f"{number}", priority=quantity, position=20 * number)
        if is_removed:
            heap.remove(f"{number}")
    claimed = heap.first(len(steps))[::3]
    waiting = heap.first(len(steps), excluding=claimed)
    assert [heap.ahead_of(order_id, excluding=claimed) for order_id in waiting] == list(range(len(waiting)))


class _StopsInside(set[str]):
    """An empty set whose membership test blocks the calling thread."""

    def __init__(self) -> None:
        super().__init__()
        self.inside = threading.Event()
        self.go_on = threading.Event()

    def __contains__(self, item: object) -> bool:
        self.inside.set()
        assert self.go_on.wait(timeout=30)
        return False


@pytest.mark.parametrize(
    "call",
    [
        lambda heap: heap.push("c", priority=1, position=3),
        lambda heap: heap.remove("a"),
        lambda heap: heap.first(2),
        lambda heap: heap.ahead_of("b"),
    ],
    ids=["push", "remove", "first", "ahead_of"],
)
def test_a_call_from_another_thread_waits_for_the_lock(call: Callable[[OrderHeap], object]) -> None:
    heap = heap_of(("a", 2, 1), ("b", 1, 2))
    stops_inside = _StopsInside()
    slow = threading.Thread(target=lambda: heap.first(1, excluding=stops_inside), daemon=True)
    slow.start()
    assert stops_inside.inside.wait(timeout=30)
    # The blocked call has popped "a" from the heap, and has not pushed it back yet.
    second = threading.Thread(target=call, args=(heap,), daemon=True)
    second.start()
    second.join(timeout=0.1)
    assert second.is_alive(), "without the lock the call would have returned"
    stops_inside.go_on.set()
    slow.join(timeout=30)
    second.join(timeout=30)
    assert not second.is_alive()
