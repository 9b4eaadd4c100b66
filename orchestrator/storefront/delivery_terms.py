"""Groups the delivery options as /info/delivery and each book's page list them."""

from dataclasses import dataclass

from utils.domain.delivery import DeliveryOption
from utils.i18n.countries import translated_country_name
from utils.i18n.translation import _
from utils.settings.charges import options_serving, preferred_options
from utils.settings.country import home_country
from utils.settings.other_countries import named_countries, options_for_others
from utils.settings.schema import ShopSettings


@dataclass(frozen=True)
class DeliveryTerms:
    home_name: str
    at_home: list[DeliveryOption]
    # Each option with the words for its destinations. Empty if every country has the same options.
    abroad: dict[DeliveryOption, str]


def delivery_terms(shop: ShopSettings) -> DeliveryTerms:
    options, home = shop.delivery, home_country(shop) or ""
    if not named_countries(options):
        return DeliveryTerms(home_name="", at_home=list(options), abroad={})
    for_others = options_for_others(options)
    listed = {country for option in options for country in option.countries}
    abroad = {}
    # "All other countries" makes sense only after the named ones.
    for option in sorted(options, key=lambda each: each.is_worldwide or each in for_others):
        if option in for_others:
            abroad[option] = _("All other countries")
        elif option.is_worldwide:
            overlaps = any(option in options_serving(options, country) for country in listed)
            abroad[option] = _("Worldwide") if overlaps else _("All other countries")
        elif foreign := [country for country in option.countries if country != home]:
            abroad[option] = ", ".join(map(translated_country_name, foreign))
    at_home = preferred_options(options, home)
    return DeliveryTerms(home_name=translated_country_name(home), at_home=at_home, abroad=abroad)
