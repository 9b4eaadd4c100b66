"""A node's ticks grow only with evidence that its timeouts are too short."""

import pytest

from utils.raft.core.messages import AppendEntriesRequest, AppendEntriesResponse, Body, PreVoteRequest, RaftMessage
from utils.raft.io.pace import Pace
from utils.stretch import starvation

HEARTBEAT = AppendEntriesRequest(3, 0, 0, (), 0)
RESPONSE = AppendEntriesResponse(3, success=True)


def starve(factor: int) -> None:
    while starvation().factor < factor:
        starvation().add_mistake()


def report(pace: Pace, factors: tuple[int, ...], dead: int = 0) -> None:
    """The voters "0", "1" and so on respond to their leader "a"."""
    pace.set_voters(["a", *(str(node) for node in range(len(factors) + dead))])
    pace.received([RaftMessage(str(node), "a", RESPONSE, stretch=stretch) for node, stretch in enumerate(factors)])


@pytest.mark.parametrize(
    ("later", "factor"),
    [(HEARTBEAT, 4), (RESPONSE, 4), (AppendEntriesRequest(4, 0, 0, (), 0), 1), (PreVoteRequest(3, 0, 0), 1)],
    ids=["the same leader", "a follower", "a new leader", "a rival"],
)
async def test_a_timeout_was_a_mistake_if_the_peer_was_alive_in_that_term(later: Body, factor: int) -> None:
    pace = Pace()
    for _ in range(4):
        pace.gave_up(3)
        pace.received([RaftMessage("b", "a", later)] * 5)
    assert pace.follower_factor == factor


@pytest.mark.parametrize(
    ("own", "followers", "factor"),
    [(16, (1, 1), 1), (16, (1, 8), 4), (16, (1, 1, 1, 8), 1), (1, (1, 16), 1), (1, (16, 16), 8)],
)
async def test_a_leader_slows_down_only_together_with_a_majority(
    own: int, followers: tuple[int, ...], factor: int
) -> None:
    starve(own)
    pace = Pace()
    report(pace, followers)
    assert pace.leader_factor == factor


@pytest.mark.parametrize(("followers", "factor", "checks"), [((1, 1), 1, 8), ((1, 2), 2, 4), ((16, 16), 8, 2)])
async def test_a_leader_that_saw_late_peers_waits_longer_but_keeps_its_heartbeats_within_their_timeouts(
    followers: tuple[int, ...], factor: int, checks: int
) -> None:
    pace = Pace()
    while pace.follower_factor < 8:
        pace.gave_up(3)
        pace.received([RaftMessage("b", "a", HEARTBEAT)])
    report(pace, followers)
    assert (pace.leader_factor, pace.quorum_checks) == (factor, checks)


@pytest.mark.parametrize(("followers", "dead", "timeouts"), [((1, 8), 0, 1), ((1, 8, 8, 8), 0, 8), ((1, 8), 1, 8)])
async def test_a_fast_leader_waits_as_long_as_the_followers_that_it_needs(
    followers: tuple[int, ...], dead: int, timeouts: int
) -> None:
    pace = Pace()
    report(pace, followers, dead)
    assert pace.leader_factor * pace.quorum_checks == timeouts


async def test_fast_learners_and_removed_nodes_do_not_hide_a_starved_voter() -> None:
    pace = Pace()
    report(pace, (8, 1))
    pace.set_voters(["a", "0"])
    pace.received([RaftMessage("learner", "a", RESPONSE)])
    assert pace.leader_factor * pace.quorum_checks == 8


@pytest.mark.parametrize(("own", "factor"), [(1, 1), (16, 8)])
async def test_a_new_leader_assumes_that_its_followers_are_as_starved_as_it_is(own: int, factor: int) -> None:
    starve(own)
    pace = Pace()
    report(pace, (4,))
    pace.elected()
    assert pace.leader_factor == factor


@pytest.mark.parametrize(("own", "ago_s", "factor"), [(1, 0, 1), (2, 0, 8), (2, 5, 2)])
async def test_only_a_starved_follower_adopts_its_leaders_factor(own: int, ago_s: float, factor: int) -> None:
    starve(own)
    starvation()._mistaken_at -= ago_s
    pace = Pace()
    pace.received([RaftMessage("b", "a", HEARTBEAT, stretch=8)] * 10)
    [response] = pace.with_stretch([RaftMessage("a", "b", RESPONSE)])
    assert response.stretch == pace.follower_factor == factor
