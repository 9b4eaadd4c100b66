"""The contract of order_executor.ports.Election, tested against each kind of election."""

import asyncio
import contextlib
from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from order_executor.ports import Election
from tests.integration.order_executor.elections import ElectionCluster, Member, elections
from tests.support.etcd import ENGINES
from tests.support.two_phase_commit.decisions import commit, reject
from tests.support.waiting import eventually_async
from utils.rpc.errors import NotLeader, ServiceError
from utils.two_phase_commit.decision_log import PublishFinished, RecordDecision, RecordFinished


@pytest.fixture(params=["bully", *ENGINES])
async def cluster(request: pytest.FixtureRequest, tmp_path: Path) -> AsyncIterator[ElectionCluster]:
    async with elections(request.param, tmp_path) as running:
        yield running


def epoch_of(election: Election) -> int:
    return election.status.epoch


def others_than(cluster: ElectionCluster, member: Member) -> list[str]:
    return [node_id for node_id in cluster.node_ids if node_id != member.node_id]


async def test_one_node_leads_and_all_nodes_know_its_id_and_address(cluster: ElectionCluster) -> None:
    leader = await cluster.ready()
    addresses = {member.election.status.leader_address for member in cluster.members.values()}
    assert len(addresses) == 1
    assert None not in addresses
    assert epoch_of(leader.election) >= 1
    assert [member.node_id for member in cluster.members.values() if member.election.status.ready] == [leader.node_id]


async def test_only_the_leader_records_and_only_in_its_epoch(cluster: ElectionCluster) -> None:
    leader = await cluster.ready()
    epoch = epoch_of(leader.election)
    for member in cluster.members.values():
        if member is not leader:
            with pytest.raises(NotLeader):
                await member.election.record([RecordDecision(commit(1, epoch))], epoch=epoch)
    for wrong in (epoch - 1, epoch + 1):
        with pytest.raises(NotLeader):
            await leader.election.record([RecordDecision(commit(1, wrong))], epoch=wrong)
    assert leader.election.decisions.decision(commit(1).order_id) is None
    assert list(await leader.election.record([RecordDecision(reject(1, epoch))], epoch=epoch)) == [reject(1, epoch)]
    assert leader.election.decisions.decision(commit(1).order_id) == reject(1, epoch)


async def test_the_next_leader_has_every_decision_and_knows_which_are_unacknowledged(cluster: ElectionCluster) -> None:
    leader = await cluster.ready()
    epoch = epoch_of(leader.election)
    decisions = [commit(number, epoch) if number % 2 else reject(number, epoch) for number in range(7)]
    await leader.election.record([RecordDecision(decision) for decision in decisions], epoch=epoch)
    await leader.election.record([RecordFinished(decision.order_id) for decision in decisions[2:5]], epoch=epoch)
    await cluster.crash(leader)
    following = await cluster.ready()
    assert following is not leader
    known = following.election.decisions
    assert [known.decision(decision.order_id) for decision in decisions] == decisions
    assert known.unfinished() == decisions[:2] + decisions[5:]
    assert known.finished_count == 3
    # The new leader cannot overturn a decision that it inherited.
    later = epoch_of(following.election)
    assert list(await following.election.record([RecordDecision(reject(1, later))], epoch=later)) == [decisions[1]]


async def test_all_nodes_garbage_collect_decisions_below_the_watermark(cluster: ElectionCluster) -> None:
    leader = await cluster.ready()
    epoch = epoch_of(leader.election)
    await leader.election.record([RecordDecision(commit(number, epoch)) for number in (1, 2, 3)], epoch=epoch)
    await leader.election.record([RecordFinished(commit(number).order_id) for number in (1, 3)], epoch=epoch)
    await leader.election.record([PublishFinished(4)], epoch=epoch)
    # `finished_below` stops at order 2, because not every participant has acknowledged that order's decision.
    assert leader.election.decisions.finished.below == 2
    await cluster.crash(leader)
    following = await cluster.ready()
    later = epoch_of(following.election)
    assert following.election.decisions.finished.below == 2
    assert following.election.decisions.decision(commit(1).order_id) is None
    assert following.election.decisions.unfinished() == [commit(2, epoch)]
    assert following.election.decisions.finished_count == 2
    # An order cannot be decided again, even after its decision has been garbage-collected.
    assert list(await following.election.record([RecordDecision(commit(1, later))], epoch=later)) == [None]
    assert following.election.decisions.decision(commit(1).order_id) is None


