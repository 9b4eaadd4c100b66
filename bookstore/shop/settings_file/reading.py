"""Parses and validates a settings file."""

import re
import tomllib
from collections import Counter
from collections.abc import Mapping
from decimal import Decimal
from functools import partial
from typing import IO, Any, Final

from bookstore.shop.book_lists.encodings import unicode_encoding
from bookstore.shop.errors import InvalidInputError
from bookstore.shop.settings_file import values
from bookstore.shop.settings_file.table import Table
from utils.domain.money import CURRENCY_CODE
from utils.domain.order import UnpaidLimits
from utils.domain.settings import DeliveryOption, OnCollection, Prepayment, ShopSettings, Stripe, Tax, Texts
from utils.settings import stored

FILE_BYTES_MAX: Final = 4 * 1024 * 1024
TEXT_LENGTH_MAX: Final = 100_000
DELIVERY_OPTIONS_MAX: Final = 500
# Stripe accepts a lifetime of 30 minutes to 24 hours. The margins allow for a slow request and a skewed clock.
STRIPE_MINUTES_MIN: Final = 35
STRIPE_MINUTES_MAX: Final = 23 * 60
_SHOP: Final = {
    "name": values.line,
    "email": values.email,
    "phone": values.phone,
    "address": values.lines,
    "url": values.url,
    "currency": values.currency,
    "locale": values.locale,
    "time_zone": values.time_zone,
}
_TEXTS: Final = dict.fromkeys(Texts.__struct_fields__, partial(values.lines, length_max=TEXT_LENGTH_MAX))
_LIMITS: Final = dict.fromkeys(UnpaidLimits.__struct_fields__, partial(values.whole_number, minimum=1, maximum=10**6))
_DAYS: Final = {"days": partial(values.whole_number, minimum=1, maximum=365)}
_STRIPE: Final = {"minutes": partial(values.whole_number, minimum=STRIPE_MINUTES_MIN, maximum=STRIPE_MINUTES_MAX)}
_BANK: Final = {"account_holder": values.line, "iban": values.iban, "bic": values.bic, "account": values.lines}
_AMOUNTS: Final = ("price", "each_further_book", "free_from")
_LIVE_NEEDS: Final = "is missing, and a shop that takes real payments needs it"


class InvalidSettingsError(InvalidInputError):
    """`problems` maps each wrong key, such as "delivery[2].price", to the cause."""

    def __init__(self, message: str, problems: Mapping[str, str]) -> None:
        super().__init__(message)
        self.problems = problems


def read_file(file: IO[bytes]) -> ShopSettings:
    """Raises InvalidInputError, whose message lists every wrong key with its cause."""
    return read_document(_document(file))


def read_document(document: Mapping[str, Any]) -> ShopSettings:
    """Validates the tables of a settings file, which may also come from a form. Raises InvalidSettingsError."""
    problems: dict[str, str] = {}
    settings = _settings(Table(document, "", problems))
    if problems:
        count = "a problem" if len(problems) == 1 else f"{len(problems):,} problems"
        message = "\n  ".join([f"the file has {count}:", *map(": ".join, problems.items())])
        raise InvalidSettingsError(message, problems)
    try:
        stored.encode(settings)
    except ValueError as error:
        raise InvalidSettingsError(f"texts: {error}", {"texts": str(error)}) from None
    return settings


def _document(file: IO[bytes]) -> dict[str, Any]:
    data = file.read(FILE_BYTES_MAX + 1)
    if len(data) > FILE_BYTES_MAX:
        raise InvalidInputError(f"the file exceeds the limit of {FILE_BYTES_MAX >> 20} MB")
    try:
        text = re.sub(r"\r\r\n|\r\n?", "\n", data.decode(unicode_encoding(data) or "utf-8"))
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
        r"=\s*\[?\s*[“”„‘’«]": 'use straight quotation marks (")',
        r"^[^\"']*[\xa0\u3000]": "replace the line's special spaces with ordinary ones",
        r"=\s*[0-9]+,[0-9]": 'put the number in quotation marks, as in "2,90"',
        r"=\s*\[?\s*[^\s\"'\[{]": 'put text in quotation marks, as in currency = "EUR"',
        r'=\s*"[^"]*$': 'close the quotation marks, or use """ around a text of several lines',
    }
    return next((f". Hint: {hint}" for pattern, hint in hints.items() if re.search(pattern, line[:1000])), "")


