"""The upgrade of a running shop. The model fails a test if two workloads restart together, or a quorum is lost."""

import asyncio
import contextlib
import dataclasses
import inspect
import itertools
import json
import re
import subprocess
import sys
from pathlib import Path

import pytest

from deploy.compose_file import ROOT
from deploy.kubernetes import health, node_probe, upgrade
from deploy.kubernetes.kubectl import Object
from deploy.kubernetes.upgrade import DNS_CACHE_S, Upgrade, UpgradeError
from tests.deploy.fake_kubernetes import CRASHING, HANGING, LEADERLESS, NEW, OLD, FakeKubernetes, KilledError
from tests.deploy.manifests import CLUSTERS, PRODUCTION, own_overlay
from tests.support.journal import Journal
from tests.support.raft_cluster import RaftCluster, raft_cluster
from tests.support.released import PREVIOUS_RELEASE, released_code

ORDER = """
    authority postgres-1 db-node-1 db-node-3 db-node-2 order-queue-1 order-queue-3 order-queue-2
    order-executor-1 order-executor-3 order-executor-2 payment-1 payment-3 payment-2
    fraud-detection suggestions transaction-verification orchestrator frontend back-office operator backups
""".split()  # noqa: SIM905


def run(kubernetes: FakeKubernetes, overlay: Path = PRODUCTION) -> None:
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(upgrade, "time", kubernetes)
        Upgrade(kubernetes, overlay, lambda _: None).run()


@pytest.fixture
def kubernetes() -> FakeKubernetes:
    return FakeKubernetes(PRODUCTION)


def test_services_go_before_their_callers_and_each_leader_goes_last(kubernetes: FakeKubernetes) -> None:
    run(kubernetes)
    assert kubernetes.replaced == ORDER
    for cluster in CLUSTERS:
        follower, leader = (kubernetes.processes[f"{cluster}-{number}"].replaced_at_s for number in (3, 2))
        assert leader - follower > DNS_CACHE_S


