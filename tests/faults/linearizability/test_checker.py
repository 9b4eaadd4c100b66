"""Tests the linearizability checker on histories with a known verdict."""

import itertools
from collections.abc import Sequence
from typing import Any

import pytest
from hypothesis import given, settings, strategies as st

from tests.faults.linearizability.checker import UndecidedError, check
from tests.faults.linearizability.history import UNKNOWN, History, Operation
from tests.faults.linearizability.models import (
    CompareAndSet,
    Complete,
    Dequeue,
    Enqueue,
    GetOrder,
    QueueModel,
    Read,
    RegisterModel,
    Write,
    without_unread_values,
)


def history(*lines: tuple[int, int | None, Any, Any]) -> list[Operation]:
    """Builds a history from (called_at, returned_at, call, result) tuples."""
    return [
        Operation(f"client {number}", call, called_at, returned_at, result)
        for number, (called_at, returned_at, call, result) in enumerate(lines)
    ]


WRITE_A, LOST_A = (0, 1, Write("a"), 1), (0, None, Write("a"), UNKNOWN)
SLOW_A = (0, 9, Write("a"), 1)
SEES_NOTHING, SEES_A = (1, 2, Read(), (None, 0)), (3, 4, Read(), ("a", 1))
REGISTERS = {
    "one client after the other": (True, WRITE_A, (2, 3, Read(), ("a", 1)), (4, 5, CompareAndSet("b", 1), 2)),
    "a read of what was overwritten": (False, WRITE_A, (2, 3, Write("b"), 2), (4, 5, Read(), ("a", 1))),
    "a read concurrent with a write that misses it": (True, SLOW_A, SEES_NOTHING),
    "a read concurrent with a write that sees it": (True, SLOW_A, SEES_A),
    "a write that is seen after it was not": (True, SLOW_A, SEES_NOTHING, SEES_A),
    "a write that is not seen after it was": (False, SLOW_A, SEES_A, (5, 6, Read(), (None, 0))),
    "a lost write": (False, WRITE_A, (2, 3, Read(), (None, 0))),
    "two writes with one version": (False, SLOW_A, (1, 2, Write("b"), 1)),
    "a conditional write at another version": (True, WRITE_A, (2, 3, CompareAndSet("b", 0), None)),
    "one that succeeds at another version": (False, WRITE_A, (2, 3, CompareAndSet("b", 0), 1)),
    "one that fails at its version": (False, WRITE_A, (2, 3, CompareAndSet("b", 1), None)),
    "an unanswered write that never took effect": (True, LOST_A, SEES_NOTHING),
    "one that took effect late": (True, LOST_A, SEES_NOTHING, SEES_A),
    "one that took effect and then vanished": (False, LOST_A, SEES_NOTHING, SEES_A, (5, 6, Read(), (None, 0))),
    "one that took effect before it was called": (False, (3, None, Write("a"), UNKNOWN), (1, 2, Read(), ("a", 1))),
}

POSITIONS = {1: 10, 2: 20, 3: 30}
FIRST, SECOND = (0, 1, Enqueue(1, 5), 10), (2, 3, Enqueue(2, 7), 20)
AS_LARGE = (2, 3, Enqueue(2, 5), 20)
COMPLETED = (4, 5, Complete(2), None)
LOST_ORDER, DEQUEUED = (0, None, Enqueue(3, 9), UNKNOWN), (4, 5, Dequeue((), 2), (3,))
# Each case is (whether the history is linearizable, each order's reported queue position, *operations).
QUEUES = {
    "the larger order first": (True, POSITIONS, FIRST, SECOND, (4, 5, Dequeue((), 2), (2, 1))),
    "a dequeue that skips an order": (False, POSITIONS, FIRST, SECOND, (4, 5, Dequeue((), 2), (2,))),
    "the smaller order first": (False, POSITIONS, FIRST, SECOND, (4, 5, Dequeue((), 2), (1, 2))),
    "the smaller order alone": (False, POSITIONS, FIRST, SECOND, (4, 5, Dequeue((), 2), (1,))),
    "nothing, as after a change of leader": (True, POSITIONS, FIRST, SECOND, (4, 5, Dequeue((), 2), ())),
    "of one size, the earlier order": (True, POSITIONS, FIRST, AS_LARGE, (4, 5, Dequeue((), 1), (1,))),
    "of one size, the later order": (False, POSITIONS, FIRST, AS_LARGE, (4, 5, Dequeue((), 1), (2,))),
    "an order that is still pending": (True, POSITIONS, FIRST, SECOND, COMPLETED, (6, 7, Dequeue((), 2), (1,))),
    "an order that has completed": (False, POSITIONS, FIRST, SECOND, COMPLETED, (6, 7, Dequeue((), 2), (2, 1))),
    "an order that is held": (False, POSITIONS, FIRST, SECOND, (6, 7, Dequeue((2,), 2), (2, 1))),
    "an accepted order that is lost": (False, POSITIONS, FIRST, SECOND, (4, 5, GetOrder(1), "unknown")),
    "one that waits": (True, POSITIONS, FIRST, SECOND, (4, 5, GetOrder(1), "pending")),
    "one that completed by itself": (False, POSITIONS, FIRST, SECOND, (4, 5, GetOrder(1), "completed")),
    "positions that do not grow": (False, POSITIONS, (0, 1, Enqueue(2, 5), 20), (2, 3, Enqueue(1, 5), 10)),
    "a timed-out order that is dequeued": (True, {3: 30}, LOST_ORDER, DEQUEUED),
    "one that nobody enqueued": (False, {3: 30}, DEQUEUED),
    "a timed-out order that never appears": (
        True,
        {2: 20},
        LOST_ORDER,
        (1, 2, Enqueue(2, 7), 20),
        (4, 5, Dequeue((), 1), (2,)),
    ),
}


