"""Directed scenarios: faults that wait for the moment at which they can do the most harm."""

import asyncio
import contextlib
from collections.abc import Callable
from functools import partial
from typing import Final

from tests.faults.system import faults
from tests.faults.system.customers import ACKNOWLEDGED
from tests.faults.system.faults import Fault
from tests.faults.system.run import Scenario
from tests.faults.system.shop import SimulatedShop
from tests.faults.system.world.host import Host
from tests.faults.system.world.network import LinkFault
from tests.faults.system.world.patches import FENCED
from tests.faults.system.world.system import DATABASE, EXECUTORS, PAYMENT, QUEUE
from utils.cluster.node_status import ask_each
from utils.pb.raft_pb2 import TakeSnapshotRequest
from utils.pb.raft_pb2_grpc import RaftAdminServiceStub
from utils.rpc.channel import StubChannel

REBUILD_WAITS: Final = "the rebuild waits for orders that are undecided or are being refunded"
_REGISTERED: Final = "order registered"
_HANDED_OUT: Final = "orders handed out"
_VOTED: Final = "answered a prepare"
_DECIDED: Final = "decided"
# A process logs each of these when it has done something that another process does not know yet.
STEPS: Final = (
    _REGISTERED,
    _HANDED_OUT,
    _VOTED,
    _DECIDED,
    "carried out a decision",
    "order completed",
    "orders recorded",
)
# An ordinary order does not cause these.
RARE_STEPS: Final = (
    "compensated",
    "orders evicted",
    "asked about attempts in doubt",
    "this node leads and is ready",
    "this node has taken a snapshot",
    "this node has installed a snapshot from the leader",
)
# Another fault may prevent the moment.
_WAIT_S_MAX: Final = 2.0
_FAULT_S_MAX: Final = (0.05, 1.0, 2.5)
_POLL_S: Final = 0.05
_CROWD: Final = 8


async def after_a_step(shop: SimulatedShop) -> None:
    """A process fails just before or after it reports a step."""
    shop.customers.add_visitor(is_varied=True)
    await _strike_after(shop, [shop.rng.choice(STEPS)], _WAIT_S_MAX)


async def after_a_rare_step(shop: SimulatedShop, within_s: float) -> None:
    """Like `after_a_step`, beside other faults. It waits for only two steps, or the most frequent would always win."""
    await _strike_after(shop, shop.rng.sample(RARE_STEPS, 2), within_s)


async def after_an_acknowledgement(shop: SimulatedShop) -> None:
    """The queue commits slowly, and loses its power as soon as a customer has been told that an order is stored."""
    nodes = shop.clusters[QUEUE]
    with faults.together(map(faults.disk_slow, nodes)):
        shop.customers.add_hasty_visitor(deadline_s=_WAIT_S_MAX)
        if await shop.events.next(ACKNOWLEDGED, within_s=_WAIT_S_MAX) is None:
            return
    shop.events.add("simulator", "AIMS AT an acknowledgement")
    with faults.together(map(faults.silent, nodes)):
        await asyncio.sleep(_POLL_S)


async def before_a_response(shop: SimulatedShop, *, worst_case: bool = False) -> None:
    """The queue stores an order, but the connection is reset, and stays down until about the customer's deadline."""
    deadline_s = shop.rng.uniform(0.4, 1)
    if worst_case or shop.rng.random() < 0.5:
        # The request will be the first on its connection.
        faults.reset_connections(shop.orchestrator)
        await asyncio.sleep(_POLL_S)
    shop.customers.add_hasty_visitor(deadline_s=deadline_s)
    if await shop.events.next(_REGISTERED, within_s=deadline_s) is None:
        return
    shop.events.add("simulator", "AIMS AT a response")
    with _orchestrator_reset(shop):
        await asyncio.sleep(deadline_s * (1.5 if worst_case else shop.rng.uniform(0.7, 1.5)))


async def along_an_order(shop: SimulatedShop) -> None:
    """At each step of an order, the message that reports it is lost. No failover comes to clean up afterwards."""
    shop.customers.add_visitor()
    for text in STEPS:
        step = await shop.events.next(text, within_s=_WAIT_S_MAX / 4)
        if step is not None:
            faults.reset_connections(shop.hosts[step.source])


async def before_a_vote(shop: SimulatedShop) -> None:
    """One participant votes late, so the other is in doubt. Meanwhile, larger orders overtake smaller ones."""
    with _disks_hung(shop, shop.rng.choice((DATABASE, PAYMENT))):
        for copies in (1, 1, 2, 3):
            shop.customers.add_hasty_visitor(deadline_s=_WAIT_S_MAX, copies=copies)
            await asyncio.sleep(shop.rng.uniform(0.05, 0.25))


