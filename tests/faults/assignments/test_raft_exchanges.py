"""The marker's model of Raft behaves like the bookstore's Raft."""

import ctypes
import random

import pytest

from assignments.marking.mistakes import SOLUTIONS
from assignments.marking.raft_exchanges import Cluster, Step
from assignments.marking.raft_rules import choices, rules_of
from assignments.marking.submission import Submission
from tests.faults.simulation.scripted_cluster import CoreCluster
from utils.raft.core.state import NodeState


def log_of(real: CoreCluster, name: str) -> tuple[int, ...]:
    log = real.cores[name]._state.log
    return tuple(entry.term for entry in log.entries_between(1, log.last_index))


def perform(real: CoreCluster, step: Step) -> None:
    match step:
        case "campaign", name, voters:
            real.campaign(name)
            real.deliver(name, *voters, until=lambda: real.leads(name))
        case "propose", name:
            real.propose(name, b"sale")
        case "copy", name, follower:
            log, replication = log_of(real, name), real.cores[name].replication
            index = next((at for at in range(1, len(log)) if log_of(real, follower)[:at] != log[:at]), len(log))
            real.heartbeat(name)
            real.deliver(name, follower, until=lambda: log_of(real, follower)[:index] == log[:index])
            if index < len(log):
                real.lose(lambda message: message.sender == name)
            real.deliver(
                name, follower, until=lambda: not real.leads(name) or replication.match_index(follower) >= index
            )
    real.lose()


@pytest.mark.parametrize("size", [3, pytest.param(4, marks=pytest.mark.slow)])
def test_random_runs_give_the_same_terms_leaders_logs_and_commits(size, monkeypatch):
    # The loyalty to a known leader only prevents needless elections, so the model leaves it out.
    monkeypatch.setattr(NodeState, "hears_leader", False)
    names = tuple(f"node_{number}" for number in range(1, size + 1))
    rules, committed = rules_of(Submission(SOLUTIONS / "raft_rules.py", ctypes.c_int())), 0
    for seed in range(200):
        model, real, choose = Cluster(names, rules), CoreCluster(names), random.Random(seed).choice
        for name in names:
            real.start(name)
        for _ in range(8):
            steps = list(choices(model))
            kind = choose(sorted({step[0] for step in steps}))
            step = choose([step for step in steps if step[0] == kind])
            model.perform(step)
            perform(real, step)
            for name, node in model.nodes.items():
                found = (real.cores[name].current_term, real.leads(name), log_of(real, name))
                assert found == (node.term, node.leads, node.log), (seed, step)
            assert len(real.applied) == max(node.commit_index for node in model.nodes.values()), (seed, step)
        committed += bool(real.applied)
    assert committed > 10
