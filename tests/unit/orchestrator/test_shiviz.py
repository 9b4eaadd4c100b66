"""Every event history is exported as a valid ShiViz log that preserves the happened-before relation."""

from dataclasses import dataclass, field
from random import Random

import pytest
from hypothesis import given, settings, strategies as st

from orchestrator.status.shiviz import in_causal_order, shiviz_log
from tests.support.shiviz import parse
from utils.clocks.history import HistoryEvent
from utils.clocks.vector_clock import VectorClock

HOSTS = ("queue", "executor", "database")


@dataclass
class World:
    """Random events on hosts that exchange messages. Some events are lost, and some clocks skip numbers."""

    clocks: dict[str, VectorClock] = field(default_factory=lambda: dict.fromkeys(HOSTS, VectorClock()))
    recorded: list[HistoryEvent] = field(default_factory=list)

    def happen(self, host: str, *, skipping: int, is_recorded: bool) -> None:
        clock = self.clocks[host].merge(VectorClock({host: self.clocks[host][host] + skipping})).tick(host)
        self.clocks[host] = clock
        if is_recorded:
            self.recorded.append(HistoryEvent(host, f"event {len(self.recorded)}", clock))

    def receive(self, host: str, sender: str) -> None:
        self.clocks[host] = self.clocks[host].merge(self.clocks[sender])


hosts = st.sampled_from(HOSTS)
happenings = st.tuples(st.just("happen"), hosts, st.sampled_from([0, 0, 0, 1 << 20]), st.booleans())
receipts = st.tuples(st.just("receive"), hosts, hosts)


def history(steps: list[tuple[str, ...]]) -> list[HistoryEvent]:
    world = World()
    for step in steps:
        match step:
            case ("happen", host, skipping, is_recorded):
                world.happen(host, skipping=int(skipping), is_recorded=bool(is_recorded))
            case ("receive", host, sender):
                world.receive(host, sender)
    return world.recorded


@settings(deadline=None)
@given(st.lists(st.one_of(happenings, receipts), max_size=25), st.randoms())
def test_the_log_is_valid_and_preserves_happened_before(steps: list[tuple[str, ...]], chance: Random) -> None:
    recorded = history(steps)
    chance.shuffle(shuffled := [*recorded, *recorded[:3]])
    logged = {event.text: event for event in parse(shiviz_log(shuffled, lambda event: event.name))}
    assert logged.keys() == {event.name for event in recorded}
    for one in recorded:
        for other in recorded:
            before = one.clock.happened_before(other.clock)
            assert logged[one.name].happened_before(logged[other.name]) == before


def test_events_are_in_causal_order() -> None:
    first = HistoryEvent("queue", "enqueued", VectorClock({"queue": 1}))
    second = HistoryEvent("executor", "prepare", VectorClock({"queue": 1, "executor": 7_340_033}))
    third = HistoryEvent("queue", "completed", VectorClock({"queue": 3, "executor": 7_340_033}))
    ordered = in_causal_order([third, second, first])
    assert [event.name for event in ordered] == ["enqueued", "prepare", "completed"]
    assert [event.clock.entries for event in ordered] == [
        {"queue": 1},
        {"queue": 1, "executor": 1},
        {"queue": 2, "executor": 1},
    ]


@pytest.mark.parametrize(
    ("log", "complaint"),
    [
        ('one\na {"a": 2}\n', "counts"),
        ('one\na {"a": 1, "b": 1}\n', "without events"),
        ('one\na {"a": 1}\nthree\na {"a": 3}\n', "counts"),
        ('two\nb {"a": 1, "b": 1}\none\na {"a": 1}\n', "too early"),
        ('one\na {"a": 1}\n\nstray\n', "no event"),
    ],
)
def test_the_checker_finds_logs_that_shiviz_would_refuse(log: str, complaint: str) -> None:
    with pytest.raises(AssertionError, match=complaint):
        parse(log)
