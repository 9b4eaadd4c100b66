"""What the owner learns when Stripe cannot be used, and what the checks cost."""

import asyncio
from types import SimpleNamespace

import pytest
from structlog.testing import capture_logs

from bookstore.shop.extensions.payment import stripe_health
from bookstore.shop.extensions.payment.config import StripeConfig
from bookstore.shop.extensions.payment.provider import FailureCause, Unusable
from bookstore.shop.extensions.payment.provider_servicer import ProviderServicer
from bookstore.shop.extensions.payment.stripe_health import Forbidden, StripeHealth
from bookstore.shop.extensions.payment.stripe_provider import StripeProvider
from bookstore.shop.rules.billing.bill_events import NotOpened, Opened
from tests.integration.shop.extensions.payment.stripe_account import DAY_S, new_order, provider, stripe
from tests.support.order_queue.in_memory import Context
from tests.support.socks_proxy import all_proxy, socks_proxy
from utils.config import ConfigError
from utils.domain.order import PaymentMethod
from utils.pb import billing_pb2 as pb
from utils.rpc.dispatch import run_unary
from utils.rpc.errors import DeadlineExceeded, Unavailable, from_status, to_status
from utils.wire.convert import payment_method_to_proto

__all__ = ["provider", "stripe"]

NOT_ACTIVATED = "Your account cannot currently make live charges."
SET_KEY = "`bookstore secrets set STRIPE_SECRET_KEY`"


@pytest.fixture(autouse=True)
def clock(monkeypatch: pytest.MonkeyPatch) -> SimpleNamespace:
    clock = SimpleNamespace(now_s=0.0)
    monkeypatch.setattr(stripe_health, "monotonic", lambda: clock.now_s)
    return clock


async def problem(provider: StripeProvider | ProviderServicer, currency: str = "GBP", **fields) -> tuple[str, str]:
    """Returns the cause and the message as a caller gets them, or two empty strings."""
    servicer = provider if isinstance(provider, ProviderServicer) else ProviderServicer(provider)
    request = pb.CheckProviderRequest(method=payment_method_to_proto(PaymentMethod.STRIPE), currency=currency, **fields)
    try:
        await servicer.CheckProvider(request, Context())
    except Unavailable as error:
        received = from_status(to_status(error))
        return received.metadata["cause"], received.message
    return "", ""


async def test_checks_share_one_probe_and_send_none_while_stripe_works(provider, stripe) -> None:
    await asyncio.gather(*(provider.check(1_250, "GBP") for _ in range(5)))
    await provider.check(0, "GBP")
    assert len(stripe.calls) == 1


async def test_checks_fail_during_an_outage_and_probe_only_after_a_pause(provider, stripe) -> None:
    await provider.check(1_250, "GBP")
    stripe.is_down = True
    with pytest.raises(Unavailable):
        await provider.open(new_order())
    for _ in range(3):
        with pytest.raises(Unavailable, match="cannot be reached"):
            await provider.check(1_250, "GBP")
    assert len(stripe.calls_to("events.list")) == 2


async def test_a_caller_who_cannot_wait_for_the_probe_is_not_told_that_stripe_fails(provider, stripe) -> None:
    request = pb.CheckProviderRequest(method=payment_method_to_proto(PaymentMethod.STRIPE))
    with stripe.hold("events.list"), pytest.raises(DeadlineExceeded):
        await run_unary("CheckProvider", ProviderServicer(provider).CheckProvider, request, 0.5)
    assert (await problem(provider), len(stripe.calls)) == (("", ""), 1)


@pytest.mark.parametrize("default", ["always", "live"])
async def test_pages_open_on_an_account_with_managed_payments_by_default(provider, stripe, default) -> None:
    stripe.managed_payments = default
    assert isinstance(await provider.open(new_order()), Opened)
    assert await problem(provider, with_page=True) == ("", "")


async def test_a_missing_key_names_its_remedy_and_is_logged_once() -> None:
    servicer = ProviderServicer(None)
    with capture_logs() as lines:
        (cause, message), *_ = [await problem(servicer) for _ in range(3)]
    assert (cause, SET_KEY in message, len(lines)) == ("no_key", True, 1)


@pytest.mark.parametrize(
    ("fault", "cause", "words"),
    [
        ({"is_key_revoked": True}, "key_refused", SET_KEY),
        ({"forbidden": {"events.list"}}, "key_refused", "Give the key that permission"),
        ({"is_down": True}, "unreachable", "check the server's internet connection"),
    ],
)
async def test_only_a_fresh_check_asks_a_stripe_that_has_worked(
    provider, stripe, clock, *, fault, cause, words
) -> None:
    await problem(provider)
    vars(stripe).update(fault)
    assert await problem(provider, fresh=True) == ("", "")
    clock.now_s += DAY_S
    assert (await problem(provider), len(stripe.calls)) == (("", ""), 1)
    found, message = await problem(provider, fresh=True)
    assert (found, words in message, stripe.key in message) == (cause, True, False)


