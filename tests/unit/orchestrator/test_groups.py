"""Concurrent orders leave for a stage together, and no order waits longer than it must."""

import asyncio
from collections.abc import Iterator
from contextlib import ExitStack

import pytest

from orchestrator.clients.groups import WAIT_S_MAX, OrderGroups, Stage
from tests.unit.order_executor.virtual_time import VirtualTimeLoop


class Checkouts:
    """Orders with the ids "0", "1" and so on are in progress."""

    def __init__(self, count: int) -> None:
        self._groups = OrderGroups()
        self.blocks = [ExitStack() for _ in range(count)]
        for number, block in enumerate(self.blocks):
            block.enter_context(self._groups.in_progress(str(number)))

    async def wait(self, number: int, at_s: float = 0.0, stage: Stage = "queue") -> float:
        await asyncio.sleep(at_s)
        return await self._groups.wait(str(number), stage)


@pytest.fixture
def runner() -> Iterator[asyncio.Runner]:
    with asyncio.Runner(loop_factory=VirtualTimeLoop) as runner:
        yield runner


@pytest.mark.parametrize(
    ("in_progress", "arrivals", "waits_s"),
    [
        pytest.param(2, [(0, 0), (1, 0.01)], [0, 0], id="two orders never wait"),
        pytest.param(6, [(0, 0), (1, 0.01), (2, 0.03)], [0.03, 0.02, 0], id="half of them leave together"),
        pytest.param(6, [(0, 0), (1, 0.01)], [WAIT_S_MAX, WAIT_S_MAX - 0.01], id="the others are stuck"),
        pytest.param(4, [(0, 0), (0, 0), (1, 0.01)], [0.01, 0.01, 0], id="an order's calls count once"),
        pytest.param(4, [(0, 0), (1, 0.01), (0, 0.02)], [0.01, 0, 0], id="a late call follows its group"),
        pytest.param(4, [(0, 0), (1, 0.01), (2, 0.1)], [0.01, 0, WAIT_S_MAX], id="each group has its own timer"),
        pytest.param(4, [(0, 0, "verification"), (1, 0)], [WAIT_S_MAX] * 2, id="stages do not mix"),
        pytest.param(4, [(7, 0)], [0], id="an order that is not in progress"),
    ],
)
def test_how_long_orders_wait(
    runner: asyncio.Runner, in_progress: int, arrivals: list[tuple], waits_s: list[float]
) -> None:
    async def arrive() -> list[float]:
        checkouts = Checkouts(in_progress)
        return await asyncio.gather(*(checkouts.wait(*arrival) for arrival in arrivals))

    assert runner.run(arrive()) == pytest.approx(waits_s, abs=1e-6)


def test_an_order_stops_waiting_when_another_checkout_ends(runner: asyncio.Runner) -> None:
    async def arrive() -> float:
        checkouts = Checkouts(3)
        asyncio.get_running_loop().call_later(0.01, checkouts.blocks[2].close)
        return await checkouts.wait(0)

    assert runner.run(arrive()) == pytest.approx(0.01, abs=1e-6)
