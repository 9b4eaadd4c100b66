"""Orders with a slow model or a hung PostgreSQL, from the orchestrator's fan-out to the fake of Google."""

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import AsyncExitStack, asynccontextmanager, closing
from typing import Any

import pytest

from orchestrator.clients.verification import VerificationService
from orchestrator.clients.verification_client import VerificationClient
from orchestrator.config import VerificationConfig
from orchestrator.verification import Verdict, Verification
from suggestions.book_store import BookStore
from suggestions.chooser import Chooser
from suggestions.listings import Listings
from suggestions.recommender import Recommender
from suggestions.servicer import SuggestionsServicer
from tests.integration.generative_ai.real_client import client
from tests.integration.verification.checkouts import EXPIRED, FINAL, order
from tests.integration.verification.services import VerificationServices
from tests.support.fake_generative_ai import FakeGenerativeAi, by_prompt, choice, hangs, like_a_model
from tests.support.waiting import eventually_async
from utils.catalogue import load_catalogue
from utils.clocks.history import unpack
from utils.generative_ai.client import GenerativeAi
from utils.generative_ai.config import GenerativeAiConfig
from utils.observe.counters import counters
from utils.rpc.blocking import BlockingRuntime
from utils.settings.schema import Prepayment, ShopSettings
from utils.verification.events import CAUSAL_ORDER, SUGGESTIONS

# These books are on the subjects of "1984", which each test orders.
FALLBACK = ["brave-new-world", "the-handmaids-tale", "the-republic", "the-prince", "fahrenheit-451"]
LIVE = ShopSettings(prepayment=Prepayment("Quay Books", "GB82WEST12345698765432"))


class HungStore(BookStore):
    async def fetch(self, *_: object) -> Any:
        await asyncio.Event().wait()


@asynccontextmanager
async def verifier(
    fraud_ai: GenerativeAi | None,
    suggestions_ai: GenerativeAi | None,
    *,
    timeout_s: float = VerificationConfig.verification_timeout_s,
    store_hangs: bool = False,
    **options: bool,
) -> AsyncIterator[Callable[..., Awaitable[Verdict]]]:
    """Yields a function that verifies an order with the given changes. The candidates are chosen by subject."""
    chooser = Chooser(suggestions_ai) if suggestions_ai else None
    recommender = Recommender(HungStore(""), Listings(load_catalogue()), frozenset, chooser)
    recommender.is_store_available = store_hangs
    services = VerificationServices(ai=fraud_ai)
    services.suggestions = SuggestionsServicer(services.verifications[SUGGESTIONS], recommender)
    async with AsyncExitStack() as stack:
        stack.push_async_callback(recommender.close)
        await services.start()
        stack.push_async_callback(services.stop)
        runtime = stack.enter_context(closing(BlockingRuntime()))
        calls = VerificationClient(runtime, {service: services.addresses[service] for service in VerificationService})
        stack.push_async_callback(asyncio.to_thread, calls.close)
        verification = Verification(calls, node_id="orchestrator", timeout_s=timeout_s, **options)
        stack.callback(verification.close)
        yield lambda **changes: asyncio.to_thread(verification.verify, order(**changes), timeout_s=timeout_s)


def book_ids(verdict: Verdict) -> list[str]:
    return [book.book_id for book in verdict.books]


def chosen(fake: FakeGenerativeAi) -> list[str]:
    (request,) = (request for request in fake.received if request.is_for_books)
    return choice(request)


def events(verdict: Verdict) -> str:
    return "".join(unpack(event).name for event in verdict.history[1:])


@pytest.mark.parametrize(("fraud_s", "books_s"), [(0.5, 1.5), pytest.param(2.5, 2.5, marks=pytest.mark.slow)])
async def test_with_the_default_timeouts_an_order_has_a_slow_models_score_and_books(
    fake: FakeGenerativeAi, fraud_s: float, books_s: float
) -> None:
    fake.reply = by_prompt(fraud=like_a_model(fraud_s, risk=50), books=like_a_model(books_s))
    async with client(fake.url, ai_timeout_s=GenerativeAiConfig.ai_timeout_s) as ai, verifier(ai, ai) as verify:
        verdict = await verify()
    assert (verdict.risk_score, book_ids(verdict)) == (15, chosen(fake))
    assert (events(verdict), verdict.clock.entries) == ("".join(CAUSAL_ORDER), FINAL)


