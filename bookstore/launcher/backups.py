"""The settings of a local shop's scheduled backups, and the process that makes them."""

import contextlib
import hashlib
import json
import os
import re
import secrets
import sys
from dataclasses import dataclass
from pathlib import Path
from typing import Final

import msgspec
from platformdirs import user_data_path

from bookstore.launcher import gitignore
from bookstore.launcher.environment import with_own
from bookstore.launcher.owner_secrets import inherited_by
from bookstore.launcher.system import ProcessSpec
from utils.config import ConfigError, from_environment, variable
from utils.storage.durable_files import write_durably

NAME: Final = "backups"
OFF: Final = "off"
# This file of the data directory has the variables of the last start, by name.
_REMEMBERED: Final = "backup_settings.json"
# The name "bookstore" is taken: outside a clone, the default data directory has it, in the same place.
_ROOT: Final = "bookstore-backups"
_BACKUP_ID: Final = "backup_id"
# A glob pattern for the stem of any shop's `file_name`.
STEM_PATTERN: Final = f"shop-{'[0-9a-f]' * 8}"
_UNITS_S: Final = {"s": 1, "m": 60, "h": 3_600, "d": 86_400}


@dataclass(frozen=True)
class _Settings:
    directory: str = variable("BACKUP_DIR", default="")
    every: str = variable("BACKUP_EVERY", default="")
    keep: int = variable("BACKUP_KEEP", default=28, minimum=1, maximum=999_999)
    encrypt_to: str = variable("BACKUP_ENCRYPT_TO", default="")


def interval_s(text: str) -> int:
    """Returns 0 for "off". Raises ValueError."""
    if text.lower() == OFF:
        return 0
    if not (match := re.fullmatch(r"([1-9][0-9]{0,3})([smhd])", text)):
        raise ValueError(f"{text!r} is not a time such as 30m, 6h or 1d, nor {OFF}")
    return int(match[1]) * _UNITS_S[match[2]]


def default_folder(data_directory: Path) -> Path:
    """Each data directory has its own folder, in a place where `git clean` does not delete it.

    If the account can write to no such place, the folder is beside the data directory.
    """
    beside = earlier_default_folder(data_directory)
    # The owner has put this folder on another disk, which is safer than any default.
    if os.path.islink(beside) or os.path.ismount(beside):  # noqa: PTH114  Path's raises without permission.
        return beside
    readable = re.sub(r"\W+", "-", f"{data_directory.parent.name} {data_directory.name}").strip("-")[-50:]
    name = f"{readable}-{hashlib.sha256(bytes(data_directory)).hexdigest()[:8]}"
    return next(filter(_can_write, (root / name for root in _default_roots(data_directory))), beside)


def create_default_folder(data_directory: Path) -> Path:
    """Raises OSError."""
    folder = default_folder(data_directory)
    folder.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
    folder.mkdir(mode=0o700, exist_ok=True)
    return folder


def earlier_default_folder(data_directory: Path) -> Path:
    """Releases up to 2.0 wrote their backups beside the data directory."""
    return data_directory.parent / f"{data_directory.name}-backups"


def all_default_folders(data_directory: Path) -> list[Path]:
    """Returns the existing default folders of all the user's shops, including those that were moved or deleted."""
    folders: list[Path] = []
    for root in _default_roots(data_directory):
        # HOME may be another account's, as under a process manager that changes only the user.
        with contextlib.suppress(OSError):
            # For a shop outside a clone, the earlier default folder is today's root.
            folders += [*sorted(root.iterdir()), root]
    folders.append(earlier_default_folder(data_directory))
    return list(filter(os.path.isdir, dict.fromkeys(folders)))


def ignore_in_git(path: Path, *, is_series: bool) -> None:
    """Makes git ignore the backup `path`, or the series of that name. The folder may hold the owner's files too."""
    # A single backup should not leave a .gitignore in a folder that has nothing to do with git.
    if not (is_series or gitignore.work_tree_of(path)):
        return
    other = f"/{gitignore.literal(path.stem)}{'-*Z' if is_series else ''}{gitignore.literal(path.suffix)}"
    pattern = "*.backup" if path.suffix == ".backup" else other
    gitignore.add(path.parent, [pattern, f"{pattern}.partial"])


def _default_roots(data_directory: Path) -> list[Path]:
    """The second root is for a service account, which may have no home that it can write to."""
    in_home = user_data_path(_ROOT, appauthor=False)
    clone = gitignore.work_tree_of(data_directory)
    return [in_home, clone / ".git" / _ROOT] if clone else [in_home]


