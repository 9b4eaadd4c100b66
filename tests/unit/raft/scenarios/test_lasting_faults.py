"""Scenarios on complete nodes whose disks stay slow or hang."""

from collections.abc import Iterator
from unittest import mock

import pytest

from tests.faults.simulation.node import SimulatedNode
from tests.faults.simulation.simulation import processes_that_can_end
from tests.faults.simulation.stage import Stage
from tests.support.wording import Containing
from utils.raft.core.messages import LogEntry
from utils.raft.core.ready import RaftRole
from utils.raft.io.owner import Owner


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


def test_a_leader_with_a_longer_timeout_than_its_followers_stays_and_waits_longer_for_them(monkeypatch) -> None:
    stage, leader = _settled()
    term = leader.raft.status.term
    monkeypatch.setattr(leader.raft._owner, "_majority", mock.Mock(growth_s=6))
    stage.run(3)
    assert {node.raft.status.term for node in stage.nodes} == {term}
    stage.drop_incoming(leader)
    stage.run(5)
    assert leader.leads
    stage.run(5)
    stage.leader(other_than=leader)


def test_a_write_that_commits_nothing_starts_no_round(monkeypatch) -> None:
    stage, leader = _settled()
    _slow_down([leader], 0.001)
    _slow_down(stage.others(leader), 0.02)
    wakes_by_write = []
    report = Owner._report_persisted

    def report_and_look(owner: Owner, last: LogEntry) -> None:
        with mock.patch.object(owner, "wake", wraps=owner.wake) as wake:
            report(owner, last)
        wakes_by_write.append(wake.call_count)

    monkeypatch.setattr(Owner, "_report_persisted", report_and_look)
    stage.commit(leader)
    stage.all_agree()
    assert wakes_by_write == [0] * len(stage.nodes)


@pytest.mark.parametrize("size", [1, 2])
def test_a_leader_whose_own_write_completes_the_majority_commits_immediately(size: int) -> None:
    stage, leader = _settled(size=size)
    _slow_down([leader], 0.04)
    # A heartbeat would also start a round, but cannot follow every write so closely.
    for _ in range(5):
        proposal = stage.propose(leader)
        stage.run(0.041)
        assert proposal.done()


def test_slow_disks_cause_no_election_and_are_reported_until_they_are_fast_again() -> None:
    stage, leader = _settled()
    term = leader.raft.status.term
    _slow_down(stage.nodes, 1.0)
    stage.commit(leader, count=8)
    assert {node.raft.status.term for node in stage.nodes} == {term}
    problems = {node.raft.status.disk_problem for node in stage.nodes}
    assert list(problems) == [Containing("is slow", "0.25 s")]
    _slow_down(stage.nodes, 0.001)
    stage.commit(leader)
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
    stage.commit(stage.leader())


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
    stage.commit(leader, count=30)
    _slow_down([leader], 30)
    stage.propose(leader).add_done_callback(lambda proposal: proposal.exception())
    # Any earlier, the node would get the snapshot that the leader has in its memory, and could win the election.
    stage.run(5)
    lagging.start()
    assert stage.leader(other_than=leader) is healthy
    stage.commit(healthy)
    assert leader.raft.status.disk_problem == Containing("hangs", "3.9 s")

    _slow_down([leader], 0.001)
    stage.run(30)
    stage.all_agree()
    assert leader.raft.status.disk_problem == ""
