"""The Stripe provider, with the real SDK against the fake Stripe."""

import asyncio
import logging
import time
from collections.abc import Iterator
from functools import partial
from unittest import mock

import pytest
import stripe as sdk
from msgspec.structs import replace
from structlog.testing import capture_logs

from bookstore.shop.extensions.payment import stripe_objects, stripe_provider
from bookstore.shop.extensions.payment.config import StripeConfig
from bookstore.shop.extensions.payment.provider import BilledOrder
from bookstore.shop.extensions.payment.provider_servicer import ProviderServicer
from bookstore.shop.extensions.payment.stripe_provider import StripeProvider
from bookstore.shop.rules.billing.bill_events import Expired, NotOpened, Received, Refund, RefundReported, Report
from bookstore.shop.rules.convert import event_from_proto
from bookstore.shop.rules.record.bill import BillRefund, RefundState
from bookstore.shop.rules.record.disputes import Case, Disputed, DisputeState
from tests.integration.shop.extensions.payment.stripe_account import (
    DAY_S,
    HOUR_S,
    MINUTE_S,
    RETURN_URL,
    after,
    alarms,
    new_order,
    opened,
    paid,
    provider,
    refunded,
    with_events,
)
from tests.support.fake_stripe import FakeStripe, Fault
from utils.pb.billing_pb2 import ListProviderEventsRequest
from utils.rpc.dispatch import run_unary
from utils.rpc.errors import ServiceError, Unavailable
from utils.runtime.retries import retry

__all__ = ["provider"]

PART, WHOLE = BillRefund("a" * 32, 500), BillRefund("b" * 32, 1_250)


@pytest.fixture
def stripe() -> Iterator[FakeStripe]:
    with FakeStripe() as fake:
        yield fake


async def test_the_page_names_the_shop_and_the_order_and_takes_only_cards(provider, stripe) -> None:
    billed = await opened(provider)
    request, session = stripe.request_of(billed.bill.url), stripe.session(billed.bill.url)
    assert request["line_items"][0]["price_data"]["product_data"] == {"name": "Quay & Côte, order 001-041"}
    assert request["metadata"]["order_id"] == request["payment_intent_data"]["metadata"]["order_id"]
    assert (request["allowed_payment_method_types"], request["adaptive_pricing"]) == (["card"], {"enabled": False})
    assert request["success_url"] == request["cancel_url"] == RETURN_URL
    assert billed.bill.due_at_ms == session["expires_at"] * 1_000


@pytest.mark.parametrize(
    ("currency", "amount_cents", "units"),
    [
        ("GBP", 1_250, 1_250),
        ("JPY", 1_250, 1_250),
        ("ISK", 1_250, 125_000),
        ("UGX", 9_000, 900_000),
        ("KWD", 5_120, 5_120),
        ("MGA", 900_000, 9_000),
        ("IDR", 100_000_000, 100_000_000),
        ("IDR", 10**12 - 1, 10**12 - 1),
    ],
)
async def test_payments_and_refunds_use_stripes_units(provider, stripe, currency, amount_cents, units) -> None:
    billed = await paid(provider, stripe, new_order(amount_cents, currency))
    assert billed.bill.is_paid
    report = await provider.refund(billed, replace(WHOLE, amount_cents=amount_cents))
    entry = stripe.ledger()[billed.order.order_id]
    assert (entry.payments, entry.refunds, report.amount_cents) == ([units], [units], amount_cents)


@pytest.mark.parametrize(
    ("skew_s", "lifetime_s", "expected_s"),
    [
        (0, 0, 31 * MINUTE_S),
        (0, 9 * DAY_S, DAY_S - MINUTE_S),
        (3 * HOUR_S, 35 * MINUTE_S, 35 * MINUTE_S),
        (-2 * DAY_S, 35 * MINUTE_S, 35 * MINUTE_S),
    ],
)
async def test_the_expiry_is_valid_with_any_setting_and_clock(provider, stripe, skew_s, lifetime_s, expected_s) -> None:
    stripe.advance(skew_s)
    before = stripe.now()
    billed = await opened(provider, new_order(lifetime_s=lifetime_s))
    assert before - MINUTE_S <= billed.bill.due_at_ms / 1_000 - expected_s <= stripe.now()