def _can_write(folder: Path) -> bool:
    """Returns whether this account can write to the folder, or create it."""
    nearest = next(filter(os.path.exists, (folder, *folder.parents)))
    return os.access(nearest, os.W_OK | os.X_OK)


def file_name(data_directory: Path) -> str:
    """Returns the name of the shop's scheduled backups, or "" if it has never had any. Raises OSError.

    The name differs from that of another shop, of a copy of the directory, and of the shop before a reset.
    """
    if not (file := data_directory / _BACKUP_ID).exists():
        return ""
    return f"shop-{hashlib.sha256(file.read_bytes() + bytes(data_directory)).hexdigest()[:8]}.backup"


def read_remembered(data_directory: Path) -> dict[str, str]:
    """Returns the BACKUP_ variables of the shop's last start. Raises ConfigError or OSError."""
    file = data_directory / _REMEMBERED
    try:
        return msgspec.convert(json.loads(file.read_bytes()), dict[str, str]) if file.exists() else {}
    except (ValueError, msgspec.ValidationError):
        raise ConfigError(f"{file} is damaged: delete it, and set the BACKUP_ variables again") from None


def remember_encryption(data_directory: Path, public_keys: str) -> None:
    """Gives a shop that has never started its BACKUP_ENCRYPT_TO. Raises OSError."""
    write_durably(data_directory / _REMEMBERED, json.dumps({"BACKUP_ENCRYPT_TO": public_keys}))


class LocalBackups:
    def __init__(self, data_directory: Path) -> None:
        """Reads the variables and remembers them, because a start in a new terminal must not drop the encryption.

        Raises ConfigError.
        """
        remembered = read_remembered(data_directory)
        settings = from_environment(_Settings, {**remembered, **os.environ})
        self._data_directory = data_directory
        self._every, self._keep, self._encrypt_to = settings.every or "6h", settings.keep, settings.encrypt_to
        try:
            self.is_on = interval_s(self._every) > 0
        except ValueError as error:
            raise ConfigError(f"BACKUP_EVERY: {error}") from None
        self._is_default = not settings.directory
        named = Path(os.path.expanduser(settings.directory)).resolve()  # noqa: PTH111  Path's raises for a ~name.
        self._folder = default_folder(data_directory) if self._is_default else named
        if self.is_on and not self._is_default and named.is_relative_to(data_directory):
            raise ConfigError(
                f"BACKUP_DIR must be outside {data_directory}, or the backups would be lost with the shop"
            )
        # A secret key is an easy mistake, and must not be stored beside the data that it protects.
        if "AGE-SECRET-KEY" in settings.encrypt_to.upper():
            raise ConfigError("BACKUP_ENCRYPT_TO has a secret key: use the public key, which starts with age1")
        variables = {
            "BACKUP_DIR": "" if self._is_default else str(named),
            "BACKUP_EVERY": settings.every,
            "BACKUP_KEEP": str(settings.keep),
            "BACKUP_ENCRYPT_TO": settings.encrypt_to,
        }
        if variables != remembered and (remembered or settings != _Settings()):
            write_durably(data_directory / _REMEMBERED, json.dumps(variables))
        # The folder may be missing or read-only.
        with contextlib.suppress(OSError):
            ignore_in_git(earlier_default_folder(data_directory) / "shop.backup", is_series=True)

    def prepare(self) -> ProcessSpec:
        """Creates the default folder and the shop's file name, and returns the process. Raises OSError."""
        # A folder that the owner named may be on a disk that is not mounted. The process reports a missing folder.
        if self._is_default:
            with contextlib.suppress(OSError):
                create_default_folder(self._data_directory)
        if not (backup_id := self._data_directory / _BACKUP_ID).exists():
            write_durably(backup_id, secrets.token_hex(16))
        program = (sys.executable, "-m", "bookstore", "--data-dir", str(self._data_directory))
        schedule = ("--every", self._every, "--keep", str(self._keep), "--when", "live")
        command = (*program, "backup", str(self._folder / file_name(self._data_directory)), *schedule)
        own = {
            "BACKUP_ENCRYPT_TO": self._encrypt_to,
            "REMOTE_SHOP": "off",
            "OPENBLAS_NUM_THREADS": "1",
            "GRPC_VERBOSITY": "ERROR",
        }
        # The process has no port, and nothing probes it.
        return ProcessSpec(NAME, command, with_own(inherited_by(NAME, os.environ), own), port=0, probe="grpc")
