"""Finds the country in which the shop is."""

from shop_rules.settings.schema import ShopSettings
from utils.i18n.countries import country_of_address


def home_country(settings: ShopSettings) -> str | None:
    """If the settings do not name the shop's country, returns the first country that a delivery option lists."""
    named = settings.tax.home_country or country_of_address(settings.address)
    return named or next((country for option in settings.delivery for country in option.countries), None)
