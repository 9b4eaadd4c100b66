"""During a partition, Bully can elect two leaders.

The epoch stored in the database ensures that only one of them can write, even if messages are lost or late.
"""

import asyncio
from collections import defaultdict
from collections.abc import AsyncIterator, Callable, Iterable
from pathlib import Path
from typing import Any

import pytest

from db_node import decision_servicer
from order_executor.bully.election import BullyElection
from order_executor.bully.fenced_log_client import FencedLogClient
from tests.integration.order_executor.elections import (
    BullyMember,
    ElectionCluster,
    bully_member,
    elections,
    member_configs,
)
from tests.support.db_node.decision_primary import Primary
from tests.support.two_phase_commit.decisions import commit, reject
from tests.support.waiting import eventually_async
from utils.observe import metrics
from utils.pb import decision_log_pb2 as pb
from utils.pb.decision_log_pb2_grpc import add_DecisionLogServiceServicer_to_server
from utils.rpc.cluster import ClusterChannel
from utils.rpc.errors import NotLeader, Unavailable
from utils.rpc.server import RpcServer
from utils.two_phase_commit.decision_log import PublishFinished, RecordDecision, RecordFinished

ONE, TWO, THREE = "order_executor_1", "order_executor_2", "order_executor_3"


@pytest.fixture
async def cluster(tmp_path: Path) -> AsyncIterator[ElectionCluster]:
    async with elections("bully", tmp_path) as running:
        yield running


async def leader_of(cluster: ElectionCluster, *among: str) -> BullyMember:
    return bully_member(await cluster.ready(among or None))


def member(cluster: ElectionCluster, node_id: str) -> BullyMember:
    return bully_member(cluster.members[node_id])


async def test_the_highest_node_leads_and_takes_over_again_after_it_recovers(tmp_path: Path) -> None:
    # The election timeout is long, so that a pause on a busy machine causes no extra election. The test counts epochs,
    # and an extra election would change the count.
    async with elections("bully", tmp_path, timeout_ms=3_000) as cluster:
        first = await leader_of(cluster)
        assert first.node_id == THREE
        await cluster.crash(first)
        assert (await leader_of(cluster)).node_id == TWO
        await cluster.start(THREE)
        await eventually_async(lambda: member(cluster, THREE).election.status.ready, "the highest leads again")
        last = await leader_of(cluster)
        assert last.node_id == THREE
        assert last.election.status.epoch == cluster.log.epoch.number == first.election.status.epoch + 2


class Watching:
    """A Meter (utils.observe.metrics) for several nodes in one process."""

    def __init__(self) -> None:
        self._reads: defaultdict[str, list[Callable[[], Iterable[metrics.Figure]]]] = defaultdict(list)

    def record(self, name: str, value: float, labels: metrics.Labels) -> None:
        """Ignores recorded values, because the test reads only gauges."""

    def watch(self, name: str, read: Callable[[], Iterable[metrics.Figure]]) -> None:
        self._reads[name].append(read)

    def figures(self, name: str) -> list[float]:
        return [value for read in self._reads[name] for value, _ in read()]


