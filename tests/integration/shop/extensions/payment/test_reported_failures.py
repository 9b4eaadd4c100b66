"""Failures that other shops have reported, replayed on the real queue, executors' loop and Stripe provider.

All three run in this process, against the fake Stripe. tests/e2e/test_bills.py has the reports that need a whole shop.
A test's docstring names the report on GitHub. "woo-stripe" is woocommerce/woocommerce-gateway-stripe.
"""

import asyncio
import time
from collections.abc import AsyncIterator
from contextlib import suppress
from typing import Any

import pytest
from msgspec.structs import replace

from bookstore.shop.extensions.orchestrator.responses import shop_order_response
from bookstore.shop.extensions.order_executor.bills import Bills
from bookstore.shop.extensions.order_queue.bills.bill_servicer import BillServicer
from bookstore.shop.extensions.order_queue.replica import ShopReplica
from bookstore.shop.extensions.payment.provider_servicer import ProviderServicer
from bookstore.shop.extensions.payment.stripe_provider import StripeProvider
from bookstore.shop.rules.billing import bill_events as events
from bookstore.shop.rules.record.bill import Bill, BillState, RefundState
from tests.integration.shop.extensions.payment.stripe_account import provider, stripe
from tests.support.fake_stripe import FakeStripe, Fault
from tests.support.order_queue import words
from tests.support.order_queue.billing import FIRST, Peer, Queue
from tests.support.order_queue.in_memory import stub_of
from tests.support.waiting import eventually_async
from utils.clocks.history import DATABASE
from utils.settings.schema import ShopSettings

__all__ = ["provider", "stripe"]

MINUTE_S, HOUR_S, DAY_S = 60, 3_600, 86_400
AMOUNT_CENTS = 2_999
REFUND_ALL = events.Refund(events.WHOLE, restock=True)


class StripeShop:
    """A live shop with one order."""

    def __init__(self, stripe: FakeStripe) -> None:
        self.stripe, self.queue, self.database = stripe, Queue(), Peer()

    @property
    def bill(self) -> Bill:
        return self.queue.record.bill

    @property
    def shown(self) -> dict[str, Any]:
        """The bill as the customer gets it."""
        return shop_order_response(self.queue.record, ShopSettings())["bill"]

    @property
    def restocks(self) -> int:
        return len(self.database.compensations)

    def order(self) -> None:
        order, now_ms = words.billed(1), int(time.time() * 1_000)
        terms = replace(order.terms, due_at_ms=now_ms + 35 * MINUTE_S * 1_000)
        self.queue.approve(replace(order, accepted_at_ms=now_ms, terms=terms))

    async def page(self) -> str:
        return await eventually_async(lambda: self.bill.url, "the order has a payment page")

    async def order_and_pay(self) -> None:
        self.order()
        self.stripe.pay(await self.page())
        await self.reaches(BillState.PAID)

    async def reaches(self, state: BillState) -> None:
        await eventually_async(lambda: self.bill.state is state, lambda: f"{state}: {self.bill}")

    async def has_called(self, endpoint: str) -> None:
        """Waits until a new request was handled to the end, which the arrival of the one after it proves."""
        enough = len(self.stripe.calls_to(endpoint)) + 2
        await eventually_async(lambda: len(self.stripe.calls_to(endpoint)) >= enough, f"two more calls to {endpoint}")


@pytest.fixture
async def shop(stripe: FakeStripe, provider: StripeProvider) -> AsyncIterator[StripeShop]:
    shop = StripeShop(stripe)
    queue = BillServicer(ShopReplica(*shop.queue.shared, archive=shop.queue.archive), read_interval_s=0.05)
    bills = Bills(
        stub_of(queue, "PollBills", "ReportBill", "MarkEventsRead"),
        stub_of(ProviderServicer(provider), "PerformStep", "ListProviderEvents"),
        {DATABASE: shop.database},
        events_interval_s=0.1,
    )
    running = asyncio.create_task(bills.run(1))
    yield shop
    running.cancel()
    with suppress(asyncio.CancelledError):
        await running


async def test_a_payment_in_the_last_second_that_is_read_late_keeps_its_copy(
    shop: StripeShop, stripe: FakeStripe
) -> None:
    """pretix/pretix#74: a customer paid after the quota had run out."""
    # Stripe's clock is a day behind, so the deadline that it reports has long passed on the shop's clock.
    stripe.advance(-DAY_S)
    shop.order()
    url = await shop.page()
    stripe.is_down = True
    await shop.has_called("sessions.retrieve")
    stripe.advance(stripe.session(url)["expires_at"] - stripe.now() - MINUTE_S)
    stripe.pay(url)
    stripe.advance(DAY_S)
    await shop.has_called("sessions.retrieve")
    assert (shop.bill.state, shop.restocks) == (BillState.DUE, 0)
    stripe.heal()
    await shop.reaches(BillState.PAID)
    assert shop.restocks == 0


