"""Detects that the files of a running shop have changed, as after `git pull`.

A process loads templates and some modules on first use, so it would then mix two versions.
"""

import contextlib
import hashlib
import io
import os
from collections.abc import Iterator
from pathlib import Path
from typing import Final

import msgspec

from utils.source import PACKAGES, ROOT

_NEVER_LOADED: Final = (".md", ".proto", ".pyi", "~")


class Code(msgspec.Struct, frozen=True):
    """The code with which a shop was started."""

    version: str
    root: str
    digest: str

    @classmethod
    def read(cls, version: str, root: Path = ROOT) -> "Code":
        return cls(version, str(root), _digest(root))

    def has_changed(self) -> bool:
        """Compares contents and not times, so a change that was undone does not count."""
        return _digest(Path(self.root)) != self.digest


def _digest(root: Path) -> str:
    digest = hashlib.sha256()
    for name in sorted(_files(root), key=lambda name: name.split("/")):
        # An update may be removing the file right now.
        with contextlib.suppress(OSError), io.FileIO(f"{root}/{name}") as file:
            digest.update(os.fsencode(name) + hashlib.sha256(file.readall()).digest())
    return digest.hexdigest()


def _files(root: Path) -> Iterator[str]:
    """Yields paths relative to `root`. They are strings, because `Path` would take longer than reading the files."""
    for package in PACKAGES:
        for folder, subfolders, names in os.walk(root / package):
            subfolders[:] = filter(is_code, subfolders)
            relative = os.path.relpath(folder, root)
            yield from (f"{relative}/{name}" for name in filter(is_code, names))


def is_code(name: str) -> bool:
    return not name.startswith((".", "__pycache__")) and not name.endswith(_NEVER_LOADED)
