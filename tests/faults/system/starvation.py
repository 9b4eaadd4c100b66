"""A shop that is short of CPU time must still sell, and must regain its usual speed when the CPU returns."""

import asyncio
import statistics
from typing import Final

from tests.faults.system import failovers, faults
from tests.faults.system.guarantees import RECOVERY_S_MAX, until_repaired
from tests.faults.system.lasting import FAILOVER_S_MAX
from tests.faults.system.shop import SimulatedShop
from tests.faults.system.storm import victim
from tests.faults.system.world.cpu import CpuQuota

# Each node adds this share of a core. With fixed timeouts, a shop needs 0.008 for each.
_SHARES_PER_NODE: Final = (0.004, 0.004, 0.006, 0.01, 0.02)
_SHARES_OF_ONE_HOST: Final = (0.005, 0.01, 0.03)
# With less, every response of a host comes too late to be measured, so it counts as failed. The system model promises
# progress then only if its cluster can do without it.
_SHARE_OF_NEEDED_HOST_MIN: Final = 0.01
_PERIODS_S: Final = (0.01, 0.1, 0.1, 0.5)
_SALES: Final = 4
_SALE_S_MAX: Final = 90.0
_QUICK_AFTER_S: Final = 10.0
_SAMPLES: Final = 5
_SLOWDOWN_MAX: Final = 2.0
SELLS: Final = "A STARVED SHOP SELLS"


def any_quota(shop: SimulatedShop) -> CpuQuota:
    """Returns a quota for all hosts together."""
    share = shop.rng.choice(_SHARES_PER_NODE) * len(shop.nodes)
    return CpuQuota(share=share, period_s=shop.rng.choice(_PERIODS_S))


async def starve_all_hosts(shop: SimulatedShop, quota: CpuQuota | None = None) -> None:
    fault = faults.starved(shop, [*shop.nodes, shop.orchestrator], quota or any_quota(shop))
    await _starve(shop, fault, restarts=shop.rng.random() < 0.3)


async def starve_one_host(shop: SimulatedShop) -> None:
    share, period_s = shop.rng.choice(_SHARES_OF_ONE_HOST), shop.rng.choice(_PERIODS_S)
    host = victim(shop, list(shop.clusters))
    if not any(host in shop.clusters[cluster] for cluster in _clusters_with_failover(shop)):
        share = max(share, _SHARE_OF_NEEDED_HOST_MIN)
    await _starve(shop, faults.starved(shop, [host], CpuQuota(share=share, period_s=period_s)), restarts=False)


async def _starve(shop: SimulatedShop, fault: faults.Fault, *, restarts: bool) -> None:
    usual_s = max(await _order_times_s(shop))
    with fault:
        if restarts:
            with faults.together(map(faults.dead, shop.nodes)):
                pass
        await asyncio.sleep(shop.rng.uniform(5, 20))
        began_s = shop.now_s
        for _ in range(_SALES):
            await _until_next_sale(shop)
        shop.events.add("simulator", SELLS, each_s=(shop.now_s - began_s) / _SALES)
    await asyncio.gather(asyncio.sleep(RECOVERY_S_MAX), _check_early_failover(shop))
    await _check_usual_speed(shop, usual_s)


async def _until_next_sale(shop: SimulatedShop) -> None:
    """Any customer counts, because an overloaded queue lets larger orders overtake."""

    def sales() -> int:
        return sum(order.is_approved for order in shop.customers.orders)

    before = sales()
    shop.customers.add_visitor()
    await shop.until(lambda: sales() > before, "a starved shop sells", _SALE_S_MAX)


async def _check_early_failover(shop: SimulatedShop) -> None:
    await asyncio.sleep(_QUICK_AFTER_S)
    if clusters := _clusters_with_failover(shop):
        fault = shop.rng.choice((faults.dead, faults.silent, faults.hung))
        await failovers.check_failover(shop, shop.rng.choice(clusters), failovers.AFTER_STARVATION, fault)


async def _check_usual_speed(shop: SimulatedShop, usual_s: float) -> None:
    """Timeouts that have stayed long would not delay an order, but a failover."""
    now_s = statistics.median(await _order_times_s(shop))
    assert now_s <= _SLOWDOWN_MAX * usual_s, f"an order still takes {now_s:.2f} s instead of {usual_s:.2f} s"
    await until_repaired(shop)
    if clusters := _clusters_with_failover(shop):
        began_s = shop.now_s
        with faults.silent(shop.leader(shop.rng.choice(clusters))):
            shop.customers.add_visitor()
            await asyncio.sleep(FAILOVER_S_MAX + 1)
        stall_s = shop.customers.longest_stall_s(since_s=began_s)
        assert stall_s <= FAILOVER_S_MAX, f"a failover still takes {stall_s:.1f} s, although the CPU has returned"


def _clusters_with_failover(shop: SimulatedShop) -> list[str]:
    return [cluster for cluster, nodes in shop.clusters.items() if len(nodes) >= 3]


async def _order_times_s(shop: SimulatedShop) -> list[float]:
    times_s = []
    async with shop.within(RECOVERY_S_MAX, "a shop with enough CPU time sells"):
        for _ in range(_SAMPLES):
            order = await shop.customers.buy()
            times_s.append(shop.now_s - order.placed_at_s)
    return times_s
