"""Derives each country's address requirements from Google's address data. Only definite errors are rejected."""

import re
from dataclasses import dataclass
from functools import cache

from i18naddress import load_validation_data

from utils.domain.spelling import key
from utils.i18n.countries import country_code

# Google's data requires a city for Monaco and the Vatican, but customers there need not enter one.
_CITY_STATES = frozenset({"MC", "VA"})
# Some people write a country prefix before a postal code, as in D-10115 and LT01103.
_COUNTRY_LETTERS = re.compile(r"\A[A-Z]{1,3}(-| *(?=[0-9]))")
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
        if self.form is None:
            return True
        written = postal_code.strip().upper()
        bare = key(_COUNTRY_LETTERS.sub("", written)).upper()
        for code in (key(written).upper(), bare, f"{self.country}{bare}"):
            separated = (code[:at] + sign + code[at:] for at in range(1, len(code)) for sign in (" ", "-"))
            if self.form.fullmatch(code) or any(map(self.form.fullmatch, separated)):
                return True
        return False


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
    forms = [data["zip"]] if "zip" in data else []
    if code in _ALSO_IN_USE:
        forms.append(_ALSO_IN_USE[code])
    return AddressRules(
        country=code,
        needs_city="C" in required and code not in _CITY_STATES,
        needs_postal_code=needs_postal_code,
        form=re.compile("|".join(forms)) if needs_postal_code and forms else None,
        example=data.get("zipex", "").partition(",")[0],
    )
