"""Parses and validates a settings file."""

import re
import tomllib
from collections.abc import Callable, Collection, Mapping, Sequence
from decimal import Decimal
from functools import partial, reduce
from pathlib import Path
from typing import IO, Any, Final

from msgspec.structs import replace

from bookstore.shop.book_lists.encodings import unicode_encoding
from bookstore.shop.errors import InvalidInputError
from bookstore.shop.settings_file import values
from bookstore.shop.settings_file.problems import SettingsProblem, problem, problem_of
from bookstore.shop.settings_file.table import Parse, SettingsTable
from utils.domain.delivery import DeliveryOption
from utils.domain.money import CURRENCY_CODE
from utils.domain.order import UnpaidLimits
from utils.i18n.countries import country_of_address
from utils.settings import stored
from utils.settings.other_countries import OTHERS, unlisted_countries
from utils.settings.schema import (
    EVERYWHERE,
    NEEDED_LIVE,
    Notice,
    OnCollection,
    Pause,
    Prepayment,
    Publisher,
    Setting,
    ShopSettings,
    Stripe,
    Tax,
    Texts,
    publisher_key,
    settings_in,
)

FILE_BYTES_MAX: Final = 4 * 1024 * 1024
DELIVERY_OPTIONS_MAX: Final = 500


class InvalidSettingsError(InvalidInputError):
    """`problems` maps each wrong key, such as "delivery[2].price", to the cause, which is a text with a `code`."""

    def __init__(self, message: str, problems: Mapping[str, SettingsProblem]) -> None:
        super().__init__(message)
        self.problems = problems


def read_file(file: IO[bytes], directory: Path | None = None) -> ShopSettings:
    """Raises InvalidInputError, whose message lists every wrong key with its cause.

    An image may be a path, which starts at `directory`. Pass no directory for a file that must not read other files.
    """
    return read_document(_document(file), directory)


def read_document(document: Mapping[str, Any], directory: Path | None = None) -> ShopSettings:
    """Validates the tables of a settings file, which may also come from a form. Raises InvalidSettingsError."""
    problems: dict[str, SettingsProblem] = {}
    settings = _settings(SettingsTable(document, "", problems), directory)
    if problems:
        count = "a problem" if len(problems) == 1 else f"{len(problems):,} problems"
        message = "\n  ".join([f"the file has {count}:", *map(": ".join, problems.items())])
        raise InvalidSettingsError(message, problems)
    try:
        stored.encode(settings)
    except ValueError as error:
        raise InvalidSettingsError(f"texts: {error}", {"texts": problem("too_large", cause=error)}) from None
    return settings


def _document(file: IO[bytes]) -> dict[str, Any]:
    data = file.read(FILE_BYTES_MAX + 1)
    if len(data) > FILE_BYTES_MAX:
        raise InvalidInputError(f"the file exceeds the limit of {FILE_BYTES_MAX >> 20} MB")
    try:
        text = re.sub(r"\r\r\n|\r\n?", "\n", data.decode(unicode_encoding(data)))
    except UnicodeDecodeError as error:
        number = data.count(b"\n", 0, error.start) + 1
        raise InvalidInputError(f"line {number} is not valid UTF-8: save the file with the encoding UTF-8") from None
    try:
        document = tomllib.loads(text, parse_float=Decimal)
    except (ValueError, ArithmeticError, RecursionError) as error:
        raise InvalidInputError(f"the file is not valid TOML: {error}{_syntax_hint(text, str(error))}") from None
    if not document:
        # An empty file is more likely a failed export than a wish to reset every setting.
        raise InvalidInputError("the file has no settings")
    return document


