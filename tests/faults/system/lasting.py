"""What the shop must do while one fault lasts: sell again, name the faulty part, and keep its leaders."""

import asyncio
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Final, NamedTuple

from tests.faults.system.faults import Fault
from tests.faults.system.guarantees import check_guarantees, until_repaired, until_status_is_clear
from tests.faults.system.shop import SimulatedShop
from tests.faults.system.world.system import Setup

STALL_S_MAX: Final = 10.0
# The limit if one node of a cluster is killed, paused or partitioned from everything.
FAILOVER_S_MAX: Final = 3.0
# A cell is watched for one period, and for a second one unless the shop has clearly settled.
_PERIOD_S: Final = STALL_S_MAX
_SAMPLE_S: Final = 0.25
# More elections than this in the second period mean that the leadership flaps.
_LATE_ELECTIONS_MAX: Final = 1
_ORDER_INTERVAL_S: Final = 1.5


class Injection(NamedTuple):
    fault: Fault
    # `status` must contain one of these names.
    names: list[str]


@dataclass(frozen=True)
class Cell:
    name: str
    inject: Callable[[SimulatedShop], Injection]
    setup: Setup = field(default_factory=Setup)
    # False if the fault leaves no healthy, connected majority, or no payment service.
    must_sell: bool = True
    # False if the shop does not use the faulty part.
    must_be_named: bool = True
    stall_s_max: float = STALL_S_MAX
    # Whether the fault ends and then occurs again.
    returns: bool = False
    # The fault lasts this much longer than it is watched.
    extra_s: float = 0.0

    async def play(self, shop: SimulatedShop) -> None:
        await until_repaired(shop)
        await asyncio.sleep(1 + shop.rng.random())
        shop.customers.start(_ORDER_INTERVAL_S)
        # The fault meets the first order somewhere on its way.
        await asyncio.sleep(shop.rng.uniform(0, 0.03))
        await self._suffer(shop)
        if self.returns:
            await until_status_is_clear(shop)
            await self._suffer(shop)
        await check_guarantees(shop)

    async def _suffer(self, shop: SimulatedShop) -> None:
        fault, names = self.inject(shop)
        with fault:
            await self._watch(shop, names)
            await asyncio.sleep(self.extra_s)

    async def _watch(self, shop: SimulatedShop, names: list[str]) -> None:
        began_s = shop.now_s
        await asyncio.sleep(_PERIOD_S / 2)
        elections, status = await asyncio.gather(_count_elections(shop, _PERIOD_S / 2), _status_after(shop, 3))
        is_selling = shop.customers.longest_stall_s(began_s) <= FAILOVER_S_MAX
        if elections or not is_selling or not self._is_named(names, status):
            elections, status = await asyncio.gather(_count_elections(shop, _PERIOD_S), _status_after(shop, 5))
        stall_s = shop.customers.longest_stall_s(began_s)
        shop.events.add("simulator", "MEASURES", longest_stall_s=round(stall_s, 2))
        findings = []
        if self.must_sell and stall_s > self.stall_s_max:
            findings.append(f"no order completed for {stall_s:.1f} s, and {self.stall_s_max:.0f} are allowed")
        if elections > _LATE_ELECTIONS_MAX:
            findings.append(f"the leadership flaps: {elections} elections in {_PERIOD_S:.0f} s")
        if not self._is_named(names, status):
            findings.append(f"status does not name {' or '.join(names)}: {status!r}")
        assert not findings, "; ".join(findings)

    def _is_named(self, names: list[str], status: str) -> bool:
        return not self.must_be_named or any(name in status for name in names)


async def _status_after(shop: SimulatedShop, delay_s: float) -> str:
    await asyncio.sleep(delay_s)
    return await shop.status()


async def _count_elections(shop: SimulatedShop, duration_s: float) -> int:
    """Returns the highest number of new leaders that a Raft cluster gets in that time.

    Bully is exempt. It has no majorities, so the leaders on the two sides of a faulty link alternate by design.
    """
    before = {cluster: shop.leader(cluster).leading_term for cluster in shop.raft_clusters}
    later_terms: dict[str, set[int]] = {cluster: set() for cluster in before}
    for _ in range(round(duration_s / _SAMPLE_S)):
        await asyncio.sleep(_SAMPLE_S)
        for cluster, terms in later_terms.items():
            term = shop.leader(cluster).leading_term
            if term > before[cluster]:
                terms.add(term)
    return max(map(len, later_terms.values()))