def _settings(root: Table) -> ShopSettings:
    fields = root.read(_SHOP, tables=("texts", "tax", "delivery", "payment", "limits"))
    # Amounts cannot be checked if the currency is invalid.
    currency = fields.get("currency", None if root.has("currency") else CURRENCY_CODE)
    texts = root.table("texts")
    fields |= {"texts": Texts(**texts.read(_TEXTS)), "tax": _tax(root.table("tax"))}
    if root.has("delivery"):
        fields["delivery"] = _delivery(root, currency)
    elif currency not in (None, CURRENCY_CODE):
        root.refuse("delivery", f"is missing: the default prices are in euros, so a shop in {currency} needs its own")
    payment = root.table("payment")
    fields |= _payment(payment)
    settings = ShopSettings(**fields, unpaid_limits=UnpaidLimits(**root.table("limits").read(_LIMITS)))
    if settings.on_collection and not any(option.collect for option in settings.delivery):
        payment.refuse("onCollection", "needs a [[delivery]] option with collect = true")
    if settings.is_live:
        for table, key in (*((root, key) for key in ("name", "address", "email", "url", "delivery")), (texts, "terms")):
            if not table.has(key):
                table.refuse(key, _LIVE_NEEDS)
    return settings


def _tax(table: Table) -> Tax:
    fields = table.read({"percent": values.percent}, tables=("by_country",))
    rates, by_country = table.table("by_country"), {}
    percents = rates.read(dict.fromkeys(rates.content, values.percent))
    for key in rates.content:
        try:
            country = values.country(key)
        except ValueError as error:
            rates.refuse(key, str(error))
            continue
        if country in by_country:
            rates.refuse(key, f"is a second rate for {country}")
        elif key not in percents:
            rates.refuse(key, "has no rate")
        by_country[country] = percents.get(key, "")
    return Tax(**fields, by_country=by_country)


def _delivery(root: Table, currency: str | None) -> tuple[DeliveryOption, ...]:
    tables = root.tables("delivery")
    if not 1 <= len(tables) <= DELIVERY_OPTIONS_MAX:
        root.refuse("delivery", f"must have from 1 to {DELIVERY_OPTIONS_MAX} options")
        return ()
    options = [(table, _option(table, currency)) for table in tables]
    # An option whose countries could not be read has none, which must not count as "everywhere else".
    valid = [(table, option) for table, option in options if not table.is_refused("countries")]
    for index, (table, option) in enumerate(valid):
        for other_table, other in valid[:index]:
            if not option.name or option.name.casefold() != other.name.casefold():
                continue
            both = f"{other_table.path} is also called {values.quoted(other.name)}"
            if option.collect or other.collect:
                table.refuse("name", f"{both}, and a collection option needs a name of its own")
            elif shared := set(option.countries or values.EVERYWHERE) & set(other.countries or values.EVERYWHERE):
                table.refuse("countries", f"{both} and also serves {', '.join(sorted(shared))}")
    return tuple(option for _, option in options)


def _option(table: Table, currency: str | None) -> DeliveryOption:
    amounts = dict.fromkeys(_AMOUNTS, partial(values.amount, currency_code=currency) if currency else lambda _: 0)
    fields = table.read({"name": values.line, "countries": _countries, **amounts, "collect": values.boolean})
    if not table.has("name"):
        table.refuse("name", "is missing")
    if fields.get("collect") and fields.get("countries"):
        table.refuse("countries", "cannot limit a collection option, because collection needs no address")
    elif not fields.get("collect") and not table.has("countries"):
        table.refuse("countries", 'is missing: list codes such as ["GB", "IE"], or write ["*"] for everywhere else')
    return DeliveryOption(
        **{"name": ""} | {f"{key}_cents" if key in _AMOUNTS else key: value for key, value in fields.items()}
    )


def _countries(value: object) -> tuple[str, ...]:
    listed = value if isinstance(value, list) else [value]
    if listed == [values.EVERYWHERE]:
        return ()
    if not listed or values.EVERYWHERE in listed:
        raise ValueError('must be either country codes, or only ["*"] for everywhere else')
    codes, causes = [], []
    for each in listed:
        try:
            codes.append(values.country(each))
        except ValueError as error:
            causes.append(str(error))
    causes += [f"{code} is listed twice" for code, count in Counter(codes).items() if count > 1]
    if causes:
        raise ValueError("; ".join(causes))
    return tuple(codes)


def _payment(table: Table) -> dict[str, object]:
    table.read({}, tables=("stripe", "prepayment", "onCollection"))
    methods: dict[str, object] = {}
    if "stripe" in table.content:
        methods["stripe"] = Stripe(**table.table("stripe").read(_STRIPE))
    if "prepayment" in table.content:
        bank = table.table("prepayment")
        methods["prepayment"] = Prepayment(**{"account_holder": ""} | bank.read({**_BANK, **_DAYS}))
        if not bank.has("account_holder"):
            bank.refuse("account_holder", "is missing")
        if not bank.has("iban") and not bank.has("account"):
            bank.refuse("iban", "is missing: customers need an iban, or other details in `account`")
    if "onCollection" in table.content:
        methods["on_collection"] = OnCollection(**table.table("onCollection").read(_DAYS))
    return methods
