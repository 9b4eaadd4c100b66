"""The events run in CAUSAL_ORDER, with nothing but notifications to coordinate them.

This holds even if notifications are lost, duplicated or late.
"""

import asyncio
from collections import Counter
from collections.abc import Callable, Coroutine
from dataclasses import replace
from itertools import pairwise
from typing import Any

import pytest
from structlog.testing import CapturingLogger

from tests.integration.verification.checkouts import FINAL, FRAUD_EVENTS_SEEN, assert_passed
from tests.integration.verification.services import Forward, History, VerificationServices, running_services
from tests.support.waiting import eventually_async
from tests.support.wording import Containing
from utils.clocks.vector_clock import VectorClock
from utils.pb import vector_clock_pb2, verification_pb2
from utils.rpc.errors import InvalidArgument, Unavailable
from utils.verification.events import (
    CAUSAL_ORDER,
    CLOCK_OF,
    FRAUD_DETECTION as FD,
    SERVICES,
    SUGGESTIONS as SG,
    TRANSACTION_VERIFICATION as TV,
    Event,
    events_of,
)
from utils.verification.runs import RunLimits
from utils.verification.wire import NOTIFICATIONS_MAX


def assert_causal(history: History) -> None:
    assert tuple(history.events) == CAUSAL_ORDER
    for earlier, later in pairwise(history.clocks):
        assert earlier.happened_before(later)


async def forget(services: VerificationServices, start: verification_pb2.RunStart, clock: dict[str, int]) -> list[Any]:
    request = verification_pb2.ForgetRequest(
        run_id=start.run_id, final_clock=vector_clock_pb2.VectorClock(entries=clock)
    )
    return [await services.peer(service).Forget(request, timeout=5) for service in SERVICES]


async def test_six_events_happen_in_causal_order(services: VerificationServices, history: History) -> None:
    start = services.start_message()
    responses = await services.all_three(start)
    assert_passed(responses)
    assert_causal(history)
    assert responses[0].instrument.brand == "test-approved"
    assert responses[0].instrument.last_four == "1111"
    final = VectorClock()
    for response in responses:
        final = final.merge(VectorClock(response.outcome.clock.entries))
    assert final.entries == FINAL
    responses = await forget(services, start, final.entries)
    assert all(response.within_final for response in responses)
    # Each service keeps only a tombstone, which marks the verification run as finished.
    assert all(len(services.verifications[service].runs) == 1 for service in SERVICES)


async def test_each_clock_includes_all_causally_earlier_events(services: VerificationServices) -> None:
    start = services.start_message()
    assert_passed(await services.all_three(start))
    clocks = {service: (await services.begun(service, start)).clock.entries for service in SERVICES}
    assert clocks == {service: {"orchestrator": 1, **CLOCK_OF[events_of(service)[-1]].entries} for service in SERVICES}


async def test_concurrent_runs_are_isolated(services: VerificationServices, history: History) -> None:
    starts = [services.start_message() for _ in range(30)]
    for responses in await asyncio.gather(*(services.all_three(start) for start in starts)):
        assert_passed(responses)
        assert responses[2].outcome.clock.entries == FINAL
    assert Counter(history.events) == dict.fromkeys(Event, 30)


@pytest.mark.parametrize("first", ["verify", "detect", "suggest"])
async def test_the_order_may_reach_the_services_in_any_order(
    services: VerificationServices, history: History, first: str
) -> None:
    start = services.start_message()
    calls: dict[str, Callable[[Any], Coroutine[Any, Any, Any]]] = {
        "verify": services.verify, "detect": services.detect, "suggest": services.suggest,
    }  # fmt: skip
    early = asyncio.create_task(calls.pop(first)(start))
    await asyncio.wait_for(services.begun({"verify": TV, "detect": FD, "suggest": SG}[first], start), 5)
    if first == "verify":
        await history.reaches(Event.B)
    assert not early.done()
    assert_passed(await asyncio.gather(early, *(call(start) for call in calls.values())))
    assert_causal(history)


async def test_a_notification_before_the_order_waits_for_it(services: VerificationServices, history: History) -> None:
    start = services.start_message()
    notification = verification_pb2.Notification(
        run_id=start.run_id,
        sender=TV,
        clock=vector_clock_pb2.VectorClock(entries={TV: 2}),
    )
    await services.notify(FD, notification)
    detecting = asyncio.create_task(services.detect(start))
    await history.reaches(Event.D)
    assert history.events == [Event.D]
    detecting.cancel()


