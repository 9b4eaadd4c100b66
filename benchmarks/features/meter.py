"""Measures the CPU time that a call costs its caller and the shop."""

import math
import statistics
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Final, NamedTuple

from benchmarks.processes import cpu_ms
from bookstore.launcher.state import read_state

_IDLE_WINDOW_S: Final = 0.5
_IDLE_WINDOWS: Final = 3
_IDLE_MS_PER_S_MAX: Final = 600
_STILL_FALLING: Final = 0.8
# The shop is quiet once it uses little more than its idle share for this long. Heartbeats make a shorter time uneven.
_QUIET_WINDOW_S: Final = 0.05
_QUIET_FACTOR: Final = 2.0
_QUIET_TIMEOUT_S: Final = 60.0


class Cost(NamedTuple):
    caller_ms: float
    shop_ms: float
    # The number of entries that the three clusters have committed.
    commits: int

    @property
    def total_ms(self) -> float:
        return self.caller_ms + self.shop_ms


class _Reading(NamedTuple):
    """`pid` is the supervisor's, or None if the shop is stopped."""

    pid: int | None
    cpu_ms: float
    at_s: float


class Meter:
    def __init__(self, data_directory: Path) -> None:
        """Waits until the shop has finished the work of its start."""
        self._data_directory = data_directory
        self.calibrate()
        previous = math.inf
        while self.idle_ms_per_s < _STILL_FALLING * previous or self.idle_ms_per_s > _IDLE_MS_PER_S_MAX:
            previous = self.idle_ms_per_s
            self.calibrate()

    def calibrate(self) -> None:
        """Measures the idle use. The median ignores a burst of background work."""
        self.idle_ms_per_s = statistics.median(self._rate(_IDLE_WINDOW_S) for _ in range(_IDLE_WINDOWS))

    @contextmanager
    def timing(
        self, costs: list[Cost], caller_ms: Callable[[], float], *, settles: bool, commits: Callable[[], int] = int
    ) -> Iterator[None]:
        """Appends the block's cost to `costs`. `caller_ms` is the caller's CPU clock. `commits` is not timed.

        With `settles`, the cost includes the work that the block leaves to the background, and none that began earlier.
        """
        if settles:
            self.wait_until_quiet()
        commits_before = commits()
        before, caller_before_ms = self._read(), caller_ms()
        yield
        used_ms = caller_ms() - caller_before_ms
        if settles:
            self.wait_until_quiet()
        shop_ms = self._shop_ms(before, self._read())
        costs.append(Cost(used_ms, shop_ms, commits() - commits_before))

    def wait_until_quiet(self) -> None:
        """Raises TimeoutError."""
        deadline = time.monotonic() + _QUIET_TIMEOUT_S
        while self._rate(_QUIET_WINDOW_S) > _QUIET_FACTOR * self.idle_ms_per_s:
            if time.monotonic() > deadline:
                raise TimeoutError(f"the shop is still busy after {_QUIET_TIMEOUT_S:g} s")

    def _shop_ms(self, before: _Reading, after: _Reading) -> float:
        if before.pid != after.pid:
            # The shop has started or stopped.
            return after.cpu_ms
        idle_ms = self.idle_ms_per_s * (after.at_s - before.at_s)
        return max(0, after.cpu_ms - before.cpu_ms - idle_ms)

    def _rate(self, seconds: float) -> float:
        before = self._read()
        time.sleep(seconds)
        after = self._read()
        return (after.cpu_ms - before.cpu_ms) / (after.at_s - before.at_s)

    def _read(self) -> _Reading:
        state = read_state(self._data_directory)
        if state is None:
            return _Reading(None, 0, time.monotonic())
        return _Reading(state.pid, cpu_ms(state.pid), time.monotonic())
