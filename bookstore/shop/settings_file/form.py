"""The settings file as five forms, so that a form is validated exactly as an import is.

A field has the name of its key in the file, such as "delivery[2].price". Its value is the text that a person typed.
"""

import hashlib
import re
from collections.abc import Iterator, Mapping
from typing import Any, Final

import msgspec

from bookstore.shop.settings_file.reading import InvalidSettingsError, read_document
from bookstore.shop.settings_file.values import EVERYWHERE
from bookstore.shop.settings_file.writing import as_document, leaves
from utils.domain.settings import ShopSettings
from utils.i18n.countries import country_code, country_name

Fields = Mapping[str, str]

# The top-level keys of the file that each form replaces. The currency goes with the only amounts that the file has.
SECTIONS: Final = {
    "details": ("name", "email", "phone", "address", "url", "locale", "time_zone"),
    "delivery": ("currency", "delivery"),
    "tax": ("tax",),
    "policies": ("texts",),
    "payments": ("payment", "limits"),
}
RATE_PREFIX: Final = "tax.by_country."
_AMOUNTS: Final = ("price", "each_further_book", "free_from")
_METHODS: Final = {
    "stripe": ("minutes",),
    "prepayment": ("account_holder", "iban", "bic", "account", "days"),
    "onCollection": ("days",),
}
# Some causes name the syntax of the file, which a form does not show.
_FORM_WORDS: Final = {
    r"^is missing: list codes.*": "name at least one country",
    r"^must have from (.*) options": r"the shop needs from \1 delivery options",
    r"is not a two-letter ISO 3166 country code.*?(?=;|$)": "is not a country",
    r"must be either country codes.*": "name the countries, separated by commas",
    r"also serves \*": "also serves all other countries",
    r"delivery\[(\d+)\]": r"option \1",
    r"^needs a \[\[delivery.*": "paying on collection needs a delivery option with which customers collect their books",
    r"customers need an iban.*": "customers need an IBAN or other account details",
    r"`account`": "“Other account details”",
    r"^secrets do not belong.*": "looks like a password or a secret key, which must not be stored in the settings",
    r"^(is|has|must|looks)\b": r"this \1",
}


def fields_of(settings: ShopSettings, section: str) -> dict[str, str]:
    """Returns what a form shows for these settings."""
    document = {key: value for key, value in as_document(settings).items() if key in SECTIONS[section]}
    options = document.pop("delivery", ())
    fields = dict(leaves(document)) | {f"payment.{method}": "on" for method in document.get("payment", ())}
    for number, option in enumerate(options, 1):
        countries = option.get("countries", ())
        kind = "collect" if option.get("collect") else "elsewhere" if EVERYWHERE in countries else "countries"
        # Commas separate the countries, so a name that contains one would not be read back.
        names = ", ".join(c if "," in country_name(c) else country_name(c) for c in countries if c != EVERYWHERE)
        shown = {key: option.get(key, "") for key in ("name", *_AMOUNTS)} | {"kind": kind, "countries": names}
        fields |= {f"delivery[{number}].{key}": value for key, value in shown.items()}
    return fields


def fingerprint(settings: ShopSettings, section: str) -> str:
    """Changes whenever a value in this form does, so that a stale form can be recognised."""
    return hashlib.sha256(msgspec.json.encode(fields_of(settings, section), order="sorted")).hexdigest()


def read_form(settings: ShopSettings, section: str, fields: Fields) -> ShopSettings:
    """Returns `settings` with one section replaced. Raises InvalidSettingsError, with a sentence for each field."""
    document = as_document(settings)
    problems: dict[str, str] = {}
    # Removed and empty rows are left out, so an option's number in the file can differ from that in the form.
    rows = [row for row in delivery_rows(fields) if _is_filled(fields, row)] if section == "delivery" else []
    match section:
        case "delivery":
            document |= {"currency": fields.get("currency", ""), "delivery": [_option(fields, row) for row in rows]}
        case "tax":
            document["tax"] = {"percent": fields.get("tax.percent", ""), "by_country": _rates(fields, problems)}
        case "policies":
            document["texts"] = {key: fields.get(f"texts.{key}", "") for key in document["texts"]}
        case "payments":
            document["limits"] = {key: fields.get(f"limits.{key}", "") for key in document["limits"]}
            document["payment"] = {
                method: {key: fields.get(f"payment.{method}.{key}", "") for key in keys}
                for method, keys in _METHODS.items()
                if fields.get(f"payment.{method}")
            }
        case _:
            document |= {key: fields.get(key, "") for key in SECTIONS[section]}
    try:
        wanted = read_document(document)
    except InvalidSettingsError as error:
        added = {RATE_PREFIX + fields.get("tax.new_country", ""): "tax.new_percent"}
        for key, cause in error.problems.items():
            problems[added.get(key) or _renumbered(key, rows)] = _sentence(_renumbered(cause, rows))
    if problems:
        raise InvalidSettingsError("some settings are not valid", problems)
    return wanted


def section_of(field: str) -> str:
    return next(section for section, keys in SECTIONS.items() if re.split(r"[.\[]", field)[0] in keys)


def delivery_rows(fields: Fields) -> list[str]:
    """Returns the prefix of each delivery option's fields, such as "delivery[2]"."""
    return [found[1] for key in fields if (found := re.fullmatch(r"(delivery\[[0-9]{1,4}\])\.name", key))]


def _is_filled(fields: Fields, row: str) -> bool:
    typed = (fields.get(f"{row}.{key}", "").strip() for key in ("name", "countries", *_AMOUNTS))
    return any(typed) and not fields.get(f"{row}.remove")


def _option(fields: Fields, row: str) -> dict[str, Any]:
    option: dict[str, Any] = {key: fields.get(f"{row}.{key}", "") for key in ("name", *_AMOUNTS)}
    match fields.get(f"{row}.kind"):
        case "collect":
            return option | {"collect": True}
        case "elsewhere":
            return option | {"countries": [EVERYWHERE]}
    return option | {"countries": list(_countries(fields.get(f"{row}.countries", ""))) or ""}


def _countries(text: str) -> Iterator[str]:
    """Yields a code for each country that is known, and otherwise what was typed."""
    for name in filter(None, map(str.strip, re.split(r"[,;\n]", text))):
        codes = name.split() if re.fullmatch(r"[A-Z]{2}( +[A-Z]{2})+", name) else [name]
        yield from (country_code(each) or each for each in codes)


def _rates(fields: Fields, problems: dict[str, str]) -> dict[str, str]:
    rates = {key.removeprefix(RATE_PREFIX): rate for key, rate in fields.items() if key.startswith(RATE_PREFIX)}
    rates = {country: rate for country, rate in rates.items() if rate.strip()}
    country, rate = fields.get("tax.new_country", ""), fields.get("tax.new_percent", "")
    if country in rates:
        problems["tax.new_country"] = "This country already has a rate."
    elif country:
        rates[country] = rate
    elif rate.strip():
        problems["tax.new_country"] = "Choose the country for this rate."
    return rates


def _renumbered(text: str, rows: list[str]) -> str:
    return re.sub(r"^delivery\[([0-9]+)\]", lambda found: rows[int(found[1]) - 1], text) if rows else text


def _sentence(cause: str) -> str:
    for pattern, words in _FORM_WORDS.items():
        cause = re.sub(pattern, words, cause)
    return cause[0].upper() + cause[1:] + ("" if cause.endswith("?") else ".")
