"""Writes files so that they survive a crash or a power failure."""

import os
from collections.abc import Iterable
from pathlib import Path

from utils.runtime import portability


def create_file(path: Path, pieces: Iterable[bytes], *, mode: int = 0o600, overwrite: bool = False) -> None:
    """Writes and syncs a file, but not atomically. Without `overwrite`, raises FileExistsError if it exists."""
    flags = os.O_WRONLY | os.O_CREAT | (os.O_TRUNC if overwrite else os.O_EXCL)
    with os.fdopen(os.open(path, flags, mode), "wb") as file:
        file.writelines(pieces)
        file.flush()
        portability.sync(file.fileno())


def write_file(path: Path, data: bytes, *, mode: int) -> None:
    """Replaces the file atomically, even if the power fails. The new file's permissions are at most `mode`."""
    partial = path.with_name(f"{path.name}.partial")
    partial.unlink(missing_ok=True)
    create_file(partial, [data], mode=mode)
    partial.rename(path)


def write_durably(path: Path, text: str) -> None:
    """Replaces the file atomically, and also syncs its directory. Only the owner can read the file."""
    write_file(path, text.encode(), mode=0o600)
    sync_directory(path.parent)


def sync_directory(path: Path) -> None:
    """Makes the creation, renaming and removal of the directory's files durable."""
    descriptor = os.open(path, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
    try:
        portability.sync(descriptor)
    finally:
        os.close(descriptor)
