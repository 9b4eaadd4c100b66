"""A token bucket for each visitor, in bounded memory."""

import threading
import time
from collections import OrderedDict
from collections.abc import Callable


class RateLimit:
    """Thread-safe. Allows each key `burst` requests, and then one every `interval_s`.

    Beyond `keys_max`, the key that has been quiet for longest is evicted, and starts again with a full bucket.
    """

    def __init__(
        self, burst: int, interval_s: float, *, keys_max: int = 10_000, clock: Callable[[], float] = time.monotonic
    ) -> None:
        self._burst, self._interval_s, self._keys_max, self._clock = burst, interval_s, keys_max, clock
        self._lock = threading.Lock()
        # When each key's bucket will be full again.
        self._full_at: OrderedDict[str, float] = OrderedDict()

    def allows(self, key: str) -> bool:
        """Takes a token, if the key has one."""
        with self._lock:
            now = self._clock()
            full_at = max(self._full_at.pop(key, now), now)
            is_allowed = full_at - now <= (self._burst - 1) * self._interval_s
            self._full_at[key] = full_at + self._interval_s if is_allowed else full_at
            if len(self._full_at) > self._keys_max:
                self._full_at.popitem(last=False)
            return is_allowed
