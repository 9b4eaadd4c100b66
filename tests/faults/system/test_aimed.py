"""Aimed faults, each alone and repeatedly, so that what they find does not depend on a lucky seed."""

import pytest

from tests.faults.system import aimed, faults, seeds, states
from tests.faults.system.guarantees import check_guarantees, until_repaired
from tests.faults.system.run import Scenario, simulate
from tests.faults.system.shop import SimulatedShop
from tests.faults.system.world.system import DATABASE, QUEUE, Setup

# Not in CI: each test simulates a whole shop for seconds. In CI, test_sample.py runs aimed faults from two seeds.
pytestmark = pytest.mark.not_in_ci

ROUNDS = 4
SMALL_THRESHOLDS = Setup(
    environment={"IN_DOUBT_S": "0.05", "EXECUTOR_IN_FLIGHT_MAX": "1"},
    constants={"order_executor.leader_epoch.PUBLISH_POSITIONS": 1},
)


async def beside_a_deposed_queue_leader(shop: SimulatedShop) -> None:
    await aimed.beside_a_deposed_leader(shop, QUEUE)


async def before_the_first_response(shop: SimulatedShop) -> None:
    await aimed.before_a_response(shop, worst_case=True)


@pytest.mark.parametrize(
    "plot",
    [
        aimed.after_an_acknowledgement,
        aimed.before_a_response,
        before_the_first_response,
        aimed.along_an_order,
        aimed.before_a_vote,
        beside_a_deposed_queue_leader,
    ],
)
def test_the_shop_recovers_from_a_fault(plot: Scenario) -> None:
    async def scenario(shop: SimulatedShop) -> None:
        for _ in range(ROUNDS):
            await until_repaired(shop)
            await seeds.recover_from(plot, shop)
        await check_guarantees(shop)

    simulate(scenario, SMALL_THRESHOLDS)


NARROW_MOMENTS = {
    aimed.between_the_votes: (Setup(), "payment rebuilds its journal between the votes"),
    aimed.after_a_busy_snapshot: (Setup(), "a snapshot is taken in the middle of an order"),
    aimed.before_a_late_decision: (Setup(bully=True), "a deposed Bully leader writes a decision"),
    aimed.at_a_full_queue: (Setup(environment={"QUEUE_WAITING_MAX": "2"}), "a reset meets a full queue"),
}


@pytest.mark.parametrize("plot", NARROW_MOMENTS)
def test_a_fault_meets_its_moment_and_does_no_harm(plot: Scenario) -> None:
    setup, state = NARROW_MOMENTS[plot]

    async def scenario(shop: SimulatedShop) -> None:
        assert plot in aimed.possible_in(shop)
        for _ in range(2):
            await until_repaired(shop)
            await seeds.recover_from(plot, shop)
        await check_guarantees(shop)

    assert state in states.reached(simulate(scenario, setup).events)


def test_a_replica_that_restarts_from_its_snapshot_equals_its_peers() -> None:
    async def scenario(shop: SimulatedShop) -> None:
        await until_repaired(shop)
        await shop.cluster("snapshot", DATABASE)
        with faults.dead(shop.leader(DATABASE)):
            pass
        await check_guarantees(shop)

    simulate(scenario)
