"""Resolves a country code, or a country name in any language that pycountry supports, to an ISO 3166 code."""

import gettext
import re
from collections.abc import Iterable
from functools import cache
from pathlib import Path
from typing import Final

import pycountry

from utils.domain.spelling import key

# pycountry lacks these common names. The names are normalised with `key`.
_ALIASES: Final = {
    "uk": "GB", "britain": "GB", "greatbritain": "GB", "england": "GB", "scotland": "GB", "wales": "GB",
    "northernireland": "GB", "holland": "NL", "uae": "AE", "russia": "RU", "россия": "RU", "turkey": "TR",
    "korea": "KR", "vatican": "VA",
}  # fmt: skip
# The optional parts of a country's name, such as "Republic of" or the "(Malvinas)" in "Falkland Islands (Malvinas)".
_FORMAL: Final = re.compile(r"\b(the|(republic|kingdom|commonwealth) of|sar|city)\b|\(.*\)", re.IGNORECASE)
# A form's country drop-down often has a placeholder entry that starts with one of these words.
_PLACEHOLDERS: Final = ("select", "choose", "pleaseselect", "pleasechoose", "pickacountry")
_NOTHING: Final = frozenset({"country", "yourcountry", "none", "null", "undefined"})


def may_be_country(text: str) -> bool:
    """Returns whether `text` could name a country. Numbers and drop-down placeholders cannot."""
    written = key(text)
    return any(map(str.isalpha, written)) and written not in _NOTHING and not written.startswith(_PLACEHOLDERS)


def country_code(text: str) -> str | None:
    """Returns the ISO 3166 alpha-2 code, or None if the country is not known."""
    return _IN_ENGLISH.get(_english_key(text)) or _in_other_languages().get(text.strip().casefold())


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


# Maps each country's code to its usual, short and official English names.
_NAMES: Final = {
    country.alpha_2: [
        name for field in ("name", "common_name", "official_name") if (name := getattr(country, field, None))
    ]
    for country in pycountry.countries
}
_IN_ENGLISH: Final = _ALIASES | _unambiguous(
    [
        *((_english_key(name), code) for code, names in _NAMES.items() for name in names),
        *(
            (code.lower(), country.alpha_2)
            for country in pycountry.countries
            for code in (country.alpha_2, country.alpha_3)
        ),
    ]
)
