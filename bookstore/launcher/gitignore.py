"""Keeps the shop's files out of a git repository, with a .gitignore in their folder.

The owner's own lines in that file are never changed.
"""

from collections.abc import Collection, Iterable
from pathlib import Path
from typing import Final

from utils.storage.durable_files import sync_directory, write_file

FILE: Final = ".gitignore"
EVERYTHING: Final = "*"
# A file that the shop has created starts with these lines.
_HEADER: Final = ["# Created by bookstore. These files hold secrets and customers' data.", f"/{FILE}"]


def add(folder: Path, patterns: Iterable[str]) -> None:
    """Appends the patterns that the folder's file lacks. Raises OSError."""
    lines = _read(folder)
    missing = [pattern for pattern in dict.fromkeys(patterns) if pattern not in lines]
    if not missing or EVERYTHING in lines:
        return
    if not (folder / FILE).exists():
        _write(folder, _HEADER + missing)
        return
    with (folder / FILE).open("a", errors="surrogateescape") as file:
        # The last line may have no line break.
        file.writelines(f"{line}\n" for line in ("", *missing))


def remove(folder: Path, patterns: Collection[str]) -> None:
    """Removes the patterns from a file that the shop has created, and the file if no other is left. Raises OSError."""
    lines = _read(folder)
    if lines[: len(_HEADER)] != _HEADER:
        return
    if rest := [line for line in lines[len(_HEADER) :] if line and line not in patterns]:
        _write(folder, _HEADER + rest)
    else:
        (folder / FILE).unlink()


def literal(name: str) -> str:
    """Returns the pattern that matches exactly this file name."""
    return "".join(f"\\{character}" if character in "\\*?[!# " else character for character in name)


def work_tree_of(path: Path) -> Path | None:
    """Returns the root of the git repository that contains the path, if any."""
    return next((folder for folder in path.resolve().parents if (folder / ".git").exists()), None)


def _read(folder: Path) -> list[str]:
    file = folder / FILE
    return file.read_text(errors="surrogateescape").splitlines() if file.exists() else []


def _write(folder: Path, lines: Iterable[str]) -> None:
    text = "".join(f"{line}\n" for line in lines)
    write_file(folder / FILE, text.encode(errors="surrogateescape"), mode=0o644)
    sync_directory(folder)
