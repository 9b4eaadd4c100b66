"""Converts between our minor units, which follow ISO 4217, and Stripe's units (https://docs.stripe.com/currencies)."""

from typing import Final

from utils.domain.money import decimals
from utils.rpc.errors import FailedPrecondition
from utils.text.money_text import display_amount

# Cards allow twelve digits. Some networks allow fewer, and then decline the payment on the page.
UNITS_MAX: Final = 999_999_999_999
# Stripe counts every other currency in hundredths, even ISK and UGX, which have no decimals.
_DECIMALS: Final = {
    **dict.fromkeys(("BIF", "CLP", "DJF", "GNF", "JPY", "KMF", "KRW", "MGA", "PYG", "RWF", "VND", "VUV"), 0),
    **dict.fromkeys(("XAF", "XOF", "XPF"), 0),
    **dict.fromkeys(("BHD", "JOD", "KWD", "OMR", "TND"), 3),
}
# Stripe's real minimum depends on the account's payout currency, so it can still refuse an amount that passes here.
_CENTS_MIN: Final = {"EUR": 50, "GBP": 30, "JPY": 50, "USD": 50}


def to_units(amount_cents: int, currency: str) -> int | None:
    """Returns None if Stripe cannot express the amount. With three decimals, it requires the last one to be 0."""
    units, rest = divmod(amount_cents * _units_per_whole(currency), int(10 ** decimals(currency)))
    return None if rest or (_DECIMALS.get(currency) == 3 and units % 10) else units


def from_units(units: int, currency: str) -> int | None:
    """Returns None for a fraction of our minor unit."""
    amount_cents, rest = divmod(units * int(10 ** decimals(currency)), _units_per_whole(currency))
    return None if rest else amount_cents


def payable_units(amount_cents: int, currency: str) -> int:
    """Raises FailedPrecondition, with a message for the customer, if Stripe is known to refuse the payment."""
    if (units := to_units(amount_cents, currency)) is None:
        rule = f"cannot have {'a third decimal' if decimals(currency) > 2 else 'decimals'} in {currency}"
    elif amount_cents < (cents_min := _CENTS_MIN.get(currency, 1)):
        rule = f"must be at least {display_amount(cents_min, currency)}"
    elif units > UNITS_MAX:
        cents_max = UNITS_MAX * 10 ** decimals(currency) // _units_per_whole(currency)
        rule = f"must be at most {display_amount(cents_max, currency)}"
    else:
        return units
    raise FailedPrecondition(f"A card payment {rule}, and the total is {display_amount(amount_cents, currency)}.")


def _units_per_whole(currency: str) -> int:
    return int(10 ** _DECIMALS.get(currency, 2))
