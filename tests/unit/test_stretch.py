"""Timeouts grow with repeated mistakes, and shrink again afterwards."""

import asyncio

import pytest

from tests.support.virtual_time import VirtualTimeLoop
from utils.retries import repeat
from utils.stretch import Stretch, starvation
from utils.tasks import background


def in_virtual_time(scenario):
    with asyncio.Runner(loop_factory=VirtualTimeLoop) as runner:
        return runner.run(scenario())


def test_repeated_mistakes_double_a_timeout_which_returns_to_normal_within_30_s() -> None:
    async def scenario() -> None:
        stretch = Stretch("a test")
        factors = []
        for _ in range(8):
            stretch.add_mistake()
            factors.append(stretch.factor)
        for _ in range(5):
            await asyncio.sleep(5)
            factors.append(stretch.factor)
        assert factors == [1, 1, 2, 4, 8, 16, 16, 16, 16, 16, 8, 2, 1]

    in_virtual_time(scenario)


def test_rare_mistakes_do_not_add_up() -> None:
    async def scenario() -> None:
        stretch = Stretch("a test")
        for _ in range(10):
            stretch.add_mistake()
            assert stretch.factor == 1
            await asyncio.sleep(15)

    in_virtual_time(scenario)


def test_concurrent_waits_count_once_and_a_long_wait_forgets_nothing() -> None:
    async def scenario() -> None:
        stretch = Stretch("a test", free_mistakes=0)
        for factor in (2, 4):
            began_at = asyncio.get_running_loop().time()
            await asyncio.sleep(60)
            for _ in range(5):
                stretch.add_mistake(began_at)
            assert stretch.factor == factor

    in_virtual_time(scenario)


def test_slow_responses_keep_a_stretch_but_cause_none() -> None:
    async def scenario() -> None:
        stretch = Stretch("a test", free_mistakes=0)
        stretch.add_mistake()
        for delay_s, factor in ((0.6, 2), (0.1, 1), (0.6, 1)):
            for _ in range(15):
                await asyncio.sleep(1)
                stretch.note_response(delay_s, usual_timeout_s=1)
            assert stretch.factor == factor

    in_virtual_time(scenario)


@pytest.mark.parametrize(("pauses", "late_s", "factor"), [(1, 60, 1), (4, 0.3, 4), (20, 0.1, 1)])
def test_only_repeated_late_wake_ups_count_as_starvation(pauses: int, late_s: float, factor: int) -> None:
    async def scenario() -> int:
        for _ in range(pauses):
            await asyncio.sleep(0.01)
            due_at = asyncio.get_running_loop().time()
            await asyncio.sleep(late_s)
            for _timer in range(10):
                starvation().woke(due_at)
        return starvation().factor

    assert in_virtual_time(scenario) == factor


@pytest.mark.parametrize(("late_s", "factor"), [(0.15, 4), (0.05, 1)])
def test_starvation_ends_only_once_the_wake_ups_are_well_in_time(late_s: float, factor: int) -> None:
    async def scenario() -> int:
        while starvation().factor < 4:
            starvation().add_mistake()
        for _ in range(30):
            await asyncio.sleep(1)
            starvation().woke(asyncio.get_running_loop().time() - late_s)
        return starvation().factor

    assert in_virtual_time(scenario) == factor


@pytest.mark.parametrize(("every_s", "pause_s"), [(1, 4), (5, 10), (60, 60)])
def test_a_starved_process_repeats_short_background_work_less_often(every_s: float, pause_s: float) -> None:
    async def scenario() -> float:
        steps: asyncio.Queue[float] = asyncio.Queue()
        while starvation().factor < 4:
            starvation().add_mistake()
        async with background(repeat("a test", lambda: steps.put(asyncio.get_running_loop().time()), every_s=every_s)):
            first = await steps.get()
            return await steps.get() - first

    assert in_virtual_time(scenario) == pytest.approx(pause_s)
