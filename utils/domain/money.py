"""Amounts of money are integer cents of one currency."""

from typing import Final

# The ISO 4217 code of the currency in which the shop sells.
CURRENCY_CODE: Final = "EUR"
SHIPPING_CENTS: Final = {"Standard": 0, "Express": 499, "Next-Day": 999}

# The largest amount of one order is far below the largest signed 64-bit integer.
AMOUNT_CENTS_MAX: Final = 10**12


def format_cents(amount_cents: int) -> str:
    """Returns "12.34" for 1234."""
    return f"{amount_cents // 100}.{amount_cents % 100:02d}"
