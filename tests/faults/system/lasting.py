"""What the shop must do while one fault lasts: sell again, name the faulty part, and keep its leaders."""

import asyncio
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Final, NamedTuple

from tests.faults.system.faults import Fault
from tests.faults.system.guarantees import check_guarantees, until_repaired
from tests.faults.system.shop import Shop
from tests.faults.system.world.system import Setup

STALL_S_MAX: Final = 10.0
# The limit if one node of a cluster is killed, paused or partitioned from everything.
FAILOVER_S_MAX: Final = 3.0
_STATUS_AFTER_S: Final = 15.0
_WATCHED_S: Final = 20.0
# More elections than this, after the shop should have settled, mean that the leadership flaps.
_LATE_ELECTIONS_MAX: Final = 1
_ORDER_INTERVAL_S: Final = 1.5


class Injection(NamedTuple):
    fault: Fault
    # `status` must contain one of these names.
    names: list[str]


@dataclass(frozen=True)
class Cell:
    name: str
    inject: Callable[[Shop], Injection]
    setup: Setup = field(default_factory=Setup)
    # False if the fault leaves no healthy, connected majority, or no payment service.
    must_sell: bool = True
    # False if the shop does not use the faulty part.
    must_be_named: bool = True
    stall_s_max: float = STALL_S_MAX

    async def play(self, shop: Shop) -> None:
        await until_repaired(shop)
        await asyncio.sleep(1 + shop.rng.random())
        shop.customers.start(_ORDER_INTERVAL_S)
        # The fault meets the first order somewhere on its way.
        await asyncio.sleep(shop.rng.uniform(0, 0.03))
        fault, names = self.inject(shop)
        with fault:
            findings = await asyncio.gather(self._watch_sales(shop), self._read_status(shop, names), _watch_terms(shop))
        assert not any(findings), "; ".join(filter(None, findings))
        await check_guarantees(shop)

    async def _watch_sales(self, shop: Shop) -> str:
        began_s = shop.now_s
        await asyncio.sleep(_WATCHED_S)
        stall_s = shop.customers.longest_stall_s(began_s)
        shop.events.add("simulator", "MEASURES", longest_stall_s=round(stall_s, 2))
        if self.must_sell and stall_s > self.stall_s_max:
            return f"no order completed for {stall_s:.1f} s, and {self.stall_s_max:.0f} are allowed"
        return ""

    async def _read_status(self, shop: Shop, names: list[str]) -> str:
        await asyncio.sleep(_STATUS_AFTER_S)
        status = await shop.status()
        if self.must_be_named and not any(name in status for name in names):
            return f"status does not name {' or '.join(names)}: {status!r}"
        return ""


async def _watch_terms(shop: Shop) -> str:
    await asyncio.sleep(STALL_S_MAX)
    terms: dict[str, set[int]] = {cluster: set() for cluster in shop.replicated}
    end_s = shop.now_s + _WATCHED_S - STALL_S_MAX
    while shop.now_s < end_s:
        for cluster, seen in terms.items():
            seen.add(shop.leader(cluster).leading_term)
        await asyncio.sleep(0.25)
    for cluster, seen in terms.items():
        elections = len(seen - {0}) - 1
        if elections > _LATE_ELECTIONS_MAX:
            return f"the leadership of {cluster} flaps: {elections} late elections"
    return ""
