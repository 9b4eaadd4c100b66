"""Decides how much longer than usual a node's ticks are (utils/stretch.py).

| what happens repeatedly | effect |
|---|---|
| a peer that this node had given up on turns out to be alive | this node's timeouts grow |
| that happens only to the leader | it waits longer for a majority, but sends its heartbeats as usual |
| this node gets too little CPU time | its election timeout grows |
| a majority gets too little CPU time | the leader waits longer, and sends fewer heartbeats |
| only the leader is slow | its followers keep their timeouts, and replace it |
"""

import statistics
from collections.abc import Collection, Sequence
from functools import cached_property

from msgspec.structs import replace

from utils.raft.core.messages import AppendEntriesRequest, AppendEntriesResponse, RaftMessage, RequestVoteResponse
from utils.stretch import Starvation, Stretch, starvation

# These show that a leader, a follower or a voter was alive in their term.
_SIGNS_OF_LIFE = (AppendEntriesRequest, AppendEntriesResponse, RequestVoteResponse)


class Pace:
    def __init__(self) -> None:
        self._late_peers = Stretch("this node's peers keep responding late")
        self._voters: Collection[str] = ()
        # The factor that each other voter has last reported to this leader.
        self._followers: dict[str, int] = {}

    @cached_property
    def _starvation(self) -> Starvation:
        return starvation()

    @property
    def follower_factor(self) -> int:
        return max(self._late_peers.factor, self._starvation.factor)

    @property
    def leader_factor(self) -> int:
        """A leader's ticks also space its heartbeats, so they stay within what half of its followers report."""
        factors = self._followers.values()
        if not factors:
            # A new leader would otherwise step down before its starved followers could report their factors.
            return max(self._late_peers.factor, self._starvation.factor // 2)
        if max(factors) == 1:
            return 1
        # Starved followers need fewer heartbeats, however fast this node is.
        needed = statistics.median_low(factors) // 2
        tolerated = statistics.median_high(factors)
        return max(needed, min(self._late_peers.factor, tolerated), min(self._starvation.factor, tolerated) // 2)

    @property
    def quorum_checks(self) -> int:
        """The failed checks in a row after which a leader steps down. They make up for ticks that may not grow."""
        # The check waits for the fastest majority, however fast this node is. A dead voter reports no factor.
        needed = sorted(self._followers.values())[: len(self._voters) // 2]
        wanted = max([self._late_peers.factor, *needed])
        return 1 if wanted == 1 else max(1, wanted // self.leader_factor)

    def gave_up(self, term: int) -> None:
        """Records that a timeout has made this node give up on its leader, its election or its followers."""
        self._late_peers.gave_up(term)

    def set_voters(self, voters: Collection[str]) -> None:
        """Only voters count, because fast learners would hide a starved voter that the leader needs."""
        self._voters = voters
        self._followers = {node_id: factor for node_id, factor in self._followers.items() if node_id in voters}

    def elected(self) -> None:
        self._followers.clear()

    def received(self, messages: Sequence[RaftMessage]) -> None:
        for message in messages:
            body = message.body
            if isinstance(body, AppendEntriesResponse):
                if message.sender in self._voters:
                    self._followers[message.sender] = message.stretch
            elif message.stretch > 1 and message.stretch > self.follower_factor and self._starvation.is_ongoing:
                # A follower does less work than its leader, so it notices less of a starvation that both share.
                self._late_peers.add_mistake()
            if isinstance(body, _SIGNS_OF_LIFE):
                self._late_peers.heard(body.term)

    def with_stretch(self, messages: Sequence[RaftMessage]) -> Sequence[RaftMessage]:
        """Returns the messages with this node's factor, for its peers."""
        factor = self.follower_factor if messages else 1
        return messages if factor == 1 else [replace(message, stretch=factor) for message in messages]
