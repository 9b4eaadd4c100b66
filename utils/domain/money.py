"""Money is represented as an integer number of cents, in the shop's only currency."""

from typing import Final

# The ISO 4217 code of the currency in which the shop sells.
CURRENCY_CODE: Final = "EUR"
SHIPPING_CENTS: Final = {"Standard": 0, "Express": 499, "Next-Day": 999}

# The maximum amount of one order. It is far below 2**63, so amounts fit safely in signed 64-bit integers.
AMOUNT_CENTS_MAX: Final = 10**12


def format_cents(amount_cents: int) -> str:
    """Returns "12.34" for 1234."""
    return f"{amount_cents // 100}.{amount_cents % 100:02d}"
