"""Lays out a postal address as its country's post expects, with the formats of google-i18n-address.

The library's own `format_address` is not used. It drops the fields that a format lacks, and changes the case.
Invoices use this layout, so a change needs a new edition of them (docs/reference/formats.md).
"""

import re
import unicodedata
from functools import cache
from typing import Final

from i18naddress import get_validation_rules

from utils.domain.order import Address
from utils.domain.spelling import key
from utils.i18n.countries import country_code, translated_country_name

# In a format, %N is the name, %A the street, %C the city, %S the state, %Z the postal code, and %n a line break.
_UNKNOWN_COUNTRY: Final = "%N%n%A%n%Z %C%n%S"
_FIELD: Final = re.compile(r"%([A-Z])")
# Such as "12a", "Nr. 3-5", "7/2/14" or "12, 3º". A parcel locker's customer number has at least six digits.
_HOUSE_NUMBER: Final = re.compile(
    r"(n[or°º]?\.? ?)?\d{1,4} ?([a-z]|bis|ter)?( ?[-–/] ?(\d{1,4}[a-z]?|[a-z]))*(,.*)?", re.IGNORECASE
)
# The main countries that write the house number before the street. The library's formats do not say.
_NUMBER_FIRST: Final = frozenset({
    "AU", "CA", "DZ", "FR", "GB", "GF", "GG", "GP", "HK", "IE", "IM", "IN", "JE", "LK", "LU", "MA", "MC", "MQ", "MT",
    "MY", "NG", "NZ", "PH", "PK", "RE", "SG", "TH", "TN", "US", "VN", "ZA",
})  # fmt: skip


def address_lines(name: str, address: Address, *, street_first: bool = False, joins_number: bool = True) -> list[str]:
    """Returns the lines of a label. The last is the country: in the current language, or as typed if it is unknown.

    The second line, such as a company or a parcel locker's customer number, stands between the name and the street.
    With `street_first`, it always follows the street. With `joins_number`, a second line that is the street's missing
    house number joins the street.
    """
    code = country_code(address.country) or ""
    return lines_in_country(code, name, address, street_first=street_first, joins_number=joins_number)


def lines_in_country(code: str, name: str, address: Address, *, street_first: bool, joins_number: bool) -> list[str]:
    """Like `address_lines`, for a caller that has read the country itself. `code` is empty if it is unknown."""
    street, second = address.street.strip(), address.street2.strip()
    streets = [street, second]
    is_latin = _is_latin("".join((*streets, address.city, address.state)))
    layout, needs_state = _format(code, is_latin=is_latin)
    if not street_first and layout.index("%N") < layout.index("%A"):
        streets = _street_lines(street, second, code) if joins_number else [second, street]
    typed = {"N": name, "A": "\n".join(streets), "C": address.city, "S": address.state, "Z": address.zip}
    values = {field: text.strip() for field, text in typed.items()}
    # Many customers repeat the city in the state field.
    if key(address.state) == key(address.city) and not (needs_state and "%C" in layout):
        values["S"] = ""
    lines = [_filled(line, values, " " if is_latin else "") for line in _with_all_fields(layout, values).split("%n")]
    lines.append(translated_country_name(code) if code else address.country)
    return [line.strip() for line in "\n".join(lines).splitlines() if line.strip()]


def _street_lines(street: str, second: str, country: str) -> list[str]:
    if not _HOUSE_NUMBER.fullmatch(second):
        return [second, street]
    # If the street has its number already, the second one is a flat's, and the two must not run together.
    first_word, last_word = street.partition(" ")[0], street.rpartition(" ")[2]
    has_number = _HOUSE_NUMBER.fullmatch(first_word) or _HOUSE_NUMBER.fullmatch(last_word)
    parts = [second, street] if country in _NUMBER_FIRST else [street, second]
    return parts if has_number else [" ".join(parts)]


def _is_latin(text: str) -> bool:
    letters = filter(str.isalpha, unicodedata.normalize("NFKC", text))
    return all(unicodedata.name(letter, "").startswith(("LATIN", "MODIFIER")) for letter in letters)


@cache
def _format(code: str, *, is_latin: bool) -> tuple[str, bool]:
    """Returns the country's format, and whether its addresses must have a state."""
    try:
        rules = get_validation_rules({"country_code": code}) if code else None
    except ValueError:
        rules = None
    if rules is None:
        return _UNKNOWN_COUNTRY, False
    return rules.address_latin_format if is_latin else rules.address_format, "country_area" in rules.required_fields


def _with_all_fields(layout: str, values: dict[str, str]) -> str:
    """Adds a line for each typed field that the format lacks, unless the format has that text, as in SINGAPORE %Z."""
    fixed_words = {key(word) for word in re.sub(r"%.", " ", layout).split()} - {""}
    for field in "CSZ":
        if f"%{field}" in layout or key(values[field]) in fixed_words:
            continue
        if field != "C":
            layout += f"%n%{field}"
        else:
            # Some formats go from the largest area to the smallest, and end with the name.
            layout = layout.replace("%A", "%C%n%A" if layout.index("%A") < layout.index("%N") else "%A%n%C")
    return layout


def _filled(line: str, values: dict[str, str], space: str) -> str:
    """Fills in one line of a format, without the punctuation and prefixes of its empty fields."""
    prefix, *parts = _FIELD.split(line)
    if not parts:
        return prefix
    text, separator = "", ""
    for index, (field, after) in enumerate(zip(parts[::2], parts[1::2], strict=True)):
        if value := values.get(field, ""):
            # The customer may have typed the prefix already, as in L-1234.
            has_prefix = index > 0 or value.upper().startswith(prefix.strip("- "))
            text += (separator if text else "" if has_prefix else prefix) + value
            separator = after or space
    return text
