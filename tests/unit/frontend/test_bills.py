"""How the storefront shows and changes an order that has a bill."""

import re
from collections.abc import Iterator
from typing import Any

import pytest
from msgspec.structs import replace
from playwright.sync_api import Browser, Page, expect

from tests.page.visit import defects_of
from tests.support.chromium import hook, needs_chromium, press
from tests.unit.frontend.fake_orchestrator import ORDER_ID, PENDING, FakeOrchestrator, refusal
from tests.unit.frontend.visit import opened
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


def test_back_button_and_other_tabs_lead_to_one_bill_until_it_is_paid(
    page: Page, url: str, shop: FakeOrchestrator
) -> None:
    other = page.context.new_page()
    other.goto(url)
    expect(other.locator("#basket-count")).to_have_text("1")
    order_and_come_back(page)
    expect(other.get_by_role("link", name="Pay now")).to_have_attribute("href", PAY_URL)
    expect(hook(other, "submit-button")).to_be_hidden()
    expect(hook(page, "bill")).to_contain_text("Please pay £14.90 by 1 Jul 2027, 12:30 BST.")
    page.goto(f"{url}?order={ORDER_ID}")
    expect(hook(page, "bill")).to_contain_text("awaiting payment")
    shop.order_states = [PAID]
    expect(hook(page, "bill")).to_contain_text("£14.90 paid.")
    assert len(shop.posted) == 1
    page.reload()
    expect(hook(page, "bill")).to_contain_text("001-041")
    expect(page.get_by_label("Name", exact=True)).to_have_value("")


@pytest.mark.parametrize(
    ("outcome", "text", "copies"),
    [(WITHDRAWN, "Its books are back in your basket.", "1"), (PAID, "Your payment had already arrived", "0")],
    ids=["lapsed", "paid"],
)
def test_changing_an_order_restores_the_basket_only_if_its_bill_lapsed(
    page: Page, url: str, shop: FakeOrchestrator, *, outcome: dict[str, Any], text: str, copies: str
) -> None:
    shop.cancelled = outcome
    press(page)
    page.wait_for_url(PAY_URL)
    page.goto(f"{url}?order={ORDER_ID}")
    page.get_by_role("button", name="Change my order").click()
    expect(hook(page, "bill")).to_contain_text(text)
    expect(page.locator("#basket-count")).to_have_text(copies)
    expect(page.get_by_label("Street")).to_have_value("1 High St")
    expect(page.get_by_label("Country")).to_have_value("GB")


def test_own_unpaid_order_can_be_replaced_by_a_new_basket(page: Page, shop: FakeOrchestrator) -> None:
    shop.cancelled = WITHDRAWN
    order_and_come_back(page)
    add(page)
    add(page, "Book B")
    hook(page, "terms-accepted").check()
    press(page)
    expect(hook(page, "alert-error")).to_contain_text("You already have an unpaid order")
    assert len(shop.posted) == 1
    shop.checkout_responses = [(429, refusal("too_many_unpaid", "Too many copies are unpaid."))]
    page.get_by_role("button", name="Replace my unpaid order").click()
    expect(page.locator("#items-error")).to_have_text("Too many copies are unpaid.")
    expect(hook(page, "bill")).to_have_count(0)
    assert shop.order_states == [WITHDRAWN]
    assert shop.posted[1].body["items"] == [{"bookId": "book-a", "quantity": 1}, {"bookId": "book-b", "quantity": 1}]


def test_every_bill_state_has_true_words_on_any_device(browser: Browser, url: str, shop: FakeOrchestrator) -> None:
    account = {"accountHolder": "Quill Ltd", "iban": "GB82WEST12345698765432", "reference": "001-041"}
    at = "2027-07-01T11:30:00+00:00"
    cases = [
        (
            billed("due", "prepayment", paidCents=1000, missingCents=490),
            re.compile("£4.90 is still to pay.*Amount£4.90"),
        ),
        (
            {**billed("due", "onCollection", missingCents=1490), "readyAt": at},
            re.compile("are ready for.*To pay£14.90"),
        ),
        ({**billed("due", "onCollection", missingCents=1490), "collectedAt": at}, "pay it in the shop.Collected on"),
        ({**PAID, "readyAt": at}, re.compile("Ready for collection since.*Collect your books at")),
        ({**PAID, "collectedAt": at}, "£14.90 paid.Collected on"),
        ({**PAID, "sentAt": at}, "£14.90 paid.Sent on"),
        (billed("due", url="javascript:alert(1)"), "awaiting payment"),
        (billed("due", "prepayment", **account), "Amount£14.90Account holderQuill LtdIBANGB82 WEST 1234 5698 7654 32"),
        (billed("due", "prepayment", paidCents=1000), "We have received £10.00, but the total is £14.90."),
        (billed("closing", cause="cancelled"), "We are cancelling your order"),
        (billed("lapsed", cause="expired"), "We received no payment in time"),
        (billed("lapsed", cause="notOpened"), "This was our fault"),
        (billed("paid", paidCents=1490, refundedCents=500), "£14.90 paid.We have refunded £5.00."),
        (billed("refunding", paidCents=1490), "Your refund is in progress"),
        (billed("refunded", paidCents=1490, refundedCents=1490), "We have refunded £14.90."),
        (billed("refundOwed", paidCents=1490), "We owe you a refund"),
        (billed("refunding", paidCents=1490, disputed=True), "You paid £14.90.Your bank decides what happens"),
        ({**PAID, "currency": "IQD", "currencyDecimals": 3}, "IQD 1.490 paid."),
    ]
    page = opened(browser, url)
    bill = hook(page, "bill")
    for state, text in cases:
        shop.order_states = [state]
        page.evaluate(f"location.hash = 'order={ORDER_ID}'")
        expect(bill).to_contain_text(text)
        expect(bill.get_by_role("link")).to_have_text(["001-041"])
        if state["bill"]["state"] == "due":
            expect(bill).not_to_contain_text(re.compile(r"(?<!just )paid|bought|completed"))
        bill.evaluate("(box) => { box.remove(); history.replaceState(null, '', '/'); }")
    page.context.close()
