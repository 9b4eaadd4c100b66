"""How soon the shop sells after it has lost a leader, and how soon it replaces a connection that swallows messages."""

import asyncio
from typing import Final

from tests.faults.simulation.failovers import (
    PERIODS_BEFORE_FAILOVERS,
    REPLACED_WITHIN_US,
    UNWELL_FACTOR,
    timeouts_lost_to,
)
from tests.faults.simulation.pauses import random_pauses
from tests.faults.system import faults
from tests.faults.system.guarantees import RECOVERY_S_MAX, until_repaired
from tests.faults.system.lasting import FAILOVER_S_MAX, STALL_S_MAX
from tests.faults.system.shop import SimulatedShop
from tests.faults.system.world.network import Socket
from utils.raft.config import ELECTION_TIMEOUT_MS

# Nobody waits for the silence of a killed process, because its kernel closes its connections.
_KILLED_S_MAX: Final = FAILOVER_S_MAX / 2
_REPLACED_S_MAX: Final = REPLACED_WITHIN_US / 1e6
_SWALLOWINGS: Final = 3
# The events of the checks that have passed.
CALM: Final = "on a calm machine"
PAUSED: Final = "during brief pauses"
AFTER_STARVATION: Final = "soon after starvation"
REPLACED: Final = "FINDS A SWALLOWING CONNECTION REPLACED"


def timed(when: str) -> str:
    return f"TIMES A FAILOVER {when}"


async def on_a_calm_machine(shop: SimulatedShop) -> None:
    await _check_each_cluster(shop, CALM)


async def during_pauses(shop: SimulatedShop) -> None:
    pauses = random_pauses(shop.loop, shop.rng)
    with faults.pausing(shop, pauses):
        await asyncio.sleep(shop.rng.randint(*PERIODS_BEFORE_FAILOVERS) * pauses.period_us / 1e6)
        await _check_each_cluster(shop, PAUSED)


async def _check_each_cluster(shop: SimulatedShop, when: str) -> None:
    for cluster in shop.rng.sample(shop.replicated, len(shop.replicated)):
        await asyncio.sleep(shop.rng.uniform(1, 3))
        await check_failover(shop, cluster, when, shop.rng.choice((faults.dead, faults.silent, faults.hung)))


async def check_failover(shop: SimulatedShop, cluster: str, when: str, fault: faults.HostFault) -> None:
    """Times an order that is placed just after the fault has struck the cluster's leader. Pauses count."""
    leader = shop.leader(cluster)
    term = leader.leading_term
    assert term, f"{cluster} has no leader {when}"
    with fault(leader):
        async with shop.within(RECOVERY_S_MAX, f"the shop sells without {leader} {when}"):
            order = await shop.customers.buy()
    took_s = shop.now_s - order.placed_at_s
    calm_s = _KILLED_S_MAX if fault is faults.dead else FAILOVER_S_MAX
    allowed_s = calm_s if when == CALM else UNWELL_FACTOR * calm_s
    if cluster in shop.raft_clusters:
        split_votes = max(0, shop.leader(cluster).leading_term - term - 1)
        allowed_s += timeouts_lost_to(split_votes=split_votes) * ELECTION_TIMEOUT_MS / 1_000
    shop.events.add("simulator", timed(when), cluster=cluster, is_killed=fault is faults.dead, took_s=round(took_s, 2))
    assert took_s <= allowed_s, f"a failover from {leader} {when} takes {took_s:.1f} s, and not {allowed_s:.1f} s"
    await until_repaired(shop)


async def swallowing_connections(shop: SimulatedShop) -> None:
    for _ in range(_SWALLOWINGS):
        await asyncio.sleep(shop.rng.uniform(1, 3))
        await check_swallowing(shop, shop.rng.choice(faults.busy_sockets(shop)))


async def check_swallowing(shop: SimulatedShop, socket: Socket) -> None:
    """The ends need not close the connection, but they must stop using it."""
    began_s = shop.now_s
    with faults.swallowing(shop, socket):
        shop.customers.add_visitor()
        await asyncio.sleep(2 * _REPLACED_S_MAX)
        lost_at_s = socket.swallowed_at_s
        used_s = lost_at_s[-1] - lost_at_s[0] if lost_at_s else 0.0
        assert used_s <= _REPLACED_S_MAX, f"{socket} is still used after it has swallowed messages for {used_s:.1f} s"
        stall_s = shop.customers.longest_stall_s(since_s=began_s)
        assert stall_s <= STALL_S_MAX, f"no order completed for {stall_s:.1f} s while {socket} swallowed messages"
        await until_repaired(shop)
    if lost_at_s:
        shop.events.add("simulator", REPLACED, used_s=round(used_s, 2))
