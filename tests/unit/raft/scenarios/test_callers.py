"""Scenarios on complete nodes, which check that callers get correct outcomes under faults."""

from collections.abc import Iterator
from typing import Any

import pytest

from tests.faults.simulation.faults import CRASH_POINTS
from tests.faults.simulation.settings import HEARTBEAT_INTERVAL_MS
from tests.faults.simulation.simulation import processes_that_can_end
from tests.faults.simulation.stage import Stage
from utils.raft.core.ready import RaftRole
from utils.raft.errors import NotLeaderError, OutcomeUnknownError, ProposalDroppedError
from utils.raft.io.node import RaftNode


@pytest.fixture(autouse=True)
def _nodes_may_end() -> Iterator[None]:
    with processes_that_can_end():
        yield


def test_a_caller_never_gets_the_result_of_another_command_at_the_same_index() -> None:
    stage = Stage()
    old = stage.leader()
    stage.isolate(old)
    doomed = stage.propose(old)
    new = stage.leader(other_than=old)
    others = [stage.propose(new) for _ in range(3)]
    stage.run_while(lambda: not all(other.done() for other in others))
    stage.heal()
    stage.run_while(lambda: not doomed.done())
    # The old leader's command was overwritten: the new leader put its no-op entry at the same log index.
    assert isinstance(doomed.exception(), ProposalDroppedError)
    stage.all_agree()


def test_a_deposed_leader_soon_reports_an_unknown_outcome() -> None:
    stage = Stage()
    old = stage.leader()
    stage.isolate(old)
    proposal = stage.propose(old)
    stage.run(5)
    assert proposal.done(), "the proposal is still pending after more than two election timeouts"
    assert isinstance(proposal.exception(), OutcomeUnknownError)


def test_a_command_with_an_unknown_outcome_may_still_commit_once() -> None:
    stage = Stage()
    old = stage.leader()
    stage.drop_incoming(old)
    proposal = stage.propose(old)
    stage.run(5)
    assert isinstance(proposal.exception(), OutcomeUnknownError)
    stage.leader(other_than=old)
    stage.heal()
    stage.run(2)
    assert stage.invariants.commands_committed == 1
    stage.all_agree()


def test_no_result_is_returned_before_the_entry_is_durable_on_a_majority() -> None:
    stage = Stage()
    leader = stage.leader()
    stage.run(1)
    for follower in stage.others(leader):
        follower.sync_us_max = 10**9
    proposal = stage.propose(leader)
    stage.run(3)
    assert not proposal.done() or isinstance(proposal.exception(), OutcomeUnknownError)
    assert stage.invariants.commands_committed == 0


def test_acknowledged_commands_survive_a_power_cut_of_all_nodes() -> None:
    stage = Stage(snapshot_entries=10)
    for _ in range(5):
        leader = stage.leader()
        proposals = [stage.propose(leader) for _ in range(8)]
        stage.run_while(lambda proposals=proposals: not all(proposal.done() for proposal in proposals))
        results = [proposal.result() for proposal in proposals]
        for node in stage.nodes:
            node.cut_power()
        for node in stage.nodes:
            node.start()
        stage.leader()
        assert stage.invariants.committed_index >= results[-1].index
        stage.all_agree()
    assert stage.invariants.commands_committed == 40


def test_a_partitioned_leader_serves_no_read() -> None:
    stage = Stage()
    old = stage.leader()
    stage.isolate(old)
    read = stage.ask(old, lambda raft: raft.read_barrier(timeout_s=1_000.0))
    new = stage.leader(other_than=old)
    stage.propose(new)
    stage.run(3)
    assert isinstance(read.exception(), NotLeaderError)


def test_a_leader_that_was_deposed_while_paused_serves_no_read() -> None:
    stage = Stage()
    old = stage.leader()
    old.stop()
    new = stage.leader(other_than=old)
    written = stage.propose(new)
    stage.run_while(lambda: not written.done())
    # The old leader handles the read before any queued message, while it still believes that it is the leader.
    assert old.raft is not None
    assert old.raft.status.role is RaftRole.LEADER
    read = stage.ask(old, lambda raft: raft.read_barrier(timeout_s=1_000.0))
    assert old.process is not None
    stage.loop.resume(old.process)
    stage.run(3)
    assert isinstance(read.exception(), NotLeaderError)


