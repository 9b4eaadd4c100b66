"""Stripe's units and limits, and the validation of its settings."""

import pytest

from bookstore.shop.extensions.payment.config import StripeConfig
from bookstore.shop.extensions.payment.stripe_amounts import from_units, payable_units, to_units
from utils.config import ConfigError, from_environment
from utils.rpc.errors import FailedPrecondition


def test_an_amount_that_the_other_side_cannot_express_is_never_rounded() -> None:
    assert to_units(5_124, "KWD") is None
    assert to_units(150, "MGA") is None
    assert from_units(550, "ISK") is None


@pytest.mark.parametrize(
    ("amount_cents", "currency", "message"),
    [
        (29, "GBP", "A card payment must be at least £0.30, and the total is £0.29."),
        (49, "JPY", "A card payment must be at least ¥50, and the total is ¥49."),
        (10**12, "EUR", "A card payment must be at most €9,999,999,999.99, and the total is €10,000,000,000.00."),
        (10**10, "ISK", "A card payment must be at most ISK9,999,999,999, and the total is ISK10,000,000,000."),
        (5_124, "KWD", "A card payment cannot have a third decimal in KWD, and the total is KWD5.124."),
    ],
)
def test_the_customer_learns_why_stripe_does_not_take_an_amount(amount_cents: int, currency: str, message: str) -> None:
    with pytest.raises(FailedPrecondition) as refusal:
        payable_units(amount_cents, currency)
    assert refusal.value.message == message


def test_the_limits_themselves_are_payable() -> None:
    assert [payable_units(amount_cents, "GBP") for amount_cents in (30, 10**12 - 1)] == [30, 10**12 - 1]


@pytest.mark.parametrize(
    ("key", "cause"),
    [
        ("pk_live_Hidden1", "is a publishable key"),
        ("whsec_Hidden1", "is not a Stripe key"),
        ('"sk_live_Hidden1"', "is not a Stripe key"),
        ("sk_live_Hidden1\nsk_test_Hidden1", "is not a Stripe key"),
    ],
)
def test_a_wrong_key_is_refused_without_being_shown(key: str, cause: str) -> None:
    with pytest.raises(ConfigError, match=f"STRIPE_SECRET_KEY {cause}") as refusal:
        from_environment(StripeConfig, {"STRIPE_SECRET_KEY": key})
    assert "Hidden1" not in str(refusal.value)


def test_a_pasted_key_is_trimmed_and_stays_out_of_the_repr() -> None:
    config = from_environment(StripeConfig, {"STRIPE_SECRET_KEY": " rk_live_Hidden1\n", "STRIPE_API_BASE": ""})
    assert (config.key, config.is_live, config.api_base) == ("rk_live_Hidden1", True, None)
    assert "Hidden1" not in repr(config)


def test_an_address_without_a_scheme_is_refused() -> None:
    with pytest.raises(ConfigError, match="STRIPE_API_BASE must be an address"):
        from_environment(StripeConfig, {"STRIPE_API_BASE": "127.0.0.1:12111"})
