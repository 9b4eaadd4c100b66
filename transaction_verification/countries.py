"""Keeps the released names of `utils.countries`."""

from utils import countries
from utils.countries import may_be_country

__all__ = ["country_code", "may_be_country"]


def country_code(text: str) -> str:
    """Returns the ISO 3166 alpha-2 code, or "" if the country is not known."""
    return countries.country_code(text) or ""