def test_the_command_ends_by_naming_the_last_step(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setattr(Upgrade, "run", lambda _: None)
    monkeypatch.setattr(upgrade.signal, "signal", lambda *_: None)
    monkeypatch.setattr(sys, "argv", ["upgrade", "--kustomize", str(PRODUCTION)])
    upgrade.main()
    assert "`bookstore upgrade finish`" in capsys.readouterr().out


def test_compose_has_the_same_order(kubernetes: FakeKubernetes) -> None:
    lists = re.findall(r'^(?:first|last)="(.*)"', (ROOT / "docker/rolling-upgrade.sh").read_text(), re.MULTILINE)
    services = re.sub(r"_?\[0-9]\+|-service", "", " ".join(lists)).replace("_", "-").split()
    run(kubernetes)
    workloads = dict.fromkeys(kubernetes.processes[name].workload for name in kubernetes.replaced)
    assert [it for it in services if it not in ("etcd", "caddy")] == list(workloads)[:-2]


@pytest.mark.parametrize("kill", [KilledError, KeyboardInterrupt])
def test_after_a_kill_at_any_change_the_next_run_replaces_each_remaining_pod_once(kill: type[BaseException]) -> None:
    for changes in itertools.count(1):
        kubernetes = FakeKubernetes(PRODUCTION)
        manifests = dict(kubernetes.workloads)
        kubernetes.changes_left, kubernetes.kill = changes, kill
        with contextlib.suppress(kill):
            run(kubernetes)
            break
        # Only SIGKILL can leave a StatefulSet paused, and only before the first of its pods is replaced.
        for name in kubernetes.paused():
            assert kill is KilledError
            assert not any(pod.startswith(name) for pod in kubernetes.replaced)
        run(kubernetes)
        assert kubernetes.replaced == ORDER
        # No StatefulSet stays paused.
        assert kubernetes.workloads == manifests
    assert changes > len(ORDER)


@pytest.mark.parametrize(
    ("pod", "version", "cause"),
    [
        ("order-queue-1", CRASHING, "has exited with status 2: see `kubectl "),
        ("order-queue-1", HANGING, "is not ready on the machine w1"),
        ("suggestions", CRASHING, "has exited with status 2: see `kubectl "),
    ],
)
def test_a_pod_that_never_becomes_ready_stops_the_upgrade_until_another_version_repairs_it(
    kubernetes: FakeKubernetes, pod: str, version: str, cause: str
) -> None:
    kubernetes.versions[kubernetes.processes[pod].workload] = version
    with pytest.raises(UpgradeError, match=f"after 10 minutes, {pod} {cause}"):
        run(kubernetes)
    done = ORDER[: ORDER.index(pod) + 1]
    assert kubernetes.replaced == done
    assert kubernetes.paused() == []

    kubernetes.versions.clear()
    run(kubernetes)
    assert kubernetes.replaced == done + ORDER[ORDER.index(pod) :]
    assert {process.version for process in kubernetes.processes.values()} == {NEW}


@pytest.mark.parametrize(
    ("dead", "cause"), [("db-node-3", "db-node-3 does not respond: it is silent"), ("operator", "kubectl exec")]
)
def test_no_node_stops_unless_its_cluster_is_known_to_be_whole(
    kubernetes: FakeKubernetes, dead: str, cause: str
) -> None:
    kubernetes.dead.add(dead)
    with pytest.raises(UpgradeError, match=cause):
        run(kubernetes)
    assert kubernetes.replaced == ["authority", "postgres-1"]


def test_old_nodes_that_have_exited_are_replaced_although_their_cluster_is_down(kubernetes: FakeKubernetes) -> None:
    for pod in ("order-queue-1", "order-queue-3"):
        kubernetes.processes[pod].version = CRASHING
    run(kubernetes)
    assert kubernetes.replaced == ORDER


@pytest.mark.parametrize("versions", [(LEADERLESS,) * 3, (HANGING, OLD, HANGING)])
def test_a_repair_reaches_running_nodes_without_a_quorum(kubernetes: FakeKubernetes, versions: tuple[str, ...]) -> None:
    for number, version in enumerate(versions, 1):
        kubernetes.processes[f"order-queue-{number}"].version = version
    run(kubernetes)
    assert sorted(kubernetes.replaced) == sorted(ORDER)


def test_a_version_that_does_not_run_is_kept_from_the_last_node_without_a_quorum(kubernetes: FakeKubernetes) -> None:
    kubernetes.versions["order-queue"] = HANGING
    with pytest.raises(UpgradeError):
        run(kubernetes)
    kubernetes.dead.add("order-queue-3")
    with pytest.raises(UpgradeError, match="order-queue-1 does not respond"):
        run(kubernetes)
    assert kubernetes.processes["order-queue-2"].version == OLD


def test_a_cluster_that_has_a_leader_again_is_not_restarted_although_no_pod_is_ready_yet() -> None:
    with pytest.raises(health.NotReadyError, match="a leads"):
        health.check_leaderless({"a": {"leads": True}, "b": {"leads": False}}, old=["a", "b"])


@pytest.mark.parametrize("in_doubt", [{"db-node-3"}, {"db-node-1", "db-node-3"}])
def test_no_node_stops_while_a_peer_is_in_doubt(kubernetes: FakeKubernetes, in_doubt: set[str]) -> None:
    kubernetes.in_doubt = in_doubt
    with pytest.raises(UpgradeError, match=f"{min(in_doubt)} may have lost data"):
        run(kubernetes)
    assert kubernetes.replaced == ["authority", "postgres-1"]


def test_a_node_stops_only_when_the_one_before_has_been_ready_for_min_ready_seconds(tmp_path: Path) -> None:
    seconds = 700
    overlay = own_overlay(tmp_path)
    patch = overlay.parents[1] / "base" / "raft-node.yaml"
    patch.write_text(patch.read_text().replace("minReadySeconds, value: 10", f"minReadySeconds, value: {seconds}"))
    kubernetes = FakeKubernetes(overlay)
    run(kubernetes, overlay)
    times_s = [kubernetes.processes[name].replaced_at_s for name in ORDER[2:15]]
    assert min(later - earlier for earlier, later in itertools.pairwise(times_s)) > seconds


def test_the_old_overlay_replaces_only_the_pod_of_a_failed_upgrade(kubernetes: FakeKubernetes) -> None:
    kubernetes.version, kubernetes.versions["db-node"] = OLD, CRASHING
    with pytest.raises(UpgradeError):
        run(kubernetes)
    kubernetes.versions.clear()
    run(kubernetes)
    assert kubernetes.replaced == ["db-node-1", "db-node-1"]


def test_an_unchanged_overlay_restarts_nothing(kubernetes: FakeKubernetes) -> None:
    kubernetes.version = OLD
    run(kubernetes)
    assert kubernetes.replaced == []


def test_nothing_is_applied_where_no_shop_runs(kubernetes: FakeKubernetes) -> None:
    del kubernetes.workloads["payment"]
    kubernetes.changes_left = 1
    with pytest.raises(UpgradeError, match="the namespace bookstore does not run payment"):
        run(kubernetes)


@pytest.mark.parametrize(
    ("spec", "status", "problem"),
    [
        (
            {},
            {"conditions": [{"type": "PodScheduled", "status": "False", "message": "0/3 nodes are available"}]},
            "has no machine: 0/3 nodes are available",
        ),
        (
            {"nodeName": "w1"},
            {"containerStatuses": [{"state": {"waiting": {"message": 'Back-off pulling image "typo"'}}}]},
            'cannot start: Back-off pulling image "typo"',
        ),
        ({"nodeName": "w1"}, {"containerStatuses": [{"state": {"running": {}}}]}, "is not ready on the machine w1"),
    ],
)
def test_the_cause_of_a_pod_that_is_not_ready_is_named(spec: Object, status: Object, problem: str) -> None:
    assert health.pod_problem({"spec": spec, "status": status}) == problem


async def test_the_probe_tells_a_whole_raft_cluster_from_one_with_a_lagging_or_stopped_node(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(node_probe, "_LAG_S_MAX", 0)
    async with raft_cluster(tmp_path, Journal) as cluster:
        leader = await cluster.leader()
        members = dict(cluster.members)
        name, follower = next((name, member) for name, member in members.items() if member is not leader)

        async def check() -> str:
            states = await asyncio.gather(*(node_probe.probe(member.address) for member in members.values()))
            return health.check_cluster(dict(zip(members, states, strict=True)))

        await leader.node.propose(b"entry", timeout_s=5)
        await cluster.applied(leader.node.status.commit_index)
        assert await check() == leader.config.node_id
        leader.transport.partitioned_from.add(name)
        await leader.node.propose(b"entry", timeout_s=5)
        with pytest.raises(health.NotReadyError, match=f"{name} has not caught up"):
            await check()
        await cluster.stop(follower)
        with pytest.raises(health.NotReadyError, match=f"{name} does not respond"):
            await check()


async def test_the_probe_sees_doubt_when_it_runs_on_the_previous_release(tmp_path: Path) -> None:
    code = released_code(tmp_path, "utils", commit=PREVIOUS_RELEASE)
    cluster = RaftCluster(tmp_path, Journal, ("node_1", "node_2"), lambda _: None)
    # Without its peer, an empty node stays in doubt.
    cluster.configs["node_1"] = dataclasses.replace(cluster.configs["node_1"], recovery="on")
    member = await cluster.start("node_1")
    try:
        command = (sys.executable, "-", member.address)
        script = inspect.getsource(node_probe).encode()
        states = await asyncio.to_thread(subprocess.check_output, command, input=script, cwd=code)
    finally:
        await cluster.stop(member)
    [state] = json.loads(states)
    assert state.get("in_doubt") is True, state
