"""`cluster recover` is interrupted after the cluster has a leader again, and before its loss is accepted."""

import asyncio
from unittest import mock

import pytest

from bookstore.cli import cluster_loss
from tests.faults.system import operations
from tests.faults.system.run import simulate
from tests.faults.system.shop import CommandFailed, SimulatedShop
from tests.faults.system.world.system import DATABASE, QUEUE


async def interrupt_recovery(shop: SimulatedShop, cluster: str) -> None:
    await shop.customers.buy()
    with mock.patch.object(cluster_loss, "accept", side_effect=SystemExit("killed")), pytest.raises(CommandFailed):
        await operations.recover_from_one_node(shop, cluster)
    await asyncio.sleep(3)


def test_the_command_finishes_the_recovery_of_a_stopped_shop() -> None:
    async def scenario(shop: SimulatedShop) -> None:
        await interrupt_recovery(shop, QUEUE)
        with pytest.raises(CommandFailed, match=r"The shop takes no orders.* --accept-loss order_queue"):
            await shop.cluster("recover", DATABASE, "--yes")
        with mock.patch("builtins.input", return_value="n"), pytest.raises(CommandFailed, match="Nothing was changed"):
            await shop.cluster("recover", QUEUE)
        assert "The shop takes orders again" in await shop.cluster("recover", QUEUE, "--yes")
        async with shop.within(10, "the shop sells"):
            await shop.customers.buy()
        with pytest.raises(CommandFailed, match="needs no recovery"):
            await shop.cluster("recover", QUEUE, "--yes")

    simulate(scenario)


def test_the_command_names_the_last_step_if_no_witness_knows_of_the_loss() -> None:
    async def scenario(shop: SimulatedShop) -> None:
        await interrupt_recovery(shop, DATABASE)
        with pytest.raises(CommandFailed, match=r"was interrupted, .*audit --accept-loss db_node"):
            await shop.cluster("recover", DATABASE, "--yes")

    simulate(scenario)
