"""The laws of vector clocks, over generated clocks and generated histories."""

import pytest
from hypothesis import given, strategies as st

from utils.clocks.vector_clock import TRACE_PREFIX, VectorClock

PROCESSES = ("transaction_verification", "fraud_detection", "suggestions")

clocks = st.dictionaries(st.sampled_from(PROCESSES), st.integers(0, 4)).map(VectorClock)
processes = st.sampled_from(PROCESSES)


@given(clocks)
def test_processes_that_counted_nothing_make_no_difference(clock: VectorClock) -> None:
    padded = VectorClock({**dict.fromkeys(PROCESSES, 0), **clock.entries})
    assert padded == clock
    assert hash(padded) == hash(clock)
    assert padded <= clock
    assert not padded.happened_before(clock)
    assert not padded.concurrent_with(clock)


@given(clocks, clocks)
def test_exactly_one_of_four_relations_holds(x: VectorClock, y: VectorClock) -> None:
    assert [x == y, x.happened_before(y), y.happened_before(x), x.concurrent_with(y)].count(True) == 1


@given(clocks, clocks, clocks)
def test_merge_is_the_least_upper_bound(x: VectorClock, y: VectorClock, z: VectorClock) -> None:
    merged = x.merge(y)
    assert x <= merged
    assert y <= merged
    assert not (x <= z and y <= z) or merged <= z


@given(clocks, processes)
def test_tick_counts_one_event_of_one_process(clock: VectorClock, process: str) -> None:
    before = clock.entries
    ticked = clock.tick(process)
    assert clock.happened_before(ticked)
    assert ticked.entries == {**before, process: before.get(process, 0) + 1}
    assert clock.entries == before


@given(st.lists(st.tuples(processes, st.none() | st.integers(0, 30)), max_size=30))
def test_clocks_order_events_exactly_as_their_causes_do(history: list[tuple[str, int | None]]) -> None:
    """Each event ticks the clock of its process. Some events first merge the clock of an earlier event."""
    now = dict.fromkeys(PROCESSES, VectorClock())
    past: dict[str, set[int]] = {process: set() for process in PROCESSES}
    events: list[tuple[VectorClock, set[int]]] = []
    for number, (process, source) in enumerate(history):
        if source is not None and source < number:
            clock, causes = events[source]
            now[process] = now[process].merge(clock)
            past[process] = past[process] | causes
        now[process] = now[process].tick(process)
        past[process] = past[process] | {number}
        events.append((now[process], past[process]))
    for x, (x_clock, _) in enumerate(events):
        for y, (y_clock, y_causes) in enumerate(events):
            assert x_clock.happened_before(y_clock) == (x != y and x in y_causes)


def test_entries_cannot_be_changed_from_outside() -> None:
    given_entries = {"a": 1}
    clock = VectorClock(given_entries)
    given_entries["a"] = 5
    clock.entries["a"] = 6
    assert clock["a"] == 1


def test_negative_count_is_refused() -> None:
    with pytest.raises(ValueError, match="negative"):
        VectorClock({"a": -1})


@given(clocks, processes)
def test_the_traces_id_travels_with_a_clock_but_is_not_among_its_counts(clock: VectorClock, process: str) -> None:
    traced = clock.merge(VectorClock({f"{TRACE_PREFIX}abc": 1})).tick(process)
    assert f"{TRACE_PREFIX}abc" in traced.entries
    assert traced.counts == clock.tick(process).entries
