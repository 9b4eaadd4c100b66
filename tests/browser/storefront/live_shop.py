"""The settings, bills and fixtures of a live shop with a fake orchestrator."""

from collections.abc import Iterator
from typing import Any

import pytest
from msgspec.structs import replace
from playwright.sync_api import Browser, Page, expect

from tests.browser.shop.visit import defects_of
from tests.support.chromium import follow, hook, new_page, press
from tests.unit.frontend.fake_orchestrator import PENDING, FakeOrchestrator
from utils.domain.settings import DeliveryOption, OnCollection, Pause, Prepayment, ShopSettings, Stripe, Tax, Texts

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
        DeliveryOption("Post", ("GB",), 290, 50, 3000, time="2–4 <i>days</i>"),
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
BASKET = {"lines": [{"bookId": "book-a", "title": "Book A", "quantity": 1}]}
CUSTOMER = {
    "#name": "Mary Webb",
    "#contact": "mary@example.org",
    "#street": "1 High St",
    "#zip": "SY8 1AB",
    "#city": "Ludlow",
}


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


@pytest.fixture(name="page")
def checkout_page(browser: Browser, url: str) -> Iterator[Page]:
    """/basket with one book, and the form filled in."""
    page = new_page(browser)
    defects = defects_of(page)
    page.context.route(PAY_URL, lambda route: route.fulfill(body="The payment page"))
    # Adding the book on its own page would double the cost of this fixture.
    page.goto(f"{url}healthz")
    page.evaluate("(basket) => localStorage.setItem('bookstore.basket', JSON.stringify(basket))", BASKET)
    page.goto(f"{url}basket")
    for field, value in CUSTOMER.items():
        page.locator(field).fill(value)
    page.get_by_label("Country").select_option(label="United Kingdom")
    hook(page, "terms-accepted").check()
    yield page
    page.context.close()
    assert defects == []


def add(page: Page, url: str, *book_ids: str) -> None:
    """Adds each book on its own page, and then follows the link to the basket."""
    for book_id in book_ids:
        page.goto(f"{url}book/{book_id}")
        page.locator(".buy .add-button").click()
        expect(page.locator("#added")).not_to_be_empty()
    follow(page.locator(".basket-link"))


def order_and_come_back(page: Page) -> None:
    press(page)
    page.wait_for_url(PAY_URL)
    page.go_back()
    expect(page.get_by_role("link", name="Pay now")).to_have_attribute("href", PAY_URL)
