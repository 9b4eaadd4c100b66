"""What a page can use during a request: the shop, its settings, the activity log."""

import contextlib
import sqlite3
import time
from collections.abc import Mapping
from concurrent.futures import Future, wait
from dataclasses import dataclass
from typing import Any, Final, cast

from flask import current_app, g, request
from flask_login import current_user

from bookstore.back_office.config import BackOfficeConfig
from bookstore.back_office.database_store import DatabaseStore
from bookstore.back_office.store import Store
from bookstore.shop.connection import Shop
from bookstore.shop.errors import ShopError
from bookstore.shop.storage import read_settings
from utils.observe.logging import get_logger
from utils.settings.schema import DEMONSTRATION, ShopSettings

log = get_logger()

# After a failed read, pages use the last known settings for this long, instead of each waiting for a timeout.
_SETTINGS_RETRY_S: Final = 30.0


@dataclass
class Office:
    config: BackOfficeConfig
    shop: Shop
    store: Store | DatabaseStore
    # The settings as they were last read. They let a page show names and amounts while the database is down.
    last_settings: ShopSettings = DEMONSTRATION
    retry_settings_at_s: float = 0.0


def office() -> Office:
    return cast("Office", current_app.extensions["back_office"])


def shop() -> Shop:
    return office().shop


def config() -> BackOfficeConfig:
    return office().config


def settings() -> ShopSettings:
    """Returns the shop's current settings, which are read once per request. Raises ShopError."""
    if "settings" not in g:
        try:
            g.settings = office().last_settings = read_settings(shop())
            office().retry_settings_at_s = 0.0
        except ShopError as error:
            g.settings = error
            office().retry_settings_at_s = time.monotonic() + _SETTINGS_RETRY_S
    if isinstance(g.settings, ShopError):
        raise g.settings
    return cast("ShopSettings", g.settings)


def display_settings() -> ShopSettings:
    """Returns the current settings, or else the last known ones. Use them only to show things, never to decide."""
    if time.monotonic() >= office().retry_settings_at_s and not g.get("is_error_page"):
        with contextlib.suppress(ShopError):
            return settings()
    return office().last_settings


def operator() -> str:
    """Returns the name of the person who is logged in, for the `operator` of shop operations."""
    return f"{current_user.name} (back office)"


def record(what: str, link: str = "") -> None:
    """Adds a sentence to the activity log. It must not contain customer data. `link` is a path in the back office."""
    try:
        office().store.record(f"{current_user.name}, from {request.remote_addr}", what, link)
    except sqlite3.Error as error:
        # The change itself was made, so an error page would make the owner repeat it.
        log.exception("a change is missing from the activity log", endpoint=request.endpoint, why=str(error))


def results(calls: Mapping[str, Future[Any]], wait_s: float) -> dict[str, Any]:
    """Waits for the parts of a page. A part is None if its call to the shop has failed or is still running."""
    done, _ = wait(calls.values(), wait_s)
    answered = {call for call in done if not isinstance(call.exception(), ShopError | TimeoutError)}
    return {name: call.result() if call in answered else None for name, call in calls.items()}
