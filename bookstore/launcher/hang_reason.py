"""Explains why a running process does not respond, if its log says so (utils/runtime/endless_loops.py)."""

import itertools
from typing import Final

from bookstore.launcher.log_files import parse
from utils.observe import log_text
from utils.observe.tracebacks import summarize
from utils.runtime.endless_loops import BEGIN_EVENT, DUMP_HEADING, END_EVENT

_MARKS: Final = (BEGIN_EVENT, DUMP_HEADING, END_EVENT)


def hang_of(name: str, output: str) -> str:
    """Returns "" unless the process's `output` reports a loop, and not its end."""
    mark_at = max(map(output.rfind, _MARKS))
    if mark_at < 0:
        return ""
    line_at = output.rfind("\n", 0, mark_at) + 1
    marked, *later = log_text.split_entries(output[line_at:])
    if marked.endswith(DUMP_HEADING):
        frames = list(itertools.takewhile(lambda line: line.startswith("  "), later))
        summary = summarize("\n".join(reversed(frames)))
    else:
        entry = parse(marked)
        summary = summarize(str(entry.get("exception", "")), entry.get("order_id") or "")
    if not summary.place:
        return ""
    order = f", for order {summary.order_id}" if summary.order_id else ""
    return f"{name} does not respond. It may be in an endless loop at {summary.place}{order}."
