"""The fault schedule. It depends only on the seed, so that a run can be replayed."""

import enum
import itertools
import random
from collections.abc import Callable, Collection, Iterator, Mapping
from dataclasses import dataclass, replace
from typing import TypeVar

from bookstore.launcher.system import PAGE, POSTGRES
from bookstore.testing.shop_client import CLUSTERS
from lab.faults.in_process import points_of
from utils.cluster.topology import BACK_OFFICE, ORCHESTRATOR, PAYMENT, VERIFICATION_SERVICES

PAUSE_S = (1.0, 8.0)
CUT_S = (1.0, 8.0)
WHOLE_CLUSTER_S_MAX = 4.0
# The minimum and maximum number of new orders that must complete between two faults.
CALM_ORDERS = (10, 100)
# The fraction of faults that start without waiting for recovery from the previous fault.
INTO_RECOVERY_SHARE = 0.25
# Every sixth fault is a silent death, and the tenth fault is the schedule's only outage.
SILENT_DEATH_EVERY = 6
SILENT_DEATH_S = (1.0, 8.0)
# The fault before each silent death damages a disk.
DISK_FAULT_S = (3.0, 6.0)
SHORT_OUTAGE_AT = 10
SHORT_OUTAGE_S = 30.0
# These orders make a run conclusive even if its only outage stopped all sales.
OUTAGE_CALM_ORDERS = 200
LEADER = "leader"
STRIPE = "stripe"
MAIL = "mail"
# What can have an outage. A cluster's name means a majority of its nodes. Only a live shop has providers.
DEPENDENCIES = (POSTGRES, *VERIFICATION_SERVICES, PAYMENT, *CLUSTERS)
PROVIDERS = (STRIPE, MAIL)

_T = TypeVar("_T")


class Kind(enum.StrEnum):
    # The process is killed with SIGKILL and restarted immediately.
    KILL = "kill"
    # The process is killed when an order reaches a named crash point, and is restarted immediately.
    CRASH = "crash"
    # For `duration_s`, the process is killed again after every restart.
    KEEP_DOWN = "keep down"
    # The process is paused with SIGSTOP, and resumed after `duration_s`.
    PAUSE = "pause"
    # All processes are killed simultaneously, and restarted at new addresses. Unlike in a real power cut, unsynced
    # writes survive in the page cache.
    KILL_ALL = "kill of everything"
    # All processes are stopped gracefully, and restarted at new addresses.
    RESTART = "restart of everything"
    # The process is stopped gracefully, and restarted after `duration_s`.
    STOP = "stop"
    # The node is partitioned from everything for `duration_s`. All partitions drop traffic silently.
    CUT_OFF = "partition"
    # The targeted nodes can reach each other, but are partitioned from everything else.
    SPLIT = "split"
    # The node is partitioned from its cluster peers only.
    CUT_PEERS = "partition from peers"
    # The node is partitioned from one of its peers. The cluster's third node can still reach both of them.
    CUT_PEER = "partition from one peer"
    # The orchestrator is partitioned from its clients.
    CUT_CLIENTS = "partition from clients"
    DROP_OUTGOING = "one-way partition (outgoing)"
    DROP_INCOMING = "one-way partition (incoming)"
    # For `duration_s`, the node loses some incoming packets and has limited outgoing bandwidth.
    BAD_NETWORK = "bad network"
    # The process is killed, and restarted at a new address.
    MOVE = "another address"
    # The node's disk is full for `duration_s`.
    FULL_DISK = "full disk"
    # The process is dead for `duration_s`, and new connections to it hang. Its peers' open connections get neither FIN
    # nor RST, and never work again.
    SILENT_DEATH = "silent death"
    # A dependency is down for `duration_s`. A process dies silently, and refuses connections in the second half.
    OUTAGE = "outage"
    # The node is killed, and restarts with this damage. Nobody tells it, or repairs anything.
    EMPTIED_DISK = "emptied disk"
    TRUNCATED_LOG = "truncated log"
    CORRUPT_LOG = "corrupt log"
    CORRUPT_SNAPSHOT = "corrupt snapshot"


