"""The settings file as several forms, so that a form is validated exactly as an import is.

A field has the name of its key in the file, such as "delivery[2].price". Its value is the text that a person typed.
"""

import hashlib
import re
from collections.abc import Iterable, Iterator, Mapping
from typing import Any, Final

import msgspec

from bookstore.shop.settings_file.problems import SettingsProblem, problem
from bookstore.shop.settings_file.reading import InvalidSettingsError, read_document
from bookstore.shop.settings_file.writing import as_document, leaves
from utils.i18n.countries import country_code, country_name
from utils.settings.other_countries import OTHERS
from utils.settings.schema import EVERYWHERE, SETTINGS, Publisher, ShopSettings, publisher_key, settings_in

Fields = Mapping[str, str]

_TABLES: Final = {
    "details": (),
    "storefront": (),
    "delivery": ("delivery",),
    "tax": ("tax",),
    "policies": ("texts", "notice"),
    "publishers": ("publishers",),
    "payments": ("payment", "limits"),
    "pause": ("pause",),
}
# The top-level keys of the file that each form replaces.
SECTIONS: Final = {
    section: (*(key for key, setting in settings_in("").items() if setting.section == section), *tables)
    for section, tables in _TABLES.items()
}
RATE_PREFIX: Final = "tax.by_country."
REST_OF_WORLD: Final = RATE_PREFIX + EVERYWHERE
# The value of a boolean setting's checkbox, which is also what `leaves` makes of it.
TICKED: Final = str(True)
# A form chooses between collection and delivery with a field of its own, which is called "kind".
_OPTION_KEYS: Final = tuple(key for key in settings_in("delivery") if key != "collect")
METHODS: Final = tuple(key for key in SETTINGS if key.rpartition(".")[0] == "payment")


def fields_of(settings: ShopSettings, section: str) -> dict[str, str]:
    """Returns what a form shows for these settings."""
    if section == "publishers":
        return publisher_fields(settings.publishers)
    document = {key: value for key, value in as_document(settings).items() if key in SECTIONS[section]}
    options = document.pop("delivery", ())
    fields = dict(leaves(document)) | {f"payment.{method}": "on" for method in document.get("payment", ())}
    for number, option in enumerate(options, 1):
        kind = _kind(option)
        countries = option["countries"] if kind == "countries" else ()
        # Commas separate the countries, so a name that contains one would not be read back.
        names = ", ".join(code if "," in country_name(code) else country_name(code) for code in countries)
        shown = {key: option.get(key, "") for key in _OPTION_KEYS} | {"kind": kind, "countries": names}
        fields |= {f"delivery[{number}].{key}": value for key, value in shown.items()}
    return fields


def publisher_fields(publishers: Iterable[Publisher]) -> dict[str, str]:
    """A shop may have thousands of publishers, so their form may show any few. `read_form` keeps the others."""
    return dict(leaves({f"publishers[{n}]": msgspec.structs.asdict(each) for n, each in enumerate(publishers, 1)}))


def fingerprint(settings: ShopSettings, section: str) -> str:
    """Changes whenever a value in this form does, so that a stale form can be recognised."""
    return hashlib.sha256(msgspec.json.encode(fields_of(settings, section), order="sorted")).hexdigest()


def read_form(settings: ShopSettings, section: str, fields: Fields) -> ShopSettings:
    """Returns `settings` with one section replaced. Raises InvalidSettingsError, with a sentence for each field."""
    document = as_document(settings)
    problems: dict[str, SettingsProblem] = {}
    match section:
        case "delivery":
            document |= {"currency": fields.get("currency", ""), "delivery": _options(fields)}
        case "tax":
            document["tax"] = _typed(fields, "tax") | {"by_country": _rates(fields, problems)}
        case "policies":
            document["texts"] = _typed(fields, "texts")
            document["notice"] |= _typed(fields, "notice")
        case "publishers":
            document["publishers"] = _publishers(fields, settings)
        case "pause":
            document["pause"] = _typed(fields, "pause")
        case "payments":
            document["limits"] = _typed(fields, "limits")
            document["payment"] = {key.rpartition(".")[2]: _typed(fields, key) for key in METHODS if fields.get(key)}
        case _:
            document |= {key: value for key, value in _typed(fields, "").items() if key in SECTIONS[section]}
    try:
        wanted = read_document(document)
    except InvalidSettingsError as error:
        added = {RATE_PREFIX + fields.get("tax.new_country", ""): "tax.new_percent"}
        problems |= {added.get(key, key): cause for key, cause in error.problems.items()}
    if problems:
        raise InvalidSettingsError(
            "some settings are not valid", {key: each.in_form() for key, each in problems.items()}
        )
    return wanted