async def test_a_revoked_key_is_probed_once_a_minute_and_costs_no_reads(provider, stripe, clock) -> None:
    stripe.is_key_revoked = True
    for clock.now_s in range(0, 600, 2):
        assert (await problem(provider))[0] == "key_refused"
    assert (len(stripe.calls), len(stripe.calls_to("events.list"))) == (14, 1)
    stripe.heal()
    clock.now_s += 60
    assert await problem(provider) == ("", "")


async def test_a_key_that_may_not_read_costs_few_reads_in_a_month(clock) -> None:
    health, reads = StripeHealth(), []

    async def read() -> None:
        reads.append(clock.now_s)
        raise Forbidden(FailureCause.KEY_REFUSED, "No permission.")

    for clock.now_s in range(0, 30 * DAY_S, 600):
        with pytest.raises(Unusable):
            await health.require_working(read, fresh=False, urgent=False)
    assert len(reads) < 750


@pytest.mark.parametrize("waiting", [{"fresh": True}, {"amount_cents": 1_250}])
async def test_a_waiting_person_has_only_the_shortest_pause(provider, stripe, clock, waiting) -> None:
    stripe.is_down = True
    for clock.now_s in range(0, 600, 60):
        await problem(provider)
    stripe.heal()
    assert (await problem(provider, **waiting))[0] == "unreachable"
    clock.now_s += 2
    assert (await problem(provider))[0] == "unreachable"
    assert await problem(provider, **waiting) == ("", "")


@pytest.mark.parametrize("currency", ["GBP", "HUF", "ISK", "KWD"])
async def test_a_check_with_a_page_expires_it_and_leaves_no_event_or_money(provider, stripe, currency) -> None:
    assert await problem(provider, currency, with_page=True) == ("", "")
    assert [(page["status"], page["currency"]) for page in stripe.sessions()] == [("expired", currency.lower())]
    assert ((await provider.events(0)).entries, (await provider.ledger()).lines) == ((), ())


async def test_a_check_with_a_page_quotes_stripes_refusal(provider, stripe) -> None:
    stripe.page_refusal = NOT_ACTIVATED
    assert await problem(provider, fresh=True) == ("", "")
    cause, message = await problem(provider, with_page=True)
    assert (cause, f"“{NOT_ACTIVATED}”" in message) == ("page_refused", True)


async def test_a_refused_page_stays_the_problem_until_a_probe_opens_one(provider, stripe, clock) -> None:
    stripe.page_refusal = NOT_ACTIVATED
    assert NOT_ACTIVATED in (await provider.open(new_order())).reason
    for clock.now_s in range(0, 120, 10):
        await provider.events(0)
        cause, message = await problem(provider)
        assert (cause, NOT_ACTIVATED in message) == ("page_refused", True)
    assert len(stripe.calls_to("sessions.create")) == 7
    stripe.heal()
    for clock.now_s in (180, 240):
        assert await problem(provider, fresh=True) == ("", "")
    assert [page["status"] for page in stripe.sessions()] == ["expired"]


async def test_a_key_that_may_read_but_not_open_pages_stays_refused(provider, stripe) -> None:
    stripe.forbidden = {"sessions.create"}
    with pytest.raises(Unavailable):
        await provider.open(new_order())
    await provider.events(0)
    assert (await problem(provider))[0] == "key_refused"


async def test_a_refused_amount_does_not_stop_other_orders(provider, stripe) -> None:
    assert isinstance(await provider.open(new_order(100, "CZK")), NotOpened)
    assert (await problem(provider), len(stripe.calls_to("sessions.create"))) == (("", ""), 1)


async def test_stripe_is_reached_through_a_socks_proxy(stripe) -> None:
    with socks_proxy(stripe.url) as connections:
        provider = StripeProvider(StripeConfig(secret_key=stripe.key, api_base=stripe.url), timeout_s=300)
        opened = await provider.open(new_order())
        await provider.disconnect()
    assert isinstance(opened, Opened)
    assert connections


@pytest.mark.parametrize("url", ["socks://ada:secret@127.0.0.1:1080", "http://ada:secret/@127.0.0.1"])
def test_an_unusable_proxy_is_reported_without_its_login(url: str) -> None:
    with all_proxy(url), pytest.raises(ConfigError, match=r"all_proxy.*socks5://") as caught:
        StripeProvider(StripeConfig(secret_key="sk_test_1"))
    assert "secret" not in str(caught.value)
