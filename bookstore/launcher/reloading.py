"""Restarts the processes that use a file when it is saved, for `make dev`."""

import importlib.util
import os
from collections.abc import Callable, Collection
from pathlib import Path
from typing import Final

from bookstore.launcher.code import is_code
from bookstore.launcher.supervisor import Supervised, Supervisor
from bookstore.launcher.system import POSTGRES
from utils.cluster.topology import BACK_OFFICE
from utils.source import PACKAGES, ROOT

_EXTENSIONS: Final = "bookstore/shop/extensions"
_RULES: Final = "bookstore/shop/rules"
_OF_BACK_OFFICE: Final = ("bookstore", "orchestrator", "payment")
_OF_LAUNCHER: Final = ("bookstore/launcher", "bookstore/cli/up.py", "lab")


async def reload_on_save(supervisor: Supervisor, on_save: Callable[[str], None]) -> None:
    """Runs until it is cancelled. `on_save` gets a line that says what happens."""
    import watchfiles  # noqa: PLC0415 - a shop that is not being edited does not need it

    is_not_temporary = watchfiles.DefaultFilter(ignore_dirs=())

    def is_source(change: watchfiles.Change, file: str) -> bool:
        path = Path(file).relative_to(ROOT)
        return bool(path.suffix) and all(map(is_code, path.parts)) and is_not_temporary(change, file)

    folders = [ROOT / package for package in PACKAGES]
    async for changes in watchfiles.awatch(*folders, watch_filter=is_source, force_polling=_force_polling()):
        on_save(reload(supervisor, {Path(file).relative_to(ROOT) for _, file in changes}))


def reload(supervisor: Supervisor, files: Collection[Path]) -> str:
    """Restarts the users of `files`, which are relative to the root, and all that wait for a save. Says which."""
    for file in files:
        # Python would keep its bytecode if a file was saved twice in one second, with the same size.
        Path(importlib.util.cache_from_source(str(ROOT / file))).unlink(missing_ok=True)
    outdated = [process for process in supervisor.installed if process.awaits_save or _uses(process, files)]
    restarted = [process for process in outdated if not process.runs_elsewhere]
    for process in restarted:
        process.reload()

    by_hand = [f"`bookstore run {process.name}`" for process in outdated if process.runs_elsewhere]
    if _any_within(files, _OF_LAUNCHER):
        by_hand.append("`make dev`")
    line = f"Saved {min(files)}." if len(files) == 1 else f"Saved {len(files)} files."
    if restarted:
        line += f" Restarting {', '.join(process.name for process in restarted)}."
    if by_hand:
        line += f" Restart {' and '.join(by_hand)} yourself."
    return line


def _force_polling() -> bool | None:
    """Returns None to let watchfiles decide, which obeys its variable, and otherwise polls everywhere on WSL 2.

    Polling misses a second save within a second. Only Windows drives need it, because they send no notifications.
    """
    if os.environ.get("WATCHFILES_FORCE_POLLING") or ROOT.resolve().is_relative_to("/mnt"):
        return None
    return False


def _uses(process: Supervised, files: Collection[Path]) -> bool:
    if process.name == POSTGRES:
        return False
    own = _OF_BACK_OFFICE if process.name == BACK_OFFICE else _folders_of(process.spec.command[-1])
    return _any_within(files, (*own, "utils"))


def _folders_of(service: str) -> tuple[str, ...]:
    """A service loads nothing of the shop except its own extension, and the rules that this uses."""
    extension = f"{_EXTENSIONS}/{service}"
    return (service, extension, _RULES) if (ROOT / extension).is_dir() else (service,)


def _any_within(files: Collection[Path], folders: Collection[str]) -> bool:
    return any(file.is_relative_to(folder) for file in files for folder in folders)
