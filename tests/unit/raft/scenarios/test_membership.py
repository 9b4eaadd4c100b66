"""Known hazards of membership changes, replayed on real cores (dissertation, chapter 4)."""

import pytest

from tests.unit.raft.core.support import HEARTBEAT_TICKS
from tests.unit.raft.scenarios.table import Table
from utils.raft.core.configuration import AddLearner, Change, Promote, Remove
from utils.raft.core.messages import RequestVoteRequest
from utils.raft.core.ready import HardState
from utils.raft.errors import MembershipBusyError


def _change(table: Table, leader: str, change: Change) -> None:
    """Starts a membership change, and leaves the leader's messages in flight."""
    table[leader].core.change_membership(change)
    table._work(leader)


def _led_by_a(*node_ids: str) -> Table:
    """Returns a cluster led by node a, in which every node has all committed entries."""
    table = Table(dict.fromkeys(node_ids, (1,)), term=1)
    table.elect("a")
    for _ in range(3):
        table.heartbeat("a")
    return table


def test_two_leaders_with_uncommitted_changes_cannot_form_disjoint_majorities_4_1() -> None:
    """Leader a removes node d. Then node b becomes the leader and removes node a.

    The disjoint groups {a, c} and {b, d} must not both be able to act as a majority.
    """
    table = _led_by_a("a", "b", "c", "d")
    _change(table, "a", Remove("d"))
    table.crash("a")
    table.elect("b")
    # Node b must first commit an entry in its own term (Ongaro's 2015 correction). Otherwise nodes b and d alone could
    # commit the removal of node a.
    with pytest.raises(MembershipBusyError):
        table["b"].core.change_membership(Remove("a"))
    table.heartbeat("b")
    table.heartbeat("b")
    _change(table, "b", Remove("a"))
    table.deliver(lambda message: "c" not in {message.sender, message.recipient})
    assert table["b"].core.commit_index == table["b"].core.last_index
    # Under node a's configuration, node a needs only node c's vote to win. But node c refuses, because node a's log
    # lacks the entry from node b.
    table.restart("a")
    table.time_out("a")
    table.deliver(lambda message: {message.sender, message.recipient} == {"a", "c"})
    assert not table["a"].leads()
    assert table["c"].core.current_term == table["b"].core.current_term


def test_a_learner_votes_when_it_is_a_voter_by_a_configuration_that_it_has_not_seen_4_2_2() -> None:
    table = _led_by_a("a", "b", "d")
    for change in (Remove("d"), AddLearner("d", "host:4")):
        _change(table, "a", change)
        for _ in range(3):
            table.heartbeat("a")
    _change(table, "a", Promote("d"))
    table.deliver(lambda message: message.recipient != "d")
    assert table["a"].core.commit_index == table["a"].core.last_index
    assert set(table["d"].core.configuration.learners) == {"d"}
    # Node b needs node d's vote for a majority of three, although node d still considers itself a learner.
    table.crash("a")
    table.elect("b")
    assert table["d"].hard_state.voted_for == "b"


def test_a_successor_is_elected_immediately_when_a_leader_removes_itself_4_2_2() -> None:
    table = _led_by_a("a", "b", "c")
    term = table["a"].core.current_term
    _change(table, "a", Remove("a"))
    table.deliver()
    assert not table["a"].leads()
    [leader] = [node for node in table.nodes.values() if node.leads()]
    assert (leader.node_id in {"b", "c"}, leader.core.current_term) == (True, term + 1)
    # No tick has passed, so the election did not wait for a timeout.


def _finishes_removal(table: Table, removed: str, voters: str) -> None:
    """Checks that a voter's election timeout is enough for the cluster to commit the removal, and then a command."""
    table.time_out(voters[0])
    table.deliver()
    leaders = [node_id for node_id, node in table.nodes.items() if node.leads() and not node.is_down]
    assert leaders in [[voter] for voter in voters]
    leader = table[leaders[0]]
    assert removed not in leader.core.configuration.members
    index = table.propose(leader.node_id)
    table.deliver()
    assert leader.core.commit_index == index


def test_a_leader_that_crashes_with_the_only_copy_of_its_removal_is_elected_again_4_2_2() -> None:
    """Node b needs node a's vote, but node a's log is longer. Only node a can win (dissertation, figure 4.6)."""
    table = _led_by_a("a", "b")
    _change(table, "a", Remove("a"))
    table.crash("a")
    table.restart("a")
    _finishes_removal(table, "a", "b")


def test_a_follower_with_the_only_surviving_copy_of_its_removal_is_elected_4_2_2() -> None:
    """Nodes b and c need a third vote of four, but node d's log is longer. Node d needs only their two votes."""
    table = _led_by_a("a", "b", "c", "d")
    _change(table, "a", Remove("d"))
    table.deliver(lambda message: message.recipient == "d")
    table.crash("a")
    _finishes_removal(table, "d", "bc")


def test_a_learner_whose_log_blocks_every_voter_leads_until_they_have_it() -> None:
    """Only node a has the promotion of d, so it needs d's vote, but d's log is newer. Node c's is older than a's."""
    table = _led_by_a("a", "b", "c", "d")
    for change in (Remove("d"), AddLearner("d", "host:4")):
        _change(table, "a", change)
        for _ in range(3):
            table.heartbeat("a")
    _change(table, "a", Promote("d"))
    table.crash("a")
    table.elect("b")
    table.tick("b", ticks=HEARTBEAT_TICKS)
    table.deliver(lambda message: "c" not in {message.sender, message.recipient})
    assert table["d"].core.last_term > table["c"].core.last_term
    table.crash("b")
    table.restart("a")

    table.time_out("a")
    table.deliver()

    [leader] = [node for node in table.nodes.values() if node.leads() and not node.is_down]
    assert leader.node_id in {"a", "c"}
    index = table.propose(leader.node_id)
    table.deliver()
    assert leader.core.commit_index == index


def test_a_removed_node_that_returns_with_a_high_term_does_not_depose_the_leader_4_2_3() -> None:
    table = _led_by_a("a", "b", "c")
    term = table["a"].core.current_term
    table.isolate("c")
    _change(table, "a", Remove("c"))
    table.deliver()
    for _ in range(30):
        table.heartbeat("a")
    table["c"].hard_state = HardState(7, "c")
    table.restart("c")
    table.heal()
    table.tick("c", ticks=100)
    table.deliver()
    # The removed node requests votes without a pre-vote, as an implementation without pre-vote would.
    for peer in "ab":
        table.step("c", peer, RequestVoteRequest(8, 9, 8))
    table.deliver()
    assert table["a"].leads()
    assert {table[node_id].core.current_term for node_id in ("a", "b")} == {term}
