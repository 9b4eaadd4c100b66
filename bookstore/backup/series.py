"""The dated backups that `--keep` writes under one name, and which of them expire.

| a file in the folder | once the series has `keep` newer backups of this shop |
|---|---|
| of this series and this shop | It is removed. |
| this shop's `before-upgrade` backup | It is removed, but not within 30 days. |
| one of those two whose shop is unknown, or that cannot be read | It stays, and the owner is told. |
| of this local shop's schedule in another data directory, as before a move | the same, after 30 days |
| another shop's | It stays, and is not counted. |
| dated in the future | It stays, and is not counted. The command says so. |

A series in the default folder includes the files that release 2.0 or earlier has left in its own default folder.
"""

import glob
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Final

from bookstore.backup import archive, ownership
from bookstore.backup.ownership import Ownership
from bookstore.launcher import backups
from bookstore.operation.dates import SKEW

BEFORE_UPGRADE: Final = Path("before-upgrade.backup")
# For this long, the owner can still return to the release before an upgrade.
KEPT_AT_LEAST: Final = timedelta(days=30)
_STAMP: Final = "%Y%m%dT%H%M%SZ"
_STAMP_PATTERN: Final = f"{'[0-9]' * 8}T{'[0-9]' * 6}Z"


def dated(path: Path, moment: datetime) -> Path:
    return path.with_stem(f"{path.stem}-{moment.strftime(_STAMP)}")


def time_in_name(path: Path) -> datetime | None:
    """Returns the time that `dated` has added, if any."""
    try:
        return datetime.strptime(_stamp_of(path), _STAMP).replace(tzinfo=UTC)
    except ValueError:
        return None


@dataclass(frozen=True)
class Series:
    """The files that `dated` names after `path`, as the shop in `data_directory` sees them. Methods raise OSError."""

    path: Path
    data_directory: Path

    def own(self) -> list[Path]:
        """Returns this shop's files, oldest first, without those of `future`."""
        return self._owned_by(_before(self._files(), _latest_stamp()), Ownership.THIS_SHOP)

    def future(self) -> list[Path]:
        """Returns the files of unknown age: the clock was ahead when they were written, or is behind now."""
        later = [file for file in self._files() if _stamp_of(file) >= _latest_stamp()]
        return self._owned_by(later, Ownership.THIS_SHOP, Ownership.UNKNOWN)

    def is_newest_encrypted(self) -> bool:
        """Returns whether the last file that may be this shop's is encrypted."""
        past = self._owned_by(_before(self._files(), _latest_stamp()), Ownership.THIS_SHOP, Ownership.UNKNOWN)
        # Either of these two may be the last one.
        return any(archive.is_encrypted(file) for file in past[-1:] + self.future()[-1:])

    def remove_old(self, keep: int, newest: Path, at_most: int | None = None) -> list[Path]:
        """Removes this shop's expired backups, but no more than `at_most`, and returns them.

        `newest` stays even if the clock was set back.
        """
        others = [file for file in self.own() if file != newest]
        surplus = others[: max(0, len(others) + 1 - keep)]
        before_upgrades = self._long_expired(self._files_like(BEFORE_UPGRADE.stem, BEFORE_UPGRADE.suffix), keep)
        old = sorted({*self._owned_by(before_upgrades, Ownership.THIS_SHOP), *surplus}, key=_stamp_of)[:at_most]
        for file in old:
            file.unlink()
        return old

    def left_over(self, keep: int) -> list[Path]:
        """Returns the expired files that may be this shop's, and that `remove_old` leaves to the owner."""
        before_upgrades = self._long_expired(self._files_like(BEFORE_UPGRADE.stem, BEFORE_UPGRADE.suffix), keep)
        expired = before_upgrades + self._expired(self._files(), keep)
        left = self._owned_by(expired, Ownership.UNKNOWN, Ownership.NOT_A_BACKUP)
        if self._is_named_after_shop():
            # A copy of the data directory has the same id, and may still need these.
            folders = backups.all_default_folders(self.data_directory) if self._is_default() else [self.path.parent]
            of_any_directory = _files_in(folders, backups.STEM_PATTERN, self.path.suffix)
            of_others = [file for file in of_any_directory if not file.name.startswith(self.path.stem)]
            elsewhere = [folder for folder in folders if folder not in self._folders()]
            of_others += _files_in(elsewhere, BEFORE_UPGRADE.stem, BEFORE_UPGRADE.suffix)
            left += self._owned_by(self._long_expired(of_others, keep), Ownership.THIS_SHOP)
        return left

    def _expired(self, files: list[Path], keep: int) -> list[Path]:
        own = self.own()
        return _before(files, _stamp_of(own[-keep])) if len(own) >= keep else []

    def _long_expired(self, files: list[Path], keep: int) -> list[Path]:
        return self._expired(_before(files, (datetime.now(UTC) - KEPT_AT_LEAST).strftime(_STAMP)), keep)

    def _files(self) -> list[Path]:
        return self._files_like(glob.escape(self.path.stem), self.path.suffix)

    def _files_like(self, stem_pattern: str, suffix: str) -> list[Path]:
        return _files_in(self._folders(), stem_pattern, suffix)

    def _folders(self) -> list[Path]:
        earlier = [backups.earlier_default_folder(self.data_directory)] if self._is_default() else []
        return list(dict.fromkeys((self.path.parent, *earlier)))

    def _is_default(self) -> bool:
        return self.path.parent == backups.default_folder(self.data_directory)

    def _owned_by(self, files: list[Path], *owners: Ownership) -> list[Path]:
        shop = ownership.shop_id(self.data_directory)
        return [file for file in files if self._owner_of(file, shop) in owners]

    def _owner_of(self, file: Path, shop: str) -> Ownership:
        try:
            owner = ownership.owner_of(file, shop)
        except OSError:
            # One unreadable file must not stop the backups. `left_over` reports it.
            return Ownership.NOT_A_BACKUP
        if owner is Ownership.UNKNOWN and file.name.startswith(self.path.stem) and self._is_named_after_shop():
            return Ownership.THIS_SHOP
        return owner

    def _is_named_after_shop(self) -> bool:
        """Returns whether this is a local shop's own schedule, whose name no other shop uses."""
        return self.path.name == backups.file_name(self.data_directory)


def _files_in(folders: list[Path], stem_pattern: str, suffix: str) -> list[Path]:
    pattern = f"{stem_pattern}-{_STAMP_PATTERN}{glob.escape(suffix)}"
    return sorted((file for folder in folders for file in folder.glob(pattern)), key=lambda file: file.name)


def _before(files: list[Path], stamp: str) -> list[Path]:
    return [file for file in files if _stamp_of(file) < stamp]


def _stamp_of(file: Path) -> str:
    return file.stem.rpartition("-")[2]


def _latest_stamp() -> str:
    return (datetime.now(UTC) + SKEW).strftime(_STAMP)
