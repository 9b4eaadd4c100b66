"""How the storefront shows and changes an order that has a bill."""

from typing import Any

import pytest
from msgspec.structs import replace
from playwright.sync_api import Page, expect

from bookstore.shop.rules.record.bill import Closing
from bookstore.shop.rules.record.shop_record import ReadyMark
from tests.browser.storefront.live_shop import (
    DUE,
    PAID,
    PAY_URL,
    SETTINGS,
    WITHDRAWN,
    add,
    billed,
    checkout_page,  # noqa: F401
    expect_order_page,
    live,  # noqa: F401
    order_and_come_back,
    order_and_open_basket,
)
from tests.support.chromium import hook, needs_chromium, press
from tests.support.frontend.fake_orchestrator import ORDER_ID, ORDER_PATH, FakeOrchestrator, refusal
from utils.settings.schema import Prepayment

pytestmark = needs_chromium


def test_back_button_and_other_tabs_lead_to_one_bill_until_it_is_paid(
    page: Page, url: str, shop: FakeOrchestrator
) -> None:
    other = page.context.new_page()
    other.goto(f"{url}basket")
    expect(other.locator("#basket-count")).to_have_text("1")
    order_and_come_back(page)
    expect(other.get_by_role("link", name="Pay now")).to_have_attribute("href", PAY_URL)
    expect(hook(other, "submit-button")).to_be_hidden()
    expect(hook(page, "bill")).to_contain_text("Please pay £14.90 by 1 July 2099, 12:30")
    page.goto(f"{url}?order={ORDER_ID}")
    expect(hook(page, "bill")).to_contain_text("awaiting payment")
    shop.order_states = [PAID]
    expect_order_page(page)
    assert len(shop.posted) == 1
    page.goto(f"{url}basket")
    expect(hook(page, "bill")).to_contain_text("001-041")
    expect(page.get_by_label("Name", exact=True)).to_have_value("")

    add(page, url, "book-b")
    expect(hook(page, "bill")).to_contain_text("Thank you!")
    expect(hook(page, "bill")).to_be_hidden()
    page.get_by_text("Earlier orders").click()
    expect(page.get_by_role("link", name="View your order")).to_have_attribute("href", ORDER_PATH)
    shop.order_states = [billed(received_cents=1490, is_paid=True, ready=ReadyMark("Olga", "monday", 1))]
    page.reload()
    expect(page.get_by_text("Ready for collection since")).to_be_visible()
    expect(page.get_by_text("Earlier orders")).to_be_hidden()


def test_order_whose_response_was_lost_has_its_page_too(page: Page, shop: FakeOrchestrator) -> None:
    shop.hang_up, shop.order_states = 1, [billed("prepayment")]
    press(page)
    expect_order_page(page)
    assert len(shop.posted) == 1


def test_a_reload_leads_on_to_the_orders_page_and_back_leaves_the_checkout(
    page: Page, url: str, shop: FakeOrchestrator
) -> None:
    shop.order_states = [billed("prepayment")]
    shop.may_complete.clear()
    press(page)
    expect(hook(page, "alert-success")).to_contain_text(ORDER_ID)
    page.reload()
    expect(hook(page, "alert-success")).to_contain_text(ORDER_ID)
    shop.may_complete.set()
    expect_order_page(page)
    page.go_back()
    expect(page).to_have_url(f"{url}healthz")
    page.goto(f"{url}basket")
    expect(hook(page, "bill")).to_contain_text("GB82 WEST")
    expect(hook(page, "submit-button")).to_be_hidden()
    assert len(shop.posted) == 1


# Not in CI: it loads many pages, for a customer who leaves an unpaid order.
@pytest.mark.slow
def test_other_pages_lead_to_an_open_order_until_its_outcome_was_seen(
    page: Page, url: str, shop: FakeOrchestrator
) -> None:
    notice = page.locator("#order-notice")
    shop.may_complete.clear()
    press(page)
    expect(hook(page, "alert-success")).to_contain_text(ORDER_ID)
    page.goto(f"{url}info/terms")
    expect(notice).to_contain_text("being processed")
    shop.may_complete.set()
    expect(notice).to_contain_text("awaiting payment")
    expect(page.locator("#basket-count")).to_have_text("0")
    shop.order_states = [PAID]
    page.goto(url)
    expect(notice).to_contain_text("has changed")
    notice.get_by_role("link", name="Go to your order").click()
    expect_order_page(page)
    page.goto(url)
    expect(notice).to_have_attribute("hidden", "")


