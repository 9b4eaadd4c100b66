"""Garcia-Molina's Bully algorithm: one test per rule, and then randomised network faults."""

import random

import pytest

from order_executor.bully.core import BullyCore, Kind, Message, Role, rank
from tests.unit.bully.network import LONG, TIMING, Network

NODES = tuple(f"order_executor_{number}" for number in range(1, 5))
ONE, TWO, THREE, FOUR = NODES


def test_nodes_are_ranked_by_their_number() -> None:
    names = ["order_executor_10", "order_executor_9", "a", "order_executor_2", "b"]
    assert sorted(names, key=rank) == ["a", "b", "order_executor_2", "order_executor_9", "order_executor_10"]


def test_a_follower_pings_its_leader_and_calls_an_election_when_it_is_silent_or_says_that_it_does_not_lead() -> None:
    node = BullyCore(THREE, NODES, TIMING)
    node.start()
    node.step(Message(FOUR, THREE, Kind.COORDINATOR))
    for _ in range(LONG):
        assert node.tick() == [Message(THREE, FOUR, Kind.PING)]
        node.step(Message(FOUR, THREE, Kind.PONG, leads=True))
    silent = [message.kind for _ in range(TIMING.leader_silence) for message in node.tick()]
    assert silent == [Kind.PING] * (TIMING.leader_silence - 1) + [Kind.ELECTION]
    node.step(Message(FOUR, THREE, Kind.COORDINATOR))
    assert [message.kind for message in node.step(Message(FOUR, THREE, Kind.PONG, leads=False))] == [Kind.ELECTION]


def test_the_highest_node_leads_immediately_and_announces_it() -> None:
    node = BullyCore(FOUR, NODES, TIMING)
    assert node.start() == [Message(FOUR, other, Kind.COORDINATOR) for other in (ONE, TWO, THREE)]
    assert (node.role, node.leader_id, node.reign) == (Role.LEADER, FOUR, 1)


def test_a_candidate_without_an_answer_becomes_the_leader() -> None:
    node = BullyCore(TWO, NODES, TIMING)
    node.start()
    told = [message for _ in range(TIMING.answer) for message in node.tick()]
    assert told == [Message(TWO, other, Kind.COORDINATOR) for other in (ONE, THREE, FOUR)]
    assert node.role is Role.LEADER


def test_an_answered_candidate_restarts_the_election_if_no_node_takes_over() -> None:
    node = BullyCore(TWO, NODES, TIMING)
    node.start()
    node.step(Message(THREE, TWO, Kind.ANSWER))
    assert [message for _ in range(TIMING.takeover - 1) for message in node.tick()] == []
    assert [message.kind for message in node.tick()] == [Kind.ELECTION] * 2


def test_a_follower_answers_an_election_and_starts_its_own() -> None:
    node = BullyCore(THREE, NODES, TIMING)
    node.start()
    node.step(Message(FOUR, THREE, Kind.COORDINATOR))
    assert node.step(Message(ONE, THREE, Kind.ELECTION)) == [
        Message(THREE, ONE, Kind.ANSWER),
        Message(THREE, FOUR, Kind.ELECTION),
    ]
    # The node is already holding an election, so it answers a second ELECTION message without starting a new one.
    assert node.step(Message(TWO, THREE, Kind.ELECTION)) == [Message(THREE, TWO, Kind.ANSWER)]


def test_a_leader_answers_an_election_by_announcing_itself_in_the_same_reign() -> None:
    node = BullyCore(FOUR, NODES, TIMING)
    node.start()
    assert node.step(Message(ONE, FOUR, Kind.ELECTION)) == [
        Message(FOUR, ONE, Kind.ANSWER),
        Message(FOUR, ONE, Kind.COORDINATOR),
    ]
    assert node.reign == 1


def test_a_fenced_leader_pauses_before_it_tries_again() -> None:
    node = BullyCore(FOUR, NODES, TIMING)
    node.start()
    assert node.fenced() == []
    assert [message for _ in range(TIMING.fenced - 1) for message in node.tick()] == []
    assert node.step(Message(ONE, FOUR, Kind.PING)) == [Message(FOUR, ONE, Kind.PONG, leads=False)]
    assert {message.kind for message in node.tick()} == {Kind.COORDINATOR}
    assert node.reign == 2


def test_a_leader_that_resigns_is_replaced_without_a_timeout() -> None:
    network = Network(NODES)
    network.run()
    network.deliver(network.nodes[FOUR].resign())
    network.run(TIMING.answer + 1)
    assert network.leaders() == {THREE}
    # The resigned node follows its successor and never leads again.
    assert network.followed(NODES) == {THREE}
    network.down = {ONE, TWO, THREE}
    network.run()
    assert network.leaders() == set()


def test_a_node_that_stands_aside_leads_again_only_when_no_other_node_does() -> None:
    network = Network(NODES)
    network.run()
    network.deliver(network.nodes[FOUR].stand_aside())
    network.run()
    assert network.followed(NODES) == {THREE}
    assert network.nodes[FOUR].reign == 1
    network.down = {ONE, TWO, THREE}
    network.run()
    assert network.leaders() == {FOUR}


def test_a_quiet_cluster_has_no_elections() -> None:
    network = Network(NODES)
    network.run()
    network.sent.clear()
    network.run(1_000)
    assert {message.kind for message in network.sent} == {Kind.PING, Kind.PONG, Kind.COORDINATOR}
    assert [node.reign for node in network.nodes.values()] == [0, 0, 0, 1]


@pytest.mark.parametrize("seed", range(200))
def test_the_highest_node_is_the_only_leader_once_the_network_heals(seed: int) -> None:
    """Injects seeded crashes, restarts, partitions, fencing, and lost or late messages."""
    chance = random.Random(seed)
    nodes = tuple(f"order_executor_{number}" for number in range(1, chance.choice((2, 3, 4, 5)) + 1))
    network = Network(nodes, seed)
    elections = 0
    for _ in range(40):
        network.loss, network.late = chance.choice(((0, 0), (0.3, 0.3), (0, 0.8), (0.9, 0.1)))
        match chance.randrange(6):
            case 0:
                network.down.add(chance.choice(nodes))
            case 1:
                network.start(chance.choice(nodes))
            case 2:
                side = set(chance.sample(nodes, chance.randrange(len(nodes))))
                network.groups = [side, set(nodes) - side]
            case 3:
                network.deliver(network.nodes[chance.choice(nodes)].fenced())
            case 4:
                network.groups = [set(nodes)]
            case 5:
                # A paused node resumes with its old state.
                network.down.discard(chance.choice(nodes))
        network.run(chance.randrange(20))
        elections += sum(message.kind is Kind.ELECTION for message in network.sent)
        network.sent.clear()
    network.loss = network.late = 0
    network.groups = [set(nodes)]
    up = set(nodes) - network.down
    if not up:
        network.start(nodes[0])
        up = {nodes[0]}
    # Deliver all delayed messages first, and stop delaying new messages.
    network.run(2 * LONG)
    highest = max(up, key=rank)
    assert network.leaders() == {highest}
    assert network.followed(up) == {highest}
    # Check that the run caused at least one election.
    assert elections > 0
