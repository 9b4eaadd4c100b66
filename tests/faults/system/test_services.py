"""The lasting faults that are the only test of a rule above Raft."""

import asyncio

import pytest

from tests.faults.system import faults
from tests.faults.system.run import simulate
from tests.faults.system.shop import SimulatedShop
from tests.faults.system.table import CELLS
from tests.faults.system.world.system import EXECUTORS, Setup

NAMES = {
    "dns": "raft/dns/db_node.leader-hung/dead",
    "deleted-journal": "raft/disk/payment.leader/deleted",
    "slow-journal": "raft/disk/payment.leader/slow",
    "postgres-link": "raft/link/order_queue.leader-postgres/dead",
}


@pytest.mark.slow
@pytest.mark.parametrize("case", NAMES)
def test_the_shop_sells_and_names_the_fault(case: str) -> None:
    cell = CELLS[NAMES[case]]
    # With a lucky seed, the search for the first leader has already connected every client to the next one.
    for seed in range(3):
        simulate(cell.play, cell.setup, seed=seed)


@pytest.mark.slow
def test_the_shop_recovers_in_time_from_a_long_outage() -> None:
    simulate(CELLS["raft/node/stores/dead-for-minutes"].play)


def test_bully_keeps_one_leader_without_a_link_between_its_two_highest_nodes() -> None:
    async def scenario(shop: SimulatedShop) -> None:
        *_, second, highest = shop.clusters[EXECUTORS]
        with faults.partition(shop, highest, [second]):
            await asyncio.sleep(5)
            epoch = highest.leading_term
            await asyncio.sleep(5)
            await shop.customers.buy()
            assert highest.leading_term == epoch > 0
            assert f"from {second.name} to {highest.name}" in await shop.status()

    simulate(scenario, Setup(bully=True))