async def test_lost_duplicated_and_reordered_notifications_are_harmless(
    services: VerificationServices, history: History
) -> None:
    """A relay in front of each service injects faults.

    The relay drops the first notification, duplicates all later notifications, and replays old notifications.
    """
    injected: Counter[str] = Counter()

    def fault_for(service: str) -> Callable[[verification_pb2.Notification, Forward], Coroutine[Any, Any, None]]:
        seen: list[verification_pb2.Notification] = []

        async def fault(notification: verification_pb2.Notification, forward: Forward) -> None:
            seen.append(notification)
            if len(seen) == 1:
                injected["lost"] += 1
                raise Unavailable("lost")
            for again in (notification, notification, *seen):
                injected["again"] += 1
                await forward(again)

        return fault

    peers = {service: await services.relay_to(service, fault_for(service)) for service in SERVICES}
    assert_passed(await services.all_three(services.start_message(peers=peers)))
    assert_causal(history)
    assert injected["lost"] == 3
    assert injected["again"] > 6


async def test_late_notifications_change_nothing(services: VerificationServices, history: History) -> None:
    kept: list[tuple[verification_pb2.Notification, Forward]] = []

    async def keep(notification: verification_pb2.Notification, forward: Forward) -> None:
        await forward(notification)
        kept.append((notification, forward))

    start = services.start_message(peers={SG: await services.relay_to(SG, keep)})
    assert_passed(await services.all_three(start))
    await forget(services, start, FINAL)
    assert kept
    for notification, forward in kept:
        await forward(notification)
    assert len(history.events) == len(CAUSAL_ORDER)
    assert len(services.verifications[SG].runs) == 1


async def test_a_missing_prerequisite_raises_unavailable_instead_of_rejecting(
    services: VerificationServices, history: History
) -> None:
    async def lose(notification: verification_pb2.Notification, forward: Forward) -> None:
        raise Unavailable("lost")

    loop = asyncio.get_running_loop()
    start = services.start_message(deadline_s=0.4, peers={FD: await services.relay_to(FD, lose)})
    begun_at = loop.time()
    verified, detected, suggested = await services.all_three(start)
    assert 0.35 < loop.time() - begun_at < 2
    assert history.events == [Event.A, Event.B]
    assert [str(outcome) for outcome in (verified, detected, suggested)] == [
        Containing("C waits for D", "deadline"),
        Containing("D waits for B", "deadline"),
        Containing(f"F waits for {CAUSAL_ORDER[-2]}", "deadline"),
    ]
    assert {type(outcome) for outcome in (verified, detected, suggested)} == {Unavailable}


@pytest.mark.parametrize(
    ("broken_method", "happened", "blocked"),
    [("merge", "AB", "C waits for D"), ("tick", "A", "B waits for A")],
    ids=["merge", "tick"],
)
async def test_no_order_passes_with_a_broken_clock(
    services: VerificationServices,
    history: History,
    monkeypatch: pytest.MonkeyPatch,
    *,
    broken_method: str,
    happened: str,
    blocked: str,
) -> None:
    monkeypatch.setattr(VectorClock, broken_method, lambda self, _argument: self)
    errors = await services.all_three(services.start_message(deadline_s=0.4))
    assert "".join(history.events) == happened
    assert [str(error).partition(",")[0] for error in errors] == [
        f"event {blocked}",
        "event D waits for B",
        f"event F waits for {CAUSAL_ORDER[-2]}",
    ]


async def test_a_dead_peer_is_unavailable_within_the_deadline(services: VerificationServices) -> None:
    await services.servers[FD].stop(0)
    verifying = services.verify(services.start_message(deadline_s=0.3))
    with pytest.raises(Unavailable, match="event C waits for D"):
        await asyncio.wait_for(verifying, 15)


async def test_slow_work_is_cancelled_and_raises_unavailable(services: VerificationServices) -> None:
    ended = asyncio.Event()

    async def work() -> None:
        try:
            await asyncio.Event().wait()
        finally:
            ended.set()

    services.suggestions.work = work
    # Even on a busy machine, the deadline must be long enough for the five checks that precede the suggestions.
    verified, detected, suggested = await services.all_three(services.start_message(deadline_s=2))
    assert_passed([verified, detected])
    assert isinstance(suggested, Unavailable)
    assert suggested.message == Containing("event F", "not done", "deadline")
    assert ended.is_set()


async def test_dead_suggestions_do_not_hold_up_the_others(services: VerificationServices) -> None:
    await services.servers[SG].stop(0)
    start = services.start_message()
    verified, detected = await asyncio.wait_for(asyncio.gather(services.verify(start), services.detect(start)), 15)
    assert_passed([verified, detected])


