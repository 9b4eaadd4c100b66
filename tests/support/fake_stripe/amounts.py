"""Stripe's units and limits for amounts, independent of the product's own tables."""

from decimal import Decimal

from babel.numbers import is_currency

from tests.support.fake_stripe.parameters import Refusal

_NO_DECIMALS = {
    "bif", "clp", "djf", "gnf", "jpy", "kmf", "krw", "mga", "pyg", "rwf", "vnd", "vuv", "xaf", "xof", "xpf",
}  # fmt: skip
_THREE_DECIMALS = {"bhd", "jod", "kwd", "omr", "tnd"}
# These have no decimals, but are sent as if they had two.
_TIMES_100 = {"isk", "ugx"}
# The real minimum depends on the payout currency and the exchange rate. The fake pays out in the charge's currency.
_MINIMUM = {
    "aed": 200, "bgn": 100, "czk": 1500, "dkk": 250, "gbp": 30, "hkd": 400, "huf": 17500, "mxn": 1000, "myr": 200,
    "nok": 300, "pln": 200, "ron": 200, "sek": 300, "thb": 1000,
}  # fmt: skip
_MINIMUM_OTHERWISE, _MAXIMUM = 50, 999_999_999_999


def check_charge(amount: int, currency: str, name: str) -> None:
    if not is_currency(currency.upper()):
        raise Refusal(f"Invalid currency: {currency}.", param="currency")
    check_step(amount, currency, name)
    if amount < (minimum := _MINIMUM.get(currency, _MINIMUM_OTHERWISE)):
        raise Refusal(f"The total amount due must be at least {shown(minimum, currency)}.", code="amount_too_small")
    if amount > _MAXIMUM:
        raise Refusal(f"The total amount due must be at most {shown(_MAXIMUM, currency)}.", code="amount_too_large")


def check_step(amount: int, currency: str, name: str) -> None:
    step = 100 if currency in _TIMES_100 else 10 if currency in _THREE_DECIMALS else 1
    if amount % step:
        raise Refusal(f"Amounts in {currency} must be evenly divisible by {step}.", param=name)


def shown(amount: int, currency: str) -> str:
    """What the customer is charged, such as "12.50 GBP" or "1250 JPY"."""
    if currency in _TIMES_100:
        return f"{amount // 100} {currency.upper()}"
    decimals = 0 if currency in _NO_DECIMALS else 3 if currency in _THREE_DECIMALS else 2
    return f"{Decimal(amount).scaleb(-decimals)} {currency.upper()}"
