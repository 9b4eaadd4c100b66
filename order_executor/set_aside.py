"""The orders that keep failing for a reason of their own, such as a bug, while the others succeed.

An order that is set aside takes no place among the orders in flight, and its messages travel alone, so that they spoil
no batch. Such orders also take turns. However many of them there are, they cause about ten retries per second.
"""

import asyncio
import math
from typing import Final

from order_executor.retry_policy import BACKOFF
from utils.runtime.retries import Backoff

# The cause may be an outage behind an added participant, so an order waits no longer than after any other outage.
_BACKOFF: Final = Backoff(first_s=0.25, longest_s=BACKOFF.longest_s)
# The pause between two turns while retries still fail, and the one after a fix, which lets the orders drain quickly.
_PAUSE_S: Final = 0.1
_DRAINING_PAUSE_S: Final = 0.01
# The cause counts as fixed when one of the orders has finished, or when no retry has failed for this long.
_CALM_S: Final = 1.0


class SetAside:
    def __init__(self) -> None:
        self._failures: dict[str, int] = {}
        self._failed_at = -math.inf
        self._turn = asyncio.Lock()

    def __contains__(self, order_id: str) -> bool:
        return order_id in self._failures

    def __len__(self) -> int:
        return len(self._failures)

    def add_failure(self, order_id: str) -> int:
        """Sets the order aside until it is discarded. Returns how often it has failed."""
        self._failed_at = asyncio.get_running_loop().time()
        self._failures[order_id] = self._failures.get(order_id, 0) + 1
        return self._failures[order_id]

    def discard(self, order_id: str) -> None:
        if self._failures.pop(order_id, None) is not None:
            self._failed_at = -math.inf

    async def wait_for_turn(self, order_id: str) -> None:
        await asyncio.sleep(_BACKOFF.delay_s(self._failures.get(order_id, 1)))
        async with self._turn:
            is_calm = asyncio.get_running_loop().time() - self._failed_at > _CALM_S
            await asyncio.sleep(_DRAINING_PAUSE_S if is_calm else _PAUSE_S)
