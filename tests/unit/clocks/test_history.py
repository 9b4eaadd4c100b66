"""Appending an event ticks the clock, and packing and unpacking preserves the events."""

import msgspec
from hypothesis import given, strategies as st

from utils.clocks.history import (
    EventHistory,
    HistoryEvent,
    append_event,
    last_clock,
    pack,
    pack_clock,
    unpack,
    unpack_clock,
)
from utils.clocks.vector_clock import VectorClock

HOSTS = ("orchestrator", "order_queue", "order_executor", "database", "payment", "orchestrator_2")

hosts = st.sampled_from(HOSTS)
clocks = st.dictionaries(hosts, st.integers(0, 2**63 - 1)).map(VectorClock)
events = st.builds(
    HistoryEvent, hosts, st.text(min_size=1), clocks, st.integers(0, 2**63 - 1), st.integers(0, 2**63 - 1)
)


@given(events)
def test_an_event_is_the_same_after_packing(event: HistoryEvent) -> None:
    assert unpack(pack(event)) == event


@given(clocks)
def test_a_clock_is_the_same_after_packing_and_nothing_packs_to_nothing(clock: VectorClock) -> None:
    assert unpack_clock(pack_clock(clock)) == clock
    assert (pack_clock(clock) == b"") == (clock == VectorClock())


def test_an_event_of_a_usual_order_takes_some_forty_bytes() -> None:
    clock = VectorClock({**dict.fromkeys(HOSTS[:5], 2), "order_executor": (1 << 20) + 2})
    assert len(pack(HistoryEvent("database", "committed", clock, epoch=1, number=1))) < 40


@given(st.lists(clocks, max_size=5), clocks)
def test_the_clock_of_an_event_covers_itself_and_all_received_clocks(
    received: list[VectorClock], last: VectorClock
) -> None:
    history: EventHistory = ()
    for clock in received:
        history = append_event(history, "host", "event", clock)
    before = last_clock(history)
    after = last_clock(append_event(history, "host", "event", last))
    assert after == before.merge(last).tick("host")
    assert after["host"] == len(received) + 1


def test_packed_bytes_do_not_depend_on_what_a_replica_has_packed_before() -> None:
    """The two clocks are equal, so a cache that compares clocks would return the first one's bytes for both."""
    one, other = VectorClock({"a": 1, "b": 2}), VectorClock({"b": 2, "a": 1})
    for clock, hosts in ((one, ["a", "b"]), (other, ["b", "a"])):
        assert list(msgspec.msgpack.decode(pack_clock(clock))) == hosts
        (event,) = append_event((), "c", "event", clock)
        assert list(msgspec.msgpack.decode(event)[2]) == [*hosts, "c"]
