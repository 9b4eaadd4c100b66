"""Money is an integer number of a currency's minor units. Names call them cents, also for pence, yen and fils."""

from decimal import Decimal
from typing import Final

# The currency of a shop without settings, and of the orders that were stored without a currency.
CURRENCY_CODE: Final = "EUR"
# The delivery prices of a shop without settings.
SHIPPING_CENTS: Final = {"Standard": 0, "Express": 499, "Next-Day": 999}

# The maximum amount of one order. It is far below 2**63, so amounts fit safely in signed 64-bit integers.
AMOUNT_CENTS_MAX: Final = 10**12

# The currencies of ISO 4217 that do not have two decimals. This table gives stored amounts their meaning, so it cannot
# come from Babel, whose numbers follow usage and change between releases.
_DECIMALS: Final = {
    **dict.fromkeys(("BIF", "CLP", "DJF", "GNF", "ISK", "JPY", "KMF", "KRW", "PYG", "RWF", "UGX", "UYI"), 0),
    **dict.fromkeys(("VND", "VUV", "XAF", "XOF", "XPF"), 0),
    **dict.fromkeys(("BHD", "IQD", "JOD", "KWD", "LYD", "OMR", "TND"), 3),
    **dict.fromkeys(("CLF", "UYW"), 4),
}


def decimals(currency: str) -> int:
    return _DECIMALS.get(currency, 2)


def format_cents(amount_cents: int, currency: str = CURRENCY_CODE) -> str:
    """Returns the plain number, for files: 1234 is "12.34" in euros and "1234" in yen."""
    places = decimals(currency)
    return f"{Decimal(amount_cents).scaleb(-places):.{places}f}"
