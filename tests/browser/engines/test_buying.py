"""Buys and refunds books in a live shop, in Firefox and WebKit."""

from collections.abc import Iterator

import httpx
import pytest
from selenium.webdriver.common.keys import Keys

from bookstore.testing.running import RunningSystem
from tests.browser.engines.phone import Phone
from tests.support.command import output_of
from tests.support.fake_stripe import FakeStripe
from tests.support.shop import ONE_NODE, WITHOUT_MODEL
from tests.support.waiting import eventually
from tests.support.whole_shop.live_shop import SETTINGS

# Not in CI: it needs Firefox or WebKit, which CI does not install.
pytestmark = [pytest.mark.not_in_ci, pytest.mark.system, pytest.mark.timeout(600)]

BOOKS = """Title,Author,Price,Copies,SKU,Subjects
Emma,Jane Austen,12.50,50,E-1,Novel
Persuasion,Jane Austen,9.00,50,P-1,Novel
"""
TRANSFER = """
[payment.prepayment]
account_holder = "Quay Books"
iban = "GB82WEST12345698765432"
"""
CUSTOMER = {"#name": "Mary Webb", "#contact": "mary@example.org", "#zip": "SY8 1AB", "#city": "Ludlow"}


@pytest.fixture(scope="module")
def stripe() -> Iterator[FakeStripe]:
    with FakeStripe(is_live=True) as stripe:
        yield stripe


@pytest.fixture(scope="module")
def shop(tmp_path_factory: pytest.TempPathFactory, stripe: FakeStripe) -> Iterator[RunningSystem]:
    folder = tmp_path_factory.mktemp("engines")
    with RunningSystem(folder / "data", stripe.environment | ONE_NODE | WITHOUT_MODEL, is_empty=True) as system:
        settings = SETTINGS.format(currency="GBP", country="GB").replace("https://quay-books.example", system.page_url)
        (folder / "shop.toml").write_text(settings + TRANSFER, encoding="utf-8")
        (folder / "books.csv").write_text(BOOKS, encoding="utf-8")
        output_of(system.data_directory, "settings", "import", folder / "shop.toml", "--yes")
        output_of(system.data_directory, "books", "import", folder / "books.csv", "--yes")
        similar = f"{system.orchestrator_url}/books/recommendations?title=Emma"
        eventually(lambda: "Persuasion" in httpx.get(similar, trust_env=False, timeout=60).text, "the books are listed")
        yield system


def test_a_book_is_bought_by_card_and_refunded(shop: RunningSystem, stripe: FakeStripe, phone: Phone) -> None:
    earlier = set(stripe.ledger())
    order_emma(phone, shop, "stripe")
    phone.tap("button[value=pay]")
    phone.sees("#order-state", "£12.50 paid.")
    phone.save_screenshot("paid")
    order_page = phone.driver.current_url
    number = phone.find("h1").text.split()[-1]

    log_in(phone, shop)
    phone.tap("nav a[href*='/orders']")
    phone.sees("#selection tbody tr", number)
    phone.save_screenshot("orders")
    phone.tap("#selection tbody a")
    phone.tap("a[href$='/refund']")
    phone.type("#reason", "Ordered by mistake")
    phone.tap("main form > button")
    phone.tap("button[name=shown]")
    phone.reads("main", f"£12.50 for order {number}")

    def is_refunded() -> bool:
        phone.driver.get(order_page)
        return "We have refunded £12.50." in phone.find("main").text

    eventually(is_refunded, "the order's page shows the refund")
    entries = [entry for order_id, entry in stripe.ledger().items() if order_id not in earlier]
    assert [(entry.payments, entry.refunds) for entry in entries] == [([1250], [1250])]


def test_a_transfer_ends_with_the_bank_details_on_the_screen(shop: RunningSystem, phone: Phone) -> None:
    order_emma(phone, shop, "prepayment")
    phone.sees("#order-state dd:nth-of-type(2)", "GB82 WEST 1234 5698 7654 32")
    phone.reads("#order-delivery", "1 High Street")
    phone.save_screenshot("transfer")
    phone.tap("[data-cy=suggested-books] button")
    phone.sees("#bar-summary", "1 book · £9.00")
    phone.save_screenshot("suggestions")


def test_the_counter_sells_a_book_and_refunds_it(shop: RunningSystem, phone: Phone) -> None:
    log_in(phone, shop)
    phone.tap("nav a[href*='/counter']")
    phone.type("#code", f"P-1{Keys.ENTER}")
    phone.sees("button[value=cash]", "Cash")
    phone.save_screenshot("counter")
    phone.tap("button[value=cash]")
    phone.reads("#outcome", "Sold 1 copy for £9.00 in cash")
    phone.tap("[name=mode][value=return]")
    phone.type("#code", f"P-1{Keys.ENTER}")
    phone.tap("button[name=line]")
    phone.reads("main", "Pay back £9.00 in cash.")


def order_emma(phone: Phone, shop: RunningSystem, method: str) -> None:
    phone.driver.get(f"{shop.page_url}/robots.txt")
    phone.driver.execute_script("localStorage.clear(); sessionStorage.clear()")
    phone.driver.get(shop.page_url)
    phone.tap("[data-title=Emma] .add-button")
    phone.sees("#bar-summary", "1 book · £12.50")
    phone.save_screenshot("list")
    phone.tap(".checkout-bar")
    for field, value in CUSTOMER.items():
        phone.type(field, value)
    phone.type("#country", "United Kingdom")
    phone.tap(f"[name=payment-method][value={method}]")
    phone.tap("#terms")
    # This Enter must not send an order with half an address.
    phone.type("#street", f"1 High{Keys.ENTER} Street")
    phone.save_screenshot("checkout")
    phone.tap("#submit-button")


def log_in(phone: Phone, shop: RunningSystem) -> None:
    phone.driver.get(shop.back_office_link())
    for field in ("#password", "#repeated"):
        phone.type(field, "a long enough password")
    phone.tap("main button")
