"""A participant records exactly one event each time an order's record changes, even if messages repeat or are late."""

import msgspec
from hypothesis import given, settings, strategies as st

from tests.support.two_phase_commit.builders import abort, attempt, commit
from tests.unit.two_phase_commit_participant.fake_resource_manager import BUSY, NO, YES, Node
from utils.clocks.history import EVENTS_MAX, HistoryEvent, last_clock, pack_clock, unpack, unpack_clock
from utils.clocks.vector_clock import VectorClock
from utils.two_phase_commit.messages import Attempt, Decision

ASKED = pack_clock(VectorClock({"order_executor": 1}))
DECIDED = pack_clock(VectorClock({"order_executor": 2, "payment": 1}))


def events(node: Node) -> list[HistoryEvent]:
    return [unpack(event) for event in node.memory.by_order_id[attempt().order_id].history]


def decide(node: Node, decision: Decision, clock: bytes = DECIDED) -> VectorClock:
    acknowledgement = node.decide(msgspec.structs.replace(decision, clock=clock))
    record = node.memory.get(decision.attempt.order_id)
    assert acknowledgement.history == (record.history if record else ())
    return last_clock(acknowledgement.history)


def test_a_vote_and_a_commit_are_events_whose_clocks_cover_their_causes() -> None:
    node = Node()
    vote = node.prepare(attempt(), 10, "work", ASKED)
    assert unpack_clock(vote.clock) == VectorClock({"order_executor": 1, "database": 1})
    told = decide(node, commit(attempt()))
    assert told == VectorClock({"order_executor": 2, "payment": 1, "database": 2})
    assert [(event.name, event.epoch, event.number) for event in events(node)] == [
        ("prepared", 1, 1),
        ("committed", 1, 1),
    ]
    assert events(node)[-1].clock == told


def test_an_order_without_a_clock_has_no_history() -> None:
    node = Node()
    assert node.prepare(attempt(), 10, "work").clock == b""
    assert node.decide(commit(attempt())).history == ()
    assert events(node) == []


def test_an_order_that_is_retried_for_hours_keeps_its_latest_events_and_its_count() -> None:
    node = Node()
    resource_manager = node.resource_manager
    resource_manager.verdict = BUSY
    for number in range(1, EVENTS_MAX + 10):
        node.prepare(attempt(number), 10, "work", ASKED)
    assert [event.number for event in events(node)] == list(range(10, EVENTS_MAX + 10))
    assert [event.clock["database"] for event in events(node)] == list(range(10, EVENTS_MAX + 10))


attempts = st.builds(attempt, st.integers(1, 2), epoch=st.integers(1, 2))
messages = st.tuples(st.sampled_from(["prepare", "commit", "abort"]), attempts, st.sampled_from([YES, YES, NO, BUSY]))


@settings(deadline=None)
@given(st.lists(messages, max_size=15))
def test_the_clock_counts_the_changes_and_nothing_else(history: list[tuple[str, Attempt, object]]) -> None:
    node = Node()
    resource_manager = node.resource_manager
    changes = 0
    for what, of, verdict in history:
        before = node.memory.get(of.order_id)
        if what == "prepare":
            resource_manager.verdict = next(known for known in (YES, NO, BUSY) if known is verdict)
            node.prepare(of, 10, "work", ASKED)
        else:
            decide(node, commit(of) if what == "commit" else abort(of))
        after = node.memory.get(of.order_id)
        changes += (before and (before.attempt, before.phase)) != (after and (after.attempt, after.phase))
        if after is not None:
            assert last_clock(after.history)["database"] == changes == len(after.history)
