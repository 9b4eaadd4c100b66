"""Stores whom to write to, and what they have been told.

It is in a file, which outlasts an outage of the database. With BACK_OFFICE_STATE=database it is in the database too,
which outlasts a move to another machine, and which other instances read. The newest copy counts.
"""

import contextlib
from pathlib import Path
from typing import Final

import msgspec
from msgspec.structs import replace

from bookstore.back_office.alerts.timeline import ReportedFault
from bookstore.back_office.database_store import DatabaseStore
from bookstore.shop.errors import ShopError
from utils.observe.logging import get_logger
from utils.settings.schema import ShopSettings
from utils.storage.durable_files import write_durably

log = get_logger()

FILE_NAME: Final = "alerts.json"


class OwnerContact(msgspec.Struct, frozen=True):
    """The settings that an email to the owner needs."""

    name: str
    email: str
    locale: str
    time_zone: str

    @classmethod
    def of(cls, settings: ShopSettings) -> "OwnerContact":
        return cls(name=settings.name, email=settings.email, locale=settings.locale, time_zone=settings.time_zone)

    def as_settings(self) -> ShopSettings:
        return ShopSettings(name=self.name, email=self.email, locale=self.locale, time_zone=self.time_zone)


class AlertState(msgspec.Struct, frozen=True):
    # None while the shop is not live.
    owner: OwnerContact | None = None
    reported: tuple[ReportedFault, ...] = ()
    revision: int = 0


class AlertMemory:
    def __init__(self, directory: Path, shared: DatabaseStore | None) -> None:
        self._path = directory / FILE_NAME
        self._shared = shared
        self._state = AlertState()
        try:
            self._state = _decoded(self._path.read_bytes())
        except FileNotFoundError:
            pass
        except OSError as error:
            log.warning("the reported faults cannot be read, so an email may be repeated", why=str(error))

    def read(self) -> AlertState:
        if self._shared is not None:
            # The store logs an outage of the database.
            with contextlib.suppress(ShopError):
                shared = _decoded(self._shared.alerts())
                if shared.revision > self._state.revision:
                    self._keep(shared)
        return self._state

    def write(self, owner: OwnerContact | None, reported: tuple[ReportedFault, ...]) -> None:
        """Writes only a change. If that fails, this process still remembers it."""
        state = replace(self._state, owner=owner, reported=reported)
        if state == self._state:
            return
        self._keep(replace(state, revision=state.revision + 1))
        if self._shared is not None:
            self._shared.set_alerts(msgspec.json.encode(self._state).decode())

    def _keep(self, state: AlertState) -> None:
        self._state = state
        try:
            write_durably(self._path, msgspec.json.encode(state).decode())
        except OSError as error:
            log.warning("the reported faults cannot be stored, so an email may be repeated", why=str(error))


def _decoded(stored: str | bytes) -> AlertState:
    try:
        return msgspec.json.decode(stored, type=AlertState) if stored else AlertState()
    except (msgspec.DecodeError, UnicodeError) as error:
        log.warning("the reported faults are damaged, so an email may be repeated", why=str(error))
        return AlertState()
