"""Writes entries, messages and lists as the counterexamples show them."""

from collections.abc import Iterable
from typing import Any


def listed(words: Iterable[str]) -> str:
    *others, last = words
    return f"{', '.join(others)} and {last}" if others else last


def entry_text(entry: tuple[int, str | None]) -> str:
    term, command = entry
    return f"{term}:{'-' if command is None else command}"


def log_text(log: Iterable[tuple[int, str | None]]) -> str:
    return f"[{', '.join(map(entry_text, log))}]"


def message_text(message: Any) -> str:
    fields = (f"{key}={log_text(value) if key == 'entries' else value}" for key, value in message._asdict().items())
    # Without the space, the longest name and its first field would be too wide for the player.
    return f"{type(message).__name__} ({', '.join(fields)})"
