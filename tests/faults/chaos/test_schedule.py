"""A seed determines the schedule, which contains every kind of fault and mostly targets single nodes."""

import itertools
import shlex
from collections import Counter

import pytest

from bookstore.launcher.system import PORTS, POSTGRES
from bookstore.testing.shop_client import CLUSTERS
from lab.faults.in_process import POINTS
from tests.faults.chaos.__main__ import parse
from tests.support import packet_loss
from tests.support.chaos.cuts import CUTS, EVERYBODY, blocked_links
from tests.support.chaos.schedule import (
    DEPENDENCIES,
    DISK_FAULTS,
    LEADER,
    PAUSE_S,
    PROVIDERS,
    SHORT_OUTAGE_S,
    Circumstance,
    Fault,
    Kind,
    schedule,
)
from utils.cluster.topology import ORCHESTRATOR, PAYMENT, VERIFICATION_SERVICES

# The faults that local processes support.
LOCALLY = (Kind.KILL, Kind.CRASH, Kind.PAUSE, Kind.KEEP_DOWN, Kind.KILL_ALL, Kind.RESTART, *CUTS)
LOCALLY += (Kind.SILENT_DEATH, Kind.OUTAGE)
needs_linux = pytest.mark.skipif(bool(packet_loss.why_no_packet_loss()), reason="outages need packet filters")


def first(count: int, seed: int = 7, possible: tuple[Kind, ...] = tuple(Kind)) -> list[Fault]:
    return list(itertools.islice(schedule(seed, possible), count))


def test_seed_replays_its_schedule() -> None:
    assert first(200) == first(200)
    assert first(200) != first(200, seed=8)


@pytest.mark.parametrize(("cycles", "possible"), [(200, LOCALLY), (600, tuple(Kind))])
def test_enough_cycles_cover_every_process_and_kind_of_fault(cycles: int, possible: tuple[Kind, ...]) -> None:
    faults = first(cycles, possible=possible)
    assert {fault.kind for fault in faults} == set(possible)
    alone = {(fault.kind, fault.targets[0].cluster) for fault in faults if len(fault.targets) == 1}
    kinds = set(possible) - {Kind.KILL_ALL, Kind.RESTART, Kind.SPLIT, Kind.CUT_CLIENTS, Kind.OUTAGE}
    assert alone >= {(kind, cluster) for kind in kinds for cluster in CLUSTERS}
    crashes = {
        target.node for fault in first(9_000, possible=possible) if fault.kind is Kind.CRASH for target in fault.targets
    }
    assert crashes == {str(point) for point in POINTS if (point.service, point.victim) != ("log", "service")}
    struck = {target.node for fault in faults for target in fault.targets}
    assert struck >= {
        LEADER,
        PAYMENT,
        ORCHESTRATOR,
        POSTGRES,
        *VERIFICATION_SERVICES,
        *itertools.chain.from_iterable(CLUSTERS.values()),
    }


def test_only_disks_that_orders_are_written_to_are_full() -> None:
    full = [fault for fault in first(2_000) if fault.kind is Kind.FULL_DISK]
    assert {target.cluster for fault in full for target in fault.targets} == {*CLUSTERS, PAYMENT}


def test_partitions_target_only_processes_that_they_apply_to() -> None:
    cuts = [fault for fault in first(3_000) if fault.kind in CUTS]
    for fault in cuts:
        clusters = {target.cluster for target in fault.targets}
        if fault.kind is Kind.SPLIT:
            assert len(fault.targets) > 1
        if fault.kind in (Kind.CUT_PEER, Kind.CUT_PEERS):
            assert len(fault.targets) == 1
            assert clusters < CLUSTERS.keys()
        if fault.kind is Kind.CUT_CLIENTS:
            assert clusters == {ORCHESTRATOR}
    sides = [{target.cluster for target in fault.targets} for fault in cuts if fault.kind is Kind.SPLIT]
    # Some partitions isolate only cluster nodes. Others also isolate the payment service or the orchestrator.
    assert all(CLUSTERS.keys() | others in sides for others in (set(), {PAYMENT}, {ORCHESTRATOR}))


