"""Mutants that make a failover slow, or keep a connection that swallows its messages. See mutation.py."""

import asyncio

import pytest

from tests.faults.simulation.mutation import mutant
from utils.raft.core.messages import RaftMessage
from utils.raft.io.transport import _PeerLink
from utils.runtime import delays

_FAILOVERS = "tests/faults/simulation/test_failovers.py::test_"


@mutant(killer=f"{_FAILOVERS}a_failover_stays_quick_while_the_machine_keeps_pausing")
def doubles_timeouts_with_each_pause(patch: pytest.MonkeyPatch) -> None:
    """Mutant: timeouts grow far beyond the observed delay, so a few brief pauses make a failover slow."""

    def count(delay: delays.Delay, delay_s: float) -> None:
        if delay_s > 0.2:
            delay._growth_s = min(2 * delay.growth_s + 0.05, delays.GROWTH_S_MAX)
            delay._sampled_at = asyncio.get_running_loop().time()

    patch.setattr(delays.Delay, "add", count)
    patch.setattr(delays, "_EXPIRY_S", 20.0)


@mutant(killer=f"{_FAILOVERS}a_connection_that_swallows_its_messages_is_replaced[leader]")
def takes_any_message_for_a_response(patch: pytest.MonkeyPatch) -> None:
    """Mutant: a follower's pre-votes convince its leader that a connection works which swallows every message."""
    heard = _PeerLink.heard

    def credulous(link: _PeerLink, message: RaftMessage) -> None:
        link._responded()
        heard(link, message)

    patch.setattr(_PeerLink, "heard", credulous)


@mutant(killer=f"{_FAILOVERS}a_connection_that_swallows_its_messages_is_replaced[follower]")
def ignores_that_its_leader_reconnects(patch: pytest.MonkeyPatch) -> None:
    """Mutant: a follower keeps a connection that swallows its responses, so it counts in no majority."""
    patch.setattr(_PeerLink, "peer_has_reconnected", lambda _: None)
