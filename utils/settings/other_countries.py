"""Delivery options for "all other countries": those that no option names.

The stored settings have no mark for such an option. It lists its countries in full, so every release charges the same
for it, and it is recognised by that list. An option without any countries is a different thing: it is worldwide.
"""

from collections.abc import Iterable, Sequence
from typing import Final

from utils.domain.delivery import DeliveryOption
from utils.i18n.countries import CODES

# Stands for the list in a settings file.
OTHERS: Final = "others"


def unlisted_countries(options: Iterable[DeliveryOption]) -> tuple[str, ...]:
    listed = {country for option in options for country in option.countries}
    return tuple(sorted(set(CODES) - listed))


def options_for_others(options: Sequence[DeliveryOption]) -> list[DeliveryOption]:
    """Returns the options that list exactly the countries that the remaining options leave out."""
    # If the options cover the world, each list is the complement of the rest. Only the longest is worth abbreviating.
    longest = max((option.countries for option in options), key=len, default=())
    if not longest or longest != unlisted_countries(option for option in options if option.countries != longest):
        return []
    return [option for option in options if option.countries == longest]


def named_countries(options: Sequence[DeliveryOption]) -> list[str]:
    """Returns the countries that the owner has named, in the order of the options."""
    for_others = options_for_others(options)
    named = (country for option in options if option not in for_others for country in option.countries)
    return list(dict.fromkeys(named))
