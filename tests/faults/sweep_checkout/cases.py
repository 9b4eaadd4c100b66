"""Finds the bugs that one checkout can meet, and runs them one at a time. The services' threads allow no workers."""

import contextlib
import threading
import time
from collections.abc import Iterable, Iterator
from types import FrameType
from typing import Final

from tests.faults.sweep.bugs import Bug, Program
from tests.faults.sweep.campaign import Outcome
from tests.faults.sweep.cases import Case
from tests.faults.sweep.excused import CHECKOUT
from tests.faults.sweep.trace import Trace
from tests.faults.sweep_checkout.life import Failure, Life

PROGRAM: Final = "python -m tests.faults.sweep_checkout"


def find_cases() -> list[Case]:
    trace = Trace()
    lock = threading.RLock()

    def on_event(frame: FrameType, event: str, result: object) -> None:
        """The trace parses source files, which Python 3.11 cannot do on two threads at a time."""
        if event == "return" and trace.subject is not None:
            with lock:
                trace.on_event(frame, event, result)

    # Only the threads that start from now on are traced.
    threading.setprofile(on_event)
    try:
        with contextlib.closing(Life()) as life:
            failures = life.meet_bug(trace)
    finally:
        threading.setprofile(None)
    assert not failures, f"the traced checkout fails: {failures}"
    return [Case(CHECKOUT, function, kind) for function, kinds in sorted(trace.kinds.items()) for kind in sorted(kinds)]


def run_cases(cases: Iterable[Case]) -> Iterator[Outcome]:
    with contextlib.closing(Life()) as life:
        program = Program()
        for case in cases:
            began_s = time.process_time()
            bug = Bug(case.kind)
            with program.planted(case.function, bug):
                failures = life.meet_bug(bug)
            # A fix comes with a restart. That is slow, so it is left out unless the bug has left damage behind.
            if Failure.OTHERS_BLOCKED in failures or life.repeat():
                life.restart()
                program = Program()
                failures |= life.repeat()
            if not bug.has_struck:
                failures[Failure.NOT_REACHED] = "the function did not run for the order"
            yield Outcome(case, failures, time.process_time() - began_s)
