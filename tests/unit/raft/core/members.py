"""Helpers that build leaders with changed membership."""

from tests.unit.raft.core.support import Bench, leader
from utils.raft.core.configuration import AddLearner, Change, Promote


def change(bench: Bench, *changes: Change) -> None:
    """Applies each membership change, and has the voters of the new configuration acknowledge it."""
    for one in changes:
        bench.core.change_membership(one)
        bench.drain()
        for voter in bench.core.configuration.voters:
            if voter != "a":
                bench.accept(voter, bench.core.last_index)


def leader_with_learner() -> Bench:
    bench = leader()
    change(bench, AddLearner("d", "host:4"))
    return bench


def leader_of_four() -> Bench:
    bench = leader_with_learner()
    bench.accept("d", bench.core.last_index)
    change(bench, Promote("d"))
    return bench


def voters(bench: Bench) -> set[str]:
    return set(bench.core.configuration.voters)
