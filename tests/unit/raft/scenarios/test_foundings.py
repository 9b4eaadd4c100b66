"""Nodes start without their disks and found a second cluster. Then the original disks return one at a time."""

import itertools
from collections.abc import Iterator

import pytest

from tests.faults.simulation.simulation import processes_that_can_end
from tests.faults.simulation.stage import Stage
from utils.raft.core import core
from utils.raft.core.messages import RaftMessage

COMMANDS = 30


@pytest.fixture(autouse=True)
def _nodes_may_end() -> Iterator[None]:
    with processes_that_can_end():
        yield


def _stopped_cluster_with_data(snapshot_entries: int) -> Stage:
    """One node catches up late, which takes a snapshot if the log is compacted."""
    stage = Stage(recovery="on", snapshot_entries=snapshot_entries)
    leader = stage.leader()
    stage.run(1)
    late = stage.others(leader)[0]
    late.kill()
    for _ in range(COMMANDS):
        stage.propose(leader)
        stage.run(0.05)
    late.start()
    stage.all_agree()
    stage.run(1)
    for node in stage.nodes:
        node.kill()
    return stage


def _empty_cluster_with_a_higher_term() -> Stage:
    stage = Stage(recovery="on", seed=2)
    stage.run(2)
    for _ in range(3):
        leader = stage.leader()
        leader.kill()
        stage.leader()
        leader.start()
        stage.run(2)
    return stage


def _run_on_one_network(stages: list[Stage], seconds: int) -> None:
    """Each stage checks its own invariants, which an entry from the other one violates."""

    def deliver(message: RaftMessage) -> None:
        for stage in stages:
            stage._deliver(message)

    for _ in range(seconds * 100):
        for stage in stages:
            stage._network._deliver = deliver
            stage.run(0.01)


@pytest.mark.parametrize("order", list(itertools.permutations(range(3))), ids=str)
@pytest.mark.parametrize("data", ["a log", "a snapshot", "of release 1.0"])
def test_the_original_data_comes_back_in_any_order(order: tuple[int, ...], data: str) -> None:
    with pytest.MonkeyPatch.context() as patch:
        if data == "of release 1.0":
            patch.setattr(core, "first_entry_data", lambda _: b"")
        original = _stopped_cluster_with_data(snapshot_entries=10 if data == "a snapshot" else 1_000)
    empty = _empty_cluster_with_a_higher_term()

    for returned, position in enumerate(order, start=1):
        empty.nodes[position].kill()
        original.nodes[position].start()
        _run_on_one_network([original, empty], seconds=4)
        assert any(node.leads for node in original.nodes) == (returned >= 2)
        assert any(node.leads for node in empty.nodes) == (returned < 2)

    original.all_agree()
    assert original.invariants.commands_committed == COMMANDS
    (founding_id,) = {node.raft.status.founding_id for node in original.nodes}
    assert (founding_id == 0) == (data == "of release 1.0")
