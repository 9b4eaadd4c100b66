"""Explains why a process exited, and how to fix it."""

import re
import shlex
from collections.abc import Callable
from pathlib import Path
from typing import Any, Final

import msgspec

from bookstore.launcher.system import ProcessSpec, moved_away
from utils.cluster.topology import cluster_of
from utils.raft.errors import LogDamagedError

_DAMAGED: Final = LogDamagedError.__name__

# This callback takes a data directory and command-line arguments, and returns a shell command that the user can paste.
FormatCommand = Callable[..., str]


def plain_command(data_directory: Path, *arguments: str) -> str:
    return shlex.join(("bookstore", "--data-dir", str(data_directory), *arguments))


def problem_of(spec: ProcessSpec, output: str, format_command: FormatCommand = plain_command) -> str:
    """Returns the exit reason from the end of the process's `output`, with repair commands if any are known."""
    reason = _reason(output)
    kind, _, message = reason.partition(": ")
    if kind != _DAMAGED:
        return f"{spec.name} exited: {reason}" if reason else ""
    folder = Path(spec.environment["DATA_DIR"])
    damage = f"{spec.name} cannot start: {message.partition(';')[0]}."
    if not spec.peers:
        return f"{damage} Only a backup has the same data: see “Backup” in docs/operations.md."
    return (
        f"{damage} The other nodes have the same data. These commands let it copy them, while orders continue:\n"
        f"  {shlex.join(('mv', str(folder), str(moved_away(folder))))}\n"
        f"  {format_command(folder.parent, 'cluster', 'replace', cluster_of(spec.name), spec.name)}"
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
