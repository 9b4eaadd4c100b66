"""Distinguishes the shop's currency from other currencies in headers and cells."""

import re
from typing import Final

import msgspec

from utils.domain.money import CURRENCY_CODE


class Currency(msgspec.Struct, frozen=True):
    """`name` is the currency's plural name for messages. `pattern` matches the currency's symbol, code and names."""

    name: str
    pattern: re.Pattern[str]


_CURRENCIES: Final = {
    "EUR": Currency("euros", re.compile(r"€|(?<![^\W\d_])eur(?:os?|odes)?(?![^\W\d_])", re.IGNORECASE)),
}
SHOP_CURRENCY: Final = _CURRENCIES[CURRENCY_CODE]

# Lists the ISO 4217 codes and everyday names of currencies. Codes that are also common words, such as ALL and TOP, are
# left out.
_FOREIGN_NAMES: Final = (
    "aed|amd|ars|aud|azn|bam|bdt|bgn|bhd|brl|byn|cad|chf|clp|cny|cop|crc|czk|dkk|dop|dzd|eek|egp|gbp|gbx|gel|ghs|hkd|hrk|"
    "huf|idr|ils|inr|iqd|irr|isk|jmd|jod|jpy|kes|krw|kwd|kzt|lbp|lkr|ltl|lvl|mad|mdl|mkd|mxn|myr|ngn|nok|npr|nzd|omr|pen|"
    "php|pkr|pln|qar|rmb|ron|rsd|rub|sar|sek|sgd|thb|tnd|try|twd|tzs|uah|ugx|usd|uyu|uzs|vnd|xaf|xof|zar|"
    "dollars?|pounds?|pence|sterling|francs?|franken|s?fr|kr|kronor|kroner|zł|zloty|kč|ft|forint|lei|yen|yuan|rs|rupees?"
)
_FOREIGN: Final = re.compile(rf"[$¢£¥֏฿₠-₫₭-₿＄￡￥円元]|(?<![^\W\d_])(?:{_FOREIGN_NAMES})(?![^\W\d_])", re.IGNORECASE)


def foreign_currency(text: str) -> str:
    """Returns the first symbol, code or name of another currency in the text, or ""."""
    found = _FOREIGN.search(text)
    return found[0] if found else ""
