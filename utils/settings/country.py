"""Finds the country in which the shop is."""

from utils.i18n.countries import country_of_address
from utils.settings.other_countries import named_countries
from utils.settings.schema import ShopSettings


def home_country(settings: ShopSettings) -> str | None:
    """If the settings do not name the shop's country, returns the first country that a delivery option names."""
    named = settings.tax.home_country or country_of_address(settings.address)
    return named or next(iter(named_countries(settings.delivery)), None)
