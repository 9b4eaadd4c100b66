"""Each consensus engine must meet the contract of utils.raft.consensus, on which the state machines rely."""

import asyncio
import contextlib
from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from tests.support.etcd import ENGINES
from tests.support.etcd_cluster import cluster
from tests.support.journal import Journal
from tests.support.raft_cluster import Member, RaftCluster
from tests.support.waiting import eventually_async
from utils.raft.errors import NotLeaderError, ProposalRefusedError, RaftError

TIMEOUT_S = 20.0

JournalCluster = RaftCluster[Journal]
JournalMember = Member[Journal]


@pytest.fixture(params=ENGINES)
async def nodes(request: pytest.FixtureRequest, tmp_path: Path) -> AsyncIterator[JournalCluster]:
    async with cluster(request.param, tmp_path, Journal, snapshot_entries=100) as running:
        yield running


def others_than(nodes: JournalCluster, *members: JournalMember) -> list[JournalMember]:
    return [member for member in nodes.members.values() if member not in members]


async def record(nodes: JournalCluster, command: bytes, *, but: JournalMember | None = None) -> int:
    """Retries the proposal until it is committed, and returns its log index.

    If the retries commit the command more than once, returns the last index. Never proposes through the node `but`,
    which may wrongly believe that it is still the leader.
    """

    async def committed() -> int | None:
        for member in list(nodes.members.values()):
            if member is not but and member.node.status.ready:
                with contextlib.suppress(RaftError):
                    await member.node.propose(command, timeout_s=5)
                    return member.node.status.last_applied
        return None

    # Poll instead of waiting for an event, because the next leader may not have started yet.
    return await eventually_async(committed, "the command is committed", TIMEOUT_S)


async def test_one_node_leads_and_only_it_proposes_and_only_in_its_term(nodes: JournalCluster) -> None:
    leader = await nodes.leader()
    term = leader.node.status.term
    assert leader.node.status.leader_address == leader.address
    for member in others_than(nodes, leader):
        await member.until(lambda member=member: member.node.status.leader_id is not None)
        assert member.node.status.leader_id == leader.config.node_id
        assert member.node.status.leader_address == leader.address
        assert not member.node.status.ready
        with pytest.raises(NotLeaderError) as refusal:
            await member.node.propose(b"no", timeout_s=5)
        assert refusal.value.leader_id == leader.config.node_id
        with pytest.raises(NotLeaderError):
            await member.node.read_barrier(timeout_s=5)
    for wrong in (term - 1, term + 1):
        with pytest.raises(NotLeaderError):
            await leader.node.propose(b"no", term=wrong, timeout_s=5)
    await leader.node.propose(b"yes", term=term, timeout_s=TIMEOUT_S)
    assert leader.machine.commands == [b"yes"]


async def test_all_nodes_apply_the_same_log_and_it_survives_a_failover(nodes: JournalCluster) -> None:
    leader = await nodes.leader()
    term = leader.node.status.term
    with pytest.raises(ProposalRefusedError, match="at most 1048576 bytes"):
        await leader.node.propose(bytes(1024 * 1024 + 1), timeout_s=5)
    largest = [bytes([number]) * 1024 * 1024 for number in range(3)]
    commands = [*(b"%d" % number for number in range(50)), *largest]
    results = await asyncio.gather(*(leader.node.propose(command, timeout_s=TIMEOUT_S) for command in commands))
    assert len(set(results)) == len(commands), "each has its own result"
    await nodes.applied(leader.node.status.last_applied)
    applied = leader.machine.commands
    assert sorted(applied) == sorted(commands)
    assert all(member.machine.commands == applied for member in nodes.members.values())

    await leader.node.transfer_leadership(timeout_s=TIMEOUT_S)
    assert not leader.node.status.ready
    with pytest.raises(NotLeaderError):
        await leader.node.propose(b"late", term=term, timeout_s=5)
    second = await nodes.leader()
    assert second is not leader
    assert second.node.status.term > term
    await nodes.stop(second)
    third = await nodes.leader()
    assert third.node.status.term > term + 1
    assert third.machine.commands == applied
    await third.node.read_barrier(timeout_s=TIMEOUT_S)


async def test_a_partitioned_leader_neither_commits_nor_reads_and_stops_being_ready(nodes: JournalCluster) -> None:
    old = await nodes.leader()
    await old.node.propose(b"before", timeout_s=TIMEOUT_S)
    nodes.partition([old], others_than(nodes, old))
    write = asyncio.create_task(old.node.propose(b"lost", term=old.node.status.term, timeout_s=TIMEOUT_S))
    read = asyncio.create_task(old.node.read_barrier(timeout_s=TIMEOUT_S))
    await old.until(lambda: not old.node.status.ready)
    new = await record(nodes, b"after", but=old)
    for request in (write, read):
        with pytest.raises(RaftError):
            await request
    assert old.machine.commands == [b"before"]
    with pytest.raises(NotLeaderError):
        await old.node.propose(b"again", timeout_s=5)
    nodes.heal()
    await old.applied(new)
    assert old.machine.commands == [b"before", b"after"]
    assert not old.node.status.ready


async def test_a_node_that_missed_compacted_entries_restores_the_snapshot(nodes: JournalCluster) -> None:
    leader = await nodes.leader()
    lagging = others_than(nodes, leader)[0]
    await nodes.stop(lagging)
    for start in range(0, 300, 10):
        batch = [b"%d" % number for number in range(start, start + 10)]
        await asyncio.gather(*(leader.node.propose(command, timeout_s=TIMEOUT_S) for command in batch))
    back = await nodes.start(lagging.config.node_id)
    await back.applied(leader.node.status.last_applied)
    assert back.machine.snapshot() == leader.machine.snapshot()
    await record(nodes, b"one more")


async def test_a_caller_that_retries_across_leader_changes_loses_nothing(nodes: JournalCluster) -> None:
    writers = [asyncio.create_task(record(nodes, b"%d" % number)) for number in range(100)]
    for _ in range(2):
        leader = await nodes.leader()
        await nodes.stop(leader)
        await nodes.start(leader.config.node_id)
    await asyncio.gather(*writers)
    leader = await nodes.leader()
    await leader.node.read_barrier(timeout_s=TIMEOUT_S)
    assert set(leader.machine.commands) == {b"%d" % number for number in range(100)}
    await eventually_async(
        lambda: all(member.machine.commands == leader.machine.commands for member in nodes.members.values()),
        "every node holds the same",
    )