async def test_books_that_were_chosen_early_are_discarded_if_event_e_fails(fake: FakeGenerativeAi) -> None:
    async def rejects_after_the_choice(writer: asyncio.StreamWriter) -> None:
        await eventually_async(lambda: counters().get("generative_ai.suggestions.answered"), "the books are chosen")
        await like_a_model(0, risk=100)(writer)

    fake.reply = by_prompt(fraud=rejects_after_the_choice, books=like_a_model(0))
    async with client(fake.url) as ai, verifier(ai, ai, timeout_s=30) as verify:
        verdict = await verify(user={"name": "Mari", "contact": "x7k2qp9d@gmail.com"})
    assert "fraud_second_opinion" in {reason.code for reason in verdict.reasons}
    assert (events(verdict), verdict.books) == ("ABDC", ())


async def test_an_order_that_fails_event_c_sends_no_prompt(fake: FakeGenerativeAi) -> None:
    async with client(fake.url) as ai, verifier(ai, ai, timeout_s=30) as verify:
        verdict = await verify(creditCard=EXPIRED)
    assert [reason.code for reason in verdict.reasons] == ["card_expired"]
    assert not [name for name in counters() if name.startswith("generative_ai")]


async def test_simulated_customers_send_no_prompt_and_a_person_still_does(fake: FakeGenerativeAi) -> None:
    fake.reply = like_a_model(0, risk=50)
    async with client(fake.url) as ai, verifier(ai, ai, timeout_s=30) as verify:
        simulated = await verify(simulatedCustomer=True)
        assert not fake.received
        person = await verify()
    assert not simulated.reasons
    assert simulated.risk_score == 0
    assert len(fake.received) == 2
    assert book_ids(person) == chosen(fake)


async def test_a_key_alone_sends_google_nothing_about_an_order_of_a_live_shop(fake: FakeGenerativeAi) -> None:
    fake.reply = like_a_model(0, risk=50)
    async with client(fake.url) as ai, verifier(ai, ai, timeout_s=30) as verify:
        verdict = await verify(settings=LIVE, paymentMethod="prepayment")
    assert (verdict.reasons, verdict.risk_score, fake.received) == ((), 0, [])


async def test_a_live_shop_uses_the_model_if_its_owner_has_chosen_that(fake: FakeGenerativeAi) -> None:
    fake.reply = like_a_model(0, risk=50)
    async with client(fake.url) as ai, verifier(ai, ai, timeout_s=30, live_shop_uses_model=True) as verify:
        verdict = await verify(settings=LIVE, paymentMethod="prepayment")
    assert (verdict.risk_score, book_ids(verdict)) == (15, chosen(fake))


async def test_a_hung_model_leaves_time_for_the_fallback_and_then_delays_no_order(fake: FakeGenerativeAi) -> None:
    """AI_TIMEOUT_S is far beyond the order's deadline here."""
    fake.reply = hangs
    async with (
        client(fake.url, failures_max=1) as fraud_ai,
        client(fake.url, failures_max=1) as suggestions_ai,
        verifier(fraud_ai, suggestions_ai) as verify,
    ):
        for verdict in (await verify(), await verify()):
            assert (book_ids(verdict), verdict.clock.entries) == (FALLBACK, FINAL)
    assert len(fake.received) == 2
    for ai in (fraud_ai, suggestions_ai):
        assert "its latest prompt failed (timeout: no response within" in ai.problem()


async def test_a_hung_postgresql_leaves_time_for_the_model(fake: FakeGenerativeAi) -> None:
    fake.reply = like_a_model(1.5)
    async with client(fake.url) as ai, verifier(ai, ai, store_hangs=True) as verify:
        assert book_ids(await verify()) == chosen(fake)


async def test_without_a_model_the_fallback_fits_the_orchestrators_short_wait(monkeypatch: pytest.MonkeyPatch) -> None:
    # Both times are longer than in a shop, so that a busy machine can respond in time.
    monkeypatch.setattr("orchestrator.verification.SUGGESTIONS_S", 5)
    monkeypatch.setattr("suggestions.recommender.RESERVE_S", 4.7)
    async with verifier(None, None, timeout_s=30, store_hangs=True) as verify:
        verdict = await verify()
    assert (book_ids(verdict), verdict.clock.entries) == (FALLBACK, FINAL)
