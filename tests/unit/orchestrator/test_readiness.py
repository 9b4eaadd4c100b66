import pytest

from orchestrator.model.readiness import cluster_component
from utils.cluster.node_status import NodeStatus


def leader(node_id: str = "n1", term: int = 3, *, ready: bool = True) -> NodeStatus:
    return NodeStatus(node_id, "leader", term, node_id, ready)


def follower(node_id: str, leader_id: str = "n1", term: int = 3) -> NodeStatus:
    return NodeStatus(node_id, "follower", term, leader_id, ready=False)


@pytest.mark.parametrize(
    "statuses",
    [
        [leader(), follower("n2"), follower("n3")],
        [leader(), follower("n2")],
        # Node n3 is a deposed leader that still believes it leads.
        [leader(), follower("n2"), leader("n3", term=2)],
    ],
)
def test_a_cluster_is_ready_when_most_nodes_follow_a_ready_leader(statuses: list[NodeStatus]) -> None:
    assert cluster_component(statuses, 3).ready
    assert "n1" in cluster_component(statuses, 3).detail


@pytest.mark.parametrize(
    "statuses",
    [
        [],
        [leader()],
        [leader(ready=False), follower("n2"), follower("n3")],
        [leader(), follower("n2", leader_id="", term=4), follower("n3", leader_id="", term=4)],
        [follower("n1"), follower("n2"), follower("n3")],
    ],
    ids=["nobody", "alone", "no entry of its own term", "a newer term", "a leader that is gone"],
)
def test_a_cluster_is_not_ready_when_too_few_nodes_follow_a_ready_leader(statuses: list[NodeStatus]) -> None:
    assert not cluster_component(statuses, 3).ready


def test_a_cluster_whose_log_is_full_is_not_ready_and_says_why() -> None:
    full = NodeStatus("n1", "leader", 2, "n1", ready=True, storage_problem="etcd is out of space")
    component = cluster_component([full, NodeStatus("n2", "follower", 2, "n1", ready=False)], 3).without_node_name()
    assert not component.ready
    assert component.detail == "one node leads 2 of 3 nodes in term 2; etcd is out of space"


def test_a_node_that_is_recovering_its_data_does_not_count_so_an_upgrade_waits_for_it() -> None:
    recovering = NodeStatus("n2", "follower", 3, "n1", ready=False, is_in_doubt=True)
    assert cluster_component([leader(), recovering, follower("n3")], 3).detail == "n1 leads 2 of 3 nodes in term 3"
    assert not cluster_component([leader(), recovering], 3).ready


def test_only_the_current_voters_count_and_each_counts_once() -> None:
    joined = NodeStatus("n4", "leader", 3, "n4", ready=True, voters=(("n2", "b:1"), ("n3", "c:1"), ("n4", "d:1")))
    removed = follower("n1", "n4")
    component = cluster_component([removed, joined, joined], 5)
    assert (component.ready, component.detail) == (False, "n4 leads 1 of 3 nodes in term 3")
