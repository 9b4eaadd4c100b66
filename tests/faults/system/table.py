"""The table of lasting faults. Each test case, or *cell*, breaks one part of a working shop, and leaves it broken.

A cell's name is SETUP/KIND OF PART/PART/FAULT, such as `raft/link/order_executor.leader-db_node.leader/silent`.

With --release, some nodes run the previous release, so a cell can also fail because of a bug in that release.
"""

import contextlib
import itertools
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, replace
from functools import partial
from typing import Final

from tests.faults.system import faults
from tests.faults.system.faults import HostFault
from tests.faults.system.lasting import FAILOVER_S_MAX, Cell, Injection
from tests.faults.system.shop import SimulatedShop
from tests.faults.system.world.host import Host
from tests.faults.system.world.network import LinkFault
from tests.faults.system.world.postgres import POSTGRES
from tests.faults.system.world.system import DATABASE, EXECUTORS, PAYMENT, QUEUE, Setup
from utils.cluster.topology import ORCHESTRATOR

_CLEAN_FAULTS: Final = {"dead": faults.dead, "silent": faults.silent, "hung": faults.hung, "stopped": faults.stopped}
_PROCESS_FAULTS: Final = _CLEAN_FAULTS | {"slow": faults.slow, "erroring": faults.erroring}
_DISK_FAULTS: Final = {
    "slow": faults.disk_slow,
    "hung": faults.disk_hung,
    "erroring": faults.disk_erroring,
    "full": faults.disk_full,
    "deleted": faults.disk_deleted,
    "truncated": faults.disk_truncated,
}
# These clusters call each other.
_NEIGHBOURS: Final = ((EXECUTORS, QUEUE), (EXECUTORS, DATABASE), (EXECUTORS, PAYMENT), (QUEUE, DATABASE))
# Each setup, with the clusters that no earlier setup covers.
_SETUPS: Final = {
    "raft": (Setup(), (QUEUE, EXECUTORS, DATABASE, PAYMENT)),
    "bully": (Setup(bully=True), (EXECUTORS,)),
    "payment-cluster": (Setup(payment_nodes=3), (PAYMENT,)),
}
# A delay that grows with the outage then exceeds the limit on the recovery.
_LONG_OUTAGE_S: Final = 120.0


@dataclass(frozen=True)
class _Role:
    """A node, by what it does when the fault begins. A single payment process counts as a leader."""

    cluster: str
    # 0 is the leader.
    rank: int = 0

    def __str__(self) -> str:
        if self.cluster == ORCHESTRATOR:
            return ORCHESTRATOR
        return f"{self.cluster}.{'follower' if self.rank else 'leader'}"

    def host(self, shop: SimulatedShop) -> Host:
        if self.cluster == ORCHESTRATOR:
            return shop.orchestrator
        return [shop.leader(self.cluster), *shop.followers(self.cluster)][self.rank]


def _is_replicated(setup: Setup, cluster: str) -> bool:
    return cluster != PAYMENT or setup.payment_nodes > 1


def _roles(setup: Setup, cluster: str) -> list[_Role]:
    return [_Role(cluster), _Role(cluster, 1)] if _is_replicated(setup, cluster) else [_Role(cluster)]


def _node_cells(setup: Setup, cluster: str) -> Iterator[Cell]:
    sells = _is_replicated(setup, cluster)
    for role in _roles(setup, cluster):
        for name, fault in _PROCESS_FAULTS.items():
            cell = Cell(f"node/{role}/{name}", partial(_on_host, role, fault), must_sell=sells)
            yield replace(cell, stall_s_max=FAILOVER_S_MAX) if name in _CLEAN_FAULTS else cell
        yield Cell(f"node/{role}/isolated", partial(_isolated, role), must_sell=sells, stall_s_max=FAILOVER_S_MAX)


def _disk_cells(setup: Setup, cluster: str) -> Iterator[Cell]:
    # Bully's executors keep their decisions in the database.
    if setup.bully:
        return
    is_replicated = _is_replicated(setup, cluster)
    for role, name in itertools.product(_roles(setup, cluster), _DISK_FAULTS):
        fault = faults.journal_truncated if name == "truncated" and not is_replicated else _DISK_FAULTS[name]
        yield Cell(f"disk/{role}/{name}", partial(_on_host, role, fault), must_sell=is_replicated or name == "slow")


