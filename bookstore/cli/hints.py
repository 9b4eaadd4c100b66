"""The commands that messages suggest, and the data directory that the commands use without --data-dir."""

import shlex
import shutil
import sys
from pathlib import Path

from platformdirs import user_data_path

COMMAND = "bookstore"
# These are also targets of the Makefile.
_MAKE = ("up", "down", "status", "reset")


def _checkout() -> Path | None:
    """Returns the checkout of this repository that the current directory is in, or None."""
    here = Path.cwd()
    for folder in (here, *here.parents):
        if (folder / "pyproject.toml").exists() and (folder / "bookstore/__main__.py").exists():
            return folder
    return None


def _from_here(path: Path) -> str:
    return str(path.relative_to(Path.cwd())) if path.is_relative_to(Path.cwd()) else str(path)


def _program() -> str:
    """Returns how this program was started: as the installed command, or as a module of this interpreter."""
    if Path(sys.argv[0]).name != COMMAND:
        return shlex.join((_from_here(Path(sys.executable)), "-m", "bookstore"))
    is_on_path = shutil.which(COMMAND) == shutil.which(sys.argv[0])
    return COMMAND if is_on_path else shlex.quote(_from_here(Path(sys.argv[0]).absolute()))


CHECKOUT = _checkout()
DATA_DIRECTORY = CHECKOUT / ".data" if CHECKOUT else user_data_path("bookstore", appauthor=False)
PROGRAM = _program()


def command(data_directory: Path, *arguments: str) -> str:
    """Returns a command that a person can paste. It runs `arguments` for the bookstore in `data_directory`."""
    if data_directory != DATA_DIRECTORY.resolve():
        arguments = ("--data-dir", _from_here(data_directory), *arguments)
    elif Path.cwd() == CHECKOUT and len(arguments) == 1 and arguments[0] in _MAKE:
        return f"make {arguments[0]}"
    return f"{PROGRAM} {shlex.join(arguments)}"


def description(text: str | None) -> str:
    """Returns a module's docstring for --help, with commands that a person can paste.

    `text` is None if Python runs with -OO.
    """
    return (text or "").replace("    python -m bookstore", f"    {PROGRAM}")
