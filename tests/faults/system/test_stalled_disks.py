"""All disks stall together, as they do if the nodes share a machine or a storage system."""

import asyncio

import pytest

from tests.faults.system import faults
from tests.faults.system.guarantees import check_guarantees
from tests.faults.system.lasting import FAILOVER_S_MAX
from tests.faults.system.run import simulate
from tests.faults.system.shop import Shop
from tests.faults.system.test_executors import HoldingTrap
from tests.faults.system.world.system import EXECUTORS
from tests.integration.order_executor.crash_points import CrashPoint
from utils.clocks import history


def test_the_executors_leader_steps_down_after_a_stall_of_all_disks(monkeypatch: pytest.MonkeyPatch) -> None:
    trap = HoldingTrap(CrashPoint.ALL_VOTES_IN, history.DATABASE, monkeypatch)

    async def scenario(shop: Shop) -> None:
        processes = {node: node.process for node in shop.nodes}
        epoch = shop.leader(EXECUTORS).leading_term
        async with asyncio.TaskGroup() as tasks:
            buying = tasks.create_task(shop.customers.buy())
            # A node notices the stall only if it writes, and the leader is about to write its decision.
            await trap.catch()
            with faults.together(map(faults.disk_hung, shop.nodes)):
                await asyncio.sleep(5)
            async with shop.within(FAILOVER_S_MAX, "the order completes"):
                assert (await buying).is_approved
        assert [node for node in shop.nodes if node.process is not processes[node]] == []
        assert shop.leader(EXECUTORS).leading_term > epoch
        await check_guarantees(shop)

    simulate(scenario)
