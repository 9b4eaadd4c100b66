"""Formats the commands that messages suggest, and finds the default data directory."""

import shlex
import shutil
import sys
from pathlib import Path

COMMAND = "bookstore"
# These commands are also Makefile targets.
_MAKE = ("up", "dev", "down", "status", "reset")


def _checkout() -> Path | None:
    """Returns the root of the git clone that contains the current directory, or None outside a bookstore clone."""
    here = Path.cwd()
    for folder in (here, *here.parents):
        if (folder / "pyproject.toml").exists() and (folder / "bookstore/__main__.py").exists():
            return folder
    return None


def _user_data_directory() -> Path:
    from platformdirs import user_data_path  # noqa: PLC0415 - slow, and a git clone does not need it

    return user_data_path(COMMAND, appauthor=False)


def _from_here(path: Path) -> str:
    return str(path.relative_to(Path.cwd())) if path.is_relative_to(Path.cwd()) else str(path)


def _program() -> str:
    """Returns the command that started this program: the installed script, or `python -m bookstore`."""
    if Path(sys.argv[0]).name != COMMAND:
        return shlex.join((_from_here(Path(sys.executable)), "-m", "bookstore"))
    is_on_path = shutil.which(COMMAND) == shutil.which(sys.argv[0])
    return COMMAND if is_on_path else shlex.quote(_from_here(Path(sys.argv[0]).absolute()))


CHECKOUT = _checkout()
DATA_DIRECTORY = CHECKOUT / ".data" if CHECKOUT else _user_data_directory()
PROGRAM = _program()


def command(data_directory: Path, *arguments: str) -> str:
    """Returns a shell command that runs `arguments` for the bookstore in `data_directory`."""
    # The executors refuse to start on Bully's data with another election method.
    is_bully = "up" in arguments[:1] and any("bully" in file.read_text() for file in data_directory.glob("*/election"))
    setting = "EXECUTOR_ELECTION=bully " if is_bully else ""
    if data_directory != DATA_DIRECTORY.resolve():
        arguments = ("--data-dir", _from_here(data_directory), *arguments)
    elif Path.cwd() == CHECKOUT and len(arguments) == 1 and arguments[0] in _MAKE:
        return f"{setting}make {arguments[0]}"
    return f"{setting}{PROGRAM} {shlex.join(arguments)}"
