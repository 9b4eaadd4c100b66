"""Which delivery options serve a country, and what an order costs with one of them. All amounts include tax."""

from collections.abc import Sequence

from utils.domain.amounts import AmountLine, Amounts
from utils.domain.delivery import DeliveryOption
from utils.domain.order import PricedItem
from utils.domain.spelling import key
from utils.settings.other_countries import options_for_others
from utils.settings.schema import ShopSettings


def options_named(options: Sequence[DeliveryOption], name: str) -> list[DeliveryOption]:
    """Ignores case. Also ignores accents and punctuation, unless an option matches with them."""
    if exact := [option for option in options if option.name.casefold() == name.casefold()]:
        return exact
    wanted = key(name)
    # Existing clients call the fastest option "Overnight".
    for spelled in (wanted, "nextday") if wanted == "overnight" else (wanted,):
        if spelled and (found := [option for option in options if key(option.name) == spelled]):
            return found
    return []


def options_serving(options: Sequence[DeliveryOption], country: str | None) -> list[DeliveryOption]:
    """`country` is an ISO 3166 code, "" for any country that no option names, or None if nothing can be sent there."""
    listed = {option.name.casefold() for option in options if country in option.countries}
    for_others = options_for_others(options) if country == "" else []
    return [
        option
        for option in options
        if option.collect
        or option in for_others
        or country in option.countries
        or (country is not None and not option.countries and option.name.casefold() not in listed)
    ]


def preferred_options(options: Sequence[DeliveryOption], country: str | None) -> list[DeliveryOption]:
    """Like `options_serving`, but leaves out the worldwide options if the country has one of its own."""
    serving = options_serving(options, country)
    has_own = any(option.countries for option in serving)
    return [option for option in serving if not (has_own and option.is_worldwide)]


def items_cents(items: Sequence[PricedItem]) -> int:
    return sum(item.quantity * item.unit_price_cents for item in items)


def charges_for(
    items: Sequence[PricedItem],
    option: DeliveryOption,
    country: str,
    settings: ShopSettings,
    adjustments: tuple[AmountLine, ...] = (),
) -> Amounts:
    """The thresholds of delivery apply to the price of the books before any adjustments."""
    books_cents = items_cents(items)
    shipping_cents = option.cents_for(books_cents, sum(item.quantity for item in items))
    tax = settings.tax
    percent = tax.standard_percent if option.collect else tax.percent_for(country)
    has_tax = tax.standard_percent != "0" or tax.by_country
    return Amounts.of(books_cents, adjustments, shipping_cents, percent if has_tax else "")
