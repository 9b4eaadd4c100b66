import math
import time


class ShutdownDeadline:
    """The time by which all requests must complete. It is infinite until shutdown begins."""

    def __init__(self) -> None:
        self.at = math.inf

    def set(self, timeout_s: float) -> None:
        """Sets the deadline to `timeout_s` from now, also for the requests in flight."""
        self.at = time.monotonic() + timeout_s


class Deadline:
    """A request's deadline: `timeout_s` from now, or the shutdown deadline if that is earlier."""

    def __init__(self, timeout_s: float, shutdown: ShutdownDeadline) -> None:
        self._at = time.monotonic() + timeout_s
        self._shutdown = shutdown

    def remaining_s(self, at_most: float = math.inf) -> float:
        """Returns the seconds until the deadline, clamped between zero and `at_most`."""
        remaining = max(0.0, min(self._at, self._shutdown.at) - time.monotonic())
        return min(remaining, at_most)
