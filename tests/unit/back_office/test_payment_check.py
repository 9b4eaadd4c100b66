"""A card order leaves the shop only if Stripe confirms its payment, or the owner overrides that check."""

import contextlib
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass

import pytest
from msgspec.structs import replace

from bookstore.shop.extensions.payment.config import StripeConfig
from bookstore.shop.extensions.payment.provider import BilledOrder
from bookstore.shop.extensions.payment.provider_servicer import ProviderServicer
from bookstore.shop.extensions.payment.stripe_provider import StripeProvider
from bookstore.shop.fulfilment import packing, payment_check
from bookstore.shop.settings import apply_settings, preview_settings
from tests.support.back_office.local_office import LocalOffice
from tests.support.bookstore.local_queue import ADA
from tests.support.fake_stripe import FakeStripe, Fault
from tests.support.payment.local_payment import Stub
from tests.unit.back_office.order_pages import opened, press
from utils.domain.delivery import Delivery
from utils.domain.order import BillTerms
from utils.settings.schema import ShopSettings

SHIP = "Mark as shipped"
OVERRIDDEN = "overriding the payment check"


@dataclass
class CardShop:
    office: LocalOffice
    stripe: FakeStripe
    provider: StripeProvider

    def sell(self, delivery: Delivery = ADA, age_days: int = 0, at: str = "http://localhost:8080/") -> tuple[str, str]:
        """Returns the number and the payment page of a paid order."""
        queue, run = self.office.queue, self.office.shop.run
        at_ms = int(time.time() - age_days * 86_400) * 1_000
        terms = BillTerms(due_at_ms=at_ms + 3_600_000, shop_name="Quay Books", return_url=at)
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


@contextlib.contextmanager
def card_shop(office: LocalOffice, *, is_live: bool) -> Iterator[CardShop]:
    with FakeStripe(is_live=is_live) as stripe:
        provider = StripeProvider(StripeConfig(secret_key=stripe.key, api_base=stripe.url), timeout_s=300)
        office.shop.provider = Stub(ProviderServicer(provider))
        yield CardShop(office, stripe, provider)
        office.shop.run(provider.disconnect)


@pytest.fixture
def cards(office: LocalOffice) -> Iterator[CardShop]:
    with card_shop(office, is_live=True) as shop:
        yield shop


@pytest.fixture
def sandbox(office: LocalOffice) -> Iterator[CardShop]:
    with card_shop(office, is_live=False) as shop:
        yield shop


