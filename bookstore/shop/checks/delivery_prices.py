"""Warns the owner of a worldwide delivery option that undercuts a country's own options."""

from collections.abc import Sequence
from typing import Final

from utils.domain.delivery import DeliveryOption
from utils.i18n.countries import country_name
from utils.settings.charges import options_serving
from utils.settings.other_countries import named_countries
from utils.settings.schema import ShopSettings

# The sizes of the baskets whose delivery charges are compared.
_COPIES: Final = (1, 10)
_COUNTRIES_SHOWN: Final = 5


def warnings(settings: ShopSettings, remedy: str = "choose “All other countries” for it") -> list[str]:
    undercut: dict[str, list[str]] = {}
    for country in named_countries(settings.delivery):
        serving = options_serving(settings.delivery, country)
        own = [option for option in serving if option.countries]
        for option in serving:
            if option.is_worldwide and _can_cost_less(option, own):
                undercut.setdefault(option.name, []).append(country_name(country))
    return [
        f"“{name}” is offered worldwide, and can cost less than your own delivery options for {_some(countries)}. "
        f"If customers there should not get it, {remedy}."
        for name, countries in undercut.items()
    ]


def _can_cost_less(worldwide: DeliveryOption, own: Sequence[DeliveryOption]) -> bool:
    # The worldwide option gains on the others only at its own thresholds.
    totals = {0, worldwide.flat_from_cents or 0, worldwide.free_from_cents or 0}
    return any(
        worldwide.cents_for(total, copies) < min(option.cents_for(total, copies) for option in own)
        for total in totals
        for copies in _COPIES
    )


def _some(names: Sequence[str]) -> str:
    shown, hidden = ", ".join(names[:_COUNTRIES_SHOWN]), names[_COUNTRIES_SHOWN:]
    return f"{shown} and {len(hidden)} more" if hidden else shown
