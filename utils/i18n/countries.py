"""The countries, with the names that the shop prints and the names that it reads.

The printed names are CLDR's, which browsers use too. Those are read in four languages, and ISO's in all languages of
pycountry. Invoices use both, so a change needs a new edition of them (docs/reference/formats.md).

Most orders have a code or a printed name. pycountry is slow to import, so only the tables of other names import it.
"""

import gettext
import itertools
import re
import unicodedata
from collections.abc import Iterable, Iterator
from functools import cache
from pathlib import Path
from typing import Final

from babel import Locale
from babel.core import get_global

from utils.domain.spelling import key, line
from utils.i18n.translation import names_locale

# The alpha-2 codes of ISO 3166. Kosovo has none, but CLDR, postal services and Stripe all use XK.
CODES: Final = tuple(
    """
    AD AE AF AG AI AL AM AO AQ AR AS AT AU AW AX AZ BA BB BD BE BF BG BH BI BJ BL BM BN BO BQ BR BS BT BV BW BY
    BZ CA CC CD CF CG CH CI CK CL CM CN CO CR CU CV CW CX CY CZ DE DJ DK DM DO DZ EC EE EG EH ER ES ET FI FJ FK
    FM FO FR GA GB GD GE GF GG GH GI GL GM GN GP GQ GR GS GT GU GW GY HK HM HN HR HT HU ID IE IL IM IN IO IQ IR
    IS IT JE JM JO JP KE KG KH KI KM KN KP KR KW KY KZ LA LB LC LI LK LR LS LT LU LV LY MA MC MD ME MF MG MH MK
    ML MM MN MO MP MQ MR MS MT MU MV MW MX MY MZ NA NC NE NF NG NI NL NO NP NR NU NZ OM PA PE PF PG PH PK PL PM
    PN PR PS PT PW PY QA RE RO RS RU RW SA SB SC SD SE SG SH SI SJ SK SL SM SN SO SR SS ST SV SX SY SZ TC TD TF
    TG TH TJ TK TL TM TN TO TR TT TV TW TZ UA UG UM US UY UZ VA VC VE VG VI VN VU WF WS XK YE YT ZA ZM ZW
    """.split()  # noqa: SIM905
)
# A new language of the storefront does not belong here: its page sends codes, and issued invoices must not change.
_LANGUAGES: Final = ("de", "es", "fr")
# Neither ISO nor CLDR has these common names. They are normalised with `_english_key`.
_ALIASES: Final = {
    "uk": "GB", "britain": "GB", "greatbritain": "GB", "england": "GB", "scotland": "GB", "wales": "GB",
    "northernireland": "GB", "holland": "NL", "uae": "AE", "россия": "RU", "turkey": "TR", "korea": "KR",
    "ivorycoast": "CI", "easttimor": "TL", "swaziland": "SZ", "burma": "MM", "macau": "MO", "macedonia": "MK",
    "bosnia": "BA", "trinidad": "TT", "palestine": "PS", "drcongo": "CD", "drc": "CD", "kosova": "XK", "kosove": "XK",
    "grossbritannien": "GB", "schottland": "GB", "nordirland": "GB", "angleterre": "GB", "grandebretagne": "GB",
    "ecosse": "GB", "inglaterra": "GB", "granbretana": "GB", "escocia": "GB", "hollande": "NL", "holanda": "NL",
    "eeuu": "US", "brd": "DE", "republicofchina": "TW", "chinarepublicof": "TW", "dprk": "KP", "prc": "CN", "rok": "KR",
    "zaire": "CD", "rdc": "CD", "congodrc": "CD", "congordc": "CD", "congozaire": "CD", "congorepublic": "CG",
    "democraticrepublicofcongo": "CD", "hongkongsar": "HK", "macaosar": "MO", "macausar": "MO", "bonaire": "BQ",
    "saba": "BQ", "sinteustatius": "BQ", "svalbard": "SJ", "janmayen": "SJ", "belizecity": "BZ", "djibouticity": "DJ",
    "guatemalacity": "GT", "kuwaitcity": "KW", "luxembourgcity": "LU", "mexicocity": "MX", "monacocity": "MC",
    "panamacity": "PA", "singaporecity": "SG", "sarhongkong": "HK", "sarmacao": "MO", "englandandwales": "GB",
    "southernireland": "IE", "lao": "LA", "السودان": "SD",
}  # fmt: skip
_UMLAUTS: Final = str.maketrans({"ä": "ae", "ö": "oe", "ü": "ue"})
# The parts that people leave out of an official name, such as the "(Malvinas)" in "Falkland Islands (Malvinas)".
# They are never removed from typed text, where they can change the country: the Republic of China is not China.
_OPTIONAL: Final = re.compile(r"\b((republic|kingdom|commonwealth) of|sar|city)\b|\(.*\)", re.IGNORECASE)
_TITLES: Final = ("republicof", "kingdomof", "commonwealthof")
_REMARK: Final = re.compile(r"\(((?:[^()]|\([^()]*\))*)\)")
_REMARKS_MAX: Final = 3
# Maps a country to the places that people write beside it, although they have their own codes.
_TERRITORIES: Final = {
    "AU": ("CC", "CX", "HM", "NF"),
    "CN": ("HK", "MO", "TW"),
    "DK": ("FO", "GL"),
    "FI": ("AX",),
    "FR": ("BL", "GF", "GP", "MF", "MQ", "NC", "PF", "PM", "RE", "TF", "WF", "YT"),
    "GB": ("AI", "BM", "FK", "GG", "GI", "GS", "IM", "IO", "JE", "KY", "MS", "PN", "SH", "TC", "VG"),
    "NL": ("AW", "BQ", "CW", "SX"),
    "NO": ("BV", "SJ"),
    "NZ": ("CK", "NU", "TK"),
    "US": ("AS", "GU", "MP", "PR", "UM", "VI"),
}
# These countries share a name with a place that has another code, so an unknown remark may mean that place.
_AMBIGUOUS: Final = frozenset({"CG", "CY", "DM", "GE", "GN", "GY", "IE", "KR", "MF", "SD", "SX", "WS"})
# Words for territories, besides their own names and those of their time zones. The pattern applies to `_english_key`.
_OVERSEAS: Final = re.compile(
    r"islands|channel|antill|caribbean|westindies|overseas|outremer|territor|formosa|kowloon|^(roc|sar|dom|tom|domtom)$"
)
# ISO lists Taiwan, Åland and Ulster as regions, but addresses there can have another country's code.
_DOUBTFUL_REGIONS: Final = ("CN-TW", "FI-01", "IE-U")
# People leave out the ends of ISO's "London, City of" and "Beijing Shi".
_REGION_SUFFIX: Final = re.compile(r"(,.*| \[.*| Shi| Sheng)$")
# Remarks that change no country. The pattern applies to the result of `_english_key`.
_NEUTRAL: Final = re.compile(
    r"(mainland|continental|contiguous|metropol(e|itan|itaine)|country|eu|europe|rep(ublic)?|kingdom)?"
)
# A form's country drop-down often has a placeholder entry that starts with one of these words.
_PLACEHOLDERS: Final = ("select", "choose", "pleaseselect", "pleasechoose", "pickacountry")
_NOTHING: Final = frozenset({"country", "yourcountry", "none", "null", "undefined"})


