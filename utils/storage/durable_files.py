"""Writes small files so that a crash or a power failure never leaves a partial file."""

import os
from pathlib import Path

from utils import portability


def write_file(path: Path, data: bytes, *, mode: int) -> None:
    """Replaces the file atomically, even if the power fails. The new file's permissions are at most `mode`."""
    partial = path.with_name(f"{path.name}.partial")
    partial.unlink(missing_ok=True)
    descriptor = os.open(partial, os.O_WRONLY | os.O_CREAT | os.O_EXCL, mode)
    with os.fdopen(descriptor, "wb") as file:
        file.write(data)
        file.flush()
        portability.sync(descriptor)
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
