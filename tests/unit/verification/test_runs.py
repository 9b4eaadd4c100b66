"""RunTable limits the number and the age of pending runs, started runs and tombstones."""

import asyncio
from contextlib import ExitStack

import pytest
from structlog.testing import CapturingLogger

from tests.support.waiting import eventually_async
from utils.clocks.vector_clock import VectorClock
from utils.pb import verification_pb2
from utils.rpc.errors import AlreadyExists, FailedPrecondition, InvalidArgument, ResourceExhausted
from utils.verification import wire
from utils.verification.events import FRAUD_DETECTION, TRANSACTION_VERIFICATION, Event
from utils.verification.runs import LocalRun, RunId, RunLimits, RunTable

B_CLOCK = VectorClock({TRANSACTION_VERIFICATION: 2})
NOTHING = VectorClock()


def run_id(number: int) -> RunId:
    return RunId(f"{number:032x}", f"{number:016x}")


def table(**limits: float) -> RunTable:
    return RunTable(FRAUD_DETECTION, RunLimits(**limits))


@pytest.mark.parametrize(
    ("order_id", "run"),
    [("", ""), ("a" * 31, "b" * 16), ("A" * 32, "b" * 16), ("a" * 32, "b" * 17), ("a" * 32, "g" * 16)],
)
def test_malformed_run_ids_are_refused(order_id: str, run: str) -> None:
    with pytest.raises(InvalidArgument):
        wire.run_id(verification_pb2.RunId(order_id=order_id, run=run))


async def test_early_notifications_and_stops_take_effect_when_the_run_begins() -> None:
    runs = table()
    pending, pending_and_stopped = runs.get_or_create(run_id(1)), runs.get_or_create(run_id(2))
    assert pending is not None
    assert pending_and_stopped is not None
    pending.merge_notification(TRANSACTION_VERIFICATION, B_CLOCK)
    pending_and_stopped.stop("name_missing")
    with runs.begin(run_id(1), VectorClock({"orchestrator": 1}), 1) as run:
        await run.prerequisites(Event.D)
        assert run.clock == VectorClock({"orchestrator": 1, TRANSACTION_VERIFICATION: 2})
        assert not run.stopped.is_set()
    with runs.begin(run_id(2), NOTHING, 1) as stopped:
        assert stopped.stopped.is_set()
    runs.close()


async def test_pending_started_and_evicted_runs_are_bounded() -> None:
    runs = table(pending_max=2, started_max=2, tombstones_max=3)
    for number in (1, 2):
        assert runs.get_or_create(run_id(number))
    with pytest.raises(ResourceExhausted):
        runs.get_or_create(run_id(3))
    assert runs.get_or_create(run_id(2)), "a known run is still found when the table is full"
    with ExitStack() as active:
        active.enter_context(runs.begin(run_id(1), NOTHING, 1))
        with runs.begin(run_id(2), NOTHING, 1):
            pass
        active.enter_context(runs.begin(run_id(3), NOTHING, 1))
        with pytest.raises(ResourceExhausted):
            active.enter_context(runs.begin(run_id(4), NOTHING, 1))
    assert runs.get_or_create(run_id(2)) is None, "the inactive run was evicted"
    for number in range(10):
        runs.evict(run_id(number))
    assert len(runs) == 3
    assert runs.get_or_create(run_id(9)) is None
    runs.close()


async def test_runs_of_the_same_order_do_not_mix() -> None:
    runs = table()
    first, second = RunId("a" * 32, "1" * 16), RunId("a" * 32, "2" * 16)
    with runs.begin(first, NOTHING, 1) as one, runs.begin(second, NOTHING, 1) as other:
        one.merge_notification(TRANSACTION_VERIFICATION, B_CLOCK)
        assert not other.knows(Event.B)
        runs.evict(first)
        assert not other.stopped.is_set()
    runs.close()


async def test_a_run_begins_once() -> None:
    runs = table()
    with runs.begin(run_id(1), NOTHING, 1):
        pass
    with pytest.raises(AlreadyExists), runs.begin(run_id(1), NOTHING, 1):
        pass
    runs.evict(run_id(1))
    with pytest.raises(FailedPrecondition), runs.begin(run_id(1), NOTHING, 1):
        pass
    runs.close()


async def test_late_messages_do_not_restart_an_evicted_run() -> None:
    runs = table()
    with runs.begin(run_id(1), NOTHING, 1) as run:
        run.merge_notification(TRANSACTION_VERIFICATION, B_CLOCK)
    assert runs.evict(run_id(1)) == B_CLOCK
    assert runs.get_or_create(run_id(1)) is None
    assert runs.evict(run_id(1)) == B_CLOCK, "eviction is idempotent"
    assert len(runs) == 1
    runs.close()


async def test_eviction_stops_an_active_run() -> None:
    runs = table()
    with runs.begin(run_id(1), NOTHING, 1) as run:
        runs.evict(run_id(1))
        await run.prerequisites(Event.D)
        assert run.stop_cause == "forgotten"
    runs.close()


@pytest.mark.parametrize("deadline_s", [0, -1, 60.001])
async def test_deadlines_are_bounded(deadline_s: float) -> None:
    with pytest.raises(InvalidArgument), table().begin(run_id(1), NOTHING, deadline_s):
        pass


async def test_runs_of_every_kind_expire(monkeypatch: pytest.MonkeyPatch) -> None:
    log = CapturingLogger()
    monkeypatch.setattr("utils.verification.runs.log", log)
    runs = table(pending_age_s_max=0.02, tombstone_age_s_max=0.02, linger_s=0.01, sweep_interval_s=0.01)
    runs.get_or_create(run_id(1))
    runs.evict(run_id(2))
    with runs.begin(run_id(3), NOTHING, 0.01):
        pass
    await eventually_async(lambda: len(runs) == 0, "all runs expire")
    assert [call.kwargs["order_id"] for call in log.calls] == [run_id(3).order_id]
    assert runs._sweeper is None, "an empty table schedules no sweep"


async def test_an_active_run_does_not_expire() -> None:
    runs = table(linger_s=0.0, sweep_interval_s=0.005, tombstone_age_s_max=0.01)
    with runs.begin(run_id(1), NOTHING, 0.001) as run:
        await asyncio.sleep(0.05)
        assert not run.stopped.is_set()
    await eventually_async(lambda: len(runs) == 0, "all runs expire")


async def test_a_timeout_inside_work_is_not_mistaken_for_a_stop() -> None:
    run = LocalRun(RunId("a" * 32, "b" * 16), "suggestions", 0.0)
    with pytest.raises(TimeoutError):
        await run.until_stopped(asyncio.wait_for(asyncio.Event().wait(), 1))