def load_country_names() -> None:
    """Loads the tables that `country_code` otherwise loads on first use, which is too slow for an event loop."""
    _codes_and_printed_names()
    _by_alpha_3()
    _in_storefront_languages()
    _in_english()
    _in_other_languages()
    # pycountry reads the regions of all countries together.
    _regions(CODES[0])
    _calling_code(CODES[0])


def may_be_country(text: str) -> bool:
    """Returns whether `text` could name a country. Numbers and drop-down placeholders cannot."""
    written = key(text)
    return any(map(str.isalpha, written)) and written not in _NOTHING and not written.startswith(_PLACEHOLDERS)


def country_code(text: str) -> str | None:
    """Returns one of CODES, or None if the country is unknown or ambiguous."""
    if code := _codes_and_printed_names().get(text) or _look_up(text):
        return code
    remarks = list(_REMARK.finditer(text))
    if not 0 < len(remarks) <= _REMARKS_MAX:
        return None
    last = remarks[-1]
    return _with_remark(text[: last.start()] + text[last.end() :], last[1])


def country_with_code(letters: str) -> str | None:
    """Returns one of CODES for an alpha-2 or alpha-3 code of ISO 3166, in upper case."""
    return letters if letters in CODES else _by_alpha_3().get(letters)


def is_region(code: str, text: str) -> bool:
    """Returns whether the text is the name or the code of a state, province or other region of the country."""
    return _english_key(text) in _regions(code)


def country_of_address(address: str) -> str | None:
    """Returns the country whose name ends a postal address. A code does not count, because "CA" may be a state."""
    ending = address.replace(",", "\n").strip().rpartition("\n")[2]
    return None if key(ending).upper() in CODES else country_code(ending)


def country_name(code: str) -> str:
    """Returns the English name, which `country_code` reads back, or an unknown code as it is."""
    return str(Locale("en").territories.get(code, code))


def translated_country_name(code: str) -> str:
    """Returns the name in the current language, or an unknown code as it is."""
    return str(names_locale().territories.get(code, code))


def _look_up(name: str) -> str | None:
    return (
        _in_storefront_languages().get(key(name))
        or _in_english().get(_english_key(name))
        or _as_code(name)
        or _in_other_languages().get(line(name).casefold())
    )


def _as_code(text: str) -> str | None:
    """Accents and slashes count here: "Mỹ" is Vietnamese for the United States, and "N/A" is not Namibia."""
    has_accent = any(map(unicodedata.combining, unicodedata.normalize("NFD", text)))
    if has_accent or "/" in text:
        return None
    return country_with_code(_english_key(text).upper())


