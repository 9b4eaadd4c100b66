"""Converts elapsed time into the core's ticks."""

import asyncio
from collections.abc import Callable
from functools import cached_property

from utils.runtime.delays import ProcessDelay, process_delay

# Longer ticks would save little CPU time, and would leave a starved cluster without a leader for half a minute.
_SLOWDOWN_MAX = 16


class Ticker:
    """Counts time in ticks, and calls `wake` when the node has something to do.

    The node calls `passed` at the start of each round, and `wait` at the end to set the next wake-up.
    While the process wakes up late, its ticks are longer. So it waits longer for its peers, and sends them less.
    """

    def __init__(self, interval_s: float, wake: Callable[[], None], slowdown_max: int = _SLOWDOWN_MAX) -> None:
        self._usual_interval_s = self.interval_s = interval_s
        self._slowdown_max = slowdown_max
        self._wake = wake
        self._counted_until = 0.0
        self._due_at = 0.0
        self._timer: asyncio.Handle | None = None
        self._is_stopped = False

    def start(self) -> None:
        self._counted_until = asyncio.get_running_loop().time()
        self.wait(1)

    def stop(self) -> None:
        self._is_stopped = True
        if self._timer is not None:
            self._timer.cancel()

    def passed(self) -> int:
        """Returns the number of ticks since the last call.

        If the process was paused and woke up late, the extra time is not counted. Otherwise the node would start an
        election even though the leader's heartbeats are waiting to be read.
        """
        now = asyncio.get_running_loop().time()
        # A busy node gets here before its overdue timer has fired, and then cancels that timer.
        if now > self._due_at:
            self._own_delay.woke(self._due_at)
        # A timer may fire a little early.
        ticks = round((min(now, self._due_at) - self._counted_until) / self.interval_s)
        was_paused = now > self._due_at + self.interval_s
        self._counted_until = now if was_paused else self._counted_until + ticks * self.interval_s
        return ticks

    def wait(self, ticks: int, tick_growth_s: float = 0.0) -> None:
        """Schedules the next call to `wake`, `ticks` after the last counted tick. Each lasts `tick_growth_s` more."""
        slowdown = min(self._own_delay.slowdown, self._slowdown_max)
        self.interval_s = self._usual_interval_s * slowdown + tick_growth_s
        due_at = self._counted_until + ticks * self.interval_s
        # Deadlines are whole ticks, so a busy node resets its timer at most once per tick.
        if self._is_stopped or (self._timer is not None and due_at == self._due_at):
            return
        if self._timer is not None:
            self._timer.cancel()
        self._due_at = due_at
        self._timer = asyncio.get_running_loop().call_at(due_at, self._fire)

    @cached_property
    def _own_delay(self) -> ProcessDelay:
        return process_delay()

    def _fire(self) -> None:
        self._timer = None
        self._wake()
