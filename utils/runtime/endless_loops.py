"""Names the line at which a thread keeps computing, because it may be in an endless loop. The thread is not stopped.

A watchdog thread looks at each *job*: a turn of an event loop, or another thread's short task, such as an HTTP request.
It counts the CPU time of the job's thread, so a process that is paused, starved or waiting is never blamed.

| the job | the log gets |
|---|---|
| has used BUSY_S of CPU time | BEGIN_EVENT, with a traceback that ends in the function which has the loop |
| keeps the GIL from the watchdog, as `sum(itertools.count())` does | the stack in plain text, from faulthandler |
| ends after all | END_EVENT |
"""

import asyncio
import contextlib
import faulthandler
import os
import signal
import sys
import threading
import time
import traceback
from collections.abc import Iterator
from dataclasses import dataclass, field
from types import FrameType, TracebackType
from typing import Final

from utils.observe import bugs
from utils.observe.logging import get_logger
from utils.runtime import portability

log = get_logger()

BEGIN_EVENT: Final = "alarm: the code may be in an endless loop"
END_EVENT: Final = "the code has left its loop"
# faulthandler begins its output with this line.
DUMP_HEADING: Final = "Stack (most recent call first):"
BUSY_S: Final = 4.0
INTERVAL_S: Final = 1.0
_STANDARD_ERROR: Final = 2


class LongComputation(Exception):
    """Carries the stack of another thread into the log. It is never raised."""


@dataclass(eq=False)
class _Job:
    """Only the watchdog changes a job's fields."""

    thread_id: int
    cpu_clock: int | None
    # The clock's time when the watchdog first saw the job. Most jobs end before that, and never read the clock.
    first_cpu_s: float | None = None
    # The stack at the previous look, with the innermost frame first.
    frames: list[FrameType] = field(default_factory=list)


_jobs: set[_Job] = set()
# The text for `status` about each job that the log has reported.
_reported: dict[_Job, str] = {}


@contextlib.contextmanager
def watched() -> Iterator[None]:
    """Makes the block a job. It has no effect in a process without a `watchdog`."""
    job = _Job(threading.get_ident(), portability.cpu_clock_of_this_thread())
    _jobs.add(job)
    try:
        yield
    finally:
        _jobs.remove(job)


async def watch_event_loop() -> None:
    """Runs until it is cancelled."""
    while True:
        with watched():
            await asyncio.sleep(INTERVAL_S)


def problems() -> list[str]:
    """See `bugs.problems`. A process can be asked for these only if the loop is not on its server's thread."""
    return list(dict.fromkeys(_reported.copy().values()))


@contextlib.contextmanager
def watchdog() -> Iterator[None]:
    """Watches the jobs during the block. It uses the process's timer ITIMER_VIRTUAL."""
    # The kernel sends this signal to the thread that is computing, which then writes its own stack.
    faulthandler.register(signal.SIGVTALRM, _STANDARD_ERROR, all_threads=False)
    stopping = threading.Event()
    thread = threading.Thread(target=_watch, args=(stopping,), name="watchdog", daemon=True)
    thread.start()
    try:
        yield
    finally:
        stopping.set()
        thread.join()
        signal.setitimer(signal.ITIMER_VIRTUAL, 0)
        faulthandler.unregister(signal.SIGVTALRM)


def _watch(stopping: threading.Event) -> None:
    # The timer counts the CPU time of all threads, and each core can add one interval between two looks.
    dump_after_s = BUSY_S + INTERVAL_S * (os.cpu_count() or 1)
    signal.setitimer(signal.ITIMER_VIRTUAL, dump_after_s)
    while not stopping.wait(INTERVAL_S):
        left_s, _ = signal.setitimer(signal.ITIMER_VIRTUAL, dump_after_s)
        has_dumped = left_s == 0
        jobs = _jobs.copy()
        ended = _reported.keys() - jobs
        for job in ended:
            del _reported[job]
        if (has_dumped or ended) and not _reported:
            log.info(END_EVENT)
        for job in jobs - _reported.keys():
            _look_at(job)


def _look_at(job: _Job) -> None:
    if _used_cpu_s(job) < BUSY_S:
        return
    innermost = sys._current_frames().get(job.thread_id)  # noqa: SLF001
    frames = [frame for frame, _ in traceback.walk_stack(innermost)] if innermost else []
    # The functions that the loop calls have new frames by now, so the innermost lasting frame has the loop.
    lasting = [frame for frame in frames if frame in job.frames]
    job.frames = frames
    if lasting:
        report = LongComputation("this may be an endless loop").with_traceback(_traceback_of(lasting))
        place = bugs.describe(report).removeprefix(f"{LongComputation.__name__} at ")
        _reported[job] = f"may be in an endless loop at {place}. See its log."
        log.warning(BEGIN_EVENT, exc_info=report)


def _used_cpu_s(job: _Job) -> float:
    if job.cpu_clock is None:
        return 0.0
    try:
        cpu_s = time.clock_gettime(job.cpu_clock)
    except OSError:
        # The thread has just ended.
        return 0.0
    if job.first_cpu_s is None:
        job.first_cpu_s = cpu_s
    return cpu_s - job.first_cpu_s


def _traceback_of(frames: list[FrameType]) -> TracebackType | None:
    inner = None
    for frame in frames:
        # A jump that the compiler has added has no line.
        line = frame.f_lineno or frame.f_code.co_firstlineno
        inner = TracebackType(inner, frame, frame.f_lasti, line)
    return inner
