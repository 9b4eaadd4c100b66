"""Finds the addresses that name a country, but lie in a territory for which the shop has other charges.

People write "France" under an address in Réunion. Prices and tax go by the country alone, also in a quote, so such an
address must name the territory instead.
"""

from utils.domain.order import Address
from utils.settings.charges import options_serving
from utils.settings.schema import ShopSettings
from utils.verification.address_rules import address_rules


def separate_territory(address: Address, settings: ShopSettings) -> str:
    """Returns the territory's ISO 3166 code, or "" if the address can be charged like the rest of its country."""
    rules = address_rules(address.country)
    territory = rules.territory_of(address.zip)
    if not territory:
        return ""
    options = options_serving(settings.delivery, territory)
    if territory not in settings.tax.by_country and all(option.collect for option in options):
        # The settings do not know the territory. A shop that delivers only to the US thus serves Puerto Rico too.
        return ""
    has_same_options = options == options_serving(settings.delivery, rules.country)
    has_same_tax = settings.tax.percent_for(territory) == settings.tax.percent_for(rules.country)
    return "" if has_same_options and has_same_tax else territory
