"""Distinguishes the shop's currency from other currencies in headers and cells."""

import contextlib
import functools
import re
from collections.abc import Iterator
from contextvars import ContextVar
from typing import Final

import msgspec
from babel import Locale, UnknownLocaleError
from babel.numbers import get_currency_name, get_currency_precision, get_currency_symbol

from utils.domain.money import CURRENCY_CODE, decimals


class Currency(msgspec.Struct, frozen=True):
    """`name` is the currency's plural name for messages. `pattern` matches the currency's symbols, code and names."""

    name: str
    pattern: re.Pattern[str]
    code: str = CURRENCY_CODE
    # Matches the currency before or after an amount. The default matches nothing.
    affix: re.Pattern[str] = re.compile("(?!)")
    decimals: int = 2
    # True if everyday prices look like 1.250, as they do in Kuwait.
    shows_three_decimals: bool = False


# Everyday spellings that Babel lacks.
_OWN_SPELLINGS: Final = {
    "CAD": ("C$", "C $"), "AUD": ("AU$", "AU $"), "USD": ("US$", "US $"), "SGD": ("S$",), "GBP": ("￡", "sterling"),
    "JPY": ("円",), "CNY": ("元", "￥", "rmb"), "KRW": ("원", "￦"), "CHF": ("fr.", "fr", "sfr.", "sfr", "franken"),
    "EUR": ("eurodes", "eurot"), "INR": ("rs.", "rs"), "PLN": ("zl",), "RON": ("lei",), "DKK": ("kr",), "NOK": ("kr.",),
    "ISK": ("kr",), "SEK": ("kr.",), "RUB": ("руб.", "руб", "р.", "р"), "TRY": ("tl",), "UAH": ("грн.", "грн"),
}  # fmt: skip
# Lists the ISO 4217 codes and everyday names of currencies. Codes that are also common words, such as ALL and TOP, are
# left out.
_NAMES: Final = (
    "aed|amd|ars|aud|azn|bam|bdt|bgn|bhd|brl|byn|cad|chf|clp|cny|cop|crc|czk|dkk|dop|dzd|eek|egp|gbp|gbx|gel|ghs|hkd|hrk|"
    "huf|idr|ils|inr|iqd|irr|isk|jmd|jod|jpy|kes|krw|kwd|kzt|lbp|lkr|ltl|lvl|mad|mdl|mkd|mxn|myr|ngn|nok|npr|nzd|omr|pen|"
    "php|pkr|pln|qar|rmb|ron|rsd|rub|sar|sek|sgd|thb|tnd|try|twd|tzs|uah|ugx|usd|uyu|uzs|vnd|xaf|xof|zar|"
    "dollars?|pounds?|pence|sterling|francs?|franken|s?fr|kr|kronor|kroner|zł|zloty|kč|ft|forint|lei|yen|yuan|rs|rupees?|"
    "eur|euros?|eurodes|eurot"
)
_LETTER: Final = r"[^\W\d_]"
_ANY: Final = re.compile(rf"[$¢£¥֏฿₠-₿＄￡￥円元]|(?<!{_LETTER})(?:{_NAMES})(?!{_LETTER})", re.IGNORECASE)
# Nearly every layer of the readers needs the currency, so it is in the context instead of in every signature.
_CODE: Final = ContextVar("shop_currency", default=CURRENCY_CODE)


@contextlib.contextmanager
def prices_in(code: str) -> Iterator[None]:
    """Within the block, this thread reads book lists for a shop that has this currency."""
    token = _CODE.set(code)
    try:
        yield
    finally:
        _CODE.reset(token)


def shop_currency() -> Currency:
    return _currency(_CODE.get())


def foreign_currency(text: str) -> str:
    """Returns the first symbol, code or name of another currency in the text, or ""."""
    found = _ANY.search(text) and _ANY.search(shop_currency().pattern.sub(" ", text))
    return found[0] if found else ""


@functools.cache
def _currency(code: str) -> Currency:
    singular, plural = (get_currency_name(code, count, "en") for count in (1, 2))
    names = (singular, plural, singular.split()[-1], plural.split()[-1])
    spellings = {code, *names, get_currency_symbol(code, "en"), *_OWN_SPELLINGS.get(code, ())}
    # A code starts with its country, where the symbol is often shorter: CA$ is $ in Canada.
    with contextlib.suppress(UnknownLocaleError, ValueError):
        spellings.add(get_currency_symbol(code, Locale.parse(f"und_{code[:2]}")))
    pattern = "|".join(map(_whole, sorted(spellings, key=len, reverse=True)))
    return Currency(
        plural,
        re.compile(pattern, re.IGNORECASE),
        code,
        re.compile(rf"^\s*(?:{pattern})|(?:{pattern})\s*$", re.IGNORECASE),
        decimals(code),
        decimals(code) == get_currency_precision(code) == 3,
    )


def _whole(spelling: str) -> str:
    """Returns a pattern that does not match within a word, or within another currency's symbol such as US$."""
    before = f"(?<!{_LETTER})" if spelling[0].isalpha() else "" if spelling == "€" else "(?<!(?-i:[A-Z]))"
    return before + re.escape(spelling) + (f"(?!{_LETTER})" if spelling[-1].isalpha() else "")