def _syntax_hint(text: str, error: str) -> str:
    """The hint never quotes the line, because the line could hold a secret."""
    number = re.search(r"at line (\d+)", error)
    line = text.split("\n")[int(number[1]) - 1] if number else text.rpartition("\n")[2]
    hints = {
        r"\*\s*=": 'put the asterisk in quotation marks, as in "*" = "0"',
        r"=\s*\[?\s*[“”„‘’«]": 'use straight quotation marks (")',
        r"^[^\"']*[\xa0\u3000]": "replace the line's special spaces with ordinary ones",
        r"=\s*[0-9]+,[0-9]": 'put the number in quotation marks, as in "2,90"',
        r"=\s*\[?\s*[^\s\"'\[{]": 'put text in quotation marks, as in currency = "EUR"',
        r'=\s*"[^"]*$': 'close the quotation marks, or use """ around a text of several lines',
    }
    return next((f". Hint: {hint}" for pattern, hint in hints.items() if re.search(pattern, line[:1000])), "")


def _settings(root: SettingsTable, directory: Path | None) -> ShopSettings:
    tables = ("texts", "notice", "tax", "delivery", "payment", "limits", "pause", "publishers")
    fields = _fields(root, "", tables=tables, directory=directory)
    # Amounts cannot be checked if the currency is invalid.
    currency = fields.get("currency", None if root.has("currency") else CURRENCY_CODE)
    fields |= {
        "texts": Texts(**_fields(root.table("texts"), "texts")),
        "notice": _notice(root.table("notice"), directory),
        "publishers": _publishers(root.tables("publishers")),
        "tax": _tax(root.table("tax"), fields.get("address", "")),
        "pause": Pause(**_fields(root.table("pause"), "pause")),
    }
    if root.has("delivery"):
        fields["delivery"] = _delivery(root, currency)
    elif currency not in (None, CURRENCY_CODE):
        root.refuse("delivery", problem("euro_prices", currency=currency))
    payment = root.table("payment")
    fields |= _payment(payment)
    settings = ShopSettings(**fields, unpaid_limits=UnpaidLimits(**_fields(root.table("limits"), "limits")))
    if settings.on_collection and not any(option.collect for option in settings.delivery):
        payment.refuse("onCollection", problem("no_collection"))
    for *parents, key in (name.split(".") for name in NEEDED_LIVE if settings.is_live):
        if not (table := reduce(SettingsTable.table, parents, root)).has(key):
            table.refuse(key, problem("needed_live"))
    return settings


def _fields(
    table: SettingsTable,
    name: str,
    *,
    tables: Collection[str] = (),
    currency: str | None = None,
    directory: Path | None = None,
) -> dict[str, Any]:
    """Reads the values that SETTINGS lists for the table `name`, and returns the arguments of the table's struct."""
    settings = settings_in(name)
    fields = table.read({key: _parser(setting, currency, directory) for key, setting in settings.items()}, tables)
    for key, setting in settings.items():
        if setting.is_required and key not in fields:
            table.refuse(key, problem("missing"))
            # The struct is still built, so that the remaining problems are found.
            fields[key] = ""
    return {f"{key}_cents" if settings[key].kind == "amount" else key: value for key, value in fields.items()}


def _parser(setting: Setting, currency: str | None, directory: Path | None) -> Parse:
    """Each kind of setting has a function of its name in `values`."""
    parse: Callable[..., object] = getattr(values, setting.kind)
    match setting.kind:
        case "line" | "lines":
            return partial(parse, length_max=setting.maximum)
        case "whole_number":
            return partial(parse, minimum=setting.minimum, maximum=setting.maximum)
        case "books":
            return partial(parse, count_max=setting.maximum)
        case "image" | "graphic":
            return partial(parse, directory=directory)
        case "amount":
            return partial(parse, currency_code=currency) if currency else lambda _: 0
    return parse


def _notice(table: SettingsTable, directory: Path | None) -> Notice:
    notice = Notice(**_fields(table, "notice", directory=directory))
    for key in ("title", "text") if notice != Notice() else ():
        if not table.has(key):
            table.refuse(key, problem("notice_part"))
    return notice


def _publishers(tables: Sequence[SettingsTable]) -> tuple[Publisher, ...]:
    """Sorts them, so that their order in a file or a form is no change."""
    by_key: dict[str, Publisher] = {}
    for table in tables:
        publisher = Publisher(**_fields(table, "publishers"))
        if by_key.setdefault(publisher_key(publisher.name), publisher) is not publisher:
            table.refuse("name", problem("second_publisher", name=values.quoted(publisher.name)))
    return tuple(by_key[key] for key in sorted(by_key))


