"""Derives each country's address requirements from Google's address data. Only definite errors are rejected."""

import re
from dataclasses import dataclass
from functools import cache

from i18naddress import load_validation_data

from utils.domain.spelling import key
from utils.i18n.countries import country_code, country_with_code, is_region

# Google's data requires a city for Monaco and the Vatican, but customers there need not enter one.
_CITY_STATES = frozenset({"MC", "VA"})
# Some people write a country prefix before a postal code, as in D-10115 and LT01103.
_COUNTRY_LETTERS = re.compile(r"\A(?P<letters>[A-Z]{1,3})(?: *(?P<hyphen>-)| *(?=[0-9]))")
# Many of these prefixes are the codes on vehicles, and not those of ISO 3166.
_VEHICLE_CODES = {
    "A": "AT", "B": "BE", "D": "DE", "E": "ES", "F": "FR", "FL": "LI", "H": "HU", "I": "IT", "L": "LU", "M": "MT",
    "N": "NO", "P": "PT", "RSM": "SM", "S": "SE", "SF": "FI", "SLO": "SI", "UK": "GB", "V": "VA",
}  # fmt: skip
# In Turkey, "PK" abbreviates "postal code". It is also the code of Pakistan, whose postal codes have the same format.
_ABBREVIATIONS = {"TR": "PK"}
# These places have their own country codes, but their postal codes also fit another country. The first match counts.
_TERRITORIES = {
    "AU": ("CC", "CX", "NF"),
    "CH": ("LI",),
    "DK": ("GL",),
    "FI": ("AX",),
    "FR": ("MC", "BL", "MF", "GP", "GF", "MQ", "NC", "PF", "PM", "RE", "WF", "YT"),
    "GB": ("GG", "IM", "JE"),
    "GP": ("BL", "MF"),
    "IT": ("SM", "VA"),
    "NO": ("SJ",),
    "US": ("AS", "FM", "GU", "MH", "MP", "PR", "PW", "VI"),
}
# Google's data gives these places the whole range of Guadeloupe or Norway.
_OWN_RANGES = {"BL": "97133", "MF": "97150", "SJ": r"917\d|8099"}
# These old postal code formats are still used, but are missing from Google's data. Portugal added three digits in 1998.
_ALSO_IN_USE = {"PT": r"\d{4}"}


@dataclass(frozen=True)
class AddressRules:
    # The country is an ISO 3166 alpha-2 code.
    country: str
    needs_city: bool
    needs_postal_code: bool
    # The postal code format is None if the country does not require a postal code, in which case any text is accepted.
    form: re.Pattern[str] | None
    # A valid postal code, shown as an example in error messages.
    example: str

    def fits(self, postal_code: str) -> bool:
        """Returns whether the postal code matches the country's format, ignoring spaces and punctuation."""
        if self.foreign_country_of(postal_code):
            return False
        return self.form is None or _has_format_of(self.country, postal_code)

    def foreign_country_of(self, postal_code: str) -> str:
        """Returns "IT" for "I-00184", unless this country is Italy. Returns "" if no prefix names another country."""
        prefix = _COUNTRY_LETTERS.match(postal_code.strip().upper())
        if not self.country or prefix is None or self._is_own_prefix(prefix, postal_code):
            return ""
        named = _VEHICLE_CODES.get(prefix["letters"]) or country_with_code(prefix["letters"]) or self.country
        shares_codes = named in _TERRITORIES.get(self.country, ()) or self.country in _TERRITORIES.get(named, ())
        # Most letters are some country's code. Singapore's "S238823" is not Swedish, because it has six digits.
        return named if named != self.country and not shares_codes and _has_format_of(named, postal_code) else ""

    def _is_own_prefix(self, prefix: re.Match[str], postal_code: str) -> bool:
        letters, own_format = prefix["letters"], _format_of(self.country)
        # Where there are no postal codes, people enter box numbers, such as "N-4843" in the Bahamas.
        if own_format is None or letters == _ABBREVIATIONS.get(self.country):
            return True
        # The letters may be part of the code itself, as in the British "E1 6AN" and the Irish "D02 X285".
        if _matches(own_format, postal_code):
            return True
        # They may also be a state's, as in "CA 94105". After a hyphen, the code must lie in that state: "MA-02139".
        if not prefix["hyphen"]:
            return is_region(self.country, letters)
        start = _starts_by_region(self.country).get(letters)
        return bool(start and re.match(start, _without_prefix(postal_code)))

    def territory_of(self, postal_code: str) -> str:
        """Returns "RE" for France's 97400, which is in Réunion. Returns "" for a code of the country proper."""
        for territory in _TERRITORIES.get(self.country, ()):
            if any(_matches(_range_of(territory), code) for code in (postal_code, _without_prefix(postal_code))):
                return territory
        return ""


_UNKNOWN = AddressRules("", needs_city=True, needs_postal_code=False, form=None, example="")


def address_rules(country: str) -> AddressRules:
    """`country` is the customer's input: a name or a code. Unknown countries get default rules."""
    code = country_code(country)
    return _rules(code) if code else _UNKNOWN


@cache
def _rules(code: str) -> AddressRules:
    try:
        data = load_validation_data(code)[code]
    except ValueError:
        return _UNKNOWN
    # In Google's list of required fields, A is the street, C the city and Z the postal code. The default is AC.
    required = data.get("require", "AC")
    needs_postal_code = "Z" in required
    return AddressRules(
        country=code,
        needs_city="C" in required and code not in _CITY_STATES,
        needs_postal_code=needs_postal_code,
        form=_format_of(code) if needs_postal_code else None,
        example=data.get("zipex", "").partition(",")[0],
    )


@cache
def _format_of(country: str) -> re.Pattern[str] | None:
    """Returns None if the country has no postal codes."""
    try:
        form = load_validation_data(country)[country].get("zip")
    except ValueError:
        return None
    if country in _ALSO_IN_USE:
        form = f"{form}|{_ALSO_IN_USE[country]}"
    return re.compile(form) if form else None


@cache
def _starts_by_region(country: str) -> dict[str, str]:
    """Maps the key of each of the country's regions to a pattern for the start of its postal codes."""
    regions = load_validation_data(country).items()
    return {path.removeprefix(f"{country}/"): data["zip"] for path, data in regions if "/" in path and "zip" in data}


def _has_format_of(country: str, postal_code: str) -> bool:
    form, bare = _format_of(country), _without_prefix(postal_code)
    return form is not None and any(_matches(form, code) for code in (postal_code, bare, country + bare))


@cache
def _range_of(territory: str) -> re.Pattern[str]:
    return re.compile(_OWN_RANGES.get(territory) or load_validation_data(territory)[territory]["zip"])


def _without_prefix(postal_code: str) -> str:
    return _COUNTRY_LETTERS.sub("", postal_code.strip().upper()).strip()


def _matches(form: re.Pattern[str], postal_code: str) -> bool:
    code = key(postal_code).upper()
    separated = (code[:at] + sign + code[at:] for at in range(1, len(code)) for sign in (" ", "-"))
    return bool(form.fullmatch(code)) or any(map(form.fullmatch, separated))
