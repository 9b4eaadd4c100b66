"""Before a card order leaves the shop, Stripe is asked for refunds and disputes that the shop has not read yet."""

import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass

import pytest
from msgspec.structs import replace

from bookstore.shop.fulfilment import packing
from payment.config import StripeConfig
from payment.shop.provider import BilledOrder
from payment.shop.provider_servicer import ProviderServicer
from payment.shop.stripe_provider import StripeProvider
from tests.support.back_office.local_office import LocalOffice
from tests.support.bookstore.local_queue import ADA
from tests.support.fake_stripe import FakeStripe
from tests.support.payment.local_payment import Stub
from tests.unit.back_office.order_pages import press
from utils.domain.delivery import Delivery
from utils.domain.order import BillTerms

SHIP = "Mark as shipped"
WARNING = "Look for a new refund or dispute of"


@dataclass
class CardShop:
    office: LocalOffice
    stripe: FakeStripe
    provider: StripeProvider

    def sell(self, delivery: Delivery = ADA, age_days: int = 0) -> tuple[str, str]:
        """Returns the number and the payment page of a paid order."""
        queue, run = self.office.queue, self.office.shop.run
        at_ms = int(time.time() - age_days * 86_400) * 1_000
        terms = BillTerms(due_at_ms=at_ms + 3_600_000, shop_name="Quay Books", return_url="https://shop.example/")
        number = queue.order("stripe", delivery, page="", terms=terms, accepted_at_ms=at_ms)
        page = run(self.provider.open, BilledOrder(queue.record(number).order, number, queue.bill(number)))
        queue.happens(number, page)
        self.stripe.pay(page.url)
        queue.happens(
            number, run(self.provider.read, BilledOrder(queue.record(number).order, number, queue.bill(number)))
        )
        return number, page.url

    def read_events_and_release(self, number: str) -> None:
        for _, event in self.office.shop.run(self.provider.events, 0).entries:
            self.office.queue.happens(number, event)
        self.office.queue.output("release", number)

    def is_sent(self, number: str) -> bool:
        return self.office.queue.record(number).is_sent


@pytest.fixture
def cards(office: LocalOffice) -> Iterator[CardShop]:
    with FakeStripe(is_live=True) as stripe:
        provider = StripeProvider(StripeConfig(secret_key=stripe.key, api_base=stripe.url), timeout_s=300)
        office.shop.provider = Stub(ProviderServicer(provider))
        yield CardShop(office, stripe, provider)
        office.shop.run(provider.disconnect)


@pytest.mark.parametrize(
    ("news", "happen"),
    [
        ("refund", lambda stripe, page: stripe.refund_in_dashboard(page, 100)),
        ("dispute", lambda stripe, page: stripe.dispute(page, is_inquiry=True)),
    ],
)
def test_an_order_waits_until_the_shop_has_read_its_refund_or_dispute(
    cards: CardShop, news: str, happen: Callable[[FakeStripe, str], object]
) -> None:
    number, page = cards.sell()
    happen(cards.stripe, page)
    assert f"Stripe has a new {news} of its payment" in press(cards.office, number, SHIP).text
    assert not cards.is_sent(number)
    cards.read_events_and_release(number)
    assert WARNING not in press(cards.office, number, SHIP).text
    assert cards.is_sent(number)


@pytest.mark.parametrize(("age_days", "is_sent"), [(29, False), (31, True)])
def test_an_order_does_not_wait_for_an_event_that_stripe_may_have_deleted(
    cards: CardShop, age_days: int, is_sent: bool
) -> None:
    number, page = cards.sell(age_days=age_days)
    cards.stripe.refund_in_dashboard(page, 100)
    text = press(cards.office, number, SHIP).text
    assert (f"Stripe has a refund that order {number} does not show" in text) is is_sent
    assert cards.is_sent(number) is is_sent


def test_a_known_inquiry_that_has_become_a_chargeback_is_news_until_it_is_won(cards: CardShop) -> None:
    number, page = cards.sell()
    dispute_id = cards.stripe.dispute(page, is_inquiry=True)
    cards.read_events_and_release(number)
    cards.stripe.escalate_inquiry(dispute_id)
    assert "Stripe has a new dispute" in press(cards.office, number, SHIP).text
    cards.stripe.close_dispute(dispute_id, "won")
    press(cards.office, number, SHIP)
    assert cards.is_sent(number)


@pytest.mark.parametrize("button", ["Mark as ready", "Mark as collected"])
def test_an_order_for_collection_is_checked_too(cards: CardShop, button: str) -> None:
    number, page = cards.sell(replace(ADA, collect=True))
    cards.stripe.refund_in_dashboard(page)
    assert "Stripe has a new refund" in press(cards.office, number, button).text


@pytest.mark.parametrize("is_on_page", [True, False])
def test_a_batch_leaves_out_only_the_disputed_order(cards: CardShop, is_on_page: bool) -> None:
    (good, _), (disputed, page) = cards.sell(), cards.sell()
    cards.stripe.dispute(page)
    office = cards.office
    if is_on_page:
        text = office.submit(office.get("/office/orders/slips"), "Mark 2 orders as shipped").text
    else:
        text = " ".join(packing.pack(office.shop, office.queue.folder, operator="ada").notes)
    assert "Stripe has a new dispute" in text
    assert (cards.is_sent(good), cards.is_sent(disputed)) == (True, False)


@pytest.mark.parametrize(("fault", "cause"), [("is_down", "Stripe cannot be reached"), ("forbidden", "permission")])
def test_the_owner_is_warned_and_goes_on_if_stripe_does_not_respond(cards: CardShop, fault: str, cause: str) -> None:
    number, _ = cards.sell()
    setattr(cards.stripe, fault, {"disputes.list"})
    text = press(cards.office, number, SHIP).text
    assert (f"{WARNING} order {number}" in text, cause in text, cards.is_sent(number)) == (True, True, True)


def test_a_command_warns_if_it_cannot_ask(cards: CardShop, capsys: pytest.CaptureFixture[str]) -> None:
    number, _ = cards.sell()
    assert "is marked as shipped" in cards.office.queue.output("ship", number)
    assert f"Warning: {WARNING} order {number}" in capsys.readouterr().err
