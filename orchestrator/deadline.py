import math
import time
from concurrent.futures import FIRST_COMPLETED, Future, wait
from typing import Any


class ShutdownDeadline:
    """The time by which all requests must complete. It is infinite until shutdown begins."""

    def __init__(self) -> None:
        self.at = math.inf
        self._begun: Future[None] = Future()

    @property
    def has_begun(self) -> bool:
        return self._begun.done()

    def set(self, timeout_s: float) -> None:
        """Sets the deadline to `timeout_s` from now, also for the requests in flight."""
        self.at = time.monotonic() + timeout_s
        if not self.has_begun:
            self._begun.set_result(None)

    def wait_for(self, call: Future[Any]) -> None:
        """Waits until the call is done or the deadline has passed, even if the deadline is set meanwhile."""
        wait((call, self._begun), return_when=FIRST_COMPLETED)
        if not call.done():
            wait((call,), timeout=self.at - time.monotonic())


class Deadline:
    """A request's deadline: `timeout_s` from now, or the shutdown deadline if that is earlier."""

    def __init__(self, timeout_s: float, shutdown: ShutdownDeadline) -> None:
        self._at = time.monotonic() + timeout_s
        self._shutdown = shutdown

    def remaining_s(self, at_most: float = math.inf) -> float:
        """Returns the seconds until the deadline, clamped between zero and `at_most`."""
        remaining = max(0.0, min(self._at, self._shutdown.at) - time.monotonic())
        return min(remaining, at_most)
