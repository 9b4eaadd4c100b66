"""The hardest cases of the checks with which some random runs end."""

from collections.abc import Iterator

import pytest

from tests.faults.simulation.failovers import Failovers
from tests.faults.simulation.pauses import Pauses
from tests.faults.simulation.simulation import processes_that_can_end
from tests.faults.simulation.stage import Stage


@pytest.fixture
def stage() -> Iterator[Stage]:
    with processes_that_can_end():
        stage = Stage()
        stage.leader()
        yield stage
        stage.loop.close_coroutines()


def test_a_machine_that_pauses_keeps_its_share_of_the_time(stage: Stage) -> None:
    with Pauses(stage.loop, stage.world.rng, longest_us=100_000, share_max=0.1).recurring():
        stage.run(10)
    assert 0.89 < stage.loop.running_us / stage.loop.now_us < 0.93


def test_a_failover_stays_quick_while_the_machine_keeps_pausing(stage: Stage) -> None:
    failovers = Failovers(stage.world)
    with failovers.real_transport():
        failovers.check_pauses(Pauses(stage.loop, stage.world.rng, longest_us=700_000, share_max=0.1), periods=8)
    assert "a silent leader during brief pauses" in failovers.checked


@pytest.mark.parametrize("sender", ["leader", "follower"])
def test_a_connection_that_swallows_its_messages_is_replaced(stage: Stage, sender: str) -> None:
    failovers = Failovers(stage.world)
    with failovers.real_transport():
        leader = stage.leader()
        ends = [leader, stage.others(leader)[0]]
        failovers.check_swallowing(*(ends if sender == "leader" else reversed(ends)))
    stage.all_agree()
