"""Stops and continues a shop's processes in a fixed rhythm, as a machine does that pauses or is short of CPU time."""

import contextlib
import signal
import threading
import time
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any, Final, Self

import psutil

from benchmarks.processes import process_tree, signal_all

_STARVATION_PERIOD_S: Final = 0.1
# Listing the processes takes milliseconds, which would lengthen a shorter run. So they are stopped first.
_SHORT_RUN_S: Final = 0.5


@dataclass(frozen=True, kw_only=True)
class Rhythm:
    """The processes are stopped for `stopped_s` in every `period_s`."""

    stopped_s: float
    period_s: float

    @classmethod
    def of_share(cls, percent: float) -> Self:
        return cls(stopped_s=_STARVATION_PERIOD_S * (1 - percent / 100), period_s=_STARVATION_PERIOD_S)

    @property
    def running_s(self) -> float:
        return self.period_s - self.stopped_s


class Stalls:
    """During its `with` block, a thread stalls the processes `pids` and their descendants.

    They continue at the fraction `phase` of each period of the clock, so shops with different phases take turns.
    """

    def __init__(self, pids: Sequence[int], rhythm: Rhythm, phase: float = 0.0) -> None:
        # The end of a stall does not continue these processes.
        self.kept_stopped: set[int] = set()
        # How many stalls have ended.
        self.count = 0
        self._pids = pids
        self._rhythm = rhythm
        self._phase_s = phase * rhythm.period_s
        self._has_ended = threading.Event()
        self._continued = threading.Condition()
        self._thread = threading.Thread(target=self._run)

    def __enter__(self) -> Self:
        self._thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._has_ended.set()
        self._thread.join()

    def wait_for_next(self) -> None:
        """Returns when the next stall has ended. Raises RuntimeError if none does."""
        with self._continued:
            if not self._continued.wait(2 * self._rhythm.period_s + 10):
                raise RuntimeError("the shop is no longer stalled")

    def _run(self) -> None:
        rhythm = self._rhythm
        has_short_runs = rhythm.running_s < _SHORT_RUN_S
        self._has_ended.wait((self._until_phase_s() - rhythm.stopped_s) % rhythm.period_s)
        members: list[psutil.Process] = []
        try:
            while not self._has_ended.is_set():
                members = [member for pid in self._pids for member in process_tree(pid)]
                signal_all(members, signal.SIGSTOP)
                time.sleep(self._until_phase_s() if has_short_runs else rhythm.stopped_s)
                self._continue(members)
                self._has_ended.wait(rhythm.running_s)
                if has_short_runs:
                    signal_all(members, signal.SIGSTOP)
        finally:
            self._continue([member for member in members if member.is_running()])

    def _until_phase_s(self) -> float:
        return (self._phase_s - time.monotonic()) % self._rhythm.period_s

    def _continue(self, members: Sequence[psutil.Process]) -> None:
        signal_all([member for member in members if member.pid not in self.kept_stopped], signal.SIGCONT)
        with self._continued:
            self.count += 1
            self._continued.notify_all()


def usable_cores() -> list[int]:
    """Needs Linux, as the two functions below do."""
    this: Any = psutil.Process()
    return list(this.cpu_affinity())


def pin(pid: int, cores: Sequence[int]) -> None:
    """Confines a process and its descendants to these cores."""
    for process in process_tree(pid):
        with contextlib.suppress(psutil.NoSuchProcess):
            for thread in process.threads():
                pin_thread(thread.id, cores)


def pin_thread(native_id: int, cores: Sequence[int]) -> None:
    """The threads and processes that it starts later inherit the cores."""
    with contextlib.suppress(psutil.NoSuchProcess, ProcessLookupError):
        thread: Any = psutil.Process(native_id)
        thread.cpu_affinity(list(cores))
