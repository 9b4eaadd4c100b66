"""Explains why a process exited, and how to fix it."""

import re
import shlex
from pathlib import Path
from typing import Any, Final

import msgspec

from bookstore.cli import hints
from bookstore.launcher.system import ProcessSpec, moved_away
from lab.faults.in_process import cluster_of
from utils.raft.errors import LogDamagedError

_DAMAGED: Final = LogDamagedError.__name__


def problem_of(spec: ProcessSpec, output: str) -> str:
    """Returns the exit reason from the end of the process's `output`, with repair commands if any are known."""
    reason = _reason(output)
    kind, _, message = reason.partition(": ")
    if kind != _DAMAGED:
        return f"{spec.name} has ended: {reason}" if reason else ""
    folder = Path(spec.environment["DATA_DIR"])
    damage = f"{spec.name} cannot start: {message.partition(';')[0]}."
    if not spec.peers:
        return f"{damage} Only a backup has the same data: see “Backup” in docs/operations.md."
    return (
        f"{damage} The other nodes have the same data. These commands let it copy them, while orders go on:\n"
        f"  {shlex.join(('mv', str(folder), str(moved_away(folder))))}\n"
        f"  {hints.command(folder.parent, 'cluster', 'replace', cluster_of(spec.name), spec.name)}"
    )


def _reason(output: str) -> str:
    """Returns the last line of `output`. For a JSON log entry, returns the last line of its traceback, or its event."""
    line = output.strip().rpartition("\n")[2]
    try:
        entry = msgspec.json.decode(line, type=dict[str, Any])
    except msgspec.DecodeError:
        return line
    last = str(entry.get("exception") or entry.get("event", "")).strip().rpartition("\n")[2]
    # Strip the module path from the exception's name.
    return re.sub(r"^[\w.]+\.(?=\w+: )", "", last)