@pytest.mark.parametrize(("verdict", "lines"), [(row[0], row[1:]) for row in REGISTERS.values()], ids=REGISTERS)
def test_histories_of_a_register_are_judged(verdict: bool, lines: Sequence[Any]) -> None:
    assert (check(RegisterModel(), history(*lines)) is None) is verdict


@pytest.mark.parametrize(
    ("verdict", "positions", "lines"), [(row[0], row[1], row[2:]) for row in QUEUES.values()], ids=QUEUES
)
def test_histories_of_the_queue_are_judged(verdict: bool, positions: dict[int, int], lines: Sequence[Any]) -> None:
    assert (check(QueueModel(positions), history(*lines)) is None) is verdict


def test_a_violation_says_how_far_the_history_could_be_explained() -> None:
    violation = check(RegisterModel(), history((0, 1, Write("a"), 1), (2, 3, Read(), ("b", 1))))
    assert violation is not None
    assert (violation.explained, violation.state) == (1, ("a", 1))
    assert [operation.call for operation in violation.stuck] == [Read()]
    assert "Read()" in str(violation)


def test_a_search_that_exceeds_its_step_limit_is_undecided() -> None:
    with pytest.raises(UndecidedError):
        check(RegisterModel(), history((0, 1, Write("a"), 1), (2, 3, Read(), ("b", 1))), steps_max=2)


def test_many_unanswered_writes_do_not_make_the_search_explode() -> None:
    recorded = History()
    for number in range(60):
        recorded.unanswered(f"lost {number}", Write("lost"), recorded.call())
    for version in range(1, 301):
        recorded.answered("writer", Write("x"), recorded.call(), version)
        recorded.answered("reader", Read(), recorded.call(), ("x", version))
    assert check(RegisterModel(), recorded.operations, steps_max=100_000) is None


def test_unanswered_writes_that_took_effect_unseen_do_not_make_the_search_explode() -> None:
    """Every second version of the register comes from a timed-out write whose value nobody read.

    The history is linearizable until the last read, which returns an impossible version.
    """
    recorded = History()
    for number in range(40):
        recorded.unanswered(f"lost {number}", Write(f"lost {number}"), recorded.call())
    for version in range(2, 62, 2):
        recorded.answered("writer", Write("x"), recorded.call(), version)
        recorded.answered("reader", Read(), recorded.call(), ("x", version))
    operations = without_unread_values(recorded.operations)
    assert check(RegisterModel(), operations, steps_max=100_000) is None
    recorded.answered("reader", Read(), recorded.call(), ("x", 60 + 10 + 2))
    operations = without_unread_values(recorded.operations)
    assert check(RegisterModel(), operations, steps_max=100_000) is not None


def test_an_unanswered_write_keeps_its_value_if_somebody_read_it() -> None:
    lines = ((0, None, Write("a"), UNKNOWN), (1, None, CompareAndSet("b", 1), UNKNOWN), (2, 3, Read(), ("b", 2)))
    operations = without_unread_values(history(*lines))
    assert [operation.call for operation in operations] == [Write("not read"), CompareAndSet("b", 1), Read()]
    assert check(RegisterModel(), operations) is None


CALLS = st.one_of(
    st.tuples(st.just(Read()), st.sampled_from([(None, 0), ("a", 1), ("b", 1), ("a", 2), ("b", 2)])),
    st.tuples(st.sampled_from([Write("a"), Write("b")]), st.sampled_from([1, 2, UNKNOWN])),
    st.tuples(st.just(CompareAndSet("b", 1)), st.sampled_from([2, None, UNKNOWN])),
)


@st.composite
def histories(draw: st.DrawFn) -> list[Operation]:
    count = draw(st.integers(1, 5))
    moments = draw(st.permutations(range(2 * count)))
    operations = []
    for number in range(count):
        call, result = draw(CALLS)
        called_at, returned_at = sorted(moments[2 * number : 2 * number + 2])
        operations.append(Operation(str(number), call, called_at, None if result is UNKNOWN else returned_at, result))
    return operations


def brute_force(operations: Sequence[Operation]) -> bool:
    answered = [operation for operation in operations if operation.returned_at is not None]
    unanswered = [operation for operation in operations if operation.returned_at is None]
    subsets = itertools.chain.from_iterable(
        itertools.combinations(unanswered, count) for count in range(len(unanswered) + 1)
    )
    return any(is_legal(order) for subset in subsets for order in itertools.permutations([*answered, *subset]))


def is_legal(order: Sequence[Operation]) -> bool:
    state: Any = RegisterModel.initial
    for place, operation in enumerate(order):
        if any(
            later.returned_at is not None and later.returned_at < operation.called_at for later in order[place + 1 :]
        ):
            return False
        state = RegisterModel().step(state, operation.call, operation.result)
        if state is None:
            return False
    return True


@settings(max_examples=400, deadline=None)
@given(histories())
def test_the_verdict_matches_a_brute_force_search(operations: list[Operation]) -> None:
    assert (check(RegisterModel(), operations) is None) == brute_force(operations)
