"""Downloads conda packages with rattler, which has no timeout for a download that stalls.

| the registry | the download |
|---|---|
| is slow | takes as long as it needs, and logs its progress |
| sends nothing for `silence_s` | raises TimeoutError. Complete packages stay in rattler's cache for the next attempt. |
| refuses or fails | raises one of rattler's errors |
"""

import asyncio
import contextlib
import logging
import time
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Final, NamedTuple

import rattler
from platformdirs import user_cache_path
from rattler.install import InstallerReporter

from utils.runtime.tasks import background

_log = logging.getLogger(__name__)

_REPORT_INTERVAL_S: Final = 5.0
_INDEX_CACHE: Final = user_cache_path("bookstore", appauthor=False) / "conda-index"


class _Progress(NamedTuple):
    size_bytes: int
    text: str
    needs_network: bool = True


async def solve(channel: str, wanted: Sequence[str], silence_s: float) -> list[rattler.RepoDataRecord]:
    """Returns the wanted packages and their dependencies."""
    gateway = rattler.Gateway(cache_dir=_INDEX_CACHE)
    async with background(_watch(_index_progress, silence_s)):
        return await rattler.solve([channel], wanted, gateway, virtual_packages=rattler.VirtualPackage.detect())


async def install(packages: list[rattler.RepoDataRecord], folder: Path, silence_s: float) -> None:
    reporter = _Reporter(packages)  # type: ignore[abstract]  # the other callbacks do nothing by default
    async with background(_watch(reporter.progress, silence_s)):
        await rattler.install(packages, target_prefix=folder, show_progress=False, reporter=reporter)


async def _watch(measure: Callable[[], _Progress], silence_s: float) -> None:
    """Logs the progress, and raises TimeoutError once it has stopped."""
    size_bytes = 0
    changed_at = time.monotonic()
    while True:
        await asyncio.sleep(_REPORT_INTERVAL_S)
        progress = measure()
        if progress.size_bytes != size_bytes:
            size_bytes = progress.size_bytes
            changed_at = time.monotonic()
            _log.warning("  %s", progress.text)
        elif progress.needs_network and time.monotonic() - changed_at >= silence_s:
            raise TimeoutError(f"no data has arrived for {silence_s:g} s")


def _index_progress() -> _Progress:
    """rattler reports nothing about the index, but writes it into the cache. A mirror's index can be very large."""
    size_bytes = 0
    for path in _INDEX_CACHE.rglob("*"):
        # A temporary file may just have been renamed.
        with contextlib.suppress(FileNotFoundError):
            size_bytes += path.stat().st_size
    return _Progress(size_bytes, f"list of packages: {size_bytes / 1e6:.1f} MB unpacked")


class _Reporter(InstallerReporter):
    """Counts each package's bytes. rattler's threads call it, and identify a package by the index that it returns."""

    def __init__(self, packages: Sequence[rattler.RepoDataRecord]) -> None:
        self._names = [package.name.normalized for package in packages]
        self._sizes = [package.size or 0 for package in packages]
        self._received = [0] * len(packages)
        self._missing = set(range(len(packages)))

    def progress(self) -> _Progress:
        size_bytes = sum(self._received)
        text = f"{size_bytes / 1e6:.1f} of {sum(self._sizes) / 1e6:.1f} MB"
        return _Progress(size_bytes, text, needs_network=bool(self._missing))

    def on_populate_cache_start(self, operation: int, package_name: str) -> int:
        return self._names.index(package_name)

    def on_download_start(self, cache_entry: int) -> int:
        return cache_entry

    def on_download_progress(self, download_idx: int, progress: int, total: int | None) -> None:
        self._received[download_idx] = progress

    def on_populate_cache_complete(self, cache_entry: int) -> None:
        self._received[cache_entry] = self._sizes[cache_entry]
        self._missing.discard(cache_entry)