DISK_FAULTS = (Kind.EMPTIED_DISK, Kind.TRUNCATED_LOG, Kind.CORRUPT_LOG, Kind.CORRUPT_SNAPSHOT)


class Circumstance(enum.StrEnum):
    """What else happens when a disk is damaged."""

    NONE = ""
    # A peer is paused for `duration_s` while the node restarts.
    PAUSED_PEER = "with a paused peer"
    # One peer misses the entries of `duration_s`. Then the whole cluster is killed, and the other peer, which has the
    # only intact copy, returns `duration_s` after the rest.
    LAGGING_PEER = "with a lagging peer"
    # All processes are killed, and one node of each cluster is damaged.
    KILL_ALL = "while everything is killed"


# The kinds of fault that target specific nodes. Each value is (weight in the random draw, range of durations in
# seconds).
_TARGETED = {
    Kind.KILL: (3, (0.0, 0.0)),
    Kind.CRASH: (2, (0.0, 0.0)),
    Kind.PAUSE: (2, PAUSE_S),
    Kind.KEEP_DOWN: (1, (3.0, 8.0)),
    Kind.STOP: (1, (0.0, 5.0)),
    Kind.CUT_OFF: (2, CUT_S),
    Kind.SPLIT: (2, CUT_S),
    Kind.CUT_PEERS: (1, CUT_S),
    Kind.CUT_PEER: (1, CUT_S),
    Kind.CUT_CLIENTS: (4, CUT_S),
    Kind.DROP_OUTGOING: (1, CUT_S),
    Kind.DROP_INCOMING: (1, CUT_S),
    Kind.BAD_NETWORK: (2, (3.0, 8.0)),
    Kind.MOVE: (1, (0.0, 0.0)),
    Kind.FULL_DISK: (1, (3.0, 8.0)),
}
# An order can complete only if these services can write to their disks.
_WITH_DISKS = {*CLUSTERS, PAYMENT}


@dataclass(frozen=True)
class Target:
    """`node` is a process name, a crash point, or LEADER for whichever node leads when the fault starts."""

    cluster: str
    node: str


@dataclass(frozen=True)
class Fault:
    """A scheduled fault. The next fault starts after `calm_orders` new orders have completed.

    With `into_recovery`, this fault starts without waiting for all processes to be healthy.
    """

    kind: Kind
    targets: tuple[Target, ...]
    duration_s: float
    calm_orders: int
    into_recovery: bool = False
    # These two describe a disk fault. `permille` is the position of the damage in its file.
    circumstance: Circumstance = Circumstance.NONE
    permille: int = 500

    @property
    def one_node(self) -> bool:
        """Whether this fault affects exactly one cluster node while all other processes are available."""
        is_alone = not (self.into_recovery or self.circumstance)
        return is_alone and len(self.targets) == 1 and self.targets[0].cluster in CLUSTERS


def schedule(seed: int, possible: Collection[Kind]) -> Iterator[Fault]:
    """Yields an endless sequence of faults of the `possible` kinds.

    `possible` must include KILL, PAUSE, KILL_ALL and RESTART. Most faults target one node. Some target a node of each
    cluster, a whole cluster, or everything.
    """
    # Silent deaths, disk faults and the outage have fixed places, so that a run of ordinary length meets every victim.
    random_source = random.Random(f"deaths {seed}")
    drawn, deaths, damages = _drawn(seed, possible), _silent_deaths(random_source), disk_faults(seed)
    for number in itertools.count(1):
        if number == SHORT_OUTAGE_AT and Kind.OUTAGE in possible:
            yield _outage(random_source, random_source.choice(DEPENDENCIES), SHORT_OUTAGE_S)
        elif number % SILENT_DEATH_EVERY == 0 and Kind.SILENT_DEATH in possible:
            yield next(deaths)
        elif (number + 1) % SILENT_DEATH_EVERY == 0 and Kind.EMPTIED_DISK in possible:
            yield next(damages)
        else:
            yield next(drawn)


