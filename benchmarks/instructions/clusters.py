"""The queue, the executors, the database and the payment service, in the simulator of tests/faults/system.

The counts include the simulator's event loop, network and disks. They leave out what it replaces or switches off: the
gRPC library, SQL for PostgreSQL, the formatting of log lines, and garbage collection.
"""

import asyncio
from typing import Final

from benchmarks.instructions.load import CLIENTS, IDLE_S, ORDERS, WARM_UP_ORDERS, Measured
from tests.faults.system.run import simulate
from tests.faults.system.shop import SimulatedShop

# Within this time, the followers have applied every order, and the queue has recorded it.
_AFTERMATH_S: Final = 0.6


def take_orders(measured: Measured) -> None:
    async def scenario(shop: SimulatedShop) -> None:
        await _buy(shop, WARM_UP_ORDERS)
        with measured():
            await _buy(shop, ORDERS)

    simulate(scenario)


def stay_idle(measured: Measured) -> None:
    async def scenario(_shop: SimulatedShop) -> None:
        await asyncio.sleep(_AFTERMATH_S)
        with measured():
            await asyncio.sleep(IDLE_S)

    simulate(scenario)


async def _buy(shop: SimulatedShop, orders: int) -> None:
    async def client() -> None:
        for _ in range(orders // CLIENTS):
            order = await shop.customers.buy()
            assert order.is_approved, order.outcome

    await asyncio.gather(*(client() for _ in range(CLIENTS)))
    await asyncio.sleep(_AFTERMATH_S)