def test_a_read_at_a_new_leader_sees_writes_that_the_old_one_acknowledged() -> None:
    stage = Stage()
    old = stage.leader()
    written = stage.propose(old)
    stage.run_while(lambda: not written.done())
    index = written.result().index
    old.cut_power()
    stage.run_while(lambda: not any(node.leads for node in stage.others(old)))
    [new] = [node for node in stage.others(old) if node.leads]
    read = stage.ask(new, lambda raft: raft.read_barrier(timeout_s=1_000.0))
    stage.run_while(lambda: not read.done())
    assert read.exception() is None
    assert new.raft is not None
    assert new.raft.status.last_applied >= index


def test_a_follower_sees_an_acknowledged_write_without_waiting_for_a_heartbeat() -> None:
    stage = Stage()
    leader = stage.leader()
    stage.run(1)
    for follower in stage.others(leader) * 5:
        written = stage.propose(leader)
        stage.run_while(lambda written=written: not written.done())
        read = stage.ask(follower, read_at_any_node)
        stage.run_while(lambda read=read: not read.done(), seconds_max=HEARTBEAT_INTERVAL_MS / 3_000)
        assert read.result() >= written.result().index


@pytest.mark.parametrize("partition", [Stage.isolate, Stage.drop_outgoing, Stage.drop_incoming])
def test_a_partitioned_follower_soon_refuses_a_read_and_keeps_nothing_of_it(partition: Any) -> None:
    stage = Stage()
    leader = stage.leader()
    stage.run(1)
    follower = stage.others(leader)[0]
    partition(stage, follower)
    read = stage.ask(follower, read_at_any_node)
    stage.run(1)
    assert read.done()
    assert isinstance(read.exception(), NotLeaderError)
    assert follower.raft is not None
    assert follower.raft._owner.reads == {}


async def read_at_any_node(raft: RaftNode) -> int:
    """Returns the index of the last entry that the read sees."""
    await raft.read_barrier(timeout_s=1_000.0, allow_follower=True)
    return raft.status.last_applied


def test_a_leader_whose_disk_is_full_steps_down() -> None:
    stage = Stage()
    full = stage.leader()
    full.files.is_full = True
    proposals = [stage.propose(full) for _ in range(60)]
    stage.run(5)
    assert not full.leads, "the node with the full disk is still the leader"
    assert full.raft.status.disk_problem == "is full"
    new = stage.leader(other_than=full)
    written = stage.propose(new)
    stage.run_while(lambda: not written.done())
    assert all(proposal.done() for proposal in proposals)
    full.files.is_full = False
    stage.run(2)
    stage.all_agree()


def test_a_burst_of_long_delayed_messages_undoes_no_commit() -> None:
    stage = Stage()
    old = stage.leader()
    stage.clog(old)
    proposals = [stage.propose(old) for _ in range(5)]
    new = stage.leader(other_than=old)
    written = [stage.propose(new) for _ in range(5)]
    stage.run_while(lambda: not all(proposal.done() for proposal in written))
    stage.heal()
    stage.run(3)
    assert all(proposal.done() for proposal in proposals)
    stage.all_agree()


@pytest.mark.parametrize("point", CRASH_POINTS)
def test_a_leader_that_loses_power_at_any_crash_point_loses_no_acknowledged_command(point: str) -> None:
    stage = Stage(snapshot_entries=10)
    leader = stage.leader()
    leader.files.cuts_at = point
    proposals = []
    for _ in range(60):
        if not leader.leads:
            break
        proposals.append(stage.propose(leader))
        stage.run(0.02)
    assert leader.files.cuts[point], "the leader never reached this crash point"
    assert leader.process is None
    stage.leader()
    leader.start()
    stage.run(3)
    for proposal in proposals:
        if proposal.done() and proposal.exception() is None:
            assert proposal.result().index <= stage.invariants.committed_index
    stage.all_agree()


def test_a_node_with_a_corrupt_log_refuses_to_start_and_the_others_continue() -> None:
    stage = Stage()
    leader = stage.leader()
    for _ in range(20):
        stage.propose(leader)
    stage.run(2)
    damaged = stage.others(leader)[0]
    damaged.cut_power()
    [name] = [name for name in damaged.files.contents() if name.startswith("log-")][:1]
    damaged.files.contents()[name][60] ^= 1
    damaged.start()
    with pytest.raises(Exception, match="is damaged at byte"):
        stage.run(1)
    stage.loop.failure = None
    written = stage.propose(leader)
    stage.run_while(lambda: not written.done())
    assert written.exception() is None
