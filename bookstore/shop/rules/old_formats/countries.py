"""Reads a typed country as releases up to 1.1 did, for the documents of editions 0 to 2.

It ignores qualifiers, and so takes "Congo (DRC)" for the other Congo. Do not correct it, because the documents were
issued like that. For the same reason, it shares no code with utils/i18n/countries.py.
"""

import gettext
import itertools
import re
from collections.abc import Iterable, Iterator
from functools import cache
from pathlib import Path
from typing import Final

import pycountry
from babel import Locale

from utils.domain.spelling import key

_LANGUAGES: Final = ("de", "es", "fr")
# Neither ISO nor CLDR has these common names. They are normalised with `_english_key`.
_ALIASES: Final = {
    "uk": "GB", "britain": "GB", "greatbritain": "GB", "england": "GB", "scotland": "GB", "wales": "GB",
    "northernireland": "GB", "holland": "NL", "uae": "AE", "россия": "RU", "turkey": "TR", "korea": "KR",
    "ivorycoast": "CI", "easttimor": "TL", "swaziland": "SZ", "burma": "MM", "macau": "MO", "macedonia": "MK",
    "bosnia": "BA", "trinidad": "TT", "palestine": "PS", "drcongo": "CD", "drc": "CD", "kosova": "XK", "kosove": "XK",
    "grossbritannien": "GB", "schottland": "GB", "nordirland": "GB", "angleterre": "GB", "grandebretagne": "GB",
    "ecosse": "GB", "inglaterra": "GB", "granbretana": "GB", "escocia": "GB", "hollande": "NL", "holanda": "NL",
    "eeuu": "US", "brd": "DE",
}  # fmt: skip
_UMLAUTS: Final = str.maketrans({"ä": "ae", "ö": "oe", "ü": "ue"})
# The optional parts of a country's name, such as "Republic of" or the "(Malvinas)" in "Falkland Islands (Malvinas)".
_FORMAL: Final = re.compile(r"\b(the|(republic|kingdom|commonwealth) of|sar|city)\b|\(.*\)", re.IGNORECASE)
# Maps each country's code to its usual, short and official English names.
_NAMES: Final = {
    country.alpha_2: [
        name for field in ("name", "common_name", "official_name") if (name := getattr(country, field, None))
    ]
    for country in pycountry.countries
}
# The alpha-2 codes of ISO 3166. Kosovo has none, but CLDR, postal services and Stripe all use XK.
_CODES: Final = (*_NAMES, "XK")


def country_code(text: str) -> str | None:
    """Returns an alpha-2 code, or None if the country is not known."""
    return (
        _in_storefront_languages().get(key(text))
        or _in_english().get(_english_key(text))
        or _in_other_languages().get(text.strip().casefold())
    )


@cache
def _in_english() -> dict[str, str]:
    english = Locale("en").territories
    names = []
    for code in _CODES:
        names += [(name, code) for name in (code, english[code], *_NAMES.get(code, ()))]
    names += [(country.alpha_3, country.alpha_2) for country in pycountry.countries]
    keys = []
    for name, code in names:
        keys += [(_english_key(spelling), code) for spelling in _spellings(name)]
    return _ALIASES | _unambiguous(keys)


def _spellings(name: str) -> Iterator[str]:
    for conjunction, saint in itertools.product((" and ", " & "), ("Saint ", "St ")):
        yield re.sub(r"\b(Saint|St\.) ", saint, re.sub(" (and|&) ", conjunction, name))


@cache
def _in_storefront_languages() -> dict[str, str]:
    keys = []
    for language in _LANGUAGES:
        territories = Locale(language).territories
        for code in _CODES:
            name = territories.get(code, code)
            without_umlauts = name.lower().translate(_UMLAUTS)
            keys += [(key(name), code), (key(without_umlauts), code)]
    return _unambiguous(keys)


@cache
def _in_other_languages() -> dict[str, str]:
    """Loads about 30,000 translated country names.

    Call this function only if the input is not an English name or a code.
    """
    names: set[tuple[str, str]] = set()
    for file in Path(pycountry.LOCALES_DIR).glob("*/LC_MESSAGES/iso3166-1.mo"):
        with file.open("rb") as opened:
            translate = gettext.GNUTranslations(opened).gettext
        names.update((translate(name).casefold(), code) for code, english in _NAMES.items() for name in english)
    return _unambiguous(names)


def _english_key(name: str) -> str:
    return key(_FORMAL.sub("", name))


def _unambiguous(names: Iterable[tuple[str, str]]) -> dict[str, str]:
    """Maps names to country codes, omitting names that several countries share."""
    codes: dict[str, set[str]] = {}
    for name, code in names:
        codes.setdefault(name, set()).add(code)
    return {name: next(iter(meant)) for name, meant in codes.items() if name and len(meant) == 1}