async def test_the_metrics_show_one_leader_and_its_term(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    watching = Watching()
    monkeypatch.setattr(metrics, "_watched", {})
    monkeypatch.setattr(metrics, "_meter", watching)
    async with elections("bully", tmp_path) as cluster:
        leader = await leader_of(cluster)
        assert sorted(watching.figures("bookstore.cluster.leading")) == [0, 0, 1]
        epoch = leader.election.status.epoch
        await eventually_async(
            lambda: watching.figures("bookstore.cluster.term") == [epoch] * 3, "every node knows the leader's term"
        )
        await cluster.crash(leader)
        await leader_of(cluster)
        assert max(watching.figures("bookstore.cluster.term")) > epoch


async def test_an_epoch_raise_whose_response_was_lost_is_recognised(cluster: ElectionCluster) -> None:
    leader = await leader_of(cluster)
    two = member(cluster, TWO)
    # The node may briefly have been the leader while the cluster started.
    two.fenced_log.raises = 0
    two.fenced_log.responses_lost = 1
    epoch = cluster.log.epoch.number
    await cluster.crash(leader)
    following = await leader_of(cluster)
    # Instead of retrying after the lost response, the node read the epoch and saw that its request had succeeded.
    assert (following.node_id, two.fenced_log.raises) == (TWO, 1)
    assert following.election.status.epoch == cluster.log.epoch.number == epoch + 1


async def test_a_restarted_node_does_not_reuse_its_old_epoch(cluster: ElectionCluster) -> None:
    """A restarted node keeps its id, so only its incarnation shows that the stored epoch is from an earlier run."""
    old = await leader_of(cluster)
    held = cluster.log.epoch
    old.election._ticker.stop()
    old._received = frozenset()
    again = bully_member(await _restarted_beside(cluster, old))
    await eventually_async(lambda: again.election.status.ready, "the new process leads")
    assert cluster.log.epoch.node_id == held.node_id
    assert again.election.status.epoch == held.number + 1
    # The old process is still running and has not noticed the new epoch.
    with pytest.raises(NotLeader):
        await old.election.record([RecordDecision(commit(1, held.number))], epoch=held.number)
    assert cluster.log.decisions.retained_count == 0
    await old.crash()


async def _restarted_beside(cluster: ElectionCluster, old: BullyMember) -> BullyMember:
    await old.server.stop(grace_s=0)
    return bully_member(await cluster.start(old.node_id))


async def test_a_decision_that_is_delayed_past_the_raise_is_refused_and_ends_the_reign(
    cluster: ElectionCluster,
) -> None:
    leader = await leader_of(cluster)
    epoch = leader.election.status.epoch
    leader.fenced_log.may_write.clear()
    late = asyncio.create_task(leader.election.record([RecordDecision(commit(1, epoch))], epoch=epoch))
    cluster.split([THREE], [ONE, TWO])
    following = await leader_of(cluster, ONE, TWO)
    assert await following.election.record([RecordDecision(reject(1, epoch + 1))], epoch=epoch + 1)
    leader.fenced_log.may_write.set()
    with pytest.raises(NotLeader):
        await late
    assert not leader.election.status.ready
    assert cluster.log.decisions.decision(commit(1).order_id) == reject(1, epoch + 1)


async def test_an_isolated_leader_learns_from_the_database_that_it_is_fenced(
    cluster: ElectionCluster,
) -> None:
    """An isolated leader must notice that it was replaced, even though it has no decisions to record."""
    leader = await leader_of(cluster)
    cluster.split([THREE], [ONE, TWO])
    following = await leader_of(cluster, ONE, TWO)
    await eventually_async(lambda: not leader.election.status.ready, "it stops to believe that it leads")
    assert following.election.status.epoch == cluster.log.epoch.number


async def test_in_a_partition_the_two_leaders_alternate_and_never_overlap(cluster: ElectionCluster) -> None:
    """When two leaders compete, the one with the higher epoch wins.

    The loser backs off before raising the epoch again, which gives the winner time to complete orders.
    """
    await leader_of(cluster)
    cluster.split([THREE], [ONE, TWO])
    recorded: dict[str, list[int]] = {THREE: [], TWO: []}

    async def decide_all_the_time(node_id: str) -> None:
        election = member(cluster, node_id).election
        number = 1_000 if node_id == THREE else 2_000
        while True:
            await asyncio.sleep(0.005)
            status = election.status
            if not status.ready:
                continue
            number += 1
            try:
                await election.record([RecordDecision(commit(number, status.epoch))], epoch=status.epoch)
            except NotLeader:
                continue
            recorded[node_id].append(status.epoch)

    async with asyncio.TaskGroup() as tasks:
        busy = [tasks.create_task(decide_all_the_time(node_id)) for node_id in recorded]
        await eventually_async(
            lambda: all(len(set(epochs)) > 1 for epochs in recorded.values()), "both have had two turns"
        )
        for task in busy:
            task.cancel()
    # The two leaders never share an epoch, and the epochs in the log never decrease. Together, these checks show that a
    # deposed leader never wrote after its successor did.
    assert not set(recorded[THREE]) & set(recorded[TWO])
    order = [decision.attempt.epoch for decision in cluster.log.decisions.page(0, 100_000)]
    assert order == sorted(order)
    # Each leader keeps its epoch long enough to record several decisions.
    assert len(order) > 10 * len(set(order))


class RaisedBetweenPages(Primary):
    """Simulates a rival leader that takes over just after the node has read the first page of decisions.

    The rival raises the epoch and deletes old decisions, which shifts the contents of the next page.
    """

    rival: pb.Epoch | None = None

    async def ReadDecisions(self, request: pb.ReadDecisionsRequest, context: Any) -> pb.ReadDecisionsResponse:
        response = await super().ReadDecisions(request, context)
        if self.rival is None:
            self.rival = await self.raise_epoch(self.db.executors.epoch.number, TWO, "rival")
            await self.record(self.rival, PublishFinished(3))
        return response


async def test_a_node_does_not_lead_with_decisions_that_a_rival_changed_between_pages(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(decision_servicer, "PAGE", 2)
    database = RaisedBetweenPages()
    decisions = [commit(number) for number in (1, 2, 3, 4)]
    finished = [RecordFinished(decision.order_id) for decision in decisions[:2]]
    await database.record(await database.raise_epoch(0, TWO, "earlier"), *map(RecordDecision, decisions), *finished)
    server = RpcServer("127.0.0.1:0", node_id="db-node1")
    add_DecisionLogServiceServicer_to_server(database, server)
    await server.start()
    channel = ClusterChannel([f"127.0.0.1:{server.port}"])
    election = BullyElection(member_configs("bully", tmp_path, 1)[ONE], FencedLogClient(channel))
    await election.start()
    try:
        await eventually_async(lambda: election.status.ready, "it leads")
        assert database.rival is not None
        assert election.status.epoch == database.db.executors.epoch.number > database.rival.number
        assert election.decisions.unfinished() == decisions[2:]
    finally:
        await election.stop()
        await channel.close()
        await server.stop(grace_s=0)


async def test_a_reign_begins_only_when_the_database_is_available(cluster: ElectionCluster) -> None:
    leader = await leader_of(cluster)
    two = member(cluster, TWO)
    two.fenced_log.is_down = True
    await cluster.crash(leader)
    await eventually_async(lambda: two.election.status.leader_id == TWO, "it may lead")
    await eventually_async(lambda: two.fenced_log.failed_calls >= 2, "it has failed to reach the database, and retried")
    assert not two.election.status.ready
    two.fenced_log.is_down = False
    assert (await leader_of(cluster)).node_id == TWO


async def test_a_brief_database_outage_does_not_end_a_reign(cluster: ElectionCluster) -> None:
    leader = await leader_of(cluster)
    epoch = leader.election.status.epoch
    leader.fenced_log.is_down = True
    with pytest.raises(Unavailable):
        await leader.election.record([RecordDecision(commit(1, epoch))], epoch=epoch)
    failed_before = leader.fenced_log.failed_calls
    await eventually_async(lambda: leader.fenced_log.failed_calls >= failed_before + 2, "two checks of the epoch fail")
    leader.fenced_log.is_down = False
    assert await leader.election.record([RecordDecision(commit(1, epoch))], epoch=epoch)
    assert leader.election.status.epoch == epoch


async def test_decisions_whose_responses_were_lost_are_read_in_the_next_reign(
    cluster: ElectionCluster,
) -> None:
    leader = await leader_of(cluster)
    epoch = leader.election.status.epoch
    leader.fenced_log.responses_lost = 1
    with pytest.raises(Unavailable):
        await leader.election.record([RecordDecision(commit(1, epoch))], epoch=epoch)
    await leader.election.record([RecordDecision(commit(number, epoch)) for number in (2, 3)], epoch=epoch)
    assert leader.election.decisions.decision(commit(1).order_id) is None
    cluster.split([THREE], [ONE, TWO])
    await leader_of(cluster, ONE, TWO)
    cluster.heal()
    again = await leader_of(cluster)
    assert again is leader
    for number in (1, 2, 3):
        assert leader.election.decisions.decision(commit(number).order_id) == commit(number, epoch)
