"""Marks a file in a child process, which is killed if the student's code hangs where no line counter can stop it."""

import ctypes
import multiprocessing
import os
import sys
from multiprocessing.connection import Connection
from pathlib import Path
from typing import Any, cast
from unittest import mock

from tests.faults.marking.verdict import Verdict

# This limits one call, which takes a solution less than a millisecond.
RUNNING_S_MAX = 20.0
# This stops code that is slow in every call, or that hangs between calls. Marking takes at most two minutes.
TOTAL_S_MAX = 600.0
_SAMPLE_S = 0.05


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
        running_s = total_s = 0.0
        while not results.poll(_SAMPLE_S):
            running_s = running_s + _SAMPLE_S if (line := running_line.value) else 0.0
            if running_s > running_s_max:
                return Verdict(0, "termination", f"{path.name}, line {line}: still running after {running_s_max:g} s")
            if (total_s := total_s + _SAMPLE_S) > total_s_max:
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
    from tests.faults.marking.marker import mark  # noqa: PLC0415 - only the child needs the simulator

    # What the student prints must not get into the JSON.
    os.dup2(sys.stderr.fileno(), sys.stdout.fileno())
    sys.stdout = sys.stderr
    verdict = mark(*arguments)
    sys.stderr.flush()
    sender.send(verdict)
