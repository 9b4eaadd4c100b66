"""Writes the file of an export, which gets its name only when it is complete."""

import contextlib
import os
import shutil
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import IO

from utils import portability


@contextlib.contextmanager
def export_file(path: Path) -> Iterator[IO[bytes]]:
    """If the block fails, an earlier file at `path` stays as it was. Exits if the file cannot be written."""
    try:
        # A pipe or a device, such as /dev/stdout, must not be replaced.
        is_special = path.exists() and not path.is_file()
        with path.open("wb") if is_special else _replacement_of(path.resolve()) as file:
            yield file
    except OSError as error:
        sys.exit(f"{path} cannot be written: {error.strerror}")


@contextlib.contextmanager
def _replacement_of(path: Path) -> Iterator[IO[bytes]]:
    partial = path.with_name(f"{path.name}.{os.getpid()}.partial")
    try:
        with partial.open("xb") as file:
            if path.exists():
                # This fails for a write-protected file, which renaming alone would replace.
                path.open("ab").close()
                shutil.copymode(path, partial)
            yield file
            file.flush()
            portability.sync(file.fileno())
        partial.replace(path)
    finally:
        partial.unlink(missing_ok=True)
