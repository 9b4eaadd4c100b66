"""Marks a file in a child process, which is killed if the student's code hangs where no line counter can stop it.

The limits apply to the child's own time, in which it computes or sleeps. Waiting for a CPU does not count, so a busy
machine gives the same verdict as an idle one.
"""

import ctypes
import multiprocessing
import os
import sys
from multiprocessing.connection import Connection
from pathlib import Path
from typing import Any, cast
from unittest import mock

import psutil

from assignments.marking.verdict import Verdict

# This limits one call, which takes a solution less than a millisecond.
RUNNING_S_MAX = 20.0
# This stops code that is slow in every call, or that hangs between calls. Marking takes at most two minutes.
TOTAL_S_MAX = 600.0
_SAMPLE_S = 0.05


class _OwnTime:
    """The time that a process uses. Sleep counts because a deadlock uses no CPU."""

    def __init__(self, pid: int | None) -> None:
        self._process = psutil.Process(pid)
        self._cpu_s = 0.0

    def sample(self) -> float:
        """Returns the seconds since the last sample."""
        try:
            times = self._process.cpu_times()
            status = self._process.status()
        except psutil.NoSuchProcess:
            return 0.0
        cpu_s = times.user + times.system
        computed_s = cpu_s - self._cpu_s
        self._cpu_s = cpu_s
        # macOS reports a sleeping process as running, so there only its unchanged CPU time shows the sleep.
        sleeps_on_macos = psutil.MACOS and status == psutil.STATUS_RUNNING and not computed_s
        if status == psutil.STATUS_SLEEPING or sleeps_on_macos:
            return max(computed_s, _SAMPLE_S)
        return computed_s


def mark_in_child(
    assignment: str,
    path: Path,
    recording: Path,
    running_s_max: float = RUNNING_S_MAX,
    stage: str | None = None,
    *,
    total_s_max: float = TOTAL_S_MAX,
) -> Verdict:
    """Exits with a message if the marker itself fails."""
    context = multiprocessing.get_context("spawn")
    running_line = context.RawValue(ctypes.c_int)
    results, sender = context.Pipe(duplex=False)
    child = context.Process(target=_mark, args=(sender, assignment, path, recording, running_line, stage))
    # The order of a set of strings must be the same in every run.
    with sender, mock.patch.dict(os.environ, PYTHONHASHSEED="0"):
        child.start()
    try:
        own_time = _OwnTime(child.pid)
        running_s = total_s = 0.0
        while not results.poll(_SAMPLE_S):
            used_s = own_time.sample()
            line = running_line.value
            running_s = running_s + used_s if line else 0.0
            total_s += used_s
            if running_s > running_s_max:
                return Verdict(0, "termination", f"{path.name}, line {line}: still running after {running_s_max:g} s")
            if total_s > total_s_max:
                return Verdict(0, "termination", f"{path.name} is still being marked after {total_s_max:g} s")
        return cast("Verdict", results.recv())
    except EOFError:
        if line := running_line.value:
            return Verdict(0, "no exception", f"{path.name}, line {line}: the process ends here")
        print("The file was not marked.", file=sys.stderr)
        raise SystemExit(2) from None
    finally:
        child.kill()
        child.join()
        results.close()


def _mark(sender: Connection, *arguments: Any) -> None:
    from assignments.marking.marker import mark  # noqa: PLC0415 - only the child needs the simulator

    # What the student prints must not get into the JSON.
    os.dup2(sys.stderr.fileno(), sys.stdout.fileno())
    sys.stdout = sys.stderr
    verdict = mark(*arguments)
    sys.stderr.flush()
    sender.send(verdict)