async def during_a_rush(shop: SimulatedShop) -> None:
    """Orders fill a queue that commits slowly, and resets make the channel deliver them again."""
    with faults.together(map(faults.disk_slow, shop.clusters[QUEUE])):
        for _ in range(_CROWD):
            shop.customers.add_visitor(is_varied=True)
            await asyncio.sleep(shop.rng.uniform(0, faults.SLOW_DISK_S))
            if shop.rng.random() < 0.5:
                with _orchestrator_reset(shop):
                    # A connection is reset only when it carries a message.
                    shop.customers.add_visitor(is_varied=True)
                    await asyncio.sleep(2 * _round_trip_s(shop))


async def beside_a_deposed_leader(shop: SimulatedShop, cluster: str = "") -> None:
    """A leader sleeps through an election in the middle of an order. It resumes with its clients, but without peers."""
    cluster = cluster or shop.rng.choice(shop.replicated or shop.raft_clusters)
    shop.customers.add_visitor(is_varied=True)
    await shop.events.next(shop.rng.choice(STEPS), within_s=_WAIT_S_MAX / 4)
    old = shop.leader(cluster)
    with faults.partition(shop, old, shop.clusters[cluster]):
        with faults.hung(old):
            shop.customers.add_visitor(is_varied=True)
            await _until_replaced(shop, cluster, old)
            await _a_while(shop)
        if 0 < old.leading_term < shop.leader(cluster).leading_term:
            shop.events.add("simulator", "AIMS AT a deposed leader")
        shop.customers.add_visitor(is_varied=True)
        # The orchestrator's channel may have moved on, but another orchestrator's need not have.
        reads = [shop.customers.look_up_at(old)] if cluster == QUEUE else []
        await asyncio.gather(asyncio.sleep(shop.rng.uniform(0.2, 1)), *reads)


async def between_the_votes(shop: SimulatedShop) -> None:
    """Payment loses its journal after its vote, and rebuilds it while the order is still undecided."""
    payment = shop.leader(PAYMENT)
    with _disks_hung(shop, DATABASE):
        shop.customers.add_visitor()
        if await shop.events.next(_VOTED, within_s=_WAIT_S_MAX) is None:
            return
        await _until_delivered(shop)
        with faults.dead(payment), faults.disk_deleted(payment):
            pass
        if await shop.events.next(REBUILD_WAITS, within_s=_WAIT_S_MAX) is not None:
            shop.events.add("simulator", "AIMS AT a lost vote")


async def after_a_busy_snapshot(shop: SimulatedShop) -> None:
    """Clusters restart from snapshots in which one order is decided but unacknowledged, and another is prepared."""
    late = shop.rng.choice((DATABASE, PAYMENT)) if PAYMENT in shop.raft_clusters else PAYMENT
    nodes = [node for cluster in shop.raft_clusters if cluster != late for node in shop.clusters[cluster]]
    shop.customers.add_visitor()
    if await shop.events.next(_DECIDED, within_s=_WAIT_S_MAX) is None:
        return
    with _disks_hung(shop, late):
        shop.customers.add_visitor()
        if await shop.events.next(_VOTED, within_s=_WAIT_S_MAX / 4) is not None:
            shop.events.add("simulator", "AIMS AT a busy snapshot")
        await ask_each([node.address for node in nodes], _take_snapshot)
        with faults.together(map(faults.silent, nodes)):
            pass


async def before_a_late_decision(shop: SimulatedShop) -> None:
    """A Bully leader's decision reaches the database only while its successor prepares the same order again."""
    shop.customers.add_visitor()
    for _ in (DATABASE, PAYMENT):
        if await shop.events.next(_VOTED, within_s=_WAIT_S_MAX) is None:
            return
    old = shop.leader(EXECUTORS)
    with contextlib.ExitStack() as until_the_end:
        with faults.together(faults.link(shop, old, node, LinkFault.HUNG) for node in shop.clusters[DATABASE]):
            await _until_delivered(shop)
            until_the_end.enter_context(faults.hung(old))
            await _until_replaced(shop, EXECUTORS, old)
            await shop.events.next(_HANDED_OUT, within_s=_WAIT_S_MAX)
            # The first decision wins even without fencing, so the successor must not get payment's vote yet.
            until_the_end.enter_context(_disks_hung(shop, PAYMENT))
            await shop.events.next(_VOTED, within_s=_WAIT_S_MAX / 4)
        await shop.events.next(FENCED, within_s=_WAIT_S_MAX / 4)