def outages(seed: int, dependencies: Collection[str], duration_s: float) -> Iterator[Fault]:
    """Yields an outage of each dependency in turn, endlessly."""
    random_source = random.Random(seed)
    return (_outage(random_source, name, duration_s) for name in itertools.cycle(dependencies))


def disk_faults(seed: int) -> Iterator[Fault]:
    """Every four faults have each damage and each circumstance, and every three have each cluster."""
    random_source = random.Random(f"disks {seed}")

    def shuffled(choices: Collection[_T]) -> Iterator[_T]:
        while True:
            yield from random_source.sample(list(choices), len(choices))

    for kind, circumstance, cluster in zip(
        shuffled(DISK_FAULTS), shuffled(Circumstance), shuffled(CLUSTERS), strict=True
    ):
        clusters = CLUSTERS if circumstance is Circumstance.KILL_ALL else (cluster,)
        has_duration = circumstance in (Circumstance.PAUSED_PEER, Circumstance.LAGGING_PEER)
        yield Fault(
            kind,
            tuple(_node(random_source, name) for name in clusters),
            random_source.uniform(*DISK_FAULT_S) if has_duration else 0.0,
            random_source.randint(*CALM_ORDERS),
            circumstance=circumstance,
            permille=random_source.randrange(1_000),
        )


