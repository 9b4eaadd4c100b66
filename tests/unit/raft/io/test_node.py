"""Tests RaftNode's restarts, timeouts and shutdown. See tests/unit/raft/scenarios/test_callers.py for more cases."""

import asyncio
import contextlib
import dataclasses
from collections.abc import AsyncIterator
from typing import Any
from unittest import mock

import pytest

from tests.faults.simulation.stage import Stage
from tests.support.journal import Journal
from tests.support.waiting import eventually_async
from tests.unit.raft.io.memory import MemoryNetwork, MemoryStorage
from utils.config import ConfigError
from utils.raft.config import RaftConfig
from utils.raft.core.messages import AppendEntriesRequest, RaftMessage
from utils.raft.core.ready import RaftRole
from utils.raft.errors import NotLeaderError, OutcomeUnknownError, TransferFailedError
from utils.raft.io.node import RaftNode
from utils.raft.io.proposals import within

_WAIT_S = 60.0
_THREE = {"node_1": "host_1:1", "node_2": "host_2:1", "node_3": "host_3:1"}


@contextlib.asynccontextmanager
async def _alone(disk: MemoryStorage) -> AsyncIterator[tuple[RaftNode, Journal]]:
    config = RaftConfig(node_id="node_1", port=1, peers={"node_1": "host_1:1"}, data_dir="", snapshot_entries=10)
    machine = Journal()
    node = RaftNode(config, machine, storage=disk, transport=MemoryNetwork().transport("node_1"))
    await node.start()
    yield node, machine
    await node.stop()


async def test_a_long_log_is_compacted_and_a_restart_resumes_from_the_snapshot() -> None:
    disk = MemoryStorage()
    # The test sends only enough commands for one snapshot, because stopping the node could interrupt a second snapshot.
    commands = [b"%d" % number for number in range(15)]
    async with asyncio.timeout(_WAIT_S), _alone(disk) as (node, machine):
        while not node.status.ready:
            await node.changed()
        for count, command in enumerate(commands, 1):
            assert await node.propose(command, timeout_s=_WAIT_S) == (count + 1, count)
        await node.read_barrier(timeout_s=_WAIT_S)
        assert machine.commands == commands
        term = node.status.term
        await eventually_async(lambda: disk.base.index, "the log is compacted")
    assert disk.snapshot.last_included_index >= 10
    assert disk.base.index == disk.snapshot.last_included_index - 1
    assert len(disk.entries) == 16 - disk.base.index
    async with asyncio.timeout(_WAIT_S), _alone(disk) as (node, machine):
        assert node.status.last_applied == disk.snapshot.last_included_index
        assert (node.status.term, node.status.last_log_index) == (term, 16)
        while not node.status.ready:
            await node.changed()
        assert machine.commands == commands
        status = node.status
        assert (status.role, status.term, status.leader_address) == (RaftRole.LEADER, term + 1, "host_1:1")


def test_a_leadership_transfer_to_a_partitioned_node_fails() -> None:
    stage = Stage()
    leader = stage.leader()
    target = stage.others(leader)[0]
    assert leader.raft is not None
    raft, term = leader.raft, leader.raft.status.term
    stage.isolate(target)
    transfer = stage.ask(leader, lambda raft: raft.transfer_leadership(target.node_id, timeout_s=10))
    stage.run_while(lambda: raft.status.ready)
    # During the transfer the leader rejects proposals, and does not redirect callers to itself.
    meanwhile = stage.propose(leader)
    stage.run_while(lambda: not transfer.done())
    with pytest.raises(NotLeaderError) as refused:
        meanwhile.result()
    assert refused.value.leader_address is None
    with pytest.raises(TransferFailedError, match="has not taken over in time"):
        transfer.result()
    again = stage.propose(leader)
    stage.run_while(lambda: not again.done())
    assert again.exception() is None
    assert raft.status.term == term


def test_calls_time_out_and_stopping_fails_those_in_flight() -> None:
    stage = Stage()
    leader = stage.leader()
    assert leader.raft is not None
    raft = leader.raft
    stage.isolate(leader)
    short = [stage.propose(leader, timeout_s=0.01), stage.ask(leader, lambda raft: raft.read_barrier(timeout_s=0.01))]
    proposal, read = stage.propose(leader), stage.ask(leader, lambda raft: raft.read_barrier(timeout_s=1_000))
    stage.run(0.02)
    for call in short:
        with pytest.raises(OutcomeUnknownError, match=r"within 0\.010 s"):
            call.result()
    transfer = stage.ask(leader, lambda raft: raft.transfer_leadership(timeout_s=1_000))
    stage.run_while(lambda: raft.status.ready)
    watcher = stage.ask(leader, lambda raft: raft.changed())
    stopping = stage.ask(leader, lambda raft: raft.stop())
    stage.run_while(lambda: not stopping.done())
    too_late = stage.propose(leader)
    stage.run(0.01)
    assert [type(call.exception()) for call in (proposal, read, transfer, too_late)] == [
        OutcomeUnknownError,
        NotLeaderError,
        TransferFailedError,
        NotLeaderError,
    ]
    assert watcher.done()
    assert (raft.status.role, raft.status.leader_id, raft.status.ready) == (RaftRole.FOLLOWER, None, False)


