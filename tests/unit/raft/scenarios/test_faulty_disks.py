"""Scenarios on complete nodes in which disks lose data unannounced."""

from collections.abc import Iterator

import pytest

from tests.faults.simulation import damage
from tests.faults.simulation.invariants import InvariantViolated
from tests.faults.simulation.node import SimulatedNode
from tests.faults.simulation.simulation import processes_that_can_end
from tests.faults.simulation.stage import Stage
from utils.raft.core.configuration import Remove
from utils.raft.io.node import RaftNode


@pytest.fixture(autouse=True)
def _nodes_may_end() -> Iterator[None]:
    with processes_that_can_end():
        yield


def _commit_without_one_follower(stage: Stage) -> tuple[SimulatedNode, SimulatedNode, SimulatedNode]:
    """Commits four commands, and then kills all nodes. Returns the leader, its follower, and the node that lags."""
    leader = stage.leader()
    follower, lagging = stage.others(leader)
    stage.all_agree()
    lagging.stop()
    for _ in range(4):
        proposal = stage.propose(leader)
        stage.run_while(lambda proposal=proposal: not proposal.done())
    assert stage.invariants.commands_committed == 4
    for node in stage.nodes:
        node.kill()
    return leader, follower, lagging


def _start_without_the_only_copy(stage: Stage, kind: damage.Damage) -> SimulatedNode:
    leader, follower, lagging = _commit_without_one_follower(stage)
    follower.damage_disk(kind)
    follower.start()
    lagging.start()
    stage.run(20)
    return leader


def _cut_to_its_first_records(files, _) -> None:
    name, data, ends = damage.newest_log(files)
    files.replace(name, data[: ends[-5]])


@pytest.mark.parametrize("kind", [damage.emptied, _cut_to_its_first_records, damage.last_record_corrupted])
def test_a_faulty_node_and_a_lagging_one_wait_for_the_only_copy_and_then_recover(kind: damage.Damage) -> None:
    stage = Stage(recovery="on")
    leader = _start_without_the_only_copy(stage, kind)
    assert not any(node.leads for node in stage.nodes)
    leader.start()
    stage.leader()
    stage.all_agree()
    stage.run_while(lambda: any(node.raft.status.doubt for node in stage.nodes))


def test_nodes_that_trust_their_disks_overwrite_the_only_copy(monkeypatch: pytest.MonkeyPatch) -> None:
    failures = []
    stage = Stage(recovery="off")
    for node in stage.nodes:
        monkeypatch.setattr(node, "_ended", lambda _, error: failures.append(error))
    _start_without_the_only_copy(stage, damage.emptied)
    assert isinstance(failures[0], InvariantViolated)
    assert str(failures[0]).startswith("leader completeness")


def test_after_two_lost_disks_the_cluster_waits_for_the_operator_and_continues_from_the_survivor() -> None:
    stage = Stage(recovery="on")
    survivor, *emptied = _commit_without_one_follower(stage)
    for node in emptied:
        node.damage_disk(damage.emptied)
        node.start()
    stage.run(5)
    survivor.start()
    stage.run(5)
    assert not any(node.leads for node in stage.nodes)

    async def accept(raft: RaftNode) -> None:
        raft.accept_data_loss()

    for node in stage.nodes:
        stage.ask(node, accept)
    assert stage.leader() is survivor
    stage.all_agree()
    stage.run_while(lambda: any(node.raft.status.doubt for node in stage.nodes))


def test_a_joining_node_wins_no_election_before_the_cluster_has_added_it() -> None:
    """The node's own RAFT_PEERS lists it as a voter, and its empty log is as good as those of a new cluster."""
    stage = Stage()
    for node in stage.nodes:
        stage.isolate(node)
    joining = stage.add("node_4")
    stage.run(20)
    assert stage.invariants.elections == 0
    stage.heal()
    assert stage.leader() is not joining


def test_a_node_that_is_removed_while_it_recovers_reports_its_lost_disk() -> None:
    """`cluster --nodes ... replace` needs this report to add the node again."""
    stage = Stage(recovery="on")
    leader = stage.leader()
    emptied, other = stage.others(leader)
    stage.run_while(lambda: any(node.raft.status.doubt for node in stage.nodes))
    emptied.kill()
    emptied.damage_disk(damage.emptied)
    # The recovery begins, but cannot end without the other voter.
    stage.clog(other)
    emptied.start()
    stage.run_while(lambda: emptied.raft.status.last_log_index == 0)
    stage.heal()
    # The leader keeps sending to a removed node until that node acknowledges its removal.
    stage.drop_outgoing(emptied)
    stage.ask(leader, lambda raft: raft.change_membership(Remove(emptied.node_id), timeout_s=10))
    stage.run_while(lambda: emptied.raft.status.doubt)
    assert emptied.node_id not in emptied.core.configuration.members
    assert "was missing" in emptied.raft.disk_fault
