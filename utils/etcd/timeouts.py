"""A timeout that adapts to a slow link or a starved CPU."""

import asyncio
import math
from typing import Final

# etcd gives up on a request after 7 s, so little is gained by waiting for more than 8 times a try's usual 1 s.
FACTOR_MAX: Final = 8
# A timeout is reset when it has not been needed for this multiple of its base. That must exceed the longest timeout.
_RESET_FACTOR: Final = 10


class GrowingTimeout:
    """A timeout that doubles while it keeps expiring, and returns to `base_s` once responses are quick again."""

    def __init__(self, base_s: float, *, expiries_per_doubling: int) -> None:
        self.base_s = base_s
        self._expiries_per_doubling = expiries_per_doubling
        self._expiries = 0
        self._expired_at = -math.inf
        self._resets_at = -math.inf

    @property
    def factor(self) -> int:
        doublings = self._recent_expiries() // self._expiries_per_doubling
        return min(1 << doublings, FACTOR_MAX)

    @property
    def seconds(self) -> float:
        return self.base_s * self.factor

    def expired(self, started_at: float) -> None:
        """Records that a wait timed out. Concurrent waits count once. `started_at` is on the event loop's clock."""
        if started_at >= self._expired_at:
            self._expiries = self._recent_expiries() + 1
            self._expired_at = _now()
            self._postpone_reset()

    def responded(self, delay_s: float) -> None:
        """Records a response. One that took over half of `base_s` shows that a longer timeout is still needed."""
        if delay_s > self.base_s / 2 and self._recent_expiries():
            self._postpone_reset()

    def _recent_expiries(self) -> int:
        return self._expiries if _now() < self._resets_at else 0

    def _postpone_reset(self) -> None:
        self._resets_at = _now() + _RESET_FACTOR * self.base_s


def _now() -> float:
    return asyncio.get_running_loop().time()