def test_a_cancelled_task_stops_a_leader_whose_transfer_times_out() -> None:
    async def run(raft: RaftNode) -> None:
        try:
            await asyncio.Event().wait()
        finally:
            await raft.stop()

    stage = Stage()
    leader = stage.leader()
    assert leader.raft is not None
    raft = leader.raft
    running = stage.ask(leader, run)
    stage.run(0.01)
    with mock.patch.object(raft, "transfer_leadership", lambda timeout_s: within(timeout_s, asyncio.Future(), "")):
        running.cancel()
        stage.run_while(lambda: not running.done())
    assert (raft.status.role, raft.status.leader_id) == (RaftRole.FOLLOWER, None)


async def test_a_state_machine_that_raises_ends_the_process(exits: "asyncio.Queue[tuple[int, str]]") -> None:
    """The process must exit, because the node can neither skip the failed entry nor apply later entries."""
    async with asyncio.timeout(_WAIT_S), _alone(MemoryStorage()) as (node, machine):
        while not node.status.ready:
            await node.changed()
        with mock.patch.object(machine, "apply", side_effect=ZeroDivisionError):
            proposal = asyncio.create_task(node.propose(b"", timeout_s=_WAIT_S))
            status, message = await exits.get()
        # The runbook finds the command by this index.
        assert (status, message.split()[-1]) == (70, str(node.read_log(0, 1).last_index - 1))
        assert not proposal.done()
    # The stop has failed the proposal, but its task may not have run since.
    await asyncio.wait([proposal], timeout=1)
    assert isinstance(proposal.exception(), OutcomeUnknownError)


async def test_a_command_that_is_not_bytes_never_gets_into_the_log() -> None:
    disk = MemoryStorage()
    async with asyncio.timeout(_WAIT_S), _alone(disk) as (node, machine):
        while not node.status.ready:
            await node.changed()
        with pytest.raises(TypeError, match="must be bytes, not str"):
            await node.propose("text", timeout_s=_WAIT_S)
        await node.propose(b"command", timeout_s=_WAIT_S)
        assert machine.commands == [b"command"]


async def test_a_node_knows_who_is_no_member_only_once_it_has_heard_from_a_leader() -> None:
    config = RaftConfig(node_id="node_1", port=1, peers=_THREE, data_dir="", election_timeout_ms=60_000)
    node = RaftNode(config, Journal(), storage=MemoryStorage(), transport=MemoryNetwork().transport("node_1"))
    async with asyncio.timeout(_WAIT_S):
        await node.start()
        assert not node.is_known_non_member("node_4")
        node.receive([RaftMessage("node_2", "node_1", AppendEntriesRequest(1, 0, 0, (), 0))])
        while node.status.leader_id != "node_2":
            await node.changed()
        assert [node.is_known_non_member(sender) for sender in ("node_3", "node_4")] == [False, True]
        await node.stop()


async def test_a_stopped_node_cannot_be_started_again() -> None:
    async with asyncio.timeout(_WAIT_S), _alone(MemoryStorage()) as (node, _):
        pass
    with pytest.raises(RuntimeError, match="starts only once"):
        await node.start()


@pytest.mark.parametrize(
    ("settings", "why"),
    [
        ({"node_id": "node_4"}, "not among its own peers"),
        ({"election_timeout_ms": 200, "heartbeat_interval_ms": 101}, "at least twice"),
        ({"peers": _THREE | {"node_2": "host_2"}}, "must be host:port, not 'host_2'"),
        ({"peers": _THREE | {"node_2": "host_1:1"}}, "two peers have the same address"),
        ({"join": ("host_2",)}, "must be host:port, not 'host_2'"),
    ],
)
def test_settings_that_cannot_work_are_refused(settings: dict[str, Any], why: str) -> None:
    with pytest.raises(ConfigError, match=why):
        dataclasses.replace(RaftConfig(node_id="node_1", port=1, peers=_THREE, data_dir=""), **settings)


@pytest.mark.parametrize(
    ("settings", "interval_ms"),
    [
        ({}, 150),
        ({"election_timeout_ms": 5_000}, 150),
        ({"election_timeout_ms": 280}, 120),
        ({"heartbeat_interval_ms": 75}, 75),
    ],
)
def test_the_default_heartbeat_interval_fits_any_election_timeout(settings: dict[str, Any], interval_ms: int) -> None:
    assert (
        RaftConfig(node_id="node_1", port=1, peers=_THREE, data_dir="", **settings).heartbeat_interval_ms == interval_ms
    )