@pytest.mark.parametrize(("amount_cents", "currency"), [(10, "GBP"), (100, "CZK"), (1_000, "QQQ")])
async def test_a_page_that_stripe_can_never_create_is_given_up(provider, amount_cents, currency) -> None:
    with capture_logs() as lines:
        assert isinstance(await provider.open(new_order(amount_cents, currency)), NotOpened)
    assert alarms(lines)


@pytest.mark.parametrize("fault", [Fault.ERROR_AFTER, Fault.DROP_AFTER, Fault.GARBAGE_AFTER, Fault.RATE_LIMIT])
async def test_a_page_is_created_by_the_attempt_after_a_failure(provider, stripe, fault) -> None:
    billed = new_order()
    stripe.inject(fault)
    with pytest.raises(Unavailable):
        await provider.open(billed)
    assert (await provider.open(billed)).url == stripe.sessions()[-1]["url"]


async def test_a_request_without_a_response_times_out(stripe) -> None:
    provider = StripeProvider(StripeConfig(secret_key=stripe.key, api_base=stripe.url), timeout_s=0.05)
    stripe.inject(Fault.TIMEOUT_BEFORE)
    with pytest.raises(Unavailable, match=r"cannot be reached .*Timeout"):
        await provider.open(new_order())
    await provider.disconnect()


async def test_a_declined_card_leaves_the_bill_due_until_the_page_expires(provider, stripe) -> None:
    billed = await opened(provider)
    stripe.decline(billed.bill.url)
    assert await provider.read(billed) is None
    stripe.advance(HOUR_S)
    assert await provider.read(billed) == Expired(billed.bill.session_id)


async def test_a_page_expires_even_if_stripe_does_not_cancel_its_declined_payment(provider, stripe) -> None:
    billed = await opened(provider)
    stripe.begin_authentication(billed.bill.url, outlives_page=True)
    stripe.decline(billed.bill.url)
    assert await provider.close(billed) == Expired(billed.bill.session_id)


@pytest.mark.parametrize("succeeds", [True, False])
async def test_an_expired_page_waits_for_an_authentication_that_outlives_it(provider, stripe, succeeds) -> None:
    billed = await opened(provider)
    stripe.begin_authentication(billed.bill.url, outlives_page=True)
    assert await provider.close(billed) is None
    stripe.finish_authentication(billed.bill.url, succeeds=succeeds)
    assert isinstance(await provider.close(billed), Received if succeeds else Expired)


async def test_closing_reports_whichever_came_first_and_can_be_repeated(provider, stripe) -> None:
    unpaid, just_paid = await opened(provider), await opened(provider)
    stripe.pay(just_paid.bill.url)
    received = Received(1_250, just_paid.bill.session_id, stripe.session(just_paid.bill.url)["payment_intent"])
    for _ in range(2):
        assert await provider.close(unpaid) == Expired(unpaid.bill.session_id)
        assert await provider.close(just_paid) == received


@pytest.mark.parametrize(
    ("changes", "notice"),
    [
        ({"amount_total": 1_000}, "Stripe received 10.00 GBP instead of 12.50 GBP."),
        ({"currency": "jpy"}, "in JPY instead of GBP"),
        ({"livemode": True}, "in live mode"),
    ],
)
async def test_another_amount_currency_or_mode_does_not_pay_the_bill(provider, stripe, changes, notice) -> None:
    billed = await opened(provider)
    stripe.tamper(billed.bill.url, **changes)
    stripe.pay(billed.bill.url)
    bill = after(billed, await provider.read(billed)).bill
    assert not bill.is_paid
    assert notice in bill.notices[0].text


@pytest.mark.parametrize("changes", [{"amount_total": "1250"}, {"status": "unheard_of"}, {"metadata": [1]}])
async def test_a_malformed_response_changes_no_bill(provider, stripe, changes) -> None:
    billed = await opened(provider)
    stripe.tamper(billed.bill.url, **changes)
    with pytest.raises(Unavailable, match="cannot be read"):
        await provider.read(billed)


async def test_an_unknown_id_raises_an_alarm_and_settles_nothing(provider) -> None:
    billed = new_order()
    billed = replace(billed, bill=replace(billed.bill, session_id="cs_test_other", payment_id="pi_other"))
    for step in (provider.read, provider.close):
        with capture_logs() as lines, pytest.raises(Unavailable, match="No such"):
            await step(billed)
        assert len(alarms(lines)) == 1
    report = await provider.refund(billed, PART)
    assert (report.state, report.detail[:33]) == (RefundState.OWED, "Stripe does not know the payment.")


