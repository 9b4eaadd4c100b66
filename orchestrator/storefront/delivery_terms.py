"""What prices include, and the delivery options in the groups of templates/delivery_terms.html."""

from collections.abc import Callable, Mapping
from decimal import Decimal
from typing import Final

from utils.domain.charges import options_serving
from utils.domain.settings import DeliveryOption, ShopSettings
from utils.i18n.countries import translated_country_name
from utils.i18n.delivery_names import delivery_label
from utils.settings.country import home_country


def _delivery_groups(shop: ShopSettings) -> tuple[str, list[DeliveryOption], list[DeliveryOption]]:
    """Returns the shop's own country (or ""), the options that serve it, and all other options."""
    country = home_country(shop) or ""
    at_home = options_serving(shop.delivery, country)
    return country, at_home, [option for option in shop.delivery if option not in at_home]


def _includes_tax(shop: ShopSettings) -> bool:
    """Pages do not know the customer's country, so they describe a sale at home."""
    return Decimal(shop.tax.percent_for(home_country(shop) or "")) > 0


GLOBALS: Final[Mapping[str, Callable[..., object]]] = {
    "delivery_groups": _delivery_groups,
    "includes_tax": _includes_tax,
    "delivery_label": delivery_label,
    "country_name": translated_country_name,
}
