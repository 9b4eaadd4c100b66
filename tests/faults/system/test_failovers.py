"""The random runs that time failovers, and those with connections that swallow their messages."""

import pytest

from tests.faults.system import seeds, states
from tests.faults.system.run import simulate

# Each run takes several seconds. CI has the quick cases in tests/faults/simulation/test_failovers.py.
pytestmark = pytest.mark.slow


def reached_by(seed: int) -> set[str]:
    return states.reached(simulate(*seeds.plan(seed), seed=seed).events)


def test_a_failover_is_quick_on_a_calm_machine() -> None:
    assert "a leader fails on a calm machine" in reached_by(57)


@pytest.mark.parametrize("seed", [54, 110], ids=["Bully", "Raft"])
def test_a_failover_stays_quick_while_the_machine_keeps_pausing(seed: int) -> None:
    assert "a leader fails during brief pauses" in reached_by(seed)


@pytest.mark.parametrize("seed", [53, 55, 111])
def test_a_connection_that_swallows_its_messages_is_replaced(seed: int) -> None:
    assert "a connection that swallows messages is replaced" in reached_by(seed)