async def test_forget_with_an_incomplete_final_clock_is_an_error(
    services: VerificationServices, monkeypatch: pytest.MonkeyPatch
) -> None:
    log = CapturingLogger()
    monkeypatch.setattr("utils.verification.peer.log", log)
    start = services.start_message()
    assert_passed(await services.all_three(start))
    # This final clock omits fraud detection's last event. A service that knows of that event exceeds it.
    incomplete = {**FINAL, FD: FINAL[FD] - 1}
    responses = await forget(services, start, incomplete)
    expected = [(seen < FINAL[FD], seen) for seen in FRAUD_EVENTS_SEEN.values()]
    assert [(response.within_final, response.clock.entries[FD]) for response in responses] == expected
    errors = [call.args for call in log.calls if call.method_name == "error"]
    assert errors == [("the clock exceeds the final clock",) for is_within, _ in expected if not is_within]
    # Calling Forget again gives the same result. If the run is unknown, `within_final` is true for any clock.
    assert not (await forget(services, start, incomplete))[1].within_final
    unknown = (await forget(services, services.start_message(), {}))[0]
    assert unknown.within_final
    assert not unknown.clock.entries


@pytest.mark.parametrize(
    "fault",
    [
        pytest.param(lambda start: start.run_id.Clear(), id="no id"),
        pytest.param(lambda start: setattr(start, "deadline_ms", 0), id="no deadline"),
        pytest.param(lambda start: setattr(start, "deadline_ms", 3_600_000), id="a long deadline"),
        pytest.param(lambda start: start.peers.pop(FD), id="a peer missing"),
        pytest.param(lambda start: start.peers.update({FD: "no address"}), id="a peer without address"),
        pytest.param(lambda start: start.clock.entries.update({f"p{n}": 1 for n in range(20)}), id="a huge clock"),
        pytest.param(lambda start: start.clock.entries.update({"A\n": 1}), id="a strange clock"),
        pytest.param(lambda start: start.clock.entries.update({FD: 1}), id="a clock that would let C skip D"),
    ],
)
async def test_a_malformed_start_is_refused(services: VerificationServices, fault: Callable[[Any], object]) -> None:
    start = services.start_message()
    fault(start)
    with pytest.raises(InvalidArgument):
        await services.verify(start)


@pytest.mark.parametrize(
    "fields",
    [
        {"sender": FD},
        {"sender": "payment"},
        {"clock": {"entries": {FD: 1}}},
        {"run_id": verification_pb2.RunId()},
    ],
)
async def test_a_malformed_notification_is_refused(services: VerificationServices, fields: dict[str, Any]) -> None:
    good: dict[str, Any] = {
        "run_id": services.start_message().run_id,
        "sender": TV,
        "clock": vector_clock_pb2.VectorClock(entries={TV: 1}),
    }
    bad = verification_pb2.Notification(**(good | fields))
    response = await services.notify(FD, bad, verification_pb2.Notification(**good))
    assert list(response.refused) == [0], "the valid notification is accepted"
    assert not response.send_again


async def test_too_many_notifications_in_one_request_are_refused(services: VerificationServices) -> None:
    with pytest.raises(InvalidArgument):
        await services.notify(FD, *[verification_pb2.Notification()] * (NOTIFICATIONS_MAX + 1))


async def test_a_flood_of_orphan_notifications_is_bounded_and_blocks_no_order() -> None:
    """Once a service has too many pending verification runs, it responds to more notifications with `send_again`.

    Real orders still pass verification, and the pending runs eventually expire.
    """
    limits = RunLimits(pending_max=50, pending_age_s_max=0.3, tombstone_age_s_max=0.3, sweep_interval_s=0.02)
    async with running_services(limits) as services:

        def orphan() -> verification_pb2.Notification:
            return verification_pb2.Notification(
                run_id=services.start_message().run_id,
                sender=TV,
                clock=vector_clock_pb2.VectorClock(entries={TV: 1}),
            )

        response = await services.notify(FD, *[orphan() for _ in range(200)])
        assert list(response.send_again) == list(range(50, 200))
        assert len(services.verifications[FD].runs) == 50
        start = services.start_message()
        assert_passed(await services.all_three(start))
        await forget(services, start, FINAL)
        await eventually_async(lambda: len(services.verifications[FD].runs) == 0, "all runs expire", 5)


async def test_a_notification_is_retried_if_the_receiver_is_full(
    services: VerificationServices, history: History
) -> None:
    """A notification reaches fraud detection before the order does, while the table of pending runs is full."""
    full = replace(RunLimits(), pending_max=0)
    services.verifications[FD].runs._limits = full
    start = services.start_message()
    verifying = asyncio.create_task(services.verify(start))
    await history.reaches(Event.B)
    assert_passed([*await asyncio.gather(services.detect(start), services.suggest(start)), await verifying])
    assert_causal(history)
