"""Concurrent orders leave for a stage together, and no order waits longer than it must."""

import asyncio
import threading
from collections.abc import Awaitable, Callable, Iterable
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress
from functools import partial
from queue import SimpleQueue
from types import SimpleNamespace
from unittest.mock import patch

import pytest

from orchestrator.clients import groups
from orchestrator.clients.groups import WAIT_S_MAX, OrderGroups, Stage
from tests.support.virtual_time import VirtualTimeLoop
from tests.support.waiting import TIMEOUT_S

# The event loop stands still while a thread runs. The thread ends its turn with the sleep that it needs, or with None.
Turns = SimpleQueue[Callable[[], Awaitable[None]] | None]


class VirtualCondition:
    """A `threading.Condition` whose timeouts pass in the event loop's virtual time."""

    def __init__(self, turns: Turns, lock: threading.Lock) -> None:
        self._turns, self._lock = turns, lock
        self._notified = asyncio.Event()

    def notify_all(self) -> None:
        self._notified.set()
        self._notified = asyncio.Event()

    def wait(self, timeout_s: float) -> None:
        notified, resumed = self._notified, threading.Event()

        async def sleep() -> None:
            with suppress(TimeoutError):
                await asyncio.wait_for(notified.wait(), timeout_s)
            resumed.set()

        self._lock.release()
        self._turns.put(sleep)
        assert resumed.wait(TIMEOUT_S)
        self._lock.acquire()


class Checkouts:
    """Orders with the ids "0", "1" and so on are in progress. Each step returns the seconds until its call was sent."""

    def __init__(self, count: int, turns: Turns) -> None:
        self._groups = OrderGroups()
        self._turns = turns
        self._blocks = [ExitStack() for _ in range(count)]
        for number, block in enumerate(self._blocks):
            block.enter_context(self._groups.in_progress(str(number)))
        # The order's number for each time that a thread has slept.
        self.sleepers: list[int] = []

    async def verify(self, number: int, at_s: float = 0.0) -> float:
        return await self._join(number, at_s, "verification")

    async def enqueue(self, number: int, at_s: float) -> float:
        return await self._join(number, at_s, "queue")

    async def end(self, number: int, at_s: float) -> float:
        await asyncio.sleep(at_s)
        self._blocks[number].close()
        return 0.0

    async def _join(self, number: int, at_s: float, stage: Stage) -> float:
        await asyncio.sleep(at_s)
        loop = asyncio.get_running_loop()
        began_at = loop.time()
        sent_at: asyncio.Future[float] = loop.create_future()
        with ThreadPoolExecutor(1) as thread:
            joined = thread.submit(self._groups.join, str(number), stage, sent_at)
            joined.add_done_callback(lambda _: self._turns.put(None))
            while sleep := self._turns.get(timeout=TIMEOUT_S):
                self.sleepers.append(number)
                await sleep()
        for call in joined.result():
            call.set_result(loop.time())
        return await sent_at - began_at


# One of these methods, the order's number, and the time.
Step = tuple[Callable[[Checkouts, int, float], Awaitable[float]], int, float]
VERIFY, ENQUEUE, END = Checkouts.verify, Checkouts.enqueue, Checkouts.end


def play(in_progress: int, steps: list[Step], verifying: Iterable[Iterable[int]] = ()) -> tuple[list[float], list[int]]:
    """Returns each step's wait, and the sleepers. The groups in `verifying` leave before the steps begin."""
    turns = Turns()

    async def run() -> tuple[list[float], list[int]]:
        checkouts = Checkouts(in_progress, turns)
        for group in verifying:
            await asyncio.gather(*map(checkouts.verify, group))
        waits = await asyncio.gather(*(step(checkouts, number, at_s) for step, number, at_s in steps))
        return waits, checkouts.sleepers

    virtual_threading = SimpleNamespace(Lock=threading.Lock, Condition=partial(VirtualCondition, turns))
    with (
        asyncio.Runner(loop_factory=VirtualTimeLoop) as runner,
        patch.object(groups, "time", SimpleNamespace(monotonic=runner.get_loop().time)),
        patch.object(groups, "threading", virtual_threading),
    ):
        return runner.run(run())