def _outage(random_source: random.Random, name: str, duration_s: float) -> Fault:
    nodes = CLUSTERS.get(name, (name,))
    majority = sorted(random_source.sample(nodes, len(nodes) // 2 + 1))
    return Fault(Kind.OUTAGE, tuple(Target(name, node) for node in majority), duration_s, OUTAGE_CALM_ORDERS)


def _silent_deaths(random_source: random.Random) -> Iterator[Fault]:
    """Draws the victims without replacement: each kind of process, and two machines with a node of each cluster."""
    services = (POSTGRES, PAYMENT, ORCHESTRATOR, *VERIFICATION_SERVICES, BACK_OFFICE, PAGE)
    while True:
        victims = [
            *((Target(name, name),) for name in services),
            *((_node(random_source, cluster),) for cluster in CLUSTERS),
            tuple(Target(cluster, LEADER) for cluster in CLUSTERS),
            (
                *(_node(random_source, cluster) for cluster in CLUSTERS),
                *(Target(name, name) for name in random_source.sample(services, 2)),
            ),
        ]
        random_source.shuffle(victims)
        for targets in victims:
            duration_s = random_source.uniform(*SILENT_DEATH_S)
            yield Fault(Kind.SILENT_DEATH, targets, duration_s, random_source.randint(*CALM_ORDERS))


def _drawn(seed: int, possible: Collection[Kind]) -> Iterator[Fault]:
    random_source = random.Random(seed)
    one_node = _one_node(random_source, possible)
    makers: dict[Callable[[], Fault], int] = {
        lambda: next(one_node): 60,
        lambda: _node_of_each_cluster(random_source, possible): 12,
        lambda: _single_service(random_source, possible): 15,
        lambda: _whole_cluster(random_source, possible): 7,
        lambda: _everything(random_source): 6,
    }
    while True:
        fault = _draw(random_source, makers)()
        yield replace(fault, into_recovery=random_source.random() < INTO_RECOVERY_SHARE)


def _one_node(random_source: random.Random, possible: Collection[Kind]) -> Iterator[Fault]:
    """Yields single-node faults.

    The kinds are drawn without replacement, so that every cluster is soon hit by every kind of fault.
    """
    while True:
        pack = [
            (kind, cluster)
            for cluster in CLUSTERS
            for kind, weight in _suitable(possible, [cluster]).items()
            for _ in range(weight)
        ]
        random_source.shuffle(pack)
        for kind, cluster in pack:
            target = _crash(random_source, cluster) if kind is Kind.CRASH else _node(random_source, cluster)
            yield _fault(random_source, kind, target)


def _node_of_each_cluster(random_source: random.Random, possible: Collection[Kind]) -> Fault:
    """Returns a fault that targets one node of each cluster, so that every cluster keeps a majority.

    In a SPLIT, the targeted nodes form the minority side of the partition, and the orchestrator may be on either side.
    """
    targets = [_node(random_source, cluster) for cluster in CLUSTERS]
    with_them = _draw(random_source, {None: 5, PAYMENT: 3, ORCHESTRATOR: 2})
    if with_them is not None:
        targets.append(Target(with_them, with_them))
    kind = _draw(random_source, _suitable(possible, [target.cluster for target in targets]))
    return _fault(random_source, kind, *targets)


def _single_service(random_source: random.Random, possible: Collection[Kind]) -> Fault:
    """Targets the payment service most often, because that service takes part in every transaction."""
    name = _draw(random_source, {PAYMENT: 6, ORCHESTRATOR: 4, POSTGRES: 2, **dict.fromkeys(VERIFICATION_SERVICES, 1)})
    kind = _draw(random_source, _suitable(possible, [name]))
    return _fault(random_source, kind, _crash(random_source, name) if kind is Kind.CRASH else Target(name, name))


def _whole_cluster(random_source: random.Random, possible: Collection[Kind]) -> Fault:
    cluster = random_source.choice(list(CLUSTERS))
    kinds = [kind for kind in (Kind.KILL, Kind.PAUSE, Kind.SPLIT) if kind in possible]
    targets = (Target(cluster, node) for node in CLUSTERS[cluster])
    fault = _fault(random_source, random_source.choice(kinds), *targets)
    return replace(fault, duration_s=min(fault.duration_s, WHOLE_CLUSTER_S_MAX))


def _everything(random_source: random.Random) -> Fault:
    return _fault(random_source, random_source.choice((Kind.KILL_ALL, Kind.RESTART)))


def _node(random_source: random.Random, cluster: str) -> Target:
    """Picks the leader half of the time, because its failure matters most."""
    node = LEADER if random_source.random() < 0.5 else random_source.choice(CLUSTERS[cluster])
    return Target(cluster, node)


def _crash(random_source: random.Random, cluster: str) -> Target:
    return Target(cluster, str(random_source.choice(points_of(cluster))))


def _suitable(possible: Collection[Kind], clusters: list[str]) -> dict[Kind, int]:
    """Returns the kinds of fault that can hit all of `clusters` at once, with their weights in the random draw."""
    suits = {
        Kind.CRASH: len(clusters) == 1 and bool(points_of(clusters[0])),
        Kind.FULL_DISK: _WITH_DISKS.issuperset(clusters),
        Kind.SPLIT: len(clusters) > 1,
        Kind.CUT_PEERS: clusters[0] in CLUSTERS and len(clusters) == 1,
        Kind.CUT_PEER: clusters[0] in CLUSTERS and len(clusters) == 1,
        Kind.CUT_CLIENTS: clusters == [ORCHESTRATOR],
    }
    return {kind: weight for kind, (weight, _) in _TARGETED.items() if kind in possible and suits.get(kind, True)}


def _fault(random_source: random.Random, kind: Kind, *targets: Target) -> Fault:
    _, duration_s = _TARGETED.get(kind, (0, (0.0, 0.0)))
    return Fault(kind, targets, random_source.uniform(*duration_s), random_source.randint(*CALM_ORDERS))


def _draw(random_source: random.Random, weights: Mapping[_T, int]) -> _T:
    return random_source.choices(list(weights), list(weights.values()))[0]
