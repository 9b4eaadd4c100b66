"""Samples how starved of CPU time the host is, which tells a stalled shop from an overloaded test machine."""

import threading
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from statistics import fmean
from typing import NamedTuple

import psutil

INTERVAL_S = 0.5


class Sample(NamedTuple):
    at_s: float
    # The share of the CPU time since the previous sample in which the cores were not idle.
    busy_percent: float
    runnable_threads: int


@contextmanager
def sampled(now_s: Callable[[], float], samples: list[Sample]) -> Iterator[None]:
    """Appends to `samples` during the block. It needs Linux."""
    done = threading.Event()

    def work() -> None:
        psutil.cpu_percent()
        while not done.wait(INTERVAL_S):
            samples.append(Sample(now_s(), psutil.cpu_percent(), _runnable_threads()))

    thread = threading.Thread(target=work, name="host load")
    thread.start()
    try:
        yield
    finally:
        done.set()
        thread.join()


def _runnable_threads() -> int:
    # The load averages lag by a minute, but the fourth field, "runnable/total", is current. It counts this thread.
    runnable, _ = Path("/proc/loadavg").read_text().split()[3].split("/")
    return int(runnable) - 1


def describe(samples: Sequence[Sample], from_s: float, until_s: float) -> str:
    during = [sample for sample in samples if from_s < sample.at_s <= until_s + INTERVAL_S]
    if not during:
        return "the host was not sampled"
    busy_percent = fmean(sample.busy_percent for sample in during)
    threads = fmean(sample.runnable_threads for sample in during)
    return f"the host was {busy_percent:.0f} % busy, with {threads:.0f} runnable threads"
