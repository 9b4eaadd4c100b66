"""Explains why a process exited, and how to fix it."""

import itertools
import re
import shlex
from collections.abc import Callable
from pathlib import Path
from typing import Any, Final

from bookstore.launcher.log_files import parse
from bookstore.launcher.system import POSTGRES, ProcessSpec
from utils.cluster.topology import PAYMENT
from utils.observe import log_text
from utils.observe.tracebacks import summarize
from utils.two_phase_commit.io.journal import JournalDamagedError

# A service logs this event, or a critical one, just before it exits.
_EXIT_EVENT: Final = "the service exited with an error"
# Python prints these lines if a library's thread fails while the interpreter shuts down.
_SHUTDOWN_NOISE: Final = ("Error in sys.excepthook:", "Original exception was:")
# What PostgreSQL says if it cannot start with its files. After any other error, such as a full disk, they are intact.
_POSTGRES_DAMAGE: Final = re.compile(
    r"checksum in control file|pg_control.: read \d|could not find the database system|invalid page"
    r"|could not access directory.*No such file|could not locate a valid checkpoint"
)

# This callback takes a data directory and command-line arguments, and returns a shell command that the user can paste.
FormatCommand = Callable[..., str]


def plain_command(data_directory: Path, *arguments: str) -> str:
    return shlex.join(("bookstore", "--data-dir", str(data_directory), *arguments))


def problem_of(spec: ProcessSpec, output: str, format_command: FormatCommand = plain_command) -> str:
    """Returns the exit reason from the end of the process's `output`, with repair commands if any are known."""
    lines = [line for line in log_text.split_entries(output) if line.strip() and line not in _SHUTDOWN_NOISE]
    if not lines:
        return ""
    if spec.probe == "postgres" and (damage := next(filter(_POSTGRES_DAMAGE.search, lines), "")):
        folder = Path(spec.command[spec.command.index("-D") + 1])
        steps = (format_command(folder.parent, "down"), *_move_aside(folder), format_command(folder.parent, "up"))
        remedy = f"If its files are damaged or lost, start it empty with `{' && '.join(steps)}`, and run the audit."
        return f"{POSTGRES} exited: {damage.rpartition(':  ')[2]}. {remedy}"
    reason = _reason(lines)
    if spec.name == PAYMENT and reason.startswith(JournalDamagedError.__name__):
        for move in _move_aside(Path(spec.environment["DATA_DIR"])):
            reason = f"{reason.partition(';')[0]}. After `{move}`, it rebuilds the journal."
    return f"{spec.name} exited: {reason}"


def _move_aside(folder: Path) -> list[str]:
    """Returns the command that keeps a damaged folder under an unused name, unless the folder is gone."""
    names = (folder.with_name(f"{folder.name}.damaged-{number}") for number in itertools.count(1))
    target = next(name for name in names if not name.exists())
    return [shlex.join(("mv", str(folder), str(target)))] if folder.exists() else []


def is_fatal(entry: dict[str, Any]) -> bool:
    return entry.get("level") == "critical" or entry.get("event") == _EXIT_EVENT


def _reason(lines: list[str]) -> str:
    entries = [parse(line) for line in lines]
    # Other lines can follow the reason while the process shuts down.
    entry = next(filter(is_fatal, reversed(entries)), entries[-1])
    if "event" in entry:
        return str(summarize(str(entry.get("exception") or entry["event"]), entry.get("order_id") or ""))
    # An error before the log is set up, such as a syntax error, leaves a plain traceback.
    after_last_entry = max((number for number, each in enumerate(entries, 1) if "event" in each), default=0)
    failure = summarize("\n".join(lines[after_last_entry:]))
    return str(failure) if failure.place else lines[-1]
