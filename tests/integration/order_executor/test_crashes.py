"""The coordinator crashes at each crash point, and the next leader brings all participants to the same outcome.

Three executors share a real Raft log, and reach the queue and the participants over real sockets. Each case runs once
in a single process, which is fast, and once with processes that are killed by SIGKILL.
"""

import asyncio
import itertools
import signal
from pathlib import Path

import pytest

from tests.integration.order_executor.crash_points import CrashPoint, Trap
from tests.integration.order_executor.neighbours import addresses, executor_environments, neighbours, resolve_in_doubt
from tests.integration.order_executor.nodes import executors, leader
from tests.integration.order_executor.processes import executor_processes
from tests.support.etcd import ENGINES, endpoints_for
from tests.support.waiting import eventually_async
from tests.unit.order_executor.world import World, order_id, queued_order
from utils.clocks.history import DATABASE, PAYMENT

ORDERS = 8
# Some crash points lie between the calls to the two participants. Each such point is tested in both call orders.
ROWS = [
    (point, first)
    for point, first in itertools.product(CrashPoint, (DATABASE, PAYMENT))
    if first == DATABASE or point in (CrashPoint.ONE_PREPARED, CrashPoint.ONE_TOLD)
]


def world_with_orders() -> World:
    """Includes approved, declined and out-of-stock orders, so that the crash hits both COMMIT and REJECT decisions."""
    world = World({"Book A": 100, "Book B": 1}, declined=[3])
    world.queue.put(*(queued_order(number, number) for number in range(1, ORDERS)))
    world.queue.put(queued_order(ORDERS, 2, "Book B"))
    return world


def assert_expected_outcomes(world: World) -> None:
    world.assert_consistent()
    approved = {order_id for order_id, result in world.queue.results.items() if result.approved}
    assert approved == {order_id(number) for number in range(1, ORDERS) if number != 3}


class TaskTrap(Trap):
    """Simulates a crash by cancelling the node's tasks, so that it sends nothing more."""

    def __init__(self, point: CrashPoint, first: str) -> None:
        super().__init__(point, first)
        self.caught: asyncio.Future[None] = asyncio.get_running_loop().create_future()

    @property
    def is_armed(self) -> bool:
        return not self.caught.done()

    async def crash(self) -> None:
        if not self.caught.done():
            self.caught.set_result(None)
        await asyncio.Event().wait()


@pytest.mark.parametrize("election", ["bully", *ENGINES])
@pytest.mark.parametrize(("point", "first"), ROWS)
async def test_the_next_leader_completes_the_orders_of_a_crashed_one(
    point: CrashPoint, first: str, election: str, tmp_path: Path
) -> None:
    world = world_with_orders()
    async with neighbours(world) as served, endpoints_for(election, tmp_path) as endpoints:
        trap = TaskTrap(point, first)
        environments = executor_environments(
            served, str(tmp_path), EXECUTOR_ELECTION=election, ETCD_ENDPOINTS=",".join(endpoints)
        )
        async with executors(environments, trap) as nodes:
            await asyncio.wait_for(trap.caught, 20)
            dead = leader(nodes)
            assert dead is not None
            unfinished = ORDERS - len(world.queue.results)
            assert unfinished > 0 or point is CrashPoint.COMPLETED
            nodes[dead].cancel()
            await asyncio.wait((nodes[dead],))
            await eventually_async(lambda: world.queue.is_done, "all orders complete")
            await eventually_async(
                lambda: (
                    (successor := leader(nodes)) is not None and successor.election.decisions.finished_count == ORDERS
                ),
                "all are recorded as finished",
            )
            await resolve_in_doubt(world, addresses(environments))
    assert_expected_outcomes(world)


@pytest.mark.slow
@pytest.mark.parametrize(("point", "first"), ROWS)
async def test_a_killed_leader_is_replaced_by_one_that_completes_its_orders(
    point: CrashPoint, first: str, tmp_path: Path
) -> None:
    world = world_with_orders()
    marker = tmp_path / "caught"
    async with neighbours(world) as served:
        environments = executor_environments(served, str(tmp_path))
        command = ("tests.integration.order_executor.crashing_executor", point, first, "SIGKILL", str(marker))
        async with executor_processes(environments, tmp_path, command) as processes:
            await eventually_async(lambda: world.queue.is_done and marker.exists(), "all orders complete")
            dead = marker.read_text()
            assert await processes[dead].wait() == -signal.SIGKILL
            await resolve_in_doubt(world, addresses(environments))
            assert [node_id for node_id, process in processes.items() if process.returncode is not None] == [dead]
    assert_expected_outcomes(world)
