"""The three peers follow any valid graph of events, whatever the network does. An invalid graph is refused."""

import asyncio
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from functools import partial, reduce
from itertools import permutations
from unittest.mock import patch

import pytest
from hypothesis import given, strategies as st

from tests.support.virtual_time import VirtualTimeLoop
from utils.clocks.vector_clock import VectorClock
from utils.domain.order import Reason
from utils.pb import verification_pb2 as pb
from utils.rpc.errors import Unavailable
from utils.verification import events, notifier
from utils.verification.events import (
    FRAUD_DETECTION as FD,
    SERVICES,
    SUGGESTIONS as SG,
    TRANSACTION_VERIFICATION as TV,
    Event,
    events_of,
    services_waiting_for,
)
from utils.verification.graph import GraphError, event_counts
from utils.verification.peer import Check, RejectionError, VerificationPeer
from utils.verification.run_state import RunOutcome

A, B, C, D, E, F = (Event(name) for name in "ABCDEF")
OWNERS = {A: TV, B: TV, C: TV, D: FD, E: FD, F: SG}
CHAIN = {A: [], B: [A], D: [B], C: [D], E: [C], F: [E]}
DIAMOND = CHAIN | {C: [B], E: [C, D]}
ADDRESSES = {service: f"{service}:1" for service in SERVICES}
START = pb.RunStart(
    run_id={"order_id": "0" * 32, "run": "0" * 16},
    clock={"entries": {"orchestrator": 1}},
    deadline_ms=60_000,
    peers=ADDRESSES,
)


@dataclass(frozen=True)
class Graph:
    prerequisites: dict[Event, list[Event]]
    owners: dict[Event, str]

    def causes(self, event: Event) -> set[Event]:
        direct = self.prerequisites[event]
        return set(direct).union(*map(self.causes, direct))


@dataclass(frozen=True)
class Trip:
    """What the network does to one call of Notify."""

    delay_s: float = 0.0
    is_lost: bool = False
    repeated_after_s: float | None = None


@st.composite
def graphs(draw: st.DrawFn) -> Graph:
    prerequisites: dict[Event, list[Event]] = {}
    owners: dict[Event, str] = {}
    for event in draw(st.permutations([A, B, C, D, E])):
        service = draw(st.sampled_from(SERVICES))
        own = [earlier for earlier in owners if owners[earlier] == service]
        others = [earlier for earlier in owners if earlier not in own and draw(st.booleans())]
        prerequisites[event], owners[event] = own[-1:] + others, service
    loose_ends = [event for event in owners if not any(event in needed for needed in prerequisites.values())]
    return Graph(prerequisites | {F: loose_ends}, owners | {F: SG})


_DELAYS_S = st.sampled_from([0.0, 0.001, 0.02, 0.3])
durations = st.fixed_dictionaries(dict.fromkeys(OWNERS, _DELAYS_S))
arrivals = st.fixed_dictionaries(dict.fromkeys(SERVICES, _DELAYS_S))
trips = st.lists(st.builds(Trip, _DELAYS_S, st.booleans(), st.none() | _DELAYS_S), max_size=8)


@contextmanager
def declared(graph: Graph) -> Iterator[None]:
    counts = event_counts(graph.prerequisites, graph.owners, last=F)
    clocks = {event: VectorClock(entries) for event, entries in counts.items()}
    with (
        patch.dict(events.PREREQUISITES, graph.prerequisites),
        patch.dict(events.OWNER, graph.owners),
        patch.dict(events.CLOCK_OF, clocks),
        patch.object(events, "CAUSAL_ORDER", tuple(counts)),
    ):
        events_of.cache_clear()
        services_waiting_for.cache_clear()
        try:
            yield
        finally:
            events_of.cache_clear()
            services_waiting_for.cache_clear()


class Run:
    """One order at three real peers, which a simulated network connects."""

    def __init__(self, graph, *, failing=(), durations_s=None, arrivals_s=None, trips=()) -> None:
        self._failing = failing
        self._durations_s = durations_s or {}
        self._arrivals_s = arrivals_s or {}
        self._trips = iter(trips)
        self._peers = {service: VerificationPeer(service) for service in SERVICES}
        self._repeats: list[asyncio.Task[None]] = []
        # For each check that has started: the checks that had passed by then.
        self.passed_before: dict[Event, set[Event]] = {}
        self.passed: set[Event] = set()
        self.cancelled: set[Event] = set()
        self.delivered: list[tuple[str, str]] = []
        with (
            declared(graph),
            patch.object(notifier, "Channel", lambda address, **_options: Link(self, address)),
            patch.object(notifier.verification_pb2_grpc, "VerificationPeerStub", lambda link: link),
            asyncio.Runner(loop_factory=VirtualTimeLoop) as runner,
        ):
            self.outcomes = runner.run(self._verify())
        self.clocks = {event: clock for outcome in self.outcomes for event, clock in outcome.events.items()}
        self.reasons = {reason.code for outcome in self.outcomes for reason in outcome.reasons}

    async def _verify(self) -> list[RunOutcome]:
        outcomes = await asyncio.gather(*map(self._perform, SERVICES))
        # Every late notification arrives before the final clock does.
        await asyncio.sleep(10)
        self.final_clock = reduce(VectorClock.merge, (outcome.clock for outcome in outcomes))
        request = pb.ForgetRequest(run_id=START.run_id, final_clock={"entries": self.final_clock.entries})
        for peer in self._peers.values():
            assert (await peer.Forget(request, None)).within_final
            await peer.close()
        await asyncio.gather(*self._repeats)
        return outcomes

    async def _perform(self, service: str) -> RunOutcome:
        await asyncio.sleep(self._arrivals_s.get(service, 0))
        checks = [Check(event, work=partial(self._work, event)) for event in events_of(service)]
        return await self._peers[service].perform(START, checks)

    async def _work(self, event: Event) -> None:
        self.passed_before[event] = set(self.passed)
        try:
            if duration_s := self._durations_s.get(event):
                await asyncio.sleep(duration_s)
        except asyncio.CancelledError:
            self.cancelled.add(event)
            raise
        if event in self._failing:
            raise RejectionError([Reason(event.lower(), "It failed.")])
        self.passed.add(event)

    async def carry(self, service: str, request: pb.NotifyRequest) -> pb.NotifyResponse:
        trip = next(self._trips, Trip())
        if trip.repeated_after_s is not None:
            self._repeats.append(asyncio.create_task(self._deliver(service, request, trip.repeated_after_s)))
        if trip.is_lost:
            raise Unavailable("lost")
        return await self._deliver(service, request, trip.delay_s)

    async def _deliver(self, service: str, request: pb.NotifyRequest, delay_s: float) -> pb.NotifyResponse:
        await asyncio.sleep(delay_s)
        self.delivered += [(notification.sender, service) for notification in request.notifications]
        return await self._peers[service].Notify(request, None)


