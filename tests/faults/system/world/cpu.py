"""A share of one core, on which the callbacks of one or more processes take virtual time."""

from collections import deque
from dataclasses import dataclass
from typing import Final

from tests.faults.simulation.loop import Process, SimulatedLoop

# With this cost, an idle shop needs a tenth of a core, as a real one does. A message's size adds nothing.
CALLBACK_US: Final = 150
# A process then gives way to the next one, as under Linux's scheduler.
_CALLBACKS_PER_TURN: Final = 20


@dataclass(frozen=True, kw_only=True)
class CpuQuota:
    """The processes run for this share of each period, and are then stopped, as in a throttled container."""

    share: float
    period_s: float = 0.1


class Cpu:
    """Runs the callbacks that wait in the backlogs of its processes."""

    def __init__(self, loop: SimulatedLoop, quota: CpuQuota) -> None:
        self._loop = loop
        self._period_us = round(quota.period_s * 1e6)
        self._quota_us = quota.share * self._period_us
        self._period_ends_us = 0
        self._used_us = 0
        self._free_at_us = 0
        # The first one is running.
        self._runnable: deque[Process] = deque()
        self._callbacks_in_turn = 0

    def wake(self, process: Process) -> None:
        if process in self._runnable:
            return
        self._runnable.append(process)
        if len(self._runnable) == 1:
            self._free_at_us = max(self._free_at_us, self._loop.now_us)
            self._loop.schedule(self._free_at_us - self._loop.now_us, self._work)

    def _work(self) -> None:
        while self._runnable and self._free_at_us <= self._loop.now_us:
            process = self._runnable[0]
            if not process.backlog or process.is_stopped or not process.is_alive:
                self._runnable.popleft()
                self._callbacks_in_turn = 0
            elif self._callbacks_in_turn == _CALLBACKS_PER_TURN:
                self._runnable.rotate(-1)
                self._callbacks_in_turn = 0
            else:
                self._run_callback(process)
        if self._runnable:
            self._loop.schedule(self._free_at_us - self._loop.now_us, self._work)

    def _run_callback(self, process: Process) -> None:
        handle = process.backlog.pop(0)
        if handle.is_cancelled:
            return
        SimulatedLoop._run(self._loop, handle)
        self._callbacks_in_turn += 1
        if self._free_at_us >= self._period_ends_us:
            self._period_ends_us = self._free_at_us + self._period_us
            self._used_us = 0
        self._used_us += CALLBACK_US
        self._free_at_us += CALLBACK_US
        if self._used_us >= self._quota_us:
            self._free_at_us = max(self._free_at_us, self._period_ends_us)
