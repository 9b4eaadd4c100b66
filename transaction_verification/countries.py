"""Keeps the released names of `utils.i18n.countries`."""

from utils.i18n import countries
from utils.i18n.countries import may_be_country

__all__ = ["country_code", "may_be_country"]


def country_code(text: str) -> str:
    """Returns the ISO 3166 alpha-2 code, or "" if the country is not known."""
    return countries.country_code(text) or ""
