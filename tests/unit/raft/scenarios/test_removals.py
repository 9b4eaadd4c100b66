"""Scenarios on complete nodes in which an operator removes a node, and in which a removed node returns."""

import asyncio
from collections.abc import Iterator
from types import SimpleNamespace

import pytest

from tests.faults.simulation import damage
from tests.faults.simulation.node import SimulatedNode
from tests.faults.simulation.simulation import processes_that_can_end
from tests.faults.simulation.stage import Stage
from utils.pb.raft_pb2 import RemoveNodeRequest
from utils.raft.core.configuration import AddLearner, Move
from utils.raft.io.admin_servicer import RaftAdminServicer
from utils.rpc.errors import NotLeader


@pytest.fixture(autouse=True)
def _nodes_may_end() -> Iterator[None]:
    with processes_that_can_end():
        yield


def _settled(*, recovery: str = "on", size: int = 3) -> tuple[Stage, SimulatedNode]:
    stage = Stage(recovery=recovery, size=size)
    stage.run(5)
    return stage, stage.leader()


def _begin_removal(stage: Stage, leader: SimulatedNode, node: SimulatedNode) -> asyncio.Task:
    request = RemoveNodeRequest(node_id=node.node_id)
    context = SimpleNamespace(time_remaining=lambda: 5.0)
    return stage.ask(leader, lambda raft: RaftAdminServicer(raft).RemoveNode(request, context))


def _remove(stage: Stage, leader: SimulatedNode, node: SimulatedNode) -> BaseException | None:
    call = _begin_removal(stage, leader, node)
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
    stage.commit(leader)


def test_a_removal_does_not_count_on_a_recovering_voter_whose_first_response_waits_for_its_disk() -> None:
    stage, leader = _settled()
    emptied, healthy = stage.others(leader)
    emptied.kill()
    emptied.damage_disk(damage.emptied)
    emptied.start()
    stage.run_while(lambda: emptied.core is None)
    emptied.process.disk_delay_us = lambda: 3_000_000
    assert f"down or recovering ({emptied.node_id})" in str(_remove(stage, leader, healthy))


def test_a_removal_goes_ahead_as_soon_as_a_late_voter_responds(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("utils.raft.io.admin_servicer._LATE_VOTER_S", 3_600)
    stage, leader = _settled()
    late, healthy = stage.others(leader)
    late.kill()
    stage.run(2)
    call = _begin_removal(stage, leader, healthy)
    stage.run(1)
    assert not call.done()
    late.start()
    stage.run(2)
    assert call.exception() is None


def test_a_removal_does_not_wait_for_the_next_heartbeat(monkeypatch: pytest.MonkeyPatch) -> None:
    stage, leader = _settled()
    for node in stage.nodes:
        monkeypatch.setattr(node.core, "tick", lambda **_: None)
    assert _remove(stage, leader, stage.others(leader)[0]) is None


def test_a_new_leader_does_not_count_on_the_dead_one() -> None:
    stage, dead = _settled()
    dead.kill()
    leader = stage.leader()
    [healthy] = [node for node in stage.others(leader) if node is not dead]
    assert f"down or recovering ({dead.node_id})" in str(_remove(stage, leader, healthy))
    stage.commit(leader)


def test_a_removal_does_not_count_on_a_voter_that_has_just_died() -> None:
    stage, leader = _settled()
    dead, healthy = stage.others(leader)
    dead.kill()
    stage.run(0.01)
    assert f"down or recovering ({dead.node_id})" in str(_remove(stage, leader, healthy))
    stage.commit(leader)


def test_removals_that_wait_behind_another_change_are_checked_when_their_turn_comes() -> None:
    stage, leader = _settled(size=4)
    dead, *healthy = stage.others(leader)
    dead.kill()
    # Slow disks keep the other change in flight while the voters respond.
    for node in healthy:
        node.process.disk_delay_us = lambda: 500_000
    stage.ask(leader, lambda raft: raft.change_membership(Move(dead.node_id, "elsewhere:1"), timeout_s=5))
    calls = [_begin_removal(stage, leader, node) for node in healthy]
    stage.run_while(lambda: not all(call.done() for call in calls))
    [refusal] = [call.exception() for call in calls if call.exception()]
    assert f"down or recovering ({dead.node_id})" in str(refusal)
    stage.commit(leader)


def test_a_repeated_removal_that_is_in_force_is_not_refused() -> None:
    stage, leader = _settled()
    removed, needed = stage.others(leader)
    needed.process.disk_delay_us = lambda: 3_000_000
    _begin_removal(stage, leader, removed)
    stage.run_while(lambda: removed.node_id in leader.core.configuration.voters)
    needed.kill()
    repeated = _begin_removal(stage, leader, removed)
    stage.run_while(lambda: not repeated.done())
    assert "would stop the cluster" not in str(repeated.exception())


def test_a_deposed_leader_does_not_report_a_node_as_removed_that_its_successor_has_added() -> None:
    stage, deposed = _settled()
    deposed.stop()
    stage.isolate(deposed)
    leader = stage.leader(other_than=deposed)
    added = stage.add("node_4")
    stage.isolate(deposed)
    stage.run_while(lambda: added.node_id not in leader.core.configuration.voters)
    deposed.resume()
    assert deposed.leads
    assert isinstance(_remove(stage, deposed, added), NotLeader)


@pytest.mark.parametrize("recovery", ["off", "on"])
def test_a_node_that_returns_empty_does_not_lead_by_a_configuration_that_it_has_only_replayed(recovery: str) -> None:
    stage, returning = _settled(recovery=recovery, size=2)
    [other] = stage.others(returning)
    assert _remove(stage, returning, other) is None
    stage.commit(returning, count=60)
    stage.ask(returning, lambda raft: raft.change_membership(AddLearner(other.node_id, "other:1"), timeout_s=5))
    stage.run_while(lambda: other.node_id not in returning.core.configuration.voters)
    assert _remove(stage, returning, returning) is None
    assert stage.leader() is other

    returning.replace_disk()
    returning.start()
    returning.process.disk_delay_us = lambda: 50_000
    stage.run_while(lambda: not returning.core or set(returning.core.configuration.members) != {returning.node_id})
    stage.isolate(returning)
    stage.run(3)
    # Its doubt must also survive a restart.
    returning.cut_power()
    returning.start()
    stage.run(3)
    assert set(returning.core.configuration.members) == {returning.node_id}
    assert not returning.leads

    stage.heal()
    stage.run_while(lambda: returning.node_id not in other.core.configuration.voters)
    stage.commit(other)
    stage.all_agree()