async def test_a_payment_abandoned_in_authentication_returns_its_copy_once(
    shop: StripeShop, stripe: FakeStripe
) -> None:
    """pretix/pretix#2629: an abandoned payment never expired."""
    shop.order()
    stripe.begin_authentication(url := await shop.page(), outlives_page=True)
    stripe.advance(HOUR_S)
    await shop.has_called("sessions.retrieve")
    assert (shop.bill.state, shop.restocks) == (BillState.DUE, 0)
    stripe.finish_authentication(url, succeeds=False)
    await shop.reaches(BillState.LAPSED)
    # The owner's cancellation comes too late, and must not return the copy again.
    shop.queue.happen(REFUND_ALL)
    await shop.has_called("events.list")
    shown = shop.shown
    assert (shown["state"], shown["cause"], "url" in shown, shop.restocks) == ("lapsed", "expired", False, 1)


async def test_a_refund_that_succeeds_and_then_fails_is_owed(shop: StripeShop, stripe: FakeStripe) -> None:
    """woo-stripe#4405: a failed refund was shown as done."""
    await shop.order_and_pay()
    shop.queue.happen(REFUND_ALL)
    await shop.reaches(BillState.REFUNDED)
    stripe.fail_refund(shop.bill.refunds[0].provider_id)
    await shop.reaches(BillState.REFUND_OWED)
    await shop.has_called("events.list")
    assert (shop.bill.owed_cents, len(stripe.refunds(FIRST))) == (AMOUNT_CENTS, 1)
    assert (shop.shown["state"], shop.shown["refundedCents"]) == ("refundOwed", 0)


async def test_a_refund_that_is_pending_beyond_the_life_of_its_key_is_made_once(
    shop: StripeShop, stripe: FakeStripe
) -> None:
    """craftcms/commerce-stripe#134: a pending refund was shown as failed."""
    await shop.order_and_pay()
    stripe.refund_status = "pending"
    # The response is lost, and Stripe stays unreachable until the idempotency key has expired.
    stripe.inject(Fault.DROP_AFTER, "refunds.create")
    with stripe.hold("refunds.create") as arrived:
        shop.queue.happen(REFUND_ALL)
        await eventually_async(arrived.is_set, "the refund reaches Stripe")
        stripe.is_down = True
    (refund,) = await eventually_async(lambda: stripe.refunds(FIRST), "Stripe has the refund")
    stripe.advance(2 * DAY_S)
    stripe.heal()
    await eventually_async(lambda: shop.restocks, "the copies return while the refund is pending")
    assert (shop.bill.refunds[0].state, shop.shown["state"]) == (RefundState.PENDING, "refunding")
    stripe.settle_refund(refund["id"])
    await shop.reaches(BillState.REFUNDED)
    assert (stripe.ledger()[FIRST].refunds, shop.restocks) == ([AMOUNT_CENTS], 1)


async def test_the_events_of_other_sites_on_the_account_are_ignored(shop: StripeShop, stripe: FakeStripe) -> None:
    """woo-stripe#4951: another site's event crashed the handler."""
    await shop.order_and_pay()
    line = {"quantity": 1, "price_data": {"currency": "usd", "unit_amount": 900, "product_data": {"name": "Tea"}}}
    request = {"mode": "payment", "line_items": [line], "success_url": "https://tea.example/"}
    # The last site is another bookstore, whose ids look like ours.
    for metadata in ({}, {"order_id": "1041"}, {"order_id": "f" * 32, "currency": "USD"}):
        page = stripe.create_session(request | {"metadata": metadata, "payment_intent_data": {"metadata": metadata}})
        stripe.pay(page["id"])
        stripe.refund_in_dashboard(page["id"], 100)
        stripe.dispute(page["id"])
    await shop.has_called("events.list")
    dispute = stripe.dispute(FIRST)
    await eventually_async(lambda: shop.bill.notices, "the shop still learns of its own events")
    assert ([notice.key for notice in shop.bill.notices], shop.bill.refunds) == ([dispute], ())


@pytest.mark.parametrize("skew_s", [-3 * HOUR_S, 3 * HOUR_S])
async def test_no_clock_or_late_retry_gives_an_expiry_out_of_bounds(
    shop: StripeShop, stripe: FakeStripe, skew_s: int
) -> None:
    """alexmorrisnz/moodle-paygw_stripe#72: an expiry out of bounds broke every checkout."""
    stripe.inject(Fault.ERROR_BEFORE, "sessions.create")
    with stripe.hold("sessions.create") as arrived:
        shop.order()
        await eventually_async(arrived.is_set, "the first attempt reaches Stripe")
        stripe.advance(skew_s)
        # A response from before the jump, if still on its way, would tell the shop the old time.
        await shop.has_called("events.list")
    page = stripe.session(await shop.page())
    assert 30 * MINUTE_S <= page["expires_at"] - page["created"] <= 35 * MINUTE_S
