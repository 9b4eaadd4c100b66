"""Measures how long a majority takes to respond to this node (utils/runtime/delays.py).

A leader waits that much longer before it steps down, and a candidate before it tries again. A slow minority changes
nothing. Neither does a slow leader, because its followers should replace it.
"""

import asyncio
from collections.abc import Collection, Sequence

from utils.raft.core.messages import NEEDS_RESPONSE, RaftMessage, Response
from utils.runtime.delays import GROWTH_S_MAX, Delay


class MajorityDelay(Delay):
    """The time from a request until enough voters have responded to anything."""

    def __init__(self) -> None:
        super().__init__("a majority of the cluster responds late")
        self._asked_at: float | None = None
        self._responders: set[str] = set()

    def sent(self, messages: Sequence[RaftMessage]) -> None:
        if self._asked_at is None and any(isinstance(message.body, NEEDS_RESPONSE) for message in messages):
            self._asked_at = asyncio.get_running_loop().time()

    def received(self, messages: Sequence[RaftMessage], voters: Collection[str]) -> None:
        if self._asked_at is None:
            return
        for message in messages:
            if isinstance(message.body, Response) and message.sender in voters:
                self._responders.add(message.sender)
                if message.recipient in voters:
                    self._responders.add(message.recipient)
        if len(self._responders) > len(voters) // 2:
            delay_s = asyncio.get_running_loop().time() - self._asked_at
            self._asked_at = None
            self._responders.clear()
            # No timeout would have waited any longer, so the majority was down, and not late.
            if delay_s <= GROWTH_S_MAX:
                self.add(delay_s)
