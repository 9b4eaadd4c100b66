"""Scenarios on complete nodes whose disks stay slow or hang, and removals while a node is down."""

from collections.abc import Iterator
from types import SimpleNamespace

import pytest

from tests.faults.simulation import damage
from tests.faults.simulation.node import SimulatedNode
from tests.faults.simulation.simulation import processes_that_can_end
from tests.unit.raft.scenarios.stage import Stage
from utils.pb.raft_pb2 import RemoveNodeRequest
from utils.raft.core.ready import RaftRole
from utils.raft.io.admin_servicer import RaftAdminServicer


@pytest.fixture(autouse=True)
def _nodes_may_end() -> Iterator[None]:
    with processes_that_can_end():
        yield


def _settled(**settings: int) -> tuple[Stage, SimulatedNode]:
    stage = Stage(recovery="on", **settings)
    stage.run(5)
    return stage, stage.leader()


def _slow_down(nodes: list[SimulatedNode], write_s: float) -> None:
    for node in nodes:
        node.process.disk_delay_us = lambda: round(write_s * 1e6)


def _commit(stage: Stage, leader: SimulatedNode, count: int = 1) -> None:
    for _ in range(count):
        proposal = stage.propose(leader)
        stage.run_while(lambda proposal=proposal: not proposal.done())
        assert proposal.exception() is None


def test_slow_disks_cause_no_election_and_are_reported_until_they_are_fast_again() -> None:
    stage, leader = _settled()
    term = leader.raft.status.term
    _slow_down(stage.nodes, 1.0)
    _commit(stage, leader, count=8)
    assert {node.raft.status.term for node in stage.nodes} == {term}
    problems = {node.raft.status.disk_problem for node in stage.nodes}
    assert problems == {"is slow: each of its latest writes took at least 0.25 s"}
    _slow_down(stage.nodes, 0.001)
    _commit(stage, leader)
    stage.run(2)
    assert {node.raft.status.disk_problem for node in stage.nodes} == {""}


@pytest.mark.parametrize("seed", range(1, 6))
@pytest.mark.parametrize(("write_s", "limit_s"), [(0.5, 10), (2.0, 60)])
def test_nodes_with_slow_disks_elect_a_leader(seed: int, write_s: float, limit_s: float) -> None:
    stage, leader = _settled(seed=seed)
    others = stage.others(leader)
    _slow_down(others, write_s)
    leader.kill()
    stage.run_while(lambda: not any(node.raft.status.ready for node in others), limit_s)
    _commit(stage, stage.leader())


def test_a_candidate_does_not_time_out_while_it_writes_its_own_vote() -> None:
    stage, leader = _settled()
    others = stage.others(leader)
    _slow_down(others, 3.0)
    leader.kill()
    stage.run_while(lambda: all(node.raft.status.role is not RaftRole.CANDIDATE for node in others))
    candidate = next(node for node in others if node.raft.status.role is RaftRole.CANDIDATE)
    stage.run(2.5)
    assert candidate.raft.status.role is RaftRole.CANDIDATE


def test_a_leader_whose_disk_hangs_gives_way_to_one_that_can_send_a_snapshot() -> None:
    stage, leader = _settled(snapshot_entries=10)
    lagging, healthy = stage.others(leader)
    lagging.kill()
    _commit(stage, leader, count=30)
    _slow_down([leader], 30)
    lagging.start()
    stage.propose(leader).add_done_callback(lambda proposal: proposal.exception())
    assert stage.leader(other_than=leader) is healthy
    _commit(stage, healthy)
    assert leader.raft.status.disk_problem == "hangs: a write has not completed in 3.9 s"

    _slow_down([leader], 0.001)
    stage.run(30)
    stage.all_agree()
    assert leader.raft.status.disk_problem == ""


def _remove(stage: Stage, leader: SimulatedNode, node: SimulatedNode) -> BaseException | None:
    request = RemoveNodeRequest(node_id=node.node_id)
    context = SimpleNamespace(time_remaining=lambda: 5.0)
    call = stage.ask(leader, lambda raft: RaftAdminServicer(raft).RemoveNode(request, context))
    stage.run_while(lambda: not call.done())
    return call.exception()


@pytest.mark.parametrize("state", ["down", "recovering"])
def test_a_removal_that_would_leave_no_working_majority_is_refused(state: str, monkeypatch: pytest.MonkeyPatch) -> None:
    stage, leader = _settled()
    faulty, healthy = stage.others(leader)
    faulty.kill()
    if state == "recovering":
        monkeypatch.setattr("utils.raft.core.follower.Follower._has_recovered", lambda *_: False)
        faulty.damage_disk(damage.emptied)
        faulty.start()
    stage.run(2)
    for needed in (healthy, leader):
        assert f"down or recovering ({faulty.node_id})" in str(_remove(stage, leader, needed))
    assert _remove(stage, leader, faulty) is None
    _commit(stage, leader)


def test_a_removal_goes_ahead_as_soon_as_a_late_voter_responds(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("utils.raft.io.admin_servicer._LATE_VOTER_S", 3_600)
    stage, leader = _settled()
    late, healthy = stage.others(leader)
    late.kill()
    stage.run(2)
    request, context = RemoveNodeRequest(node_id=healthy.node_id), SimpleNamespace(time_remaining=lambda: 5.0)
    call = stage.ask(leader, lambda raft: RaftAdminServicer(raft).RemoveNode(request, context))
    stage.run(1)
    assert not call.done()
    late.start()
    stage.run(2)
    assert call.exception() is None
