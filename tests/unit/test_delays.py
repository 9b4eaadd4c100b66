"""Timeouts grow with a lasting delay, but not with a pause, and soon shrink again."""

import asyncio
from unittest import mock

import pytest

from tests.support.virtual_time import VirtualTimeLoop
from utils.runtime.delays import GROWTH_S_MAX, Delay, ProcessDelay, process_delay, timeout_growth
from utils.runtime.retries import repeat
from utils.runtime.tasks import background


def in_virtual_time(scenario):
    with asyncio.Runner(loop_factory=VirtualTimeLoop) as runner:
        return runner.run(scenario())


async def observe(delay: Delay, delay_s: float, *, for_s: float) -> None:
    interval_s = max(delay_s, 0.1)
    for _ in range(round(for_s / interval_s)):
        await asyncio.sleep(interval_s)
        delay.add(delay_s)


async def pause_the_process(pause_s: float) -> None:
    loop = asyncio.get_running_loop()
    due_at = loop.time()
    loop.stall(pause_s)
    for _timer in range(10):
        process_delay().woke(due_at)
    await asyncio.sleep(0)


@pytest.mark.parametrize(("delay_s", "growth_s"), [(0.02, 0), (0.125, 0.8), (0.525, 4), (3, GROWTH_S_MAX)])
def test_a_lasting_delay_counts_fully_up_to_a_limit_and_is_over_10_s_later(delay_s: float, growth_s: float) -> None:
    async def scenario() -> None:
        delay = Delay("a test")
        await observe(delay, delay_s, for_s=30)
        assert delay.growth_s == pytest.approx(growth_s, rel=0.01)
        await observe(delay, 0.001, for_s=10)
        assert delay.growth_s == 0

    in_virtual_time(scenario)


def test_the_largest_growth_is_reported_with_its_cause_until_its_samples_are_old() -> None:
    async def scenario() -> None:
        late, later = Delay("a is late"), Delay("b is later")
        assert timeout_growth() is None
        await asyncio.gather(observe(late, 0.1, for_s=20), observe(later, 0.525, for_s=20))
        assert timeout_growth() == (pytest.approx(4, rel=0.01), "b is later")
        await asyncio.sleep(10)
        assert timeout_growth() is None

    in_virtual_time(scenario)


def test_a_process_logs_one_line_for_each_episode_however_many_peers_are_late(monkeypatch: pytest.MonkeyPatch) -> None:
    log = mock.Mock()
    monkeypatch.setattr("utils.runtime.delays.log", log)
    monkeypatch.setattr("utils.runtime.delays.uptime_s", lambda: 0.0)

    async def scenario() -> None:
        a, b = Delay("a is late"), Delay("b is late")
        await asyncio.gather(observe(a, 0.2, for_s=100), observe(b, 0.06, for_s=100))
        await asyncio.gather(observe(a, 0.001, for_s=100), observe(b, 0.001, for_s=100))
        await observe(b, 0.2, for_s=10)

    in_virtual_time(scenario)
    assert [call.kwargs["why"] for call in log.info.call_args_list] == ["a is late", "b is late"]


@pytest.mark.parametrize("pause_s", [0.03, 0.1, 0.4, 0.99])
def test_recurring_pauses_hardly_slow_a_process(pause_s: float) -> None:
    async def scenario() -> None:
        for _ in range(20):
            await pause_the_process(pause_s)
            assert process_delay().slowdown < 1.5
            await asyncio.sleep(9 * pause_s)

    in_virtual_time(scenario)


def test_a_process_without_other_timers_notices_that_its_starvation_is_over_and_then_rests() -> None:
    async def scenario() -> None:
        for _ in range(20):
            await pause_the_process(0.2)
        assert process_delay().slowdown > 10
        await asyncio.sleep(5)
        assert process_delay().slowdown == 1
        await asyncio.sleep(5)
        assert not process_delay()._is_sampling

    in_virtual_time(scenario)


@pytest.mark.parametrize(("every_s", "pause_s"), [(1, 4), (5, 13)])
def test_a_starved_process_repeats_short_background_work_less_often(
    every_s: float, pause_s: float, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(ProcessDelay, "slowdown", 4)

    async def scenario() -> float:
        steps: asyncio.Queue[float] = asyncio.Queue()
        async with background(repeat("a test", lambda: steps.put(asyncio.get_running_loop().time()), every_s=every_s)):
            first = await steps.get()
            return await steps.get() - first

    assert in_virtual_time(scenario) == pytest.approx(pause_s)