def section_of(field: str) -> str:
    return next(section for section, keys in SECTIONS.items() if re.split(r"[.\[]", field)[0] in keys)


def delivery_rows(fields: Fields) -> list[str]:
    """Returns the prefix of each delivery option's fields, such as "delivery[2]"."""
    return rows_of(fields, "delivery")


def rows_of(fields: Fields, array: str) -> list[str]:
    return [found[1] for key in fields if (found := re.fullmatch(rf"({array}\[[0-9]{{1,4}}\])\.name", key))]


def _typed(fields: Fields, table: str) -> dict[str, object]:
    """Returns the single values of one table of the file. An image stays as it is unless the form has its field."""
    typed: dict[str, object] = {}
    for key, setting in settings_in(table).items():
        name = f"{table}.{key}" if table else key
        if setting.kind not in ("image", "graphic") or name in fields:
            typed[key] = fields.get(name) == TICKED if setting.kind == "boolean" else fields.get(name, "")
    return typed


def _publishers(fields: Fields, settings: ShopSettings) -> list[dict[str, str] | None]:
    """The form's rows come first, and an empty one is None, so that each has the same number in messages."""
    rows = [
        {key: fields.get(f"{row}.{key}", "") for key in settings_in("publishers")}
        for row in rows_of(fields, "publishers")
    ]
    shown = {publisher_key(row["name"]) for row in rows}
    others = (msgspec.structs.asdict(each) for each in settings.publishers if publisher_key(each.name) not in shown)
    return [*(row if (row["address"] + row["contact"]).strip() else None for row in rows), *others]


def _kind(option: Mapping[str, Any]) -> str:
    if option.get("collect"):
        return "collect"
    return {EVERYWHERE: "elsewhere", OTHERS: "others"}.get(option["countries"][0], "countries")


def _options(fields: Fields) -> list[dict[str, Any] | None]:
    """A removed or empty row is None, so that each option has the same number in messages as in the form."""
    last = max((int(row.removeprefix("delivery[").removesuffix("]")) for row in delivery_rows(fields)), default=0)
    return [_option(fields, f"delivery[{number}]") for number in range(1, last + 1)]


def _option(fields: Fields, row: str) -> dict[str, Any] | None:
    option: dict[str, Any] = {key: fields.get(f"{row}.{key}", "") for key in _OPTION_KEYS}
    if fields.get(f"{row}.remove") or not any(map(str.strip, option.values())):
        return None
    match fields.get(f"{row}.kind"):
        case "collect":
            return option | {"countries": "", "collect": True}
        case "others":
            return option | {"countries": [OTHERS]}
        case "elsewhere":
            return option | {"countries": [EVERYWHERE]}
    return option | {"countries": list(_countries(option["countries"])) or ""}


def _countries(text: str) -> Iterator[str]:
    """Yields a code for each country that is known, and otherwise what was typed."""
    for name in filter(None, map(str.strip, re.split(r"[,;\n]", text))):
        codes = name.split() if re.fullmatch(r"[A-Z]{2}( +[A-Z]{2})+", name) else [name]
        yield from (country_code(each) or each for each in codes)


def _rates(fields: Fields, problems: dict[str, SettingsProblem]) -> dict[str, str]:
    rates = {key.removeprefix(RATE_PREFIX): rate for key, rate in fields.items() if key.startswith(RATE_PREFIX)}
    rates = {country: rate for country, rate in rates.items() if rate.strip()}
    country, rate = fields.get("tax.new_country", ""), fields.get("tax.new_percent", "")
    if country in rates:
        problems["tax.new_country"] = problem("second_rate", country=country)
    elif country:
        rates[country] = rate
    elif rate.strip():
        problems["tax.new_country"] = problem("rate_without_country")
    return rates
