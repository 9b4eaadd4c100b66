"""The Stripe provider on a fake account, orders for it, and the steps of their bills."""

import secrets
from collections.abc import AsyncIterator, Iterator

import pytest
from msgspec.structs import replace

from bookstore.shop.extensions.payment.config import StripeConfig
from bookstore.shop.extensions.payment.provider import BilledOrder
from bookstore.shop.extensions.payment.stripe_provider import StripeProvider
from bookstore.shop.rules.billing.bill_events import Report
from bookstore.shop.rules.billing.bill_rules import apply, new_bill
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


def after(billed: BilledOrder, event: Report) -> BilledOrder:
    return replace(billed, bill=apply(billed.order, billed.bill, event, 1))


async def opened(provider: StripeProvider, billed: BilledOrder | None = None) -> BilledOrder:
    billed = billed or new_order()
    return after(billed, await provider.open(billed))


async def paid(provider: StripeProvider, stripe: FakeStripe, billed: BilledOrder | None = None) -> BilledOrder:
    billed = await opened(provider, billed)
    stripe.pay(billed.bill.url)
    return after(billed, await provider.read(billed))


async def with_events(provider: StripeProvider, billed: BilledOrder) -> BilledOrder:
    for _, event in (await provider.events(0)).entries:
        billed = after(billed, event)
    return billed


def refunded(stripe: FakeStripe) -> list[int]:
    return [refund["amount"] for refund in stripe.refunds()]


def alarms(lines: list[dict]) -> list[str]:
    return [line["event"] for line in lines if line["event"].startswith("alarm")]
