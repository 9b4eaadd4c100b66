"""Writes the amounts in texts for the shop's owner. The back office selects the shop's locale for each request."""

from collections.abc import Callable
from contextvars import ContextVar
from typing import Final

from utils.text.money_text import display_amount, rewrite_amounts

# The value is a function, because most requests write no amount, and the locale takes a read of the settings.
locale: Final[ContextVar[Callable[[], str]]] = ContextVar("locale", default=lambda: "en")


def amount(amount_cents: int, currency: str) -> str:
    return display_amount(amount_cents, currency, locale.get()())


def with_amounts(text: str) -> str:
    return rewrite_amounts(text, amount)
