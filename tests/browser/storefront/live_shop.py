"""The settings, bills and fixtures of a live shop with a fake orchestrator."""

from collections.abc import Iterator
from typing import Any

import msgspec
import pytest
from msgspec.structs import replace
from playwright.sync_api import Browser, Page, expect

from bookstore.shop.extensions.orchestrator.order_summary import summary_of
from bookstore.shop.extensions.orchestrator.responses import shop_order_response
from bookstore.shop.rules.record.bill import Bill, Closing
from bookstore.shop.rules.record.shop_record import ReadyMark, ShopRecord
from tests.support.chromium import fake_page, follow, hook, press
from tests.support.frontend.fake_orchestrator import ORDER_ID, ORDER_PATH, FakeOrchestrator
from utils.domain.delivery import DeliveryOption
from utils.domain.order import BillTerms, PaymentInstrument, PaymentMethod, PricedItem, QueuedOrder
from utils.domain.order_result import OrderState
from utils.settings.schema import OnCollection, Pause, Prepayment, ShopSettings, Stripe, Tax, Texts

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
# 1 July 2099, 12:30 in London.
DUE_AT_MS = 4_086_588_600_000


def billed(
    method: str = "stripe", *, settings: ShopSettings = SETTINGS, ready: ReadyMark | None = None, **facts: Any
) -> dict[str, Any]:
    """Returns the orchestrator's response for an order of £14.90 whose bill has these facts."""
    instrument = PaymentInstrument(PaymentMethod(method), "", "")
    items = (PricedItem("Book A", 1, 1200),)
    order = QueuedOrder(ORDER_ID, items, 290, 1490, instrument, currency="GBP", terms=BillTerms())
    bill = Bill(1490, DUE_AT_MS, **{"collecting": True, **facts})
    record = ShopRecord(ORDER_ID, OrderState.APPROVED, 104, b"", order=order, bill=bill, ready=ready)
    response: dict[str, Any] = msgspec.to_builtins(shop_order_response(record, settings))
    return response | {"summary": msgspec.to_builtins(summary_of(record, settings))}


DUE = billed(url=PAY_URL)
PAID = billed(received_cents=1490, is_paid=True)
WITHDRAWN = billed(closing=Closing.WITHDRAWN, restocked=True, collecting=False)


@pytest.fixture(autouse=True)
def live(shop: FakeOrchestrator, browser: Browser) -> Iterator[None]:
    shop.settings = SETTINGS
    shop.order_states = [DUE]
    shop.may_complete.set()
    with fake_page(browser, PAY_URL, "The payment page"):
        yield


@pytest.fixture(name="page")
def checkout_page(tab: Page, url: str) -> Page:
    """/basket with one book, and the form filled in."""
    # Adding the book on its own page would double the cost of this fixture.
    tab.goto(f"{url}healthz")
    tab.evaluate("(basket) => localStorage.setItem('bookstore.basket', JSON.stringify(basket))", BASKET)
    tab.goto(f"{url}basket")
    for field, value in CUSTOMER.items():
        tab.locator(field).fill(value)
    tab.get_by_label("Country").select_option(label="United Kingdom")
    hook(tab, "terms-accepted").check()
    return tab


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


def expect_order_page(page: Page) -> None:
    page.wait_for_url(f"**{ORDER_PATH}")
    expect(page.locator("#basket-count")).to_have_text("0")


def order_and_open_basket(page: Page) -> None:
    """Places an order that is not paid by card, and goes from its page to /basket, which lists its bill."""
    press(page)
    expect_order_page(page)
    follow(page.locator(".basket-link"))