async def test_a_sandbox_page_lapses_once_the_key_is_live(provider, monkeypatch) -> None:
    monkeypatch.setattr(provider, "_is_live", True)
    billed = new_order()
    assert await provider.close(replace(billed, bill=replace(billed.bill, session_id="cs_test_1"))) == Expired(
        "cs_test_1"
    )


async def test_a_test_cards_payment_is_refunded_without_money_once_the_key_is_live(provider, monkeypatch) -> None:
    monkeypatch.setattr(provider, "_is_live", True)
    billed = new_order()
    billed = replace(billed, bill=replace(billed.bill, session_id="cs_test_1", payment_id="pi_1"))
    report = await provider.refund(billed, PART)
    assert (report.state, report.refund_id, report.amount_cents) == (RefundState.SUCCEEDED, PART.refund_id, 500)


async def test_a_missing_permission_is_not_blamed_on_the_key(provider, stripe) -> None:
    stripe.forbidden = {"events.list"}
    with capture_logs() as lines, pytest.raises(Unavailable, match="403"):
        await provider.events(0)
    assert alarms(lines) == ["alarm: STRIPE_SECRET_KEY lacks a permission"]


async def test_a_rejected_key_raises_an_alarm_and_is_never_shown(provider, stripe, monkeypatch, caplog) -> None:
    error = {"type": "invalid_request_error", "message": f"Invalid API Key provided: {stripe.key}"}
    monkeypatch.setattr(stripe, "_respond", lambda *_: (401, {"error": error}))
    with caplog.at_level(logging.DEBUG), capture_logs() as lines, pytest.raises(Unavailable, match="401") as failure:
        await provider.open(new_order())
    assert alarms(lines) == ["alarm: Stripe does not accept STRIPE_SECRET_KEY"]
    assert stripe.key not in f"{failure.value} {lines} {caplog.text}"


@pytest.mark.parametrize("fault", [Fault.DROP_BEFORE, Fault.DROP_AFTER, Fault.ERROR_AFTER, Fault.RATE_LIMIT])
async def test_a_refund_happens_once_even_after_its_key_has_expired(provider, stripe, fault) -> None:
    billed = await paid(provider, stripe)
    stripe.inject(fault, "refunds.create")
    with pytest.raises(Unavailable):
        await provider.refund(billed, PART)
    for _ in range(2):
        stripe.advance(2 * DAY_S)
        report = await provider.refund(billed, PART)
        assert report == RefundReported(RefundState.SUCCEEDED, PART.refund_id, stripe.refunds()[0]["id"], 500)
    assert refunded(stripe) == [500]


async def test_a_refund_is_found_beyond_the_first_page_of_the_list(provider, stripe, monkeypatch) -> None:
    monkeypatch.setattr(stripe_provider, "PAGE_SIZE", 1)
    billed = await paid(provider, stripe)
    report = await provider.refund(billed, PART)
    stripe.refund_in_dashboard(billed.bill.url, 100)
    stripe.advance(2 * DAY_S)
    assert await provider.refund(billed, PART) == report


async def test_a_concurrent_attempt_at_a_refund_is_told_to_retry(provider, stripe) -> None:
    billed = await paid(provider, stripe)
    with stripe.hold("refunds.create") as arrived:
        first = asyncio.create_task(provider.refund(billed, PART))
        await asyncio.to_thread(arrived.wait)
        with pytest.raises(Unavailable, match="409"):
            await provider.refund(billed, PART)
    assert (await first).state is RefundState.SUCCEEDED
    assert refunded(stripe) == [500]


async def test_after_a_stored_500_only_a_refund_of_all_the_rest_gets_a_new_key(provider, stripe) -> None:
    billed = await paid(provider, stripe)
    stripe.refund_in_dashboard(billed.bill.url, 250)
    stripe.fail_refund(stripe.refund_in_dashboard(billed.bill.url, 100))
    rest = replace(WHOLE, amount_cents=1_000)
    for refund in (PART, rest):
        stripe.inject(Fault.ERROR_BEFORE, "refunds.create")
        with pytest.raises(Unavailable):
            await provider.refund(billed, refund)
    report = await provider.refund(billed, PART)
    assert (report.state, report.provider_id, report.amount_cents) == (RefundState.OWED, "", 500)
    assert f"Look for {billed.bill.payment_id} in Stripe's dashboard" in report.detail
    assert (await provider.refund(billed, rest)).state is RefundState.SUCCEEDED
    assert refunded(stripe) == [250, 100, 1_000]