def _tax(table: SettingsTable, address: str) -> Tax:
    fields = _fields(table, "tax", tables=("by_country",))
    rates, by_country = table.table("by_country"), {}
    percents = rates.read(dict.fromkeys(rates.content, values.percent))
    for key in rates.content:
        try:
            country = key if key == EVERYWHERE else values.country(key)
        except ValueError as error:
            rates.refuse(key, problem_of(error))
            continue
        if country in by_country:
            rates.refuse(key, problem("second_rate", country=country))
        elif key not in percents:
            rates.refuse(key, problem("no_rate"))
        by_country[country] = percents.get(key, "")
    if EVERYWHERE in by_country and "home_country" not in fields:
        fields["home_country"] = country_of_address(address) or ""
        if not fields["home_country"]:
            table.refuse("home_country", problem("no_home_country"))
    return Tax(**fields, by_country=by_country)


def _delivery(root: SettingsTable, currency: str | None) -> tuple[DeliveryOption, ...]:
    tables = root.tables("delivery")
    if not 1 <= len(tables) <= DELIVERY_OPTIONS_MAX:
        root.refuse("delivery", problem("option_count", maximum=DELIVERY_OPTIONS_MAX))
        return ()
    options = [(table, _option(table, currency)) for table in tables]
    # An option whose countries could not be read has none, which must not count as worldwide.
    valid = [(table, option) for table, option in options if not table.is_refused("countries")]
    for index, (table, option) in enumerate(valid):
        for other_table, other in valid[:index]:
            if not option.name or option.name.casefold() != other.name.casefold():
                continue
            clash = partial(problem, other=other_table.number, name=values.quoted(other.name))
            if option.collect or other.collect:
                table.refuse("name", clash("collection_name"))
            elif not option.countries and not other.countries:
                table.refuse("countries", clash("shared_elsewhere"))
            elif option.countries == other.countries == (OTHERS,):
                table.refuse("countries", clash("shared_countries", countries="all other countries"))
            elif shared := set(option.countries) & set(other.countries):
                table.refuse("countries", clash("shared_countries", countries=", ".join(sorted(shared))))
    others = unlisted_countries(option for _, option in options)
    return tuple(_with_others(table, option, others) for table, option in options)


def _with_others(table: SettingsTable, option: DeliveryOption, others: tuple[str, ...]) -> DeliveryOption:
    if option.countries != (OTHERS,):
        return option
    if not others:
        table.refuse("countries", problem("no_other_countries"))
    return replace(option, countries=others)


def _option(table: SettingsTable, currency: str | None) -> DeliveryOption:
    option = DeliveryOption(**_fields(table, "delivery", currency=currency))
    if option.collect and option.countries:
        table.refuse("countries", problem("collection_countries"))
    elif not option.collect and not table.has("countries"):
        table.refuse("countries", problem("no_countries"))
    flat_from, free_from = option.flat_from_cents, option.free_from_cents
    if table.has("flat_from") != table.has("flat_price"):
        table.refuse("flat_price" if table.has("flat_from") else "flat_from", problem("flat_pair"))
    elif flat_from and free_from is not None and free_from <= flat_from:
        table.refuse("flat_from", problem("flat_never"))
    return option


def _payment(table: SettingsTable) -> dict[str, object]:
    table.read({}, tables=("stripe", "prepayment", "onCollection"))
    methods: dict[str, object] = {}
    if "stripe" in table.content:
        methods["stripe"] = Stripe(**_fields(table.table("stripe"), "payment.stripe"))
    if "prepayment" in table.content:
        bank = table.table("prepayment")
        methods["prepayment"] = Prepayment(**_fields(bank, "payment.prepayment"))
        if not bank.has("iban") and not bank.has("account"):
            bank.refuse("iban", problem("no_account"))
    if "onCollection" in table.content:
        methods["on_collection"] = OnCollection(**_fields(table.table("onCollection"), "payment.onCollection"))
    return methods
