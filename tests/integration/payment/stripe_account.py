"""The Stripe provider on a fake account, and orders for it."""

import secrets
from collections.abc import AsyncIterator, Iterator

import pytest

from payment.config import StripeConfig
from payment.shop.provider import BilledOrder
from payment.shop.stripe_provider import StripeProvider
from shop_rules.billing.bill_rules import new_bill
from tests.support.fake_stripe import FakeStripe
from utils.domain.order import BillTerms, PaymentInstrument, PaymentMethod, QueuedOrder

MINUTE_S, HOUR_S, DAY_S = 60, 3_600, 86_400
RETURN_URL = "https://shop.example/?order=1"


@pytest.fixture
def stripe() -> Iterator[FakeStripe]:
    with FakeStripe(is_live=True) as fake:
        yield fake


@pytest.fixture
async def provider(stripe: FakeStripe) -> AsyncIterator[StripeProvider]:
    made = StripeProvider(StripeConfig(secret_key=stripe.key, api_base=stripe.url), timeout_s=300)
    yield made
    await made.disconnect()


def new_order(amount_cents: int = 1_250, currency: str = "GBP", *, lifetime_s: int = 35 * MINUTE_S) -> BilledOrder:
    # The order was accepted long ago, so every first attempt is also a late retry.
    terms = BillTerms(1_000 + lifetime_s * 1_000, shop_name="Quay & Côte", return_url=RETURN_URL)
    instrument = PaymentInstrument(PaymentMethod.STRIPE, "", "")
    order = QueuedOrder(
        secrets.token_hex(16), (), 0, amount_cents, instrument, accepted_at_ms=1_000, currency=currency, terms=terms
    )
    return BilledOrder(order, "001-041", new_bill(order))