async def test_a_refund_that_stripe_refuses_is_owed_with_the_cause(provider, stripe) -> None:
    billed = await paid(provider, stripe)
    stripe.refund_in_dashboard(billed.bill.url)
    report = await provider.refund(billed, WHOLE)
    assert (report.state, report.amount_cents) == (RefundState.OWED, 1_250)
    assert "has already been refunded" in report.detail


async def refunding(provider: StripeProvider, billed: BilledOrder) -> BilledOrder:
    billed = after(billed, Refund())
    return after(billed, await provider.refund(billed, billed.bill.refunds[0]))


@pytest.mark.parametrize("code", ["charge_disputed", "charge_for_pending_refund_disputed"])
@pytest.mark.parametrize(("fails_later", "outcome", "owed_cents"), [(False, "won", 1_250), (True, "lost", 0)])
async def test_a_refund_that_a_dispute_stops_is_owed_only_after_a_win(
    provider, stripe, *, code, fails_later, outcome, owed_cents
) -> None:
    billed = await paid(provider, stripe)
    stripe.dispute_code, stripe.refund_status = code, "pending"
    if fails_later:
        billed = await refunding(provider, billed)
    dispute = stripe.dispute(billed.bill.url)
    if fails_later:
        stripe.fail_refund(billed.bill.refunds[0].provider_id, code)
        billed = after(billed, await provider.read_refund(billed, billed.bill.refunds[0]))
    else:
        billed = await refunding(provider, billed)
    assert (billed.bill.owed_cents, (await with_events(provider, billed)).bill.owed_cents) == (0, 0)
    stripe.close_dispute(dispute, outcome)
    bill = (await with_events(provider, billed)).bill
    assert (bill.dispute, bill.owed_cents, len(bill.open_notices)) == (outcome, owed_cents, 1)


async def test_the_shop_hears_of_an_appeal_with_its_reason_and_deadline_and_then_of_its_loss(provider, stripe) -> None:
    billed = await paid(provider, stripe)
    stripe.close_dispute(dispute := stripe.dispute(billed.bill.url), "won")
    stripe.advance(DAY_S)
    stripe.appeal_dispute(dispute)
    billed = await with_events(provider, billed)
    (notice,), (appeal,) = billed.bill.open_notices, billed.bill.stored_disputes
    assert "has gone to appeal" in notice.text
    assert (appeal.details.reason, appeal.details.due_at_ms) == (
        "fraudulent",
        pytest.approx((stripe.now() + 7 * DAY_S) * 1_000, abs=HOUR_S * 1_000),
    )
    stripe.advance(DAY_S)
    stripe.close_dispute(dispute, "lost")
    assert (await with_events(provider, billed)).bill.chargebacks == {dispute: 1_250}


async def test_a_closed_inquiry_leaves_the_payment(provider, stripe) -> None:
    billed = await paid(provider, stripe)
    stripe.close_dispute(stripe.dispute(billed.bill.url, 500, is_inquiry=True), "warning_closed")
    assert [notice.text for notice in (await with_events(provider, billed)).bill.open_notices] == [
        "The inquiry about 5.00 GBP was closed without a chargeback. The bank's reason is “fraudulent”."
    ]


async def test_the_shop_hears_that_an_inquiry_has_become_a_chargeback(provider, stripe) -> None:
    billed = await paid(provider, stripe)
    inquiry = stripe.dispute(billed.bill.url, is_inquiry=True)
    assert (await with_events(provider, billed)).bill.dispute_status == "inquiry"
    stripe.escalate_inquiry(inquiry)
    assert (await with_events(provider, billed)).bill.dispute_status == "open"


@pytest.mark.parametrize(("case_type", "status", "cents"), [("resolution", "resolved", 1_250), ("block", "blocked", 0)])
async def test_a_prevented_dispute_takes_money_unless_it_was_blocked(
    provider, stripe, case_type, status, cents
) -> None:
    billed = await paid(provider, stripe)
    stripe.prevent_dispute(billed.bill.url, case_type)
    bill = (await with_events(provider, billed)).bill
    assert (bill.dispute_status, sum(bill.chargebacks.values())) == (status, cents)


