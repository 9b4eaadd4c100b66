"""Aimed faults, each alone and repeatedly, so that what they find does not depend on a lucky seed."""

import pytest

from tests.faults.system import aimed, seeds
from tests.faults.system.guarantees import check_guarantees, until_repaired
from tests.faults.system.run import Scenario, simulate
from tests.faults.system.shop import Shop
from tests.faults.system.world.system import QUEUE, Setup

ROUNDS = 4
SMALL_THRESHOLDS = Setup(
    environment={"IN_DOUBT_S": "0.05", "EXECUTOR_IN_FLIGHT_MAX": "1"},
    constants={"order_executor.leader_epoch.PUBLISH_POSITIONS": 1},
)


async def beside_a_deposed_queue_leader(shop: Shop) -> None:
    await aimed.beside_a_deposed_leader(shop, QUEUE)


@pytest.mark.parametrize(
    "plot",
    [
        aimed.after_an_acknowledgement,
        aimed.before_a_response,
        aimed.along_an_order,
        aimed.before_a_vote,
        beside_a_deposed_queue_leader,
    ],
)
def test_the_shop_recovers_from_a_fault(plot: Scenario) -> None:
    async def scenario(shop: Shop) -> None:
        for _ in range(ROUNDS):
            await until_repaired(shop)
            await seeds.recover_from(plot, shop)
        await check_guarantees(shop)

    simulate(scenario, SMALL_THRESHOLDS)