@dataclass(frozen=True)
class Link:
    """Stands in for the channel to a peer, and for its stub."""

    run: Run
    address: str

    async def Notify(self, request: pb.NotifyRequest, **_options: float) -> pb.NotifyResponse:
        return await self.run.carry(self.address.partition(":")[0], request)

    async def close(self) -> None:
        pass


def assert_follows(graph: Graph, run: Run) -> None:
    for event, passed in run.passed_before.items():
        assert graph.causes(event) <= passed, f"{event} started too early"
    for first, second in permutations(run.clocks, 2):
        assert run.clocks[first].happened_before(run.clocks[second]) is (first in graph.causes(second))
    assert run.final_clock == reduce(VectorClock.merge, run.clocks.values(), VectorClock({"orchestrator": 1}))


@given(graphs(), durations, arrivals, trips)
def test_every_event_happens_and_the_clocks_show_exactly_the_graph(graph, durations_s, arrivals_s, trips) -> None:
    run = Run(graph, durations_s=durations_s, arrivals_s=arrivals_s, trips=trips)
    assert_follows(graph, run)
    assert run.clocks.keys() == OWNERS.keys()
    assert run.final_clock == run.clocks[F]


@given(graphs(), st.sets(st.sampled_from(list(OWNERS)), min_size=1, max_size=3), st.tuples(durations, arrivals, trips))
def test_a_failure_at_any_event_is_reported_and_stops_all_that_waits_for_it(graph, failing, timing) -> None:
    durations_s, arrivals_s, trips = timing
    run = Run(graph, failing=failing, durations_s=durations_s, arrivals_s=arrivals_s, trips=trips)
    assert_follows(graph, run)
    assert not failing & run.clocks.keys()
    failed = (failing & run.passed_before.keys()) - run.cancelled
    assert failed
    assert run.reasons == {event.lower() for event in failed}


def test_a_chain_needs_one_notification_for_each_change_of_service() -> None:
    assert Run(Graph(CHAIN, OWNERS)).delivered == [(TV, FD), (FD, TV), (TV, FD), (FD, SG)]


def test_an_event_stays_concurrent_with_one_that_its_service_has_heard_of() -> None:
    run = Run(Graph(DIAMOND, OWNERS), arrivals_s={FD: 1})
    assert C in run.passed_before[D]
    assert run.clocks[C].concurrent_with(run.clocks[D])


def test_concurrent_checks_that_fail_together_both_give_their_reasons() -> None:
    run = Run(Graph(DIAMOND, OWNERS), failing={C, D}, durations_s={C: 1, D: 1}, trips=[Trip(), *[Trip(0.5)] * 4])
    assert (run.reasons, list(run.clocks)) == ({"c", "d"}, [A, B])


def test_a_failure_cancels_the_concurrent_check() -> None:
    run = Run(Graph(DIAMOND, OWNERS), failing={C, D}, durations_s={C: 1, D: 5})
    assert (run.reasons, run.cancelled, list(run.clocks)) == ({"c"}, {D}, [A, B])


def test_a_concurrent_check_that_passed_before_the_failure_stays_in_the_final_clock() -> None:
    run = Run(Graph(DIAMOND, OWNERS), failing={D}, durations_s={D: 1})
    assert run.final_clock.entries == {"orchestrator": 1, TV: 3}


def test_the_deadline_names_only_the_prerequisite_that_is_missing() -> None:
    with pytest.raises(Unavailable, match="E waits for C, which"):
        Run(Graph(DIAMOND, OWNERS), arrivals_s={TV: 1, SG: 1}, durations_s={C: 100})


@pytest.mark.parametrize(
    ("prerequisites", "problem"),
    [
        pytest.param(CHAIN | {B: [A, C]}, "cycle: B -> D -> C -> B", id="a cycle"),
        pytest.param(CHAIN | {A: [A]}, "cycle: A -> A", id="an event that waits for itself"),
        pytest.param(CHAIN | {B: [], D: [A, B]}, f"A and B both happen in {TV}", id="concurrency in one service"),
        pytest.param(CHAIN | {F: [C]}, "F .* does not wait for E", id="an event that nothing waits for"),
        pytest.param({A: [], B: [A], D: [B], E: [C], F: [E]}, "of C are not declared", id="a missing event"),
    ],
)
def test_an_invalid_graph_is_refused_with_the_names_of_its_events(prerequisites, problem) -> None:
    with pytest.raises(GraphError, match=problem):
        event_counts(prerequisites, OWNERS, last=F)