@pytest.mark.parametrize(("is_converted", "cents"), [(True, 1_250), (False, 1_200)])
async def test_the_currency_of_the_balance_tells_a_converted_dispute_from_a_partial_one(
    provider, stripe, *, is_converted, cents
) -> None:
    billed = await paid(provider, stripe)
    stripe.close_dispute(dispute := stripe.dispute(billed.bill.url, 1_200, is_converted=is_converted), "lost")
    assert (await with_events(provider, billed)).bill.chargebacks == {dispute: cents}


@pytest.mark.parametrize(("reason", "alerts"), [("insufficient_funds", 1), ("processing", 0)])
async def test_a_refund_that_waits_for_funds_is_a_notice_until_it_is_made(provider, stripe, reason, alerts) -> None:
    stripe.refund_status, stripe.pending_reason = "pending", reason
    billed = await refunding(provider, await paid(provider, stripe))
    assert ["Add funds in Stripe's dashboard" in notice.text for notice in billed.bill.open_notices] == [True] * alerts
    stripe.settle_refund(billed.bill.refunds[0].provider_id)
    bill = (await with_events(provider, billed)).bill
    assert (bill.refunded_cents, bill.open_notices) == (1_250, ())


async def test_a_refund_that_stripe_refuses_because_it_has_just_been_made_is_not_owed(provider, stripe) -> None:
    billed = await paid(provider, stripe)
    with stripe.hold("refunds.create") as arrived:
        attempt = asyncio.create_task(provider.refund(billed, WHOLE))
        await asyncio.to_thread(arrived.wait)
        stripe.create_refund({"payment_intent": billed.bill.payment_id, "metadata": {"refund_id": WHOLE.refund_id}})
    assert (await attempt).state is RefundState.SUCCEEDED


async def test_a_refund_that_stripes_units_cannot_express_is_owed(provider, stripe) -> None:
    billed = await paid(provider, stripe, new_order(5_120, "KWD"))
    assert (await provider.refund(billed, replace(PART, amount_cents=1_005))).state is RefundState.OWED
    assert refunded(stripe) == []


async def test_a_pending_refund_that_fails_is_reported_and_not_made_again(provider, stripe) -> None:
    billed = await paid(provider, stripe)
    stripe.refund_status = "pending"
    report = await provider.refund(billed, WHOLE)
    pending = replace(WHOLE, state=report.state, provider_id=report.provider_id)
    assert (report.state, await provider.read_refund(billed, pending)) == (RefundState.PENDING, None)
    stripe.fail_refund(report.provider_id)
    failed = replace(report, state=RefundState.FAILED, detail="Stripe reports expired_or_canceled_card.")
    assert await provider.read_refund(billed, pending) == await provider.refund(billed, WHOLE) == failed
    assert refunded(stripe) == [1_250]


async def test_events_name_their_order_and_come_oldest_first(provider, stripe) -> None:
    billed = await paid(provider, stripe, new_order(1_250, "ISK"))
    ours = await provider.refund(billed, PART)
    by_hand = stripe.refund_in_dashboard(billed.bill.url, 10_000)
    dispute = stripe.dispute(billed.bill.url)
    page = await provider.events(0)
    assert ({order_id for order_id, _ in page.entries}, page.next) == ({billed.order.order_id}, "")
    assert [event for _, event in page.entries] == [
        Received(1_250, billed.bill.session_id, billed.bill.payment_id),
        replace(ours, payment_id=billed.bill.payment_id),
        RefundReported(RefundState.SUCCEEDED, "", by_hand, 100, payment_id=billed.bill.payment_id),
        *[Disputed(dispute, DisputeState.OPEN, 1_250, Case.CHARGEBACK, details=mock.ANY)] * 2,
    ]
    assert len(stripe.calls_to("payment_intents.retrieve")) == 1


async def test_events_come_in_bounded_pages_without_a_gap(provider, stripe, monkeypatch) -> None:
    orders = [await paid(provider, stripe) for _ in range(3)]
    for billed in orders:
        stripe.dispute(billed.bill.url)
    everything = await provider.events(0)
    monkeypatch.setattr(stripe_provider, "PAGE_SIZE", 2)
    pages = [await provider.events(0)]
    while pages[0].next:
        pages.insert(0, await provider.events(0, pages[0].next))
    assert len(pages[-1].entries) == 2
    assert tuple(entry for page in pages for entry in page.entries) == everything.entries