def _with_remark(name: str, remark: str) -> str | None:
    """Reads a name together with a remark in brackets, which can confirm, change or contradict it."""
    # An alphabetical list inverts names, as in "Ireland (Northern)".
    if inverted := _look_up(f"{remark} {name.strip()}"):
        return inverted
    code = country_code(name)
    if code is None:
        return None
    other = _look_up(remark)
    if other in _TERRITORIES.get(code, ()):
        return other
    if other == code or code in _TERRITORIES.get(other or "", ()) or _describes(code, remark):
        return code
    return None if other or code in _AMBIGUOUS or _may_mean_territory(code, remark) else code


def _may_mean_territory(code: str, remark: str) -> bool:
    """True for "France (Tahiti)" and "UK (Channel Islands)", but not for "UK (Yorkshire)"."""
    if code not in _TERRITORIES:
        return False
    places = []
    for territory in _TERRITORIES[code]:
        zones = get_global("territory_zones").get(territory, ())
        places += [country_name(territory), *(zone.rpartition("/")[2] for zone in zones)]
    written = _english_key(remark)
    return bool(_OVERSEAS.search(written)) or any(_english_key(place) in written for place in places)


def _describes(code: str, remark: str) -> bool:
    """Whether the remark is a neutral word, or the country's calling code, or one of its regions."""
    written = _english_key(remark)
    if _NEUTRAL.fullmatch(written) or written == _calling_code(code):
        return True
    return is_region(code, remark)


@cache
def _codes_and_printed_names() -> dict[str, str]:
    """A shortcut: `_look_up` reads these texts too, but first loads the names in several languages."""
    names = Locale("en").territories
    return {text: code for code in CODES for text in (code, names.get(code, code))}


@cache
def _iso_names() -> dict[str, list[str]]:
    """Maps each country's code to its usual, short and official English names."""
    import pycountry  # noqa: PLC0415

    fields = ("name", "common_name", "official_name")
    return {
        country.alpha_2: [name for field in fields if (name := getattr(country, field, None))]
        for country in pycountry.countries
    }


@cache
def _by_alpha_3() -> dict[str, str]:
    import pycountry  # noqa: PLC0415

    return {country.alpha_3: country.alpha_2 for country in pycountry.countries}


@cache
def _regions(code: str) -> set[str]:
    import pycountry  # noqa: PLC0415

    names = []
    for region in pycountry.subdivisions:
        if region.country_code == code and region.code not in _DOUBTFUL_REGIONS:
            names += [region.name, _REGION_SUFFIX.sub("", region.name), region.code.removeprefix(code)]
    return set(map(_english_key, names))


@cache
def _in_english() -> dict[str, str]:
    full_names, short_names = [], []
    for code in CODES:
        for name in (country_name(code), *_iso_names().get(code, ())):
            for spelling in _spellings(name):
                full_names.append((_english_key(spelling), code))
                short_names.append((_english_key(_OPTIONAL.sub("", spelling)), code))
    names = _ALIASES | _unambiguous(short_names) | _unambiguous(full_names)
    titled = {}
    for (name, code), title in itertools.product(names.items(), _TITLES):
        titled[title + name] = titled[name + title] = code
    return titled | names


def _spellings(name: str) -> Iterator[str]:
    for conjunction, saint in itertools.product((" and ", " & "), ("Saint ", "St ")):
        yield re.sub(r"\b(Saint|St\.) ", saint, re.sub(" (and|&) ", conjunction, name))


@cache
def _in_storefront_languages() -> dict[str, str]:
    keys = []
    for language in _LANGUAGES:
        territories = Locale(language).territories
        for code in CODES:
            name = territories.get(code, code)
            without_umlauts = name.lower().translate(_UMLAUTS)
            keys += [(key(name), code), (key(without_umlauts), code)]
    return _unambiguous(keys)


@cache
def _in_other_languages() -> dict[str, str]:
    """Loads about 30,000 translated country names, so lookups try this table last."""
    import pycountry  # noqa: PLC0415

    names: set[tuple[str, str]] = set()
    for file in Path(pycountry.LOCALES_DIR).glob("*/LC_MESSAGES/iso3166-1.mo"):
        with file.open("rb") as opened:
            translate = gettext.GNUTranslations(opened).gettext
        names.update((translate(name), code) for code, english in _iso_names().items() for name in english)
    return _unambiguous((line(name).casefold(), code) for name, code in names)


def _calling_code(code: str) -> str:
    from phonenumbers import country_code_for_region  # noqa: PLC0415 - slow, and only a rare remark needs it

    return str(country_code_for_region(code))


def _english_key(name: str) -> str:
    return key(re.sub(r"(?i)\bthe\b", "", name))


def _unambiguous(names: Iterable[tuple[str, str]]) -> dict[str, str]:
    """Maps names to country codes, omitting names that several countries share."""
    codes: dict[str, set[str]] = {}
    for name, code in names:
        codes.setdefault(name, set()).add(code)
    return {name: next(iter(meant)) for name, meant in codes.items() if name and len(meant) == 1}
