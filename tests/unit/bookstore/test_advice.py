"""The advice that follows from the state of a whole cluster."""

from typing import Any

import pytest

from bookstore.shop.checks import clusters
from utils.pb.raft_pb2 import DOUBT_DAMAGED, DOUBT_EMPTY, DOUBT_UNCONFIRMED, GetRaftStatusResponse, Member

RECOVER = "`bookstore cluster recover db_node`"
LEADER = {"role": "leader", "leader_id": "a"}
FOLLOWER = {"leader_id": "a"}
INTACT = {"last_log_term": 2, "last_log_index": 9}
EMPTY = {"doubt": DOUBT_EMPTY}
DAMAGED = {"doubt": DOUBT_DAMAGED}


def cluster(voters: str = "abc", size: int = 3, **nodes: dict[str, Any]) -> clusters.ClusterState:
    members = [Member(node_id=node, address=f"{node}:1", voter=True) for node in voters]
    described = {
        node: clusters.Description(status=GetRaftStatusResponse(node_id=node, **status), members=members)
        for node, status in nodes.items()
    }
    return clusters.ClusterState("db_node", size, described, {node: f"{node}:2" for node in nodes})


@pytest.mark.parametrize(
    ("state", "parts"),
    [
        (cluster(a=LEADER, b=FOLLOWER), ["only 2 of 3 voters", "c does not respond"]),
        (cluster(a=LEADER, b=FOLLOWER, c=FOLLOWER | DAMAGED), ["only 2 of 3 voters", "c is recovering"]),
        (cluster("ab", a=LEADER, b=FOLLOWER, c={}), ["only 2 of 3 voters", "`bookstore cluster add db_node c c:2`"]),
        (cluster("ab", a=LEADER, b=FOLLOWER), ["only 2 of 3 voters", "A node was removed"]),
        (cluster(a=LEADER, b=FOLLOWER, c={"disk_fault": "It was bad."}), ["c has recovered", "It was bad."]),
        (
            cluster(a=LEADER | {"founding_id": 7}, b=FOLLOWER | {"founding_id": 7}, c=INTACT | {"founding_id": 0}),
            ["different clusters", "a and b (log entries: 0); c (log entries: 9).", "original disks"],
        ),
        (cluster(a=LEADER | {"founding_id": 7}, b=FOLLOWER | {"founding_id": 7}, c=EMPTY), ["c is recovering"]),
        (cluster(a=LEADER, b=FOLLOWER, c=FOLLOWER | {"disk_problem": "is full"}), ["The disk of c is full."]),
        # The followers of a new leader have not yet copied its log.
        (cluster(a=LEADER, b=EMPTY, c=EMPTY), ["only 1 of 3 voters"]),
        (cluster(a=INTACT, b=EMPTY, c=DAMAGED), ["the data of b and c is lost", RECOVER]),
        (cluster(a=DAMAGED, b=EMPTY, c=EMPTY), ["the data of a, b and c is lost", RECOVER]),
        (cluster("a", 1, a=DAMAGED), ["the data of a is lost", RECOVER]),
        (cluster("abcd", 4, a=INTACT, b=INTACT, c=EMPTY, d=EMPTY), [RECOVER]),
        (cluster(b=DAMAGED, c=DAMAGED), ["the data of b and c is lost", "It waits for a,"]),
        (cluster(b=EMPTY, c=EMPTY), ["has no leader", "It waits for a,"]),
        (cluster(a=INTACT, b=DAMAGED), ["has no leader", "It waits for c,"]),
        (cluster(a=EMPTY, b=EMPTY, c=EMPTY), ["has no leader", "within seconds"]),
        (cluster(a=INTACT, b=DAMAGED, c={"doubt": DOUBT_UNCONFIRMED}), ["has no leader", "within seconds"]),
    ],
)
def test_advice_names_the_cause_and_offers_a_recovery_only_if_it_can_work(
    state: clusters.ClusterState, parts: list[str]
) -> None:
    (text,) = clusters.advice(state)
    assert [part for part in parts if part not in text] == []
    assert (RECOVER in text) == (RECOVER in parts)


def test_a_complete_cluster_needs_no_advice_even_if_a_removed_node_still_runs() -> None:
    assert clusters.advice(cluster(a=LEADER, b=FOLLOWER, c=FOLLOWER, d={})) == []


def test_a_voter_that_only_we_can_reach_does_not_count() -> None:
    state = cluster(a=LEADER, b=FOLLOWER, c={})
    state.nodes["a"].members[2].active = False
    assert "c does not respond to the leader" in clusters.advice(state)[0]


def test_the_later_term_survives_rather_than_the_longer_log_and_knows_the_voters() -> None:
    state = cluster(a={"last_log_term": 1, "last_log_index": 50, "term": 7} | DAMAGED, b=INTACT, c=EMPTY)
    state.nodes["b"].members.add(node_id="d", voter=True)
    assert (state.survivor.status.node_id, state.down) == ("b", ["d"])


def test_the_intact_node_survives_although_the_damaged_ones_have_copied_its_log() -> None:
    assert cluster(a=INTACT | DAMAGED, b=INTACT | DAMAGED, c=INTACT).survivor.status.node_id == "c"


def test_a_cluster_is_whole_only_if_every_voter_responds_without_doubt() -> None:
    assert cluster(a=LEADER, b=FOLLOWER, c=FOLLOWER).is_whole
    assert not cluster(a=LEADER, b=FOLLOWER).is_whole
    assert not cluster(a=LEADER, b=FOLLOWER, c=FOLLOWER | {"doubt": DOUBT_UNCONFIRMED}).is_whole
