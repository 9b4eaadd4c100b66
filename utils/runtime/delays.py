"""Lets timeouts follow the delay that was recently observed, as TCP's retransmission timer does (RFC 6298).

    timeout = its usual value + 8 * (the average delay of the last few seconds - 25 ms)

Delays have no known bound, so a protocol with fixed timeouts can fail for ever. But a long timeout makes a failover
slow. A lasting delay must therefore count fully, and a single pause not at all.

A process measures how late its peers respond, and how late its own timers fire. Late timers show that it is short of
CPU time, so it then also slows its periodic work.

A timeout grows if it suspects a failure, or if it ends one try of a step that is retried. A caller's deadline never
grows.
"""

import asyncio
import math
import weakref
from collections.abc import Callable, Hashable
from typing import Final, NamedTuple

from utils.observe.logging import get_logger, uptime_s

log = get_logger()

GROWTH_S_MAX: Final = 8.0
_MULTIPLE: Final = 8
# The usual timeouts allow for this much delay.
_USUAL_DELAY_S: Final = 0.025
_DELAY_S_MAX: Final = _USUAL_DELAY_S + GROWTH_S_MAX / _MULTIPLE
# The time constant of the average: after this long, a sample has 1/e of its weight left.
_MEMORY_S: Final = 2.0
# Without a sample for this long, the average is out of date.
_EXPIRY_S: Final = 8.0
# A sample counts only up to this plus twice the average. So a delay must last before it has an effect.
_STEP_S: Final = 0.05
# The log and `bookstore status` do not mention less growth than this.
_NOTABLE_GROWTH_S: Final = 0.25
# A process logs such growth once, and again only after this long without any.
_EPISODE_GAP_S: Final = 60.0
# For each this much growth, periodic work pauses for one more of its usual intervals.
_GROWTH_S_PER_INTERVAL: Final = 0.025
_SAMPLE_INTERVAL_S: Final = 0.5

# A real process has one event loop for its calls. A simulator runs many processes on one, and replaces this function.
this_process: Callable[[], Hashable] = asyncio.get_running_loop


class Growth(NamedTuple):
    """How much longer than usual a timeout is, and why."""

    seconds: float
    cause: str


class Delay:
    """A moving average of one kind of delay. Each sample stands for the time since the previous one."""

    def __init__(self, cause: str) -> None:
        """`cause` completes the sentence "Timeouts have grown, because ..."."""
        self.cause = cause
        self._average_s = 0.0
        self._growth_s = 0.0
        self._sampled_at = -math.inf

    @property
    def growth_s(self) -> float:
        """What a timeout adds to its usual value."""
        # Every message asks, so the usual case must not read the clock.
        if self._growth_s and asyncio.get_running_loop().time() - self._sampled_at < _EXPIRY_S:
            return self._growth_s
        return 0.0

    def add(self, delay_s: float) -> None:
        """Records a sample. Short delays must be recorded too, because they bring the average down."""
        if not self._average_s and delay_s <= _USUAL_DELAY_S:
            return
        now = asyncio.get_running_loop().time()
        if not self._average_s:
            # All was well until this delay began.
            self._sampled_at = now - delay_s
            process_delay().grown.add(self)
        weight = 1 - math.exp((self._sampled_at - now) / _MEMORY_S)
        self._sampled_at = now
        counted_s = min(delay_s, _STEP_S + 2 * self._average_s, _DELAY_S_MAX)
        self._average_s += weight * (counted_s - self._average_s)
        # The delay is over, so later samples may return early again.
        if delay_s <= _USUAL_DELAY_S and self._average_s < _USUAL_DELAY_S / 4:
            self._average_s = 0.0
        self._growth_s = _MULTIPLE * max(0.0, self._average_s - _USUAL_DELAY_S)
        if self._growth_s >= _NOTABLE_GROWTH_S:
            process_delay().log_growth(self.cause, now)


class ProcessDelay(Delay):
    """How late the timers of one process fire. This shows that it gets too little CPU time."""

    def __init__(self) -> None:
        super().__init__("timers fire late, which suggests too little CPU time")
        # Each delay of this process that has ever grown, for `timeout_growth`.
        self.grown: weakref.WeakSet[Delay] = weakref.WeakSet()
        self._notable_at = -math.inf
        self._is_sampling = False

    @property
    def slowdown(self) -> float:
        """The factor by which ticks and other intervals are longer. Heartbeats would otherwise take all CPU time."""
        return 1 + self.growth_s / _GROWTH_S_PER_INTERVAL

    def slowed_s(self, interval_s: float) -> float:
        """Returns the interval of periodic work. It grows by at most GROWTH_S_MAX, so the usual speed returns soon."""
        return min(interval_s * self.slowdown, interval_s + GROWTH_S_MAX)

    def woke(self, due_at: float) -> None:
        """Records that a timer has fired, which was due at this time of the event loop."""
        loop = asyncio.get_running_loop()
        self.add(loop.time() - due_at)
        # Other timers may be rare, or fire only when something is late. A calm process needs no timer for this.
        if self._average_s and not self._is_sampling:
            self._is_sampling = True
            loop.call_later(_SAMPLE_INTERVAL_S, self._sample, loop.time() + _SAMPLE_INTERVAL_S)

    def log_growth(self, cause: str, now: float) -> None:
        """Logs only the first cause of an episode, because all peers are late on a starved machine."""
        # Only a service has a log. A command would print the line into its output.
        if now - self._notable_at > _EPISODE_GAP_S and math.isfinite(uptime_s()):
            log.info("timeouts grow", why=cause)
        self._notable_at = now

    def _sample(self, due_at: float) -> None:
        self._is_sampling = False
        self.woke(due_at)


_processes: "weakref.WeakKeyDictionary[Hashable, ProcessDelay]" = weakref.WeakKeyDictionary()


def process_delay() -> ProcessDelay:
    """Returns the delay of the calling process. Call it on the event loop, and keep the result on a busy path."""
    process = this_process()
    if process not in _processes:
        _processes[process] = ProcessDelay()
    return _processes[process]


def grown_s(usual_s: float) -> float:
    """Returns a timeout that allows for this process's own delay. If it is starved, every try may outlast `usual_s`."""
    return usual_s + process_delay().growth_s


def timeout_growth() -> Growth | None:
    """Returns the largest growth of a timeout in the calling process, or None if it is not worth mentioning."""
    growths = [Growth(delay.growth_s, delay.cause) for delay in process_delay().grown]
    return max((growth for growth in growths if growth.seconds >= _NOTABLE_GROWTH_S), default=None)