@pytest.fixture
def no_retries(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(payment_check, "_RETRY_S", 0)


def set_address(office: LocalOffice, url: str) -> None:
    apply_settings(office.shop, preview_settings(office.shop, ShopSettings(url=url)))


def pack(office: LocalOffice) -> str:
    return " ".join(packing.pack(office.shop, office.queue.folder, operator="ada").notes)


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
    assert f"Stripe has a {news} that the order does not show" in press(cards.office, number, SHIP).text
    assert not cards.is_sent(number)
    cards.read_events_and_release(number)
    assert OVERRIDDEN not in press(cards.office, number, SHIP).text
    assert cards.is_sent(number)


def test_an_old_order_with_a_new_chargeback_does_not_ship(cards: CardShop) -> None:
    number, page = cards.sell(age_days=31)
    cards.stripe.dispute(page)
    assert "Stripe has a dispute" in press(cards.office, number, SHIP).text
    assert not cards.is_sent(number)


def test_a_known_inquiry_that_has_become_a_chargeback_is_news_until_it_is_won(cards: CardShop) -> None:
    number, page = cards.sell()
    dispute_id = cards.stripe.dispute(page, is_inquiry=True)
    cards.read_events_and_release(number)
    cards.stripe.escalate_inquiry(dispute_id)
    assert "Stripe has a dispute" in press(cards.office, number, SHIP).text
    cards.stripe.close_dispute(dispute_id, "won")
    press(cards.office, number, SHIP)
    assert cards.is_sent(number)


@pytest.mark.parametrize(
    ("button", "is_collected"), [(SHIP, False), ("Mark as ready", True), ("Mark as collected", True)]
)
def test_the_orders_number_overrides_the_check_and_its_history_says_so(
    cards: CardShop, button: str, is_collected: bool
) -> None:
    office = cards.office
    (other, _), (number, page) = cards.sell(), cards.sell(replace(ADA, collect=is_collected), age_days=40)
    cards.stripe.refund_in_dashboard(page, 100)
    question = press(office, number, button)
    assert "Stripe has a refund" in question.text
    question = office.submit(question, "Confirm", confirm=other)
    assert (cards.is_sent(number), office.queue.record(number).ready) == (False, None)
    assert f"By Owner (back office), {OVERRIDDEN}" in office.submit(question, "Confirm", confirm=number).text
    assert "has no slip" not in office.get("/office/orders/slips", order=number).text


@pytest.mark.parametrize("is_on_page", [True, False])
def test_a_batch_leaves_out_only_the_disputed_order(cards: CardShop, is_on_page: bool) -> None:
    (good, _), (disputed, page) = cards.sell(), cards.sell()
    office = cards.office
    slips = office.get("/office/orders/slips")
    cards.stripe.dispute(page)
    text = office.submit(slips, "Mark 2 orders as shipped").text if is_on_page else pack(office)
    assert f"Order {disputed} was not" in text
    assert "Stripe has a dispute" in text
    assert (cards.is_sent(good), cards.is_sent(disputed)) == (True, False)


def test_a_disputed_order_gets_no_slip_because_its_parcel_may_be_posted_before_it_is_marked(cards: CardShop) -> None:
    _, (disputed, page) = cards.sell(), cards.sell()
    cards.stripe.dispute(page)
    refusal, office = f"Order {disputed} has no slip: Stripe has a dispute", cards.office
    slips = office.get("/office/orders/slips")
    assert (refusal in slips.text, "Mark 1 order as shipped" in slips.text) == (True, True)
    assert refusal in packing.save_slips(office.shop, office.queue.folder).notes[0]


def test_a_rate_limit_is_retried(cards: CardShop) -> None:
    good, _ = cards.sell()
    disputed = dict(cards.sell() for _ in range(12))
    for page in disputed.values():
        cards.stripe.dispute(page)
    cards.stripe.inject(Fault.RATE_LIMIT)
    assert pack(cards.office).count("Stripe has a dispute") == 12
    assert [number for number in (good, *disputed) if cards.is_sent(number)] == [good]


@pytest.mark.usefixtures("no_retries")
def test_one_failing_request_does_not_hold_up_the_rest_of_a_batch(cards: CardShop) -> None:
    numbers = [cards.sell()[0] for _ in range(8)]
    cards.stripe.inject(Fault.GARBAGE_AFTER)
    assert pack(cards.office).count("Stripe has not confirmed its payment") == 1
    assert sum(map(cards.is_sent, numbers)) == 7


@pytest.mark.usefixtures("no_retries")
def test_an_outage_keeps_a_batchs_card_orders_and_their_tracking_numbers(cards: CardShop) -> None:
    office = cards.office
    numbers, transfer = [cards.sell()[0] for _ in range(6)], office.queue.paid_order("prepayment")
    slips, field = office.get("/office/orders/slips"), f"tracking_url_{office.queue.record(numbers[0]).order_id}"
    cards.stripe.is_down, calls = True, len(cards.stripe.calls)
    page = office.submit(slips, "Mark 7 orders as shipped", **{field: "RR123456785GB"})
    assert [number for number in (*numbers, transfer) if cards.is_sent(number)] == [transfer]
    assert all(f"Order {number} was not marked as shipped" in page.text for number in numbers)
    assert "Stripe cannot be reached" in page.text
    assert len(cards.stripe.calls) - calls < len(numbers)
    cards.stripe.heal()
    office.submit(page, "Mark 6 orders as shipped")
    assert office.queue.record(numbers[0]).tracking_url == "RR123456785GB"


def test_a_refund_is_reported_although_the_key_may_not_read_disputes(cards: CardShop) -> None:
    number, page = cards.sell()
    cards.stripe.refund_in_dashboard(page)
    cards.stripe.forbidden = {"disputes.list"}
    text = press(cards.office, number, SHIP).text
    assert ("Stripe has a refund" in text, "lacks a permission" in text, cards.is_sent(number)) == (True, True, False)


@pytest.mark.parametrize("action", ["ship", "ready", "collected"])
def test_a_command_that_cannot_ask_stripe_needs_the_orders_number(cards: CardShop, action: str) -> None:
    number, _ = cards.sell(replace(ADA, collect=action != "ship"))
    queue = cards.office.queue
    _, error = queue.run(action, number)
    assert ("PAYMENT_SERVICE" in error, f"--confirm {number}" in error) == (True, True)
    queue.output(action, number, "--confirm", number, "--operator", "a" * 100)
    assert OVERRIDDEN in queue.output("show", number)


@pytest.mark.parametrize("url", ["http://localhost:8080", "http://127.0.0.1:8080", "http://[::1]:8080"])
def test_a_trial_shop_ships_what_a_test_card_has_paid(sandbox: CardShop, url: str) -> None:
    set_address(sandbox.office, url)
    number, _ = sandbox.sell()
    assert f"Order {number} was paid in Stripe's sandbox, with no real money" in pack(sandbox.office)
    assert sandbox.is_sent(number)


@pytest.mark.parametrize("url", ["https://quay.example", "https://localhost.example", "http://192.168.1.7:8080", ""])
def test_no_other_shop_ships_what_a_test_card_has_paid(sandbox: CardShop, url: str) -> None:
    office = sandbox.office
    set_address(office, "http://localhost:8080")
    number, _ = sandbox.sell()
    earlier = opened(office, number)
    set_address(office, url)
    assert "test card" in pack(office)
    assert "test card" in office.submit(earlier, SHIP, confirm=number).text
    assert not sandbox.is_sent(number)
    assert f"Order {number} has no slip" in office.get("/office/orders/slips").text


def test_a_public_shop_with_a_trial_shops_settings_ships_nothing_that_a_test_card_has_paid(sandbox: CardShop) -> None:
    set_address(sandbox.office, "http://localhost:8080")
    number, _ = sandbox.sell(at="https://quay.example/")
    assert "test card" in pack(sandbox.office)
    assert not sandbox.is_sent(number)


def test_the_owner_is_told_to_refund_what_a_test_card_has_paid(sandbox: CardShop) -> None:
    office = sandbox.office
    set_address(office, "https://quay.example")
    number, _ = sandbox.sell()
    for path in ("/office/", "/office/orders"):
        assert "Test card" in office.get(path).text
    text = opened(office, number).text
    assert ("Refund it" in text, SHIP in text, "Print packing slip" in text) == (True, False, False)


def test_a_command_without_the_settings_does_not_take_the_shop_for_a_trial(sandbox: CardShop) -> None:
    number, _ = sandbox.sell()
    assert "--database-nodes" in sandbox.office.queue.run("ship", number)[1]
    assert not sandbox.is_sent(number)
