"""Every task has an owner, and background work survives only the errors that it names."""

import asyncio
import contextlib
from unittest import mock

import pytest
import structlog

from tests.support.virtual_time import VirtualTimeLoop
from utils.runtime.retries import Backoff, repeat, retry
from utils.runtime.tasks import Service, Tasks, background

EXACT = Backoff(first_s=1, longest_s=4, jitter=0)


def seconds_until_it_raises(work, error):
    with asyncio.Runner(loop_factory=VirtualTimeLoop) as runner:
        began_at = runner.get_loop().time()
        with pytest.raises(error):
            runner.run(work)
        return round(runner.get_loop().time() - began_at, 1)


async def fail():
    raise KeyError("a bug")


class TwoParts(Service):
    def __init__(self, work):
        self.work = work
        self.stopped = []

    async def _start_parts(self, stack):
        stack.callback(self.stopped.append, "first")
        await stack.enter_async_context(background(self.work))
        stack.callback(self.stopped.append, "second")


async def test_a_failed_task_stops_its_service_in_reverse_order():
    service = TwoParts(fail())
    with pytest.raises(KeyError):
        await service.run(asyncio.Event())
    assert service.stopped == ["second", "first"]


async def test_a_started_service_reports_a_later_failure():
    service = TwoParts(fail())
    await service.start()
    with pytest.raises(KeyError):
        await service.failed


async def test_an_object_logs_a_failed_task_and_starts_none_after_it_has_closed():
    tasks = Tasks()
    with structlog.testing.capture_logs() as logged:
        tasks.start(fail())
        await tasks.wait()
        await tasks.close()
        tasks.start(fail())
        await tasks.wait()
    assert [line["event"] for line in logged] == ["a task failed"]


def test_retry_backs_off_and_raises_the_last_error_at_its_deadline():
    step = mock.AsyncMock(side_effect=OSError)
    assert seconds_until_it_raises(retry(step, on=OSError, backoff=EXACT, within_s=13), OSError) == 13
    # The tries begin after 0, 1, 3, 7 and 11 s.
    assert step.await_count == 5


def test_repeat_resets_its_backoff_after_a_success_and_ends_at_an_unexpected_error():
    step = mock.AsyncMock(side_effect=[OSError, OSError, None, OSError, 100, KeyError])
    work = repeat("work", step, every_s=10, survives=OSError, backoff=EXACT)
    assert seconds_until_it_raises(work, KeyError) == 1 + 2 + 10 + 1 + 100


async def test_repeat_ends_although_a_library_hides_the_cancellation():
    entered = asyncio.Event()

    async def step():
        assert not entered.is_set()
        entered.set()
        with contextlib.suppress(asyncio.CancelledError):
            await asyncio.Event().wait()
        raise OSError

    async with background(repeat("work", step, every_s=0, survives=OSError)) as (task,):
        await entered.wait()
    assert task.cancelled()


async def swallow():
    with contextlib.suppress(asyncio.CancelledError):
        await asyncio.sleep(100)
    await asyncio.sleep(100)


def test_a_task_that_swallows_its_cancellation_is_cancelled_again():
    async def stop_and_fail():
        async with background(swallow()):
            await asyncio.sleep(2)
        await fail()

    assert seconds_until_it_raises(stop_and_fail(), KeyError) == 2 + 3


def test_a_service_exits_if_one_part_fails_while_another_swallows_its_cancellation():
    class Stubborn(Service):
        async def _start_parts(self, stack):
            await stack.enter_async_context(background(swallow(), fail()))

    assert seconds_until_it_raises(Stubborn().run(asyncio.Event()), KeyError) == 3
