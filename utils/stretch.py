"""Lets timeouts grow while they keep proving too short, and shrink again afterwards.

Delays have no known bound, so a protocol with fixed timeouts can fail for ever. It is live only if they grow with each
mistake (Chandra and Toueg 1996). A peer that stays silent proves nothing, so a crash slows no later failover.
Connections are an exception: to them, a peer that returns after a power cut looks late, so it counts as a mistake.

A timeout that ends too early also causes work: an election, a handshake or a retry. On a starved machine, that work
causes more timeouts. A process that keeps waking up late therefore stretches all its timeouts and its periodic work.
"""

import asyncio
import math
import weakref
from collections.abc import Callable, Hashable
from typing import Final

from utils.observe.logging import get_logger, uptime_s

log = get_logger()

# One pause, or one partition that heals, causes up to this many mistakes. They stretch nothing.
_FREE_MISTAKES: Final = 2
_DOUBLINGS_MAX: Final = 4
# After this long without a mistake, one mistake is forgotten in each _FORGET_S.
_HOLD_S: Final = 10.0
_FORGET_S: Final = 3.0
# The default election timeout allows for this much delay of a heartbeat.
LATE_WAKE_UP_S: Final = 0.2

# A real process has one event loop for its calls. A simulator runs many processes on one, and replaces this function.
this_process: Callable[[], Hashable] = asyncio.get_running_loop


class Stretch:
    """The factor by which a timeout is longer than usual. It doubles with each recent mistake."""

    def __init__(
        self,
        cause: str,
        *,
        free_mistakes: int = _FREE_MISTAKES,
        doublings_max: int = _DOUBLINGS_MAX,
        hold_s: float = _HOLD_S,
    ) -> None:
        """`cause` explains the mistakes in the log. A timeout of many seconds needs a longer `hold_s`."""
        self._cause = cause
        self._free_mistakes = free_mistakes
        self._mistakes_max = free_mistakes + doublings_max
        self._hold_s = hold_s
        self._mistakes = 0
        self._mistaken_at = -math.inf
        self._calm_since = -math.inf
        self._given_up_on: Hashable | None = None

    @property
    def factor(self) -> int:
        # Every message asks, so the usual case must not read the clock.
        if self._mistakes <= self._free_mistakes:
            return 1
        return 1 << max(0, self._recent_mistakes() - self._free_mistakes)

    def gave_up(self, on: Hashable | None) -> None:
        """Records that the timeout has ended the wait for a peer or a term. None withdraws that."""
        self._given_up_on = on

    def heard(self, source: Hashable) -> None:
        """Counts one mistake if the timeout had given up on this peer or term."""
        if source == self._given_up_on:
            self._given_up_on = None
            self.add_mistake()

    def add_mistake(self, began_at: float = math.inf) -> None:
        """Pass the loop time at which the failed wait began, if waits overlap or are long.

        Concurrent waits then count once, and the wait itself does not count as a time without mistakes.
        """
        if began_at < self._mistaken_at:
            return
        before = self.factor
        self._mistakes = min(self._recent_mistakes(began_at) + 1, self._mistakes_max)
        self._mistaken_at = self._calm_since = asyncio.get_running_loop().time()
        # Only a service has a log. A command would print the line into its output.
        if self.factor > before and math.isfinite(uptime_s()):
            log.info("timeouts grow", why=self._cause, factor=self.factor)

    def note_response(self, delay_s: float, usual_timeout_s: float) -> None:
        """A response that took over half of the usual timeout shows that the stretch is still needed."""
        if delay_s > usual_timeout_s / 2:
            self._mistakes = self._recent_mistakes()
            self._calm_since = asyncio.get_running_loop().time()

    def _recent_mistakes(self, until: float = math.inf) -> int:
        if not self._mistakes:
            return 0
        calm_s = min(until, asyncio.get_running_loop().time()) - self._calm_since
        return max(0, self._mistakes - max(0, int((calm_s - self._hold_s) / _FORGET_S)))


class Starvation(Stretch):
    """The stretch of a whole process. Its timers report when they fire, so it needs no timer of its own."""

    def __init__(self) -> None:
        super().__init__("this process keeps waking up late")

    @property
    def is_ongoing(self) -> bool:
        """False soon after the CPU has returned, although the factor is still shrinking."""
        return self.factor > 1 and asyncio.get_running_loop().time() - self._mistaken_at < _FORGET_S

    def woke(self, due_at: float) -> None:
        late_s = asyncio.get_running_loop().time() - due_at
        # One pause delays many timers, but is one mistake.
        if due_at > self._mistaken_at and late_s > LATE_WAKE_UP_S:
            self.add_mistake()
        elif self.factor > 1:
            # The stretch itself has reduced the delays. If it shrank now, the machine would be overloaded again.
            self.note_response(late_s, LATE_WAKE_UP_S)


_starvations: "weakref.WeakKeyDictionary[Hashable, Starvation]" = weakref.WeakKeyDictionary()


def starvation() -> Starvation:
    """Returns the stretch of the calling process. Call it on the event loop, and keep the result on a busy path."""
    process = this_process()
    if process not in _starvations:
        _starvations[process] = Starvation()
    return _starvations[process]