async def test_a_slow_stripes_events_all_arrive_although_they_need_more_than_one_deadline(provider, stripe) -> None:
    for _ in range(8):
        stripe.refund_in_dashboard((await paid(provider, stripe)).bill.url)
    stripe.dispute((await paid(provider, stripe)).bill.url)
    everything = await provider.events(0)
    # The list and its nine lookups need ten requests, and a call has time for fewer than eight.
    stripe.latency_s = 0.15
    request = ListProviderEventsRequest()
    call = partial(run_unary, "events", ProviderServicer(provider).ListProviderEvents, request, 8 * stripe.latency_s)
    entries: list[tuple[str, Report]] = []
    while True:
        page = await retry(call, on=ServiceError, within_s=30)
        entries[:0] = [(entry.order_id, event_from_proto(entry.event)) for entry in page.entries]
        if not page.next:
            break
        request.after = page.next
    assert tuple(entries) == everything.entries


async def test_a_failed_lookup_keeps_the_events_before_it_and_skips_none(provider, stripe) -> None:
    stripe.dispute((await paid(provider, stripe)).bill.url)
    await paid(provider, stripe)
    everything = await provider.events(0)
    stripe.inject(Fault.RATE_LIMIT, "payment_intents.retrieve", times=2)
    newest = await provider.events(0)
    with pytest.raises(Unavailable, match="429"):
        await provider.events(0, newest.next)
    rest = await provider.events(0, newest.next)
    assert (rest.entries + newest.entries, rest.next) == (everything.entries, "")


async def test_events_start_over_if_stripe_no_longer_knows_the_cursor(provider, stripe) -> None:
    await paid(provider, stripe)
    stripe.advance(2 * DAY_S)
    billed = await paid(provider, stripe)
    page = await provider.events(int((time.time() + DAY_S) * 1_000), "evt_expired")
    assert ([order_id for order_id, _ in page.entries], page.next) == ([billed.order.order_id], "")


async def test_foreign_and_strange_events_are_skipped(provider, stripe) -> None:
    line = {"quantity": 1, "price_data": {"currency": "usd", "unit_amount": 900, "product_data": {"name": "Tea"}}}
    tags = {"metadata": {"order_id": "1041"}}
    request = {"mode": "payment", "line_items": [line], "success_url": RETURN_URL, "payment_intent_data": tags}
    foreign = stripe.create_session(request | tags)["id"]
    stripe.pay(foreign)
    stripe.refund_in_dashboard(foreign, 100)
    stripe.dispute(foreign)
    for strange in (
        None,
        [],
        {"id": 7},
        {"id": "du_1", "payment_intent": None, "status": "lost", "amount": 1, "currency": "usd"},
        {"id": "du_2", "payment_intent": "pi_0", "status": "lost", "amount": 1, "currency": "usd"},
    ):
        stripe._emit("charge.dispute.created", strange)
    billed = await paid(provider, stripe)
    assert [order_id for order_id, _ in (await provider.events(0)).entries] == [billed.order.order_id]


async def test_old_events_are_left_out_but_none_is_lost_if_stripes_clock_is_behind(provider, stripe) -> None:
    stripe.advance(-2 * DAY_S)
    await paid(provider, stripe)
    stripe.advance(DAY_S)
    since_ms = int((time.time() - HOUR_S) * 1_000)
    billed = await paid(provider, stripe)
    assert [order_id for order_id, _ in (await provider.events(since_ms)).entries] == [billed.order.order_id]


def test_every_field_that_is_read_exists_in_the_sdks_types() -> None:
    for name in ("Session", "PaymentIntent", "StripeRefund", "StripeDispute", "StripeEvent"):
        theirs = getattr(sdk.checkout if name == "Session" else sdk, name.removeprefix("Stripe"))
        assert set(getattr(stripe_objects, name).__struct_fields__) <= theirs.__annotations__.keys()
    method = sdk.Dispute.PaymentMethodDetails
    for name, theirs in (
        ("DisputedMethod", method),
        ("DisputedCard", method.Card),
        ("EvidenceDetails", sdk.Dispute.EvidenceDetails),
        ("BalanceTransaction", sdk.BalanceTransaction),
    ):
        assert set(getattr(stripe_objects, name).__struct_fields__) <= theirs.__annotations__.keys()
