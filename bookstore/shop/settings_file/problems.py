"""What can be wrong with a setting. Each problem has a code, and words for the file and for a form."""

from collections.abc import Mapping
from typing import Any, Final

# A form puts its label in place of {field}. A message about the file follows the key, so it needs no subject.
MESSAGES: Final = {
    "missing": "{field} is missing",
    "needed_live": "{field} is missing, and a shop that takes real payments needs it",
    "no_tax_rate": "{field} is missing: a live shop needs your tax rate for its invoices, or 0 if you charge no tax",
    "unknown_key": "unknown key: the keys here are {known}{hint}",
    "misspelled_key": "unknown key: did you mean {similar}?",
    "secret": (
        "secrets do not belong in this file: store STRIPE_SECRET_KEY and SMTP_URL with `bookstore secrets set NAME`"
    ),
    "not_table": "{field} must be a table, which starts with the line [{key}]",
    "not_tables": "each entry must start with the line [[{key}]], in double brackets",
    "not_text": "{field} must be text in quotation marks",
    "not_number": "{field} must be a number",
    "not_boolean": "{field} must be true or false, without quotation marks",
    "too_long": "{field} has {length:,} characters, and the limit is {maximum:,}",
    "several_lines": "{field} must be one line",
    "control_character": "{field} has the control character U+{number:04X}",
    "email": "{value} is not one plain email address, such as orders@example.com",
    "phone": "{value} is not a telephone number",
    "url": "{value} is not a web address such as https://shop.example.com, without ? or #",
    "contact": "{value} is neither an email address nor a web address",
    "port": "the port must be from 1 to 65535",
    "currency": "{value} is not a current ISO 4217 code, such as EUR, GBP, JPY or USD",
    "not_spendable": "{value} is not a currency in which customers can pay",
    "locale": "{value} is not a known language tag, such as en-GB, de or ja",
    "time_zone": "{value} is not an IANA time zone{hint}",
    "country": "{value} is not a two-letter ISO 3166 country code{hint}",
    "countries": 'must be either country codes, or only ["others"] for all other countries, or ["*"] for worldwide',
    "country_twice": "{country} is listed twice",
    "negative": "{field} must not be negative",
    "amount": "{value} cannot be used: {cause}",
    "percent": "{value} is not a percentage from 0 to 100 with at most 4 decimals, such as 5.5",
    "whole_number": "{value} is not a whole number from {minimum:,} to {maximum:,}",
    "iban": "{value} is not an IBAN: use `account` for other kinds of account number",
    "iban_checksum": "the checksum of {value} is wrong: look for a typing error",
    "bic": "{value} is not a BIC of 8 or 11 characters, such as DEUTDEFF",
    "colour": "{value} is not a colour such as #1f5c4d",
    "too_many_books": "{field} has {count:,} books, and the limit is {maximum:,}",
    "unreadable_file": "{value} cannot be read: {cause}",
    "not_embedded": "{field} must be a data: URL here, because only a settings file on disk can name another file",
    "no_account": "is missing: customers need an iban, or other details in `account`",
    "no_rate": "{field} has no rate",
    "second_rate": "is a second rate for {country}",
    "no_home_country": (
        'is missing: without your own country\'s code, such as "GB", parcels at home would get the rate for "*"'
    ),
    "rate_without_country": "choose the country for this rate",
    "euro_prices": "{field} is missing: the default prices are in euros, so a shop in {currency} needs its own",
    "option_count": "must have from 1 to {maximum} options",
    "no_countries": 'is missing: list codes such as ["GB", "IE"], or write ["others"] for all other countries',
    "no_other_countries": "the other options already name every country",
    "collection_countries": "cannot limit a collection option, because collection needs no address",
    "collection_name": "delivery[{other}] is also called {name}, and a collection option needs a name of its own",
    "shared_countries": "delivery[{other}] is also called {name} and also serves {countries}",
    "shared_elsewhere": "delivery[{other}] is also called {name} and also serves *",
    "flat_pair": "{field} is missing: a flat price and the total from which it applies belong together",
    "flat_never": "{field} must be below the total from which delivery is free",
    "notice_part": "{field} is missing: a notice needs a title, and a text for customers who cannot read an image",
    "second_publisher": "{name} is listed twice",
    "no_collection": "needs a [[delivery]] option with collect = true",
    "too_large": "{cause}",
    # A library has refused the value in its own words.
    "invalid": "{cause}",
    "several": "{problems}",
}
# A form shows no keys and no TOML syntax, so these problems need other words there.
_IN_A_FORM: Final = {
    "secret": "{field} looks like a password or a secret key, which must not be stored in the settings",
    "country": "{value} is not a country",
    "countries": "name the countries, separated by commas",
    "iban": "{value} is not an IBAN: use “Other account details” for other kinds of account number",
    "no_account": "{field} is missing: customers need an IBAN or other account details",
    "second_rate": "this country already has a rate",
    "no_home_country": "choose your home country, or parcels at home would get the rate for the rest of the world",
    "option_count": "the shop needs from 1 to {maximum} delivery options",
    "no_countries": "name at least one country",
    "collection_name": "option {other} is also called {name}, and a collection option needs a name of its own",
    "shared_countries": "option {other} is also called {name} and also serves {countries}",
    "shared_elsewhere": "option {other} is also called {name} and is also worldwide",
    "no_collection": "paying on collection needs a delivery option with which customers collect their books",
}


class SettingsProblem(str):
    """A message that keeps its code and its details, so that it can be worded again. `problem` creates one."""

    __slots__ = ("code", "details")
    code: str
    details: Mapping[str, Any]

    def in_form(self, field: str = "This") -> "SettingsProblem":
        """Returns the problem as a sentence for a form."""
        text = _words(self.code, self.details, MESSAGES | _IN_A_FORM, field)
        return _with_code(text[0].upper() + text[1:] + ("" if text.endswith("?") else "."), self.code, self.details)


def problem(code: str, **details: object) -> SettingsProblem:
    """Returns a problem in the words of the file. A parser raises it as the argument of a ValueError."""
    return _with_code(_words(code, details, MESSAGES, ""), code, details)


def problem_of(error: ValueError) -> SettingsProblem:
    return (
        error.args[0] if error.args and isinstance(error.args[0], SettingsProblem) else problem("invalid", cause=error)
    )


def _words(code: str, details: Mapping[str, Any], messages: Mapping[str, str], field: str) -> str:
    parts = "; ".join(_words(each.code, each.details, messages, field) for each in details.get("problems", ()))
    return messages[code].format_map({**details, "field": field, "problems": parts}).lstrip()


def _with_code(text: str, code: str, details: Mapping[str, Any]) -> SettingsProblem:
    coded = SettingsProblem(text)
    coded.code, coded.details = code, details
    return coded