def waits_s(in_progress: int, steps: list[Step], *, verifying: Iterable[Iterable[int]] = ()) -> list[float]:
    return play(in_progress, steps, verifying)[0]


@pytest.mark.parametrize(
    ("in_progress", "steps", "expected_s"),
    [
        pytest.param(2, [(VERIFY, 0, 0), (VERIFY, 1, 0.01), (ENQUEUE, 0, 0.02)], [0, 0, 0], id="two orders never wait"),
        pytest.param(
            6, [(VERIFY, 0, 0), (VERIFY, 1, 0.01), (VERIFY, 2, 0.03)], [0.03, 0.02, 0], id="half of them leave together"
        ),
        pytest.param(
            6, [(VERIFY, 0, 0), (VERIFY, 1, 0.01)], [WAIT_S_MAX, WAIT_S_MAX - 0.01], id="the others are stuck"
        ),
        pytest.param(
            6,
            [(VERIFY, 0, 0), (VERIFY, 1, 0), (VERIFY, 1, 0.01), (ENQUEUE, 1, 0.02)],
            [WAIT_S_MAX, WAIT_S_MAX, 0, 0],
            id="a retry overtakes its group",
        ),
        pytest.param(
            4, [(VERIFY, 0, 0), (VERIFY, 1, 0.01), (VERIFY, 0, 0.02)], [0.01, 0, 0], id="a retry does not wait"
        ),
        pytest.param(
            4,
            [(VERIFY, 0, 0), (VERIFY, 1, 0.01), (VERIFY, 2, 0.1)],
            [0.01, 0, WAIT_S_MAX],
            id="each group has its own timer",
        ),
        pytest.param(3, [(VERIFY, 0, 0), (END, 2, 0.01)], [0.01, 0], id="another checkout ends"),
        pytest.param(4, [(VERIFY, 7, 0), (ENQUEUE, 7, 0.01)], [0, 0], id="an order that is not in progress"),
    ],
)
def test_how_long_orders_wait_before_verification(in_progress: int, steps: list[Step], expected_s: list[float]) -> None:
    assert waits_s(in_progress, steps) == pytest.approx(expected_s, abs=1e-6)


@pytest.mark.parametrize(
    ("steps", "expected_s"),
    [
        pytest.param(
            [(ENQUEUE, number, at / 100) for at, number in enumerate((0, 3, 1, 4, 2, 5), 5)],
            [0.04, 0.04, 0.02, 0.02, 0, 0],
            id="groups do not mix",
        ),
        pytest.param(
            [(ENQUEUE, 0, 0.03), (ENQUEUE, 1, 0.04), (END, 2, 0.05)], [0.02, 0.01, 0], id="a member is rejected"
        ),
        pytest.param(
            [(ENQUEUE, 0, 0.02), (ENQUEUE, 1, 0.03), (ENQUEUE, 2, 0.5)],
            [0.04, 0.03, 0],
            id="the others wait for a slow member as long again as they needed",
        ),
        pytest.param(
            [(ENQUEUE, 0, 1), (ENQUEUE, 1, 1.1)], [WAIT_S_MAX, WAIT_S_MAX - 0.1], id="all are slow, and a member hangs"
        ),
        pytest.param(
            [(ENQUEUE, 0, 0.02), (ENQUEUE, 1, 1), (ENQUEUE, 2, 1.01)], [0.02, 0.01, 0], id="slow members leave together"
        ),
    ],
)
def test_how_long_orders_wait_before_the_queue(steps: list[Step], expected_s: list[float]) -> None:
    assert waits_s(6, steps, verifying=[(0, 1, 2), (3, 4, 5)]) == pytest.approx(expected_s, abs=1e-6)


def test_a_small_group_does_not_wait_again_for_the_checkouts_that_it_left_behind() -> None:
    assert waits_s(6, [(ENQUEUE, 0, 0)], verifying=[(0,)]) == [0]


def test_only_the_first_order_of_a_group_sleeps() -> None:
    steps: list[Step] = [(VERIFY, number, number / 100) for number in range(4)]
    steps += [(ENQUEUE, number, 0.1 + at / 100) for at, number in enumerate((2, 0, 3, 1))]
    _, sleepers = play(8, steps)
    assert sleepers == [0, 2]
