"""Writes the file of an export, but only when the export is complete."""

import contextlib
import errno
import os
import secrets
import shutil
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import IO, Final

from utils.runtime import portability

_NOT_ALLOWED: Final = (errno.EACCES, errno.EPERM, errno.EROFS, errno.EBUSY)


@contextlib.contextmanager
def export_file(path: Path) -> Iterator[IO[bytes]]:
    """If the block fails, an earlier file at `path` stays as it was. Exits if the file cannot be written."""
    try:
        _refuse_backup_or_key(path)
        # A pipe or a device, such as /dev/stdout, must not be replaced.
        is_special = path.exists() and not path.is_file()
        with path.open("wb") if is_special else _replacement_of(path.resolve()) as file:
            yield file
    except OSError as error:
        sys.exit(f"{path} cannot be written: {error.strerror}")


def _refuse_backup_or_key(path: Path) -> None:
    """These files cannot be made again, and the shell completes their names as readily as an earlier export's."""
    if not path.is_file() or not os.access(path, os.R_OK):
        return
    from bookstore.backup import archive, keys  # noqa: PLC0415 - every command imports this module

    if archive.is_backup(path):
        sys.exit(f"{path} is a backup, so nothing was exported: choose another name.")
    if keys.is_key_file(path):
        sys.exit(f"{path} has the secret key of backups, so nothing was exported: choose another name.")


@contextlib.contextmanager
def _replacement_of(path: Path) -> Iterator[IO[bytes]]:
    """Replaces the file atomically. Where a new file cannot take its place, it is overwritten instead."""
    if path.exists():
        # This fails for a write-protected file, which renaming alone would replace.
        path.open("ab").close()
    partial = path.with_name(f"export.{secrets.token_hex(8)}.partial")
    with contextlib.ExitStack() as stack:
        file: IO[bytes]
        try:
            file = stack.enter_context(partial.open("x+b"))
        except OSError as error:
            # On a full disk, overwriting would destroy the earlier export.
            if error.errno not in _NOT_ALLOWED or not path.exists():
                raise
            file = stack.enter_context(tempfile.TemporaryFile())
        else:
            stack.callback(partial.unlink, missing_ok=True)
            if path.exists():
                shutil.copymode(path, partial)
        yield file
        _sync(file)
        if not (partial.exists() and _try_rename(partial, path)):
            file.seek(0)
            with path.open("wb") as target:
                shutil.copyfileobj(file, target)
                _sync(target)


def _try_rename(partial: Path, path: Path) -> bool:
    """Returns False if the file would lose its owner, group or hard links, or is a mount point."""
    new = partial.stat()
    old = path.stat() if path.exists() else new
    if (old.st_uid, old.st_gid, old.st_nlink) != (new.st_uid, new.st_gid, new.st_nlink):
        return False
    try:
        partial.replace(path)
    except OSError as error:
        if error.errno not in _NOT_ALLOWED:
            raise
        return False
    return True


def _sync(file: IO[bytes]) -> None:
    file.flush()
    portability.sync(file.fileno())


def write_export(path: Path, content: bytes) -> None:
    with export_file(path) as file:
        file.write(content)