async def test_epochs_increase_even_when_a_restarted_node_leads(cluster: ElectionCluster) -> None:
    epochs = []
    for _ in range(3):
        leader = await cluster.ready()
        epochs.append(epoch_of(leader.election))
        await cluster.crash(leader)
        following = await cluster.ready()
        epochs.append(epoch_of(following.election))
        await cluster.start(leader.node_id)
        await eventually_async(
            lambda back=leader.node_id: cluster.members[back].election.status.leader_id is not None,
            "the node has recovered",
        )
    assert epochs == sorted(epochs)
    assert len(set(epochs)) >= 4  # With Raft, the restarted node rejoins as a follower.


async def test_only_one_of_two_partitioned_leaders_records(cluster: ElectionCluster) -> None:
    """The old leader may still believe that it is the leader, but its decisions have no effect."""
    leader = await cluster.ready()
    old = epoch_of(leader.election)
    others = others_than(cluster, leader)
    cluster.split([leader.node_id], others)
    following = await cluster.ready(others)
    new = epoch_of(following.election)
    assert new > old
    with pytest.raises(ServiceError):
        await leader.election.record([RecordDecision(commit(1, old))], epoch=old)
    assert list(await following.election.record([RecordDecision(reject(1, new))], epoch=new)) == [reject(1, new)]
    cluster.heal()
    last = await cluster.ready()
    assert last.election.decisions.decision(reject(1).order_id) == reject(1, new)
    assert epoch_of(last.election) >= new


async def test_a_leader_hands_over_and_its_epoch_is_over(cluster: ElectionCluster) -> None:
    leader = await cluster.ready()
    epoch = epoch_of(leader.election)
    decided = commit(1, epoch)
    await leader.election.record([RecordDecision(decided)], epoch=epoch)
    changed = asyncio.create_task(leader.election.changed())
    await leader.election.hand_over()
    await asyncio.wait_for(changed, 5)
    assert not leader.election.status.ready
    following = await cluster.ready()
    assert following is not leader
    assert epoch_of(following.election) > epoch
    assert following.election.decisions.decision(decided.order_id) == decided
    with pytest.raises(NotLeader):
        await leader.election.record([RecordDecision(commit(2, epoch))], epoch=epoch)


async def test_a_handover_without_a_successor_fails(cluster: ElectionCluster) -> None:
    leader = await cluster.ready()
    for member in list(cluster.members.values()):
        if member is not leader:
            await cluster.crash(member)
    with pytest.raises(ServiceError):
        await leader.election.hand_over()


async def test_a_change_wakes_callers_that_were_already_waiting(cluster: ElectionCluster) -> None:
    leader = await cluster.ready()
    follower = next(member for member in cluster.members.values() if member is not leader)
    waiting = asyncio.create_task(follower.election.changed())
    await asyncio.sleep(0)
    with contextlib.suppress(TimeoutError):
        await asyncio.wait_for(asyncio.shield(waiting), 0.1)
    assert not waiting.done()
    await cluster.crash(leader)
    await asyncio.wait_for(waiting, 10)


async def test_a_higher_epoch_begins_after_the_leader_steps_down(cluster: ElectionCluster) -> None:
    leader = await cluster.ready()
    epoch = epoch_of(leader.election)
    await leader.election.step_down()
    assert not leader.election.status.leads(epoch)
    assert epoch_of((await cluster.ready()).election) > epoch
