"""Writes the amounts in texts for the shop's owner. The back office selects the shop's locale for each request."""

import re
from collections.abc import Callable
from contextvars import ContextVar
from typing import Final

from babel.numbers import is_currency

from utils.domain.money import decimals
from utils.i18n.money_text import display_amount

# The value is a function, because most requests write no amount, and the locale takes a read of the settings.
locale: Final[ContextVar[Callable[[], str]]] = ContextVar("locale", default=lambda: "en")
_PLAIN_AMOUNT: Final = re.compile(r"(?<![\w.,-])(-?[0-9]{1,15})(?:\.([0-9]+))? ([A-Z]{3})\b")


def amount(amount_cents: int, currency: str) -> str:
    return display_amount(amount_cents, currency, locale.get()())


def with_amounts(text: str) -> str:
    """Rewrites each "68.49 EUR" in a notice or a refusal of the queue, whose state machine knows no locale."""

    def rewritten(found: re.Match[str]) -> str:
        whole, fraction, currency = found.groups("")
        is_amount = is_currency(currency) and len(fraction) == decimals(currency)
        return amount(int(whole + fraction), currency) if is_amount else found[0]

    return _PLAIN_AMOUNT.sub(rewritten, text)
