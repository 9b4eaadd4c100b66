"""Keeps the catalogue in memory up to date with the database's change feed."""

import threading
import time
from collections.abc import Sequence
from typing import Final

import msgspec

from orchestrator.clients.database import BlockingDatabase
from orchestrator.model.catalogue import Catalogue
from utils.catalogue import CatalogueBook
from utils.db_client.keys import DETAILS_CHANGED
from utils.observe.logging import get_logger
from utils.rpc.errors import ServiceError

log = get_logger()

REFRESH_INTERVAL_S: Final = 1.0
# The minimum interval between refreshes when a request is waiting for fresh data.
_URGENT_INTERVAL_S: Final = 0.02
# The follower releases the GIL after each batch of this many changes, or about once a millisecond. Otherwise a request
# thread would wait 5 ms for the GIL every time it wakes up, which happens dozens of times per order.
_BATCH: Final = 32
_BATCH_PAUSE_S: Final = 0.0002


class Loaded(msgspec.Struct, frozen=True):
    """Holds the catalogue and its freshness as of the last refresh."""

    catalogue: Catalogue
    # The catalogue includes every change made before this `time.monotonic()` value. The value is None if the database
    # nodes could not confirm that their data is current.
    fresh_at: float | None
    # The version of the database key DETAILS_CHANGED.
    details_version: int


class CatalogueFollower:
    """Thread-safe. One background thread applies the changes."""

    def __init__(self, database: BlockingDatabase, samples: Sequence[CatalogueBook]) -> None:
        self._database = database
        self._samples = samples
        self._catalogue = Catalogue(samples)
        self._details_version = 0
        # None until all keys have been read.
        self.loaded: Loaded | None = None
        self._refreshed = threading.Condition()
        self._wanted = threading.Event()
        self._closing = threading.Event()
        self._thread = threading.Thread(target=self._keep_refreshing, name="catalogue-cache", daemon=True)

    def start(self) -> None:
        self._thread.start()

    def close(self) -> None:
        self._closing.set()
        self._wanted.set()
        self._thread.join()

    def refresh(self) -> None:
        """Applies the database's changes. Call it only while the background thread is stopped. Raises ServiceError."""
        self._apply_changes()
        if self.loaded is None and not self._closing.is_set():
            # Catch up again, because the first load can take many seconds, during which a book may have been removed.
            self._apply_changes()
        if not self._closing.is_set():
            with self._refreshed:
                self.loaded = Loaded(self._catalogue, self._database.fresh_at, self._details_version)
                self._refreshed.notify_all()

    def wait_for(self, details_version: int, *, timeout_s: float) -> Catalogue | None:
        """Waits until the cached catalogue is at least as new as `details_version`, and returns it.

        `details_version` is a version of the key DETAILS_CHANGED. Returns None on timeout. All waiting threads share
        one refresh.
        """
        deadline = time.monotonic() + timeout_s
        with self._refreshed:
            while True:
                loaded = self.loaded
                if loaded and loaded.fresh_at is not None and loaded.details_version >= details_version:
                    return loaded.catalogue
                self._wanted.set()
                if not self._refreshed.wait(deadline - time.monotonic()):
                    return None

    def _apply_changes(self) -> None:
        for changes in self._database.changes():
            if changes.starts_over:
                self.loaded, self._catalogue, self._details_version = None, Catalogue(self._samples), 0
            for number, change in enumerate(changes.entries, 1):
                if change.key == DETAILS_CHANGED:
                    self._details_version = change.version
                elif not change.key.startswith(DETAILS_CHANGED):
                    self._catalogue.apply(change)
                if self.loaded and number % _BATCH == 0:
                    time.sleep(_BATCH_PAUSE_S)
            if self._closing.is_set():
                return

    def _keep_refreshing(self) -> None:
        failing = False
        while not self._closing.is_set():
            self._wanted.clear()
            try:
                self.refresh()
            except ServiceError as error:
                if not failing:
                    log.warning("prices and stock cannot be refreshed", error=error.message)
                failing = True
            else:
                if failing:
                    log.info("prices and stock are being refreshed again")
                failing = False
            if not self._closing.wait(_URGENT_INTERVAL_S):
                self._wanted.wait(REFRESH_INTERVAL_S - _URGENT_INTERVAL_S)
