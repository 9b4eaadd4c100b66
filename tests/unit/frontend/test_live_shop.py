"""Tests the storefront of a shop with settings and real payment methods, against a fake orchestrator."""

import re
from collections.abc import Iterator
from typing import Any

import pytest
from axe_playwright_python.sync_playwright import Axe
from msgspec.structs import replace
from playwright.sync_api import Browser, Page, Route, expect

from tests.page.visit import defects_of
from tests.support.chromium import hook, needs_chromium, new_page, press
from tests.unit.frontend.fake_orchestrator import PENDING, FakeOrchestrator, refusal
from tests.unit.frontend.visit import opened
from utils.domain.order import PaymentMethod
from utils.domain.settings import DeliveryOption, OnCollection, Pause, Prepayment, ShopSettings, Stripe, Tax, Texts

pytestmark = [pytest.mark.slow, needs_chromium]

SETTINGS = ShopSettings(
    name="Quill <b>& Ink</b>",
    email="orders@quill.example",
    address="4 Mill Lane\nLudlow SY8 1AA\nUnited Kingdom",
    currency="GBP",
    locale="en-GB",
    time_zone="Europe/London",
    texts=Texts(terms="We ship <i>quickly</i>.\n\nEnglish law applies.", returns="Within 14 days."),
    tax=Tax("0", {"DE": "7"}),
    delivery=(
        DeliveryOption("Post", ("GB",), 290, 50),
        DeliveryOption("Post", ("DE", "FR"), 750, 200),
        DeliveryOption("Courier", ("GB",), 900),
        DeliveryOption("Collection", collect=True),
    ),
    stripe=Stripe(),
    prepayment=Prepayment("Quill Ltd", "GB82WEST12345698765432"),
    on_collection=OnCollection(),
)
PAUSED = replace(SETTINGS, pause=Pause(active=True, message="Back on <b>Monday</b>."))
PAY_URL = "https://pay.example/session"
DEMONSTRATION = re.compile(r"Bookstore|Lovelace|4111|IBAN|cc-number|demo|simulat|€", re.IGNORECASE)


def billed(state: str, method: str = "stripe", **bill: object) -> dict[str, Any]:
    amounts = {"amountCents": 1490, "paidCents": 0, "refundedCents": 0}
    return {
        **PENDING,
        "status": "Order Approved",
        "orderNumber": "001-041",
        "currency": "GBP",
        "currencyDecimals": 2,
        "bill": {"state": state, "method": method, "dueAt": "2027-07-01T11:30:00+00:00", **amounts, **bill},
    }


DUE = billed("due", url=PAY_URL)
PAID = billed("paid", paidCents=1490)
WITHDRAWN = billed("lapsed", cause="withdrawn")


@pytest.fixture(autouse=True)
def live(shop: FakeOrchestrator) -> None:
    shop.settings = SETTINGS
    shop.order_states = [DUE]
    shop.may_complete.set()


@pytest.fixture
def page(browser: Browser, url: str) -> Iterator[Page]:
    """The storefront with one book in the basket, and the form filled in."""
    page = opened(browser, url)
    defects = defects_of(page)
    page.context.route(PAY_URL, lambda route: route.fulfill(body="The payment page"))
    add(page)
    for label, value in {"Name": "Mary Webb", "Email or phone": "mary@example.org", "Street": "1 High St"}.items():
        page.get_by_label(label, exact=True).fill(value)
    page.get_by_label("Country").select_option(label="United Kingdom")
    hook(page, "terms-accepted").check()
    yield page
    page.context.close()
    assert defects == []


def add(page: Page, title: str = "Book A") -> None:
    page.get_by_role("searchbox").fill(title)
    page.get_by_role("button", name=f"Add {title} to the basket").click()


def order_and_come_back(page: Page) -> None:
    press(page)
    page.wait_for_url(PAY_URL)
    page.go_back()
    expect(page.get_by_role("link", name="Pay now")).to_have_attribute("href", PAY_URL)


def test_live_shop_shows_its_own_details_and_never_the_demonstration(browser: Browser, url: str) -> None:
    page = new_page(browser)
    page.route("**/shop", lambda route: route.abort())
    page.goto(url)
    expect(page.locator("#catalogue-status")).to_contain_text("temporarily unavailable")
    expect(page.locator(".book")).to_have_count(0)
    expect(hook(page, "submit-button")).to_be_hidden()
    assert not DEMONSTRATION.search(page.content())
    page.unroute("**/shop")
    page.goto(f"{url}book/book-a")
    page.get_by_role("button", name="Add to basket").click()
    expect(page.locator("#total")).to_have_text("£14.90")
    expect(hook(page, "submit-button")).to_have_text("Order with obligation to pay")
    expect(page.locator(".brand")).to_have_text(SETTINGS.name)
    expect(page.locator("footer")).to_contain_text("Ludlow SY8 1AA")
    assert not DEMONSTRATION.search(page.content())
    assert {field.input_value() for field in page.locator(".fold :is(input:not([type]), select)").all()} == {""}
    assert Axe().run(page).response["violations"] == []
    page.locator(".pay").get_by_role("button", name="Terms and conditions").click()
    expect(page.get_by_role("dialog").locator("p")).to_have_text(["We ship <i>quickly</i>.", "English law applies."])
    page.context.close()


def test_open_page_follows_a_change_of_currency(page: Page, shop: FakeOrchestrator) -> None:
    shop.settings = replace(SETTINGS, currency="JPY")
    page.evaluate("document.dispatchEvent(new Event('visibilitychange'))")
    expect(page.locator("#total")).to_have_text("JP¥1,490")
    expect(page.get_by_label("Name", exact=True)).to_have_value("Mary Webb")