@pytest.mark.parametrize(
    ("kind", "heard_by", "heard_from"),
    [
        (Kind.CUT_OFF, set(), set()),
        (Kind.SPLIT, {"db-node2"}, {"db-node2"}),
        (
            Kind.CUT_PEERS,
            EVERYBODY - {"order_queue_1", "order_queue_3"},
            EVERYBODY - {"order_queue_1", "order_queue_3"},
        ),
        (Kind.CUT_PEER, EVERYBODY - {"order_queue_3"}, EVERYBODY - {"order_queue_3"}),
        (Kind.DROP_OUTGOING, set(), EVERYBODY),
        (Kind.DROP_INCOMING, EVERYBODY, set()),
    ],
)
def test_each_partition_blocks_its_links(kind: Kind, heard_by: set[str], heard_from: set[str]) -> None:
    node = "order_queue_2"
    closed = {
        (sender, receiver)
        for senders, receivers in blocked_links(kind, [node, "db-node2"] if kind is Kind.SPLIT else [node])
        for sender in senders
        for receiver in receivers
    }
    others = EVERYBODY - {node}
    assert {other for other in others if (node, other) not in closed} == heard_by - {node}
    assert {other for other in others if (other, node) not in closed} == heard_from - {node}


def test_mostly_a_majority_of_each_cluster_is_left() -> None:
    faults = first(1_000)
    left = sum(
        bool(fault.targets) and max(Counter(target.cluster for target in fault.targets).values()) == 1
        for fault in faults
    )
    assert 0.8 < left / len(faults) < 1


def test_single_node_is_the_only_one_missing_unless_the_system_is_still_recovering() -> None:
    faults = first(1_000)
    assert 0.15 < sum(fault.into_recovery for fault in faults) / len(faults) < 0.35
    assert all(len(fault.targets) == 1 and not fault.into_recovery for fault in faults if fault.one_node)


def test_pauses_last_as_long_as_they_should() -> None:
    pauses = [fault.duration_s for fault in first(500) if fault.kind is Kind.PAUSE and len(fault.targets) == 1]
    assert all(PAUSE_S[0] <= duration_s <= PAUSE_S[1] for duration_s in pauses)
    assert max(pauses) - min(pauses) > 6


def test_every_kind_of_process_and_a_whole_machine_die_silently_within_80_faults() -> None:
    deaths = [fault.targets for fault in first(80) if fault.kind is Kind.SILENT_DEATH]
    services = PORTS.keys() - set(itertools.chain.from_iterable(CLUSTERS.values()))
    assert {targets[0].cluster for targets in deaths if len(targets) == 1} == services | CLUSTERS.keys()
    assert any([target.node for target in targets] == [LEADER] * len(CLUSTERS) for targets in deaths)


def test_24_faults_have_each_damage_of_a_disk_and_each_circumstance() -> None:
    damages = [fault for fault in first(24) if fault.kind in DISK_FAULTS]
    assert {fault.kind for fault in damages} == set(DISK_FAULTS)
    assert {fault.circumstance for fault in damages} == set(Circumstance)


def test_a_run_of_disk_faults_damages_only_one_node_of_a_cluster_at_a_time() -> None:
    plan, _ = parse(["--disks"])
    assert parse(shlex.split(plan.command)[3:])[0] == plan
    for fault in itertools.islice(plan.faults(Kind), 100):
        assert fault.kind in DISK_FAULTS
        assert max(Counter(target.cluster for target in fault.targets).values()) == 1


def test_the_ordinary_schedule_has_one_short_outage() -> None:
    assert [fault.duration_s for fault in first(1_000) if fault.kind is Kind.OUTAGE] == [SHORT_OUTAGE_S]


@needs_linux
@pytest.mark.parametrize(("options", "names"), [([], DEPENDENCIES), (["--live"], DEPENDENCIES + PROVIDERS)])
def test_outages_take_down_each_dependency_and_a_majority_of_each_cluster(
    options: list[str], names: tuple[str, ...]
) -> None:
    plan, _ = parse([*options, "--outages"])
    faults = list(itertools.islice(plan.faults(LOCALLY), plan.cycles))
    assert {(fault.kind, fault.duration_s) for fault in faults} == {(Kind.OUTAGE, 300)}
    down = Counter(target.cluster for fault in faults for target in set(fault.targets))
    assert down == {name: 2 if name in CLUSTERS else 1 for name in names}


@needs_linux
def test_the_printed_command_replays_a_run_of_outages() -> None:
    plan, _ = parse(["--live", "--outages", "mail", "postgres", "--outage-s", "90"])
    assert (plan.outages, plan.outage_s, plan.cycles) == (("mail", "postgres"), 90, 2)
    assert parse(shlex.split(plan.command)[3:])[0] == plan


@pytest.mark.parametrize("options", ["--outages stripe", "--outages --containers", "--outage-s 5", "--outages --disks"])
def test_options_that_would_have_no_effect_are_refused(options: str) -> None:
    with pytest.raises(SystemExit):
        parse(options.split())
