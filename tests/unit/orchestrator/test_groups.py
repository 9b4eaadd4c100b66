"""Concurrent orders leave for a stage together, and no order waits longer than it must."""

import asyncio
from collections.abc import Awaitable, Callable, Iterable
from contextlib import ExitStack

import pytest

from orchestrator.clients.groups import WAIT_S_MAX, OrderGroups, Stage
from orchestrator.clients.verification import VerificationService
from tests.support.virtual_time import VirtualTimeLoop


class Checkouts:
    """Orders with the ids "0", "1" and so on are in progress. Each step returns the seconds that it waited."""

    def __init__(self, count: int) -> None:
        self._groups = OrderGroups()
        self._blocks = [ExitStack() for _ in range(count)]
        for number, block in enumerate(self._blocks):
            block.enter_context(self._groups.in_progress(str(number)))

    async def call(self, number: int, at_s: float = 0.0, stage: Stage = "verification") -> float:
        await asyncio.sleep(at_s)
        return await self._groups.wait(str(number), stage)

    async def verify(self, number: int, at_s: float = 0.0) -> float:
        [waited_s] = set(await asyncio.gather(*(self.call(number, at_s) for _ in VerificationService)))
        return waited_s

    async def enqueue(self, number: int, at_s: float) -> float:
        return await self.call(number, at_s, "queue")

    async def end(self, number: int, at_s: float) -> float:
        await asyncio.sleep(at_s)
        self._blocks[number].close()
        return 0.0


# One of these methods, the order's number, and the time.
Step = tuple[Callable[[Checkouts, int, float], Awaitable[float]], int, float]
CALL, VERIFY, ENQUEUE, END = Checkouts.call, Checkouts.verify, Checkouts.enqueue, Checkouts.end


def waits_s(in_progress: int, steps: list[Step], *, verifying: Iterable[Iterable[int]] = ()) -> list[float]:
    """The groups in `verifying` leave for verification before the steps begin."""

    async def run() -> list[float]:
        checkouts = Checkouts(in_progress)
        for group in verifying:
            await asyncio.gather(*map(checkouts.verify, group))
        return await asyncio.gather(*(step(checkouts, number, at_s) for step, number, at_s in steps))

    with asyncio.Runner(loop_factory=VirtualTimeLoop) as runner:
        return runner.run(run())


@pytest.mark.parametrize(
    ("in_progress", "steps", "expected_s"),
    [
        pytest.param(2, [(CALL, 0, 0), (VERIFY, 1, 0.01), (ENQUEUE, 0, 0.02)], [0, 0, 0], id="two orders never wait"),
        pytest.param(
            6, [(VERIFY, 0, 0), (VERIFY, 1, 0.01), (VERIFY, 2, 0.03)], [0.03, 0.02, 0], id="half of them leave together"
        ),
        pytest.param(
            6, [(VERIFY, 0, 0), (VERIFY, 1, 0.01)], [WAIT_S_MAX, WAIT_S_MAX - 0.01], id="the others are stuck"
        ),
        pytest.param(
            4,
            [(VERIFY, 0, 0), (CALL, 1, 0.01), (CALL, 1, 0.02), (CALL, 1, 0.03)],
            [0.03, 0.02, 0.01, 0],
            id="a group leaves with all its calls",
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
