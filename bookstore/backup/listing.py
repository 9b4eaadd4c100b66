"""Finds the backups on this machine, also those of a shop whose data directory is gone."""

import os
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path

from bookstore.backup import archive, ownership
from bookstore.backup.ownership import ORDER_ID_KEY, Ownership
from bookstore.backup.series import time_in_name


@dataclass(frozen=True)
class Found:
    path: Path
    written_at: datetime
    size_bytes: int
    # False for a file of another account, as from root's cron job. The other two flags are then False too.
    is_readable: bool
    is_encrypted: bool
    is_of_this_shop: bool


def backups_in(folder: Path, data_directory: Path) -> list[Found]:
    """Returns the folder's backups, oldest first. Raises OSError."""
    has_shop = (data_directory / ORDER_ID_KEY).exists()
    shop = ownership.shop_id(data_directory) if has_shop else ""
    found = []
    for path in filter(Path.is_file, folder.glob("*.backup")):
        status = path.stat()
        is_readable = os.access(path, os.R_OK)
        found.append(
            Found(
                path=path,
                # Copying a file changes its modification time.
                written_at=time_in_name(path) or datetime.fromtimestamp(status.st_mtime, UTC),
                size_bytes=status.st_size,
                is_readable=is_readable,
                is_encrypted=is_readable and archive.is_encrypted(path),
                is_of_this_shop=is_readable and has_shop and ownership.owner_of(path, shop) is Ownership.THIS_SHOP,
            )
        )
    return sorted(found, key=lambda backup: backup.written_at)
