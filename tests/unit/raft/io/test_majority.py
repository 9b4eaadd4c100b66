"""A node waits longer only for a majority that keeps responding late."""

import asyncio

import pytest

from tests.support.virtual_time import VirtualTimeLoop
from utils.raft.core.messages import PreVoteRequest, PreVoteResponse, RaftMessage
from utils.raft.io.majority import MajorityDelay

VOTERS = ("a", "b", "c", "d", "e")


def growth_s(delays_s: dict[str, float]) -> float:
    """Node a keeps sending requests, and each peer responds after its delay. They are in ascending order."""

    async def scenario() -> float:
        majority, loop = MajorityDelay(), asyncio.get_running_loop()
        for _ in range(100):
            asked_at = loop.time()
            majority.sent([RaftMessage("a", peer, PreVoteRequest(1, 0, 0)) for peer in delays_s])
            for peer, delay_s in delays_s.items():
                await asyncio.sleep(asked_at + delay_s - loop.time())
                majority.received([RaftMessage(peer, "a", PreVoteResponse(1, granted=False))], VOTERS)
        return majority.growth_s

    with asyncio.Runner(loop_factory=VirtualTimeLoop) as runner:
        return runner.run(scenario())


@pytest.mark.parametrize(
    ("delays_s", "expected_s"),
    [
        ({"b": 0, "c": 0, "d": 1, "e": 1}, 0),
        ({"b": 0, "c": 0.525, "d": 1, "e": 1}, 4),
        ({"learner": 0, "b": 0, "c": 0.525}, 4),
    ],
)
def test_only_the_fastest_majority_of_the_voters_counts(delays_s: dict[str, float], expected_s: float) -> None:
    assert growth_s(delays_s) == pytest.approx(expected_s, rel=0.01)


def test_a_majority_that_was_down_is_not_late() -> None:
    assert growth_s({"b": 0, "c": 20}) == 0