def _cluster_cells(setup: Setup, cluster: str) -> Iterator[Cell]:
    if not _is_replicated(setup, cluster):
        return
    leader = _Role(cluster)
    follower = _Role(cluster, 1)
    yield from _busy_link_cells(leader, follower)
    yield _idle_link_cell(follower, _Role(cluster, 2))
    yield Cell(f"link/{leader}-peers/cut", partial(_cut_from_peers, cluster))
    yield Cell(f"link/{leader}-other-clusters/cut", partial(_cut_from_other_clusters, cluster))
    yield Cell(f"node/{cluster}.majority/dead", partial(_majority_dead, cluster), must_sell=setup.bully)
    for kind in (LinkFault.DEAD, LinkFault.SILENT):
        yield Cell(f"dns/{leader}-hung/{kind}", partial(_failover_without_dns, cluster, kind))
    if not setup.bully:
        yield Cell(f"disk/{cluster}.all/slow", partial(_all_disks_slow, (cluster,)))


def _neighbour_cells(setup: Setup, one: str, other: str) -> Iterator[Cell]:
    for first, second in itertools.product(_roles(setup, one), _roles(setup, other)):
        if first.rank or second.rank:
            yield _idle_link_cell(first, second)
        else:
            yield from _busy_link_cells(first, second)
    yield Cell(f"link/{one}.all-{other}.all/cut", partial(_clusters_cut, one, other), must_sell=False)


def _busy_link_cells(one: _Role, other: _Role) -> Iterator[Cell]:
    yield Cell(f"link/{one}-{other}/cut", partial(_link_cut, one, other), returns=True)
    yield from _one_way_link_cells(one, other)
    yield from _one_way_link_cells(other, one)


def _one_way_link_cells(source: _Role, target: _Role, kinds: Iterable[LinkFault] = LinkFault) -> Iterator[Cell]:
    for kind in kinds:
        yield Cell(f"link/{source}-{target}/{kind}", partial(_on_link, source, target, kind))


def _idle_link_cell(one: _Role, other: _Role) -> Cell:
    """No order uses this link, so it gets only the complete fault."""
    return Cell(f"link/{one}-{other}/cut", partial(_link_cut, one, other))


def _shared_cells() -> Iterator[Cell]:
    yield from _one_way_link_cells(_Role(ORCHESTRATOR), _Role(QUEUE))
    # The queue opens no connection to the orchestrator, but sends responses.
    yield from _one_way_link_cells(_Role(QUEUE), _Role(ORCHESTRATOR), (LinkFault.SLOW, LinkFault.HUNG))
    yield Cell("disk/all/slow", partial(_all_disks_slow, (QUEUE, EXECUTORS, DATABASE, PAYMENT)))
    yield Cell("node/stores/dead-for-minutes", _stores_dead, must_sell=False, extra_s=_LONG_OUTAGE_S)
    for kind in (LinkFault.DEAD, LinkFault.SILENT):
        yield Cell(f"dns/all/{kind}", partial(_without_dns, kind), must_be_named=False)
        yield Cell(f"dns/payment-paused/{kind}", partial(_pause_without_dns, kind), must_be_named=False)
        yield Cell(f"dns/link-cut/{kind}", partial(_link_cut_without_dns, kind))
        yield Cell(f"node/postgres/{kind}", partial(_without_postgres, kind))
        yield Cell(f"link/{_Role(QUEUE)}-postgres/{kind}", partial(_on_link_to_postgres, kind))


def _on_host(role: _Role, fault: HostFault, shop: SimulatedShop) -> Injection:
    host = role.host(shop)
    return Injection(fault(host), [host.name])


def _isolated(role: _Role, shop: SimulatedShop) -> Injection:
    return _on_host(role, partial(faults.isolated, shop), shop)


def _on_link(source: _Role, target: _Role, kind: LinkFault, shop: SimulatedShop) -> Injection:
    ends = (source.host(shop), target.host(shop))
    return Injection(faults.link(shop, *ends, kind), _names(ends))


