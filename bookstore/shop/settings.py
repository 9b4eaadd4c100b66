"""Reads and changes the shop's settings."""

from bookstore.shop.connection import TIMEOUT_S, Shop
from bookstore.shop.errors import RefusedError
from utils.domain.settings import ShopSettings
from utils.formats import FormatTooNewError
from utils.settings import stored


def read_settings(shop: Shop) -> ShopSettings:
    """Returns the defaults if no settings were imported. Raises RefusedError if the stored ones cannot be read."""
    entries = shop.run(shop.database.read_all, stored.PREFIX, timeout_s=TIMEOUT_S)
    try:
        return stored.decode({entry.key: entry.value for entry in entries})
    except (FormatTooNewError, ValueError) as error:
        raise RefusedError(str(error)) from error
