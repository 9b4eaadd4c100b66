"""Merges the processes' logs by time, as text."""

import re
from collections.abc import Iterable, Iterator
from contextlib import suppress
from datetime import UTC, datetime, time, timedelta
from pathlib import Path
from typing import Final, NamedTuple

from bookstore.launcher import log_files
from utils.observe import log_text

# PostgreSQL logs in the machine's time zone.
_POSTGRES_LINE: Final = re.compile(r"(?P<time>\d{4}-\d\d-\d\d [\d:.]{12}) \S+ (?P<message>.*)")
# Threads log slightly out of order, and a file's modification time is coarse.
_DISORDER_MAX: Final = timedelta(minutes=1)


class _Entry(NamedTuple):
    at: datetime
    text: str


class MergedLogs:
    """Several logs, or only their lines about the order whose id begins with `order`, or `containing` a text."""

    def __init__(self, logs: Iterable[Path], order: str = "", *, containing: str = "") -> None:
        self._tails = [log_files.LogTail(log) for log in logs]
        # A text log has only the beginning of an id.
        self._order = order[: log_text.ORDER_WIDTH]
        self._containing = containing
        self._has_read = False

    def read(self) -> list[str]:
        """Returns the entries that were added since the last call, each with its line break."""
        entries: list[_Entry] = []
        for tail in self._tails:
            older = log_files.older_part(tail.path)
            output = older.read_text(errors="replace") if not self._has_read and older.exists() else ""
            output += tail.read()
            if output:
                entries += reversed(list(self._newest_first(output, tail.path)))
        self._has_read = True
        return [entry.text for entry in sorted(entries, key=lambda entry: entry.at)]

    def _newest_first(self, output: str, log: Path) -> Iterator[_Entry]:
        """Goes backwards, because only the file's modification time tells the date of a text line."""
        at = datetime.fromtimestamp(log.stat().st_mtime, UTC)
        for logged in reversed(log_text.split_entries(output)):
            if logged and self._order in logged and self._containing in logged:
                entry = _entry(logged, log.stem, at)
                at = entry.at
                yield entry


def logged_order_id(queue_logs: Iterable[Path], position: int) -> str | None:
    """Returns the start of the id of the latest order that the queue has logged at this position."""
    for entry in reversed(MergedLogs(queue_logs, containing=str(position)).read()):
        fields = log_text.parse(entry.rstrip())
        if fields.get("event") in ("order registered", "order completed") and f"position={position}" in entry.split():
            return fields.get("order_id")
    return None


def _entry(logged: str, process: str, next_at: datetime) -> _Entry:
    """A line without a time, as from `print` or a syntax error, gets that of the process's next line."""
    fields = log_files.parse(logged)
    with suppress(KeyError, TypeError, ValueError):
        if "timestamp" in fields:
            return _Entry(datetime.fromisoformat(fields["timestamp"]).astimezone(UTC), log_text.render(fields))
        if "level" in fields:
            time_of_day = time.fromisoformat(logged.partition(" ")[0])
            return _Entry(_last_before(next_at + _DISORDER_MAX, time_of_day), logged + "\n")
        if match := _POSTGRES_LINE.fullmatch(logged):
            return _plain(match["message"], process, datetime.fromisoformat(match["time"]).astimezone(UTC))
    return _plain(logged, process, next_at)


def _plain(output: str, process: str, at: datetime) -> _Entry:
    return _Entry(at, log_text.render_output(f"{at:%H:%M:%S.%f}", process, output))


def _last_before(limit: datetime, time_of_day: time) -> datetime:
    on_same_day = datetime.combine(limit.date(), time_of_day, UTC)
    return on_same_day if on_same_day <= limit else on_same_day - timedelta(days=1)