def _link_cut(one: _Role, other: _Role, shop: SimulatedShop) -> Injection:
    ends = (one.host(shop), other.host(shop))
    return Injection(faults.partition(shop, ends[0], ends), _names(ends))


def _cut_from_peers(cluster: str, shop: SimulatedShop) -> Injection:
    leader = shop.leader(cluster)
    return Injection(faults.partition(shop, leader, shop.clusters[cluster]), [leader.name])


def _cut_from_other_clusters(cluster: str, shop: SimulatedShop) -> Injection:
    leader = shop.leader(cluster)
    others = [node for node in shop.nodes if node not in shop.clusters[cluster]]
    return Injection(faults.partition(shop, leader, others), [leader.name])


def _clusters_cut(one: str, other: str, shop: SimulatedShop) -> Injection:
    cuts = [faults.partition(shop, node, shop.clusters[other]) for node in shop.clusters[one]]
    return Injection(faults.together(cuts), _names(shop.clusters[one] + shop.clusters[other]))


def _majority_dead(cluster: str, shop: SimulatedShop) -> Injection:
    victims = (shop.leader(cluster), shop.followers(cluster)[0])
    return Injection(faults.together(map(faults.dead, victims)), _names(victims))


def _stores_dead(shop: SimulatedShop) -> Injection:
    """The remaining nodes keep retrying their peers, the participants and PostgreSQL."""
    victims = [shop.leader(PAYMENT), *shop.followers(DATABASE), shop.followers(QUEUE)[0]]
    return Injection(faults.together([*map(faults.dead, victims), faults.postgres_down(shop)]), _names(victims))


def _all_disks_slow(clusters: tuple[str, ...], shop: SimulatedShop) -> Injection:
    nodes = list(itertools.chain.from_iterable(shop.clusters[cluster] for cluster in clusters))
    return Injection(faults.together(map(faults.disk_slow, nodes)), _names(nodes))


def _without_dns(kind: LinkFault, shop: SimulatedShop) -> Injection:
    return Injection(faults.dns_down(shop, kind), ["DNS"])


def _failover_without_dns(cluster: str, kind: LinkFault, shop: SimulatedShop) -> Injection:
    leader = shop.leader(cluster)
    return Injection(faults.together([faults.dns_down(shop, kind), faults.hung(leader)]), [leader.name])


def _pause_without_dns(kind: LinkFault, shop: SimulatedShop) -> Injection:
    """The pause ends, but it has cost payment's callers their connections."""
    pause = contextlib.ExitStack()
    pause.enter_context(faults.hung(shop.leader(PAYMENT)))
    shop.loop.schedule(3_000_000, pause.close)
    return _without_dns(kind, shop)


def _link_cut_without_dns(kind: LinkFault, shop: SimulatedShop) -> Injection:
    cut, names = _link_cut(_Role(EXECUTORS), _Role(PAYMENT), shop)
    return Injection(faults.together([faults.dns_down(shop, kind), cut]), names)


def _without_postgres(kind: LinkFault, shop: SimulatedShop) -> Injection:
    return Injection(faults.postgres_down(shop, kind), [POSTGRES])


def _on_link_to_postgres(kind: LinkFault, shop: SimulatedShop) -> Injection:
    ends = (shop.leader(QUEUE).name, POSTGRES)
    return Injection(faults.links(shop, [ends], kind, f"link from {' to '.join(ends)}"), list(ends))


def _names(hosts: Iterable[Host]) -> list[str]:
    return [host.name for host in hosts]


def _cells_of(setup: Setup, clusters: tuple[str, ...]) -> Iterator[Cell]:
    for cluster in clusters:
        yield from _node_cells(setup, cluster)
        yield from _disk_cells(setup, cluster)
        yield from _cluster_cells(setup, cluster)
    for one, other in _NEIGHBOURS:
        if one in clusters or other in clusters:
            yield from _neighbour_cells(setup, one, other)
    if setup == Setup():
        yield from _shared_cells()


def _all_cells() -> Iterator[Cell]:
    for prefix, (setup, clusters) in _SETUPS.items():
        for cell in _cells_of(setup, clusters):
            yield replace(cell, name=f"{prefix}/{cell.name}", setup=setup)


CELLS: Final = {cell.name: cell for cell in _all_cells()}
