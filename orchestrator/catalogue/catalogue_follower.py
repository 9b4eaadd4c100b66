"""Keeps the catalogue and the shop's settings in memory up to date with the database's change feed."""

import threading
import time
from collections.abc import Sequence
from typing import Final

import msgspec

from orchestrator.catalogue.index.catalogue import Catalogue
from orchestrator.clients.database import BlockingDatabase
from utils.catalogue import CatalogueBook
from utils.db_client.client import DatabaseEntry
from utils.db_client.keys import DETAILS_CHANGED
from utils.observe import bugs, startup
from utils.observe.logging import get_logger
from utils.rpc.errors import ServiceError
from utils.settings import stored
from utils.settings.schema import DEMONSTRATION, ShopSettings
from utils.storage.formats import FormatTooNewError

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
    # None if the stored settings cannot be decoded.
    settings: ShopSettings | None = DEMONSTRATION
    # The version of the settings' header key, or 0 in a shop without settings.
    settings_version: int = 0


class CatalogueFollower:
    """Thread-safe. One background thread applies the changes."""

    def __init__(self, database: BlockingDatabase, samples: Sequence[CatalogueBook], *, shop_url: str = "") -> None:
        """`shop_url`, unless it is empty, replaces the settings' `url`."""
        self._database = database
        self._samples = samples
        self._shop_url = shop_url.rstrip("/")
        self._start_over()
        self._refreshed = threading.Condition()
        self._wanted = threading.Event()
        self._closing = threading.Event()
        self._thread = threading.Thread(target=self._keep_refreshing, name="catalogue-cache", daemon=True)

    def _start_over(self) -> None:
        # None until all keys have been read.
        self.loaded: Loaded | None = None
        self._catalogue = Catalogue(self._samples)
        self._details_version = 0
        self._settings: ShopSettings | None = None
        self._settings_entries: dict[str, DatabaseEntry] = {}
        self._has_new_settings = True
        # Changes that arrive with or after new settings wait for them, because a price may be in a new currency.
        self._held_back: list[DatabaseEntry] = []

    def start(self) -> None:
        self._thread.start()

    def close(self) -> None:
        self._closing.set()
        self._wanted.set()
        self._thread.join()

    def refresh(self) -> None:
        """Applies the database's changes. Call it only while the background thread is stopped. Raises ServiceError."""
        # Catch up again after the first load, which can take many seconds, during which a book may have been removed.
        # Do the same after a change of settings: only a pass that finds no further change proves that their keys, which
        # may have arrived in different pages, belong together.
        is_unsettled = self._apply_changes() or self.loaded is None
        while is_unsettled and not self._closing.is_set():
            is_unsettled = self._apply_changes()
        if self._closing.is_set():
            return
        if self._has_new_settings:
            self._adopt_settings()
        header = self._settings_entries.get(stored.HEADER_KEY)
        with self._refreshed:
            self.loaded = Loaded(
                self._catalogue,
                self._database.fresh_at,
                self._details_version,
                self._settings,
                header.version if header else 0,
            )
            self._refreshed.notify_all()

    def wait_until_loaded(self, details_version: int, *, timeout_s: float) -> Loaded | None:
        """Waits until the cached catalogue is at least as new as `details_version`, and returns it with the settings.

        `details_version` is a version of the key DETAILS_CHANGED. Returns None on timeout. All waiting threads share
        one refresh.
        """
        deadline = time.monotonic() + timeout_s
        with self._refreshed:
            while True:
                loaded = self.loaded
                if loaded and loaded.fresh_at is not None and loaded.details_version >= details_version:
                    return loaded
                self._wanted.set()
                if not self._refreshed.wait(deadline - time.monotonic()):
                    return None

    def _apply_changes(self) -> bool:
        """Returns whether a key of the settings has changed."""
        has_changed = False
        for changes in self._database.changes():
            if changes.starts_over:
                self._start_over()
            books = []
            for change in changes.entries:
                if not change.key.startswith(stored.PREFIX):
                    books.append(change)
                elif self._settings_entries.get(change.key) != change:
                    self._settings_entries[change.key] = change
                    has_changed = self._has_new_settings = True
            if self.loaded and self._has_new_settings:
                self._held_back += books
            else:
                self._apply(books)
            if self._closing.is_set():
                break
        return has_changed

    def _apply(self, changes: Sequence[DatabaseEntry]) -> None:
        for number, change in enumerate(changes, 1):
            if change.key == DETAILS_CHANGED:
                self._details_version = change.version
            elif not change.key.startswith(DETAILS_CHANGED):
                self._catalogue.apply(change)
            if self.loaded and number % _BATCH == 0:
                time.sleep(_BATCH_PAUSE_S)

    def _adopt_settings(self) -> None:
        old = self._settings
        try:
            settings = stored.decode({key: entry.value for key, entry in self._settings_entries.items()})
            self._settings = msgspec.structs.replace(settings, url=self._shop_url or settings.url)
        except (ValueError, FormatTooNewError) as error:
            log.error("the settings cannot be decoded", error=str(error))  # noqa: TRY400
            self._settings = None
        if self._held_back and not (old and self._settings and old.currency == self._settings.currency):
            # Hide the catalogue while it has prices in two currencies.
            self.loaded = None
        self._apply(self._held_back)
        self._held_back, self._has_new_settings = [], False

    def _keep_refreshing(self) -> None:
        step = "read prices and stock"
        # The type of the last refresh's error. A lasting failure is logged only once.
        failure: type[Exception] | None = None
        while not self._closing.is_set():
            try:
                self.refresh()
            except ServiceError as error:
                if failure is not ServiceError and not startup.is_waiting(step, error):
                    log.warning("prices and stock cannot be refreshed", error=error.message)
                    failure = ServiceError
            except Exception as error:
                # If this thread ended, the orchestrator would sell at old prices until somebody restarted it.
                bugs.record(error)
                if failure is not type(error):
                    log.exception("alarm: prices and stock cannot be refreshed")
                failure = type(error)
            else:
                startup.succeeded(step)
                if failure is not None:
                    log.info("prices and stock are being refreshed again")
                failure = None
            self._wait_until_due()

    def _wait_until_due(self) -> None:
        earliest = time.monotonic() + _URGENT_INTERVAL_S
        if self._wanted.wait(REFRESH_INTERVAL_S):
            self._closing.wait(earliest - time.monotonic())
            self._wanted.clear()