async def at_a_full_queue(shop: SimulatedShop) -> None:
    """A full queue refuses the channel's retry, although the first delivery is in its log, behind a completion."""
    place_order = partial(shop.customers.add_hasty_visitor, deadline_s=2 * _WAIT_S_MAX)
    # A refusal needs a read barrier, which one fast follower confirms before the slow majority commits.
    majority = [shop.leader(QUEUE), *shop.followers(QUEUE)[1:]]
    with contextlib.ExitStack() as until_the_end:
        with _disks_hung(shop, PAYMENT):
            for _ in range(_capacity(shop) - 1):
                place_order()
            await _until_delivered(shop)
            until_the_end.enter_context(faults.together(map(faults.disk_slow, majority)))
            # The disks' first write fills the queue. Their second has the completions, and then the last order.
            place_order()
        await asyncio.sleep(0.7 * faults.SLOW_DISK_S)
        place_order()
        if await shop.events.next(_REGISTERED, within_s=_WAIT_S_MAX) is None:
            return
        shop.events.add("simulator", "AIMS AT a full queue")
        faults.reset_connections(shop.orchestrator)
        await asyncio.sleep(faults.SLOW_DISK_S)


def possible_in(shop: SimulatedShop) -> list[Scenario]:
    """Returns the aimed faults whose moment can come with the shop's setup."""
    plots: list[Scenario] = [
        after_a_step,
        after_an_acknowledgement,
        before_a_response,
        along_an_order,
        before_a_vote,
        during_a_rush,
        beside_a_deposed_leader,
        after_a_busy_snapshot,
    ]
    if PAYMENT not in shop.raft_clusters:
        plots.append(between_the_votes)
    if shop.setup.bully:
        plots.append(before_a_late_decision)
    if _capacity(shop) > 1:
        plots.append(at_a_full_queue)
    return plots


async def _strike_after(shop: SimulatedShop, steps: list[str], within_s: float) -> None:
    step = await shop.events.next(*steps, within_s=within_s)
    if step is None:
        return
    if shop.rng.random() < 0.5:
        await asyncio.sleep(shop.rng.uniform(0, _round_trip_s(shop)))
    kinds: list[Callable[[Host], Fault]] = [faults.dead, faults.silent, faults.hung]
    kinds += [partial(kind, shop) for kind in (faults.isolated, _callers_reset, _cluster_without_power)]
    shop.events.add("simulator", f"AIMS AT {step.text}")
    with shop.rng.choice(kinds)(shop.hosts[step.source]):
        await _a_while(shop)


async def _until_replaced(shop: SimulatedShop, cluster: str, old: Host) -> None:
    with contextlib.suppress(TimeoutError):
        async with asyncio.timeout(_WAIT_S_MAX):
            while shop.leader(cluster) is old:  # noqa: ASYNC110 the time is virtual
                await asyncio.sleep(_POLL_S)


async def _until_delivered(shop: SimulatedShop) -> None:
    """Waits for the messages that are on their way."""
    await asyncio.sleep(_POLL_S + _round_trip_s(shop))


async def _take_snapshot(node: StubChannel) -> None:
    await RaftAdminServiceStub(node).TakeSnapshot(TakeSnapshotRequest(), timeout=_WAIT_S_MAX)


async def _a_while(shop: SimulatedShop) -> None:
    await asyncio.sleep(shop.rng.uniform(0, shop.rng.choice(_FAULT_S_MAX)))


def _capacity(shop: SimulatedShop) -> int:
    """Returns how many pending orders fill the queue, or 0 if it has ample room."""
    return int(shop.setup.environment.get("QUEUE_WAITING_MAX", 0))


def _round_trip_s(shop: SimulatedShop) -> float:
    return 0.001 + 2 * shop.setup.latency_us / 1e6


def _disks_hung(shop: SimulatedShop, cluster: str) -> Fault:
    return faults.together(map(faults.disk_hung, shop.clusters[cluster]))


def _orchestrator_reset(shop: SimulatedShop) -> Fault:
    return faults.together(faults.link(shop, shop.orchestrator, node, LinkFault.DEAD) for node in shop.clusters[QUEUE])


def _callers_reset(shop: SimulatedShop, node: Host) -> Fault:
    callers = [host for host in (*shop.nodes, shop.orchestrator) if host not in _cluster_of(shop, node)]
    pairs = [(caller.name, node.name) for caller in callers]
    return faults.links(shop, pairs, LinkFault.DEAD, f"links from other services to {node}")


def _cluster_without_power(shop: SimulatedShop, node: Host) -> Fault:
    return faults.together(map(faults.silent, _cluster_of(shop, node)))


def _cluster_of(shop: SimulatedShop, node: Host) -> list[Host]:
    """A node that has been removed is alone."""
    return next((nodes for nodes in shop.clusters.values() if node in nodes), [node])
