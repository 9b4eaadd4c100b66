"""The coordinator crashes at each crash point, and the next leader brings all participants to the same outcome.

Three executors share a log in a real etcd. tests/faults/system/test_executors.py does the same with Raft and Bully.
"""

import asyncio
from pathlib import Path

import pytest

from tests.integration.order_executor.neighbours import addresses, executor_environments, neighbours, resolve_in_doubt
from tests.integration.order_executor.nodes import executors, leader
from tests.support.etcd import endpoints_for, needs_etcd
from tests.support.order_executor.crash_points import ROWS, CrashPoint, Trap
from tests.support.order_executor.world import World, order_id, queued_order
from tests.support.waiting import eventually_async

# Not in CI: it runs in real time, with an engine that is off by default. In CI, the simulator has the same crash
# points.
pytestmark = pytest.mark.not_in_ci

ORDERS = 8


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


@needs_etcd
@pytest.mark.parametrize(("point", "first"), ROWS)
async def test_the_next_leader_completes_the_orders_of_a_crashed_one(
    point: CrashPoint, first: str, tmp_path: Path
) -> None:
    world = world_with_orders()
    async with neighbours(world) as served, endpoints_for("etcd", tmp_path) as endpoints:
        trap = TaskTrap(point, first)
        environments = executor_environments(
            served, str(tmp_path), EXECUTOR_ELECTION="etcd", ETCD_ENDPOINTS=",".join(endpoints)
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
