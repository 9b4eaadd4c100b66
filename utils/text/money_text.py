"""Amounts as people read and type them."""

import re
from collections.abc import Callable
from decimal import Decimal

from babel import Locale
from babel.numbers import format_currency, is_currency, parse_pattern

from utils.domain.money import AMOUNT_CENTS_MAX, decimals, format_cents


def display_amount(amount_cents: int | Decimal, currency: str, locale: str = "en") -> str:
    """Returns "£12.50" or "¥1,250". `locale` is a language tag, such as "de-CH". Fractions of a cent are kept."""
    language = Locale.parse(locale, sep="-")
    pattern = parse_pattern(language.currency_formats["standard"].pattern)
    pattern.frac_prec = (decimals(currency), decimals(currency) + 2)
    amount = Decimal(amount_cents).scaleb(-decimals(currency))
    return format_currency(amount, currency, pattern, language, currency_digits=False)


def parse_amount(text: str, currency: str) -> int:
    """Reads a number with a decimal point or comma, such as "12.50" or "12,50". Raises ValueError with the cause.

    Thousands separators are refused, because "1,250" means different amounts in different countries.
    """
    places = decimals(currency)
    number = re.fullmatch(r"([0-9]{1,15})(?:[.,]([0-9]+))?", text.strip())
    whole, fraction = number.groups("") if number else ("", "")
    # "1250.00" is a whole number of yen, but "1.000" may be a thousand.
    if not whole or (len(fraction) > places and fraction not in ("0", "00")):
        example = format_cents(1250, currency)
        rule = f"at most {places} decimals" if places else "no decimals"
        raise ValueError(f"write an amount in {currency} like {example}, with {rule} and no symbol or separators")
    amount_cents = int(whole + fraction[:places].ljust(places, "0"))
    if amount_cents > AMOUNT_CENTS_MAX:
        raise ValueError(f"the amount must be at most {format_cents(AMOUNT_CENTS_MAX, currency)}")
    return amount_cents


def rewrite_amounts(text: str, write: Callable[[int, str], str]) -> str:
    """Rewrites each "68.49 EUR" in a notice or a refusal of the queue, whose state machine knows no locale.

    `write` gets the amount in cents, and the currency.
    """

    def rewritten(found: re.Match[str]) -> str:
        whole, fraction, currency = found.groups("")
        is_amount = is_currency(currency) and len(fraction) == decimals(currency)
        return write(int(whole + fraction), currency) if is_amount else found[0]

    return re.sub(r"(?<![\w.,-])(-?[0-9]{1,15})(?:\.([0-9]+))? ([A-Z]{3})\b", rewritten, text)
