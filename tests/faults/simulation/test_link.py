"""A cluster on links with a bandwidth."""

from tests.faults.simulation.stage import Stage


def test_a_leader_keeps_its_term_while_a_large_entry_takes_many_election_timeouts() -> None:
    stage = Stage()
    leader = stage.leader()
    assert leader.network is not None
    for follower in stage.others(leader):
        leader.network.limit(leader.node_id, follower.node_id, bytes_per_s=1_000)
    term = leader.status.term
    leader.propose_of_size(3_000)
    stage.run(3)
    assert stage.invariants.commands_committed == 0
    stage.run(0.5)
    assert (stage.invariants.commands_committed, leader.status.term) == (1, term)
