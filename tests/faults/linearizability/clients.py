"""Records the operations of clients that each have at most one request in flight."""

import asyncio
import random
from collections.abc import Awaitable, Callable
from typing import Any

from tests.faults.linearizability.history import History
from utils.rpc.errors import DeadlineExceeded, Unavailable

# The call timeout is shorter than an injected fault, so some operations time out with an unknown outcome.
CALL_TIMEOUT_S = 1.0
_THINKING_S = (0.01, 0.04)


class Recorder:
    """Records the history of one object. Clients stop when `is_over` is set."""

    def __init__(self, choice: random.Random) -> None:
        self.history = History()
        self.choice = choice
        self.is_over = False

    async def think(self) -> None:
        await asyncio.sleep(self.choice.uniform(*_THINKING_S))

    async def perform(self, client: str, call: Any, ask: Callable[[Any], Awaitable[Any]]) -> tuple[bool, Any]:
        """Performs and records one operation. Returns (whether a response arrived, its result)."""
        called_at = self.history.call()
        try:
            result = await ask(call)
        except (Unavailable, DeadlineExceeded):
            self.history.unanswered(client, call, called_at)
            return False, None
        self.history.answered(client, call, called_at, result)
        return True, result
