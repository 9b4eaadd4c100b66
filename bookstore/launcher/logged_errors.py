"""Finds the exceptions that running processes have logged. exit_reason.py explains those that end a process."""

import math
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import Final

from bookstore.launcher import log_files
from bookstore.launcher.exit_reason import is_fatal
from utils.observe import bugs, log_text
from utils.observe.tracebacks import TracebackSummary, summarize

QUIET_S: Final = 60.0
_EXCEPTION_CHARACTERS_MAX: Final = 300


class LoggedErrors:
    """The new exceptions in some logs. A process's mistake is reported once in QUIET_S, however many orders hit it."""

    def __init__(self, logs: Iterable[Path]) -> None:
        self._tails = [log_files.LogTail(log) for log in logs]
        self._reported_at: dict[tuple[str, str, str], float] = {}
        self.reset()

    def reset(self) -> None:
        """Ignores what the logs hold now, and makes every mistake count as new."""
        self._reported_at.clear()
        for tail in self._tails:
            tail.skip_to_end()

    def read(self, now_s: float) -> Iterator[str]:
        for tail in self._tails:
            for failure in _failures(tail.read()):
                process = tail.path.stem
                # The message is left out, because it may differ for each order.
                mistake = (process, failure.kind, failure.place)
                if now_s - self._reported_at.get(mistake, -math.inf) >= QUIET_S:
                    self._reported_at[mistake] = now_s
                    shortened = failure._replace(exception=failure.exception[:_EXCEPTION_CHARACTERS_MAX])
                    yield f"{process}: {shortened}"


def _failures(output: str) -> Iterator[TracebackSummary]:
    # A healthy shop's lines are never parsed.
    if not _has_frame(output):
        return
    for entry in map(log_files.parse, filter(_is_own_failure, log_text.split_entries(output))):
        if "exception" in entry and not is_fatal(entry):
            yield summarize(str(entry["exception"]), entry.get("order_id") or "")


def _is_own_failure(entry: str) -> bool:
    return _has_frame(entry) and bugs.REPORTED_FIELD not in entry


def _has_frame(text: str) -> bool:
    return "  File " in text