def test_other_methods_are_offered_while_cards_are_unavailable(page: Page, shop: FakeOrchestrator) -> None:
    card, transfer = (page.get_by_role("radio", name=name) for name in ("Card", "Bank transfer in advance"))
    shop.unavailable = (PaymentMethod.STRIPE,)
    reason = ("payment_method_unavailable", "Card payment is temporarily unavailable.", "/paymentMethod")
    shop.checkout_responses = [(503, refusal("unavailable", "No.", reason))]
    press(page)
    expect(hook(page, "alert-error")).to_contain_text("Card payment is temporarily unavailable.")
    expect(page.locator("#payment-hint")).to_contain_text("Please choose another method.")
    expect(card).to_be_checked()
    page.evaluate("sessionStorage.clear()")
    page.reload()
    expect(card).to_have_accessible_name("Card (temporarily unavailable)")
    expect(card).to_be_disabled()
    expect(transfer).to_be_checked()


def test_the_adjustments_of_the_latest_quote_are_listed(page: Page) -> None:
    def adjusted(route: Route) -> None:
        quote = route.fetch().json()
        for option in quote["options"]:
            option["adjustments"] = [{"kind": "discount", "label": "<b>Sale</b>", "cents": -125}]
        route.fulfill(json=quote)

    expect(page.locator("#total")).to_contain_text("£")
    page.route("**/quote", adjusted, times=1)
    page.locator("#country").select_option("DE")
    expect(page.locator(".totals div").nth(1)).to_have_text("<b>Sale</b>-£1.25")
    page.locator("#country").select_option("FR")
    expect(page.locator(".totals dt")).to_have_text(["Books", "Delivery", "Total"])


def test_gift_is_priced_for_its_destination_and_a_late_quote_is_ignored(page: Page, shop: FakeOrchestrator) -> None:
    page.get_by_label("Ship to a different address").check()
    expect(page.locator("#country")).to_have_value("United Kingdom")
    page.locator("#country").fill("Canada")
    page.get_by_label("Recipient’s name").fill("Jan Roth")
    country = page.locator("#ship-country")
    expect(country.locator("option")).to_have_text(["Choose…", "United Kingdom", "France", "Germany"])
    expect(page.locator("#total")).to_have_text("£14.90")
    held: list[Route] = []
    page.route("**/quote", lambda route: held.append(route), times=1)  # noqa: PLW0108 - Playwright needs a function
    with page.expect_request("**/quote"):
        country.select_option("FR")
    expect(hook(page, "submit-button")).to_be_disabled()
    country.select_option("DE")
    expect(page.locator("#total-note")).to_have_text("Includes £1.28 tax (7%).")
    held[0].continue_()
    page.get_by_label("Courier").check()
    press(page)
    expect(hook(page, "alert-error")).to_contain_text("This delivery option is not available for your country.")
    page.get_by_role("radio", name="Post").check()
    expect(page.locator("#total-note")).to_have_text("Includes £1.28 tax (7%).")
    reason = ("field_invalid", "The street is missing.", "/shippingAddress/street")
    shop.checkout_responses = [(400, refusal("request_invalid", "No.", reason))]
    press(page)
    expect(page.locator("#ship-street")).to_have_accessible_description("The street is missing.")
    (body,) = (posted.body for posted in shop.posted)
    assert (body["shownTotalCents"], body["shownCurrency"], body["billingAddress"]["country"]) == (
        1950,
        "GBP",
        "Canada",
    )
    assert (body["shippingAddress"]["name"], body["shippingAddress"]["country"]) == ("Jan Roth", "DE")


def test_collection_needs_no_address_and_says_where_and_when(page: Page, shop: FakeOrchestrator) -> None:
    shop.order_states = [billed("due", "onCollection", amountCents=1200)]
    expect(page.get_by_label("Pay on collection")).to_be_disabled()
    page.get_by_role("radio", name="Collection free").check()
    page.get_by_label("Pay on collection").check()
    expect(page.get_by_label("Street")).to_be_hidden()
    press(page)
    facts = ["£12.00", re.compile("4 Mill Lane"), "1 Jul 2027, 12:30 BST"]
    expect(hook(page, "bill").locator("dd")).to_have_text(facts)
    body = shop.posted[0].body
    assert (body["paymentMethod"], body["shownTotalCents"]) == ("onCollection", 1200)
    assert not body.keys() & {"billingAddress", "creditCard", "bankAccount"}


def test_a_pause_replaces_the_checkout_and_keeps_the_basket(page: Page, shop: FakeOrchestrator) -> None:
    shop.settings = PAUSED
    shop.checkout_responses = [(409, refusal("orders_paused", PAUSED.pause.notice))]
    press(page)
    expect(hook(page, "alert-error")).to_contain_text("Nothing was ordered")
    expect(page.locator("#pause")).to_have_text("Online orders are paused. Back on <b>Monday</b>.")
    expect(page.get_by_text("Your basket is kept")).to_be_visible()
    expect(hook(page, "submit-button")).to_be_hidden()

    shop.settings = SETTINGS
    page.reload()
    expect(hook(page, "submit-button")).to_be_visible()
    expect(page.locator("#pause")).to_be_hidden()
    expect(page.locator(".line-title")).to_have_text("Book A")


def test_an_unpaid_order_is_not_given_up_for_one_that_a_pause_would_refuse(page: Page, shop: FakeOrchestrator) -> None:
    order_and_come_back(page)
    add(page)
    hook(page, "terms-accepted").check()
    press(page)
    shop.settings, shop.cancelled = PAUSED, WITHDRAWN
    page.get_by_role("button", name="Replace my unpaid order").click()
    expect(hook(page, "alert-error")).to_contain_text("Online orders are paused.")
    expect(page.get_by_role("link", name="Pay now")).to_be_visible()
    assert shop.order_states == [DUE]