# Not in CI: it loads many pages, for a customer who leaves an unpaid order.
@pytest.mark.slow
@pytest.mark.parametrize(
    ("outcome", "text", "copies"),
    [(WITHDRAWN, "back in your basket", "1"), (PAID, "already arrived", "0")],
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


# Not in CI: it loads many pages, for a customer who leaves an unpaid order.
@pytest.mark.slow
def test_a_transfer_that_the_customer_cancelled_does_not_refill_the_basket(page: Page, shop: FakeOrchestrator) -> None:
    shop.order_states = [billed("prepayment")]
    page.get_by_label("Bank transfer in advance").check()
    order_and_open_basket(page)
    expect(hook(page, "bill")).to_have_attribute("data-bill", "due")
    shop.order_states = [billed("prepayment", closing=Closing.WITHDRAWN, restocked=True, collecting=False)]
    page.reload()
    expect(hook(page, "bill")).to_have_attribute("data-bill", "lapsed")
    expect(page.locator("#basket-count")).to_have_text("0")


# Not in CI: it loads many pages, for a customer who leaves an unpaid order.
@pytest.mark.slow
def test_changed_order_leaves_no_cancellation_above_the_new_payment(
    page: Page, url: str, shop: FakeOrchestrator
) -> None:
    shop.cancelled = WITHDRAWN
    order_and_come_back(page)
    page.get_by_role("button", name="Change my order").click()
    expect(hook(page, "bill")).to_contain_text("Order cancelled")
    second = {"orderId": ORDER_ID[::-1]}
    state = DUE | second
    page.route(f"**/v2/orders/{second['orderId']}", lambda route: route.fulfill(json=state))
    shop.checkout_responses = [(200, second | {"status": "PENDING"})]
    hook(page, "terms-accepted").check()
    press(page)
    page.wait_for_url(PAY_URL)
    state |= PAID | second
    page.goto(f"{url}?order={second['orderId']}")
    expect(page.locator(".earlier-order").first).to_contain_text("Thank you! Your order is paid")
    expect(page.locator(".earlier-order")).to_have_count(1)


# Not in CI: it loads many pages, for a customer who leaves an unpaid order.
@pytest.mark.slow
def test_own_unpaid_order_can_be_replaced_by_a_new_basket(page: Page, url: str, shop: FakeOrchestrator) -> None:
    shop.cancelled = WITHDRAWN
    order_and_come_back(page)
    add(page, url, "book-a", "book-b")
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


def test_any_device_shows_the_shops_summary_as_text(tab: Page, url: str, shop: FakeOrchestrator) -> None:
    settings = replace(SETTINGS, prepayment=Prepayment("<a href=/>Quill</a>", "GB82WEST12345698765432"))
    cases = [
        (billed("prepayment", settings=settings), "Account holder<a href=/>Quill</a>IBANGB82 WEST 1234 5698 7654 32"),
        (billed(url="javascript:alert(1)"), "awaiting payment"),
        ({name: value for name, value in PAID.items() if name != "summary"}, "Your orderOrder 001-041"),
    ]
    bill = hook(tab, "bill")
    tab.goto(f"{url}#order={ORDER_ID}")
    expect(bill.get_by_role("link", name="Request the link")).to_have_attribute("href", "/order")
    for state, text in cases:
        bill.evaluate("(box) => { box.remove(); history.replaceState(null, '', '/basket'); }")
        shop.order_states = [state]
        tab.evaluate(f"location.hash = 'order={ORDER_ID}'")
        expect(bill).to_contain_text(text)
        expect(bill.get_by_role("link")).to_have_text(["001-041", "Request the link to your order’s page"])
    shop.order_states = [PAID]
    expect(bill).to_contain_text("£14.90 paid.")
