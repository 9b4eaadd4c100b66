"""Copies a stopped shop's data before a start that raises it to the floor level (order_queue/upgrade_gate.py).

Releases 1.0 and 1.1 cannot read the data afterwards, and the floor does not wait for the backup of `upgrade finish`.

| what happens | result |
|---|---|
| The disk is too small. | The shop does not start, and its data is unchanged. |
| The launcher dies while it copies. | The next start copies again. |
| The shop keeps data in etcd. | There is no copy, because it would disagree with etcd. |
| The copy is 30 days old. | The next start deletes it, because no erasure reaches it. |
"""

import os
import shutil
import time
from pathlib import Path
from typing import Final

from bookstore.launcher import data_files, etcd_keys, stored_shop
from bookstore.launcher.lifecycle import DISK_BYTES_MIN, CannotStart
from bookstore.launcher.state import STATE_FILE

FOLDER: Final = "before-upgrade"
KEPT_DAYS: Final = 30
_UNFINISHED: Final = f"{FOLDER}.unfinished"
# This file spares later starts the replay of the queue's log.
_NOT_NEEDED: Final = "at_floor_level"
_LEFT_OUT: Final = (_UNFINISHED, STATE_FILE, "logs")


async def keep(data_directory: Path) -> Path | None:
    """Returns the copy if this call has made it. The caller holds the directory's lock. Raises CannotStart."""
    copy = data_directory / FOLDER
    if copy.exists():
        if time.time() - copy.stat().st_mtime > KEPT_DAYS * 86_400:
            data_files.delete_copy(data_directory, FOLDER)
        return None
    if (data_directory / _NOT_NEEDED).exists() or etcd_keys.clusters_on_etcd(data_directory):
        return None
    if not await stored_shop.is_below_floor(data_directory):
        (data_directory / _NOT_NEEDED).touch()
        return None
    _copy(data_directory, copy)
    return copy


def _copy(data_directory: Path, copy: Path) -> None:
    def left_out(folder: str, names: list[str]) -> list[str]:
        if Path(folder) == data_directory:
            return [name for name in names if name in _LEFT_OUT or not data_files.is_listed(data_directory, name)]
        return [name for name in names if Path(folder, name).is_socket()]

    unfinished = data_directory / _UNFINISHED
    shutil.rmtree(unfinished, ignore_errors=True)
    try:
        shutil.copytree(data_directory, unfinished, symlinks=True, ignore=left_out)
        if shutil.disk_usage(data_directory).free < DISK_BYTES_MIN:
            raise OSError("the disk would be almost full")
        # `copytree` has given the folder the time of the original.
        unfinished.touch()
        os.sync()
        unfinished.rename(copy)
    except OSError as error:
        shutil.rmtree(unfinished, ignore_errors=True)
        problem = f"the shop's old data cannot be copied to {copy} before it is upgraded ({str(error)[:200]})"
        raise CannotStart(problem, "disk_space") from error
