"""Tests the rules that make the events of a verification run happen in causal order."""

import pytest
from hypothesis import given, strategies as st

from utils.clocks.vector_clock import VectorClock
from utils.verification.events import (
    CAUSAL_ORDER,
    CLOCK_OF,
    FRAUD_DETECTION as FD,
    OWNER,
    PREREQUISITES,
    SERVICES,
    SUGGESTIONS as SG,
    TRANSACTION_VERIFICATION as TV,
    Event,
    events_of,
)
from utils.verification.run_state import ImpossibleNotificationError, RunState

Notice = tuple[str, VectorClock]

# The clock of the event that F waits for.
BEFORE_F = CLOCK_OF[CAUSAL_ORDER[-2]].entries


def is_due(state: RunState, event: Event) -> bool:
    return not state.knows(event) and all(map(state.knows, PREREQUISITES[event]))


def test_the_causal_order_is_that_of_the_design() -> None:
    """If you change the graph, change these rows. The other tests derive their expectations from the graph."""
    design = [
        ("A", TV, [1, 0, 0]),
        ("B", TV, [2, 0, 0]),
        ("D", FD, [2, 1, 0]),
        ("C", TV, [3, 1, 0]),
        ("E", FD, [3, 2, 0]),
        ("F", SG, [3, 2, 1]),
    ]
    clocks = {event: [CLOCK_OF[event][service] for service in (TV, FD, SG)] for event in CAUSAL_ORDER}
    assert [(event, OWNER[event], clocks[event]) for event in CAUSAL_ORDER] == design
    for service in SERVICES:
        assert list(events_of(service)) == [event for event, owner, _ in design if owner == service]


@given(st.data())
def test_any_delivery_orders_the_events_causally(data: st.DataObject) -> None:
    """Notifications may be lost, repeated or late. The events still happen in causal order."""
    states = {service: RunState(service) for service in SERVICES}
    flying: list[Notice] = []
    happened: dict[Event, VectorClock] = {}
    for _ in range(data.draw(st.integers(0, 40))):
        ready = [event for event in CAUSAL_ORDER if is_due(states[OWNER[event]], event)]
        if ready and (not flying or data.draw(st.booleans())):
            event = data.draw(st.sampled_from(ready))
            state = states[OWNER[event]]
            state.happen(event)
            clock = happened[event] = state.own_events[event]
            assert clock == CLOCK_OF[event]
            assert all(happened[prerequisite].happened_before(clock) for prerequisite in PREREQUISITES[event])
            flying.append((OWNER[event], state.clock))
        elif flying:
            sender, clock = data.draw(st.sampled_from(flying))
            receiver = states[data.draw(st.sampled_from([service for service in SERVICES if service != sender]))]
            before = receiver.clock
            receiver.merge_notification(sender, clock)
            has_events_left = len(receiver.own_events) < len(events_of(receiver.service))
            assert receiver.clock == (before.merge(clock) if has_events_left else before)
            assert receiver.clock[receiver.service] == len(receiver.own_events), "receiving does not tick"


@pytest.mark.parametrize(
    ("clock", "is_released"),
    [
        pytest.param(BEFORE_F, True, id="the awaited clock"),
        pytest.param({"orchestrator": 1, **BEFORE_F}, True, id="a greater clock"),
        pytest.param({}, False, id="an empty clock"),
        pytest.param({**BEFORE_F, FD: BEFORE_F[FD] - 1}, False, id="a clock that lacks one event of its sender"),
        pytest.param({**BEFORE_F, TV: BEFORE_F[TV] - 1}, False, id="a clock that lacks one event of a third service"),
    ],
)
def test_the_clock_alone_releases_an_event(clock: dict[str, int], is_released: bool) -> None:
    state = RunState(SG)
    state.merge_notification(FD, VectorClock(clock))
    assert is_due(state, Event.F) is is_released


@pytest.mark.parametrize(
    ("service", "before", "event", "why"),
    [(FD, [], Event.D, "D before B"), (TV, [Event.A], Event.A, "A twice"), (SG, [], Event.A, "not an event of")],
)
def test_an_event_happens_once_in_its_own_service_and_after_its_prerequisite(
    service: str, before: list[Event], event: Event, why: str
) -> None:
    state = RunState(service)
    for earlier in before:
        state.happen(earlier)
    with pytest.raises(AssertionError, match=why):
        state.happen(event)


def test_a_later_notification_makes_up_for_a_lost_one() -> None:
    state = RunState(FD)
    state.merge_notification(TV, VectorClock({TV: 2}))
    assert state.knows(Event.A)
    state.merge_notification(TV, VectorClock({TV: 1}))
    assert state.knows(Event.B)
    assert state.clock == VectorClock({TV: 2})


def test_the_clock_of_a_services_last_event_stays_its_clock() -> None:
    """Suggestions fails at F and notifies both peers, after transaction verification has reported its clock."""
    state = RunState(TV)
    last = events_of(TV)[-1]
    for event in (event for event in CAUSAL_ORDER if CLOCK_OF[event] <= CLOCK_OF[last]):
        if OWNER[event] == TV:
            state.happen(event)
        else:
            state.merge_notification(OWNER[event], CLOCK_OF[event])
    state.merge_notification(SG, VectorClock(BEFORE_F))
    assert state.clock == CLOCK_OF[last]


def test_nothing_happens_after_a_stop_and_its_first_cause_stays() -> None:
    state = RunState(TV)
    assert state.stop("card_expired")
    assert not state.stop("other")
    assert state.stop_cause == "card_expired"
    with pytest.raises(AssertionError, match="stopped"):
        state.happen(Event.A)


@pytest.mark.parametrize(
    ("sender", "clock"),
    [
        pytest.param("payment", {}, id="a stranger"),
        pytest.param(FD, {FD: 1}, id="itself"),
        pytest.param(TV, {TV: 1, FD: 1}, id="a clock that counts what never happened here"),
        pytest.param(TV, {TV: 3, FD: 1}, id="a restart has lost event D"),
    ],
)
def test_impossible_notifications_change_nothing(sender: str, clock: dict[str, int]) -> None:
    state = RunState(FD)
    with pytest.raises(ImpossibleNotificationError):
        state.merge_notification(sender, VectorClock(clock))
    assert state.clock == VectorClock()
    assert not any(state.knows(event) for event in Event)
