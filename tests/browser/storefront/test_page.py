"""Tests the storefront in a real browser, against a fake orchestrator."""

import re
from datetime import UTC, datetime
from typing import Any

import pytest
from playwright.sync_api import Page, expect

from tests.browser.storefront.visit import load
from tests.support.chromium import hook, needs_chromium, press
from tests.support.frontend.fake_orchestrator import APPROVED, ORDER_ID, ORDER_PATH, FakeOrchestrator, refusal, rejected
from utils.settings.schema import ShopSettings, Texts

pytestmark = needs_chromium

BOUGHT = ["1 × Pride and Prejudice", "2 × The Great Gatsby"]


def test_terms_are_for_the_customer_to_accept(tab: Page, url: str, shop: FakeOrchestrator) -> None:
    page = load(tab, url)
    terms = hook(page, "terms-accepted")
    expect(terms).not_to_be_checked()
    press(page)
    message = re.compile("^Accept the terms")
    expect(terms).to_have_accessible_description(message)
    expect(terms).to_be_focused()
    # The page shows the error about the terms once, next to the checkbox, and sends no request to the server.
    expect(page.get_by_text(message)).to_have_count(1)
    assert shop.posted == []
    terms.check()
    expect(terms).not_to_have_attribute("aria-invalid", "true")
    press(page)
    expect(hook(page, "alert-success")).to_be_visible()
    assert shop.posted[0].body["termsAndConditionsAccepted"] is True


def test_defaults_and_one_click_make_an_approved_order(page: Page, shop: FakeOrchestrator) -> None:
    button, success = hook(page, "submit-button"), hook(page, "alert-success")
    expect(success).to_have_count(0)
    press(page)
    expect(success).to_contain_text("Order submitted!")
    expect(success).to_contain_text(f"001-041 ({ORDER_ID})")
    expect(success).to_contain_text("Processing...")
    expect(button).to_be_disabled()
    expect(button).to_have_class(re.compile(r"\bloading\b"))
    shop.may_complete.set()
    expect(success).to_contain_text("Order completed successfully!")
    assert success.locator("p, li").all_inner_texts() == ["Order 001-041", *BOUGHT, "€30.97 paid. Thank you!"]
    expect(success.get_by_role("link", name="View your order")).to_have_attribute("href", ORDER_PATH)
    expect(button).to_be_enabled()
    expect(button).not_to_have_class(re.compile(r"\bloading\b"))
    suggested = hook(page, "suggested-books")
    expect(suggested).to_contain_text("Recommended for you")
    for text in ("Dune", "Frank Herbert", "Foundation", "Isaac Asimov"):
        expect(suggested).to_contain_text(text)
    expect(page.locator("#basket-count")).to_have_text("0")
    expect(hook(page, "alert-error")).to_have_count(0)
    # The basket is now empty, so the submit button and the total are hidden.
    expect(button).to_be_hidden()
    expect(page.locator("#total")).to_be_hidden()


def test_order_has_every_field_of_the_contract(page: Page, shop: FakeOrchestrator) -> None:
    press(page)
    expect(hook(page, "alert-success")).to_be_visible()
    (posted,) = shop.posted
    assert re.fullmatch(r"[0-9a-f]{32}", posted.key)
    assert posted.body["items"] == [
        {"bookId": "pride-and-prejudice", "quantity": 1},
        {"bookId": "the-great-gatsby", "quantity": 2},
    ]
    card = posted.body["creditCard"]
    assert (card["number"], card["cvv"]) == ("4111111111111111", "123")
    month, year = map(int, card["expirationDate"].split("/"))
    assert (2000 + year, month) > (datetime.now(UTC).year, datetime.now(UTC).month)
    assert posted.body["termsAndConditionsAccepted"] is True
    assert set(posted.body) >= {
        "user", "creditCard", "items", "billingAddress", "shippingMethod", "termsAndConditionsAccepted", "device",
        "browser", "appVersion", "screenResolution", "referrer", "deviceLanguage", "paymentMethod",
    }  # fmt: skip
    assert set(posted.body["billingAddress"]) == {"street", "city", "state", "zip", "country"}
    assert set(posted.body["device"]) == {"type", "model", "os"}
    assert posted.body["browser"]["name"] == "Chrome"


def test_what_the_customer_chooses_is_what_is_ordered(page: Page, shop: FakeOrchestrator) -> None:
    page.get_by_label("Card number").fill("4111-1111 1111 1111")
    page.get_by_label("Name", exact=True).fill("Grace Hopper")
    page.get_by_label("Express").check()
    page.get_by_role("button", name="Remove Pride and Prejudice").click()
    page.get_by_role("button", name="One more copy of The Great Gatsby").click()
    page.get_by_role("searchbox").fill("GARCIA")
    page.get_by_role("button", name="Add One Hundred Years of Solitude to the basket").click()
    expect(page.locator("#total")).to_have_text("€51.95")
    press(page)
    expect(hook(page, "alert-success")).to_be_visible()
    body = shop.posted[0].body
    assert body["creditCard"]["number"] == "4111111111111111"
    assert body["user"]["name"] == "Grace Hopper"
    assert body["shippingMethod"] == "Express"
    assert body["items"] == [
        {"bookId": "the-great-gatsby", "quantity": 3},
        {"bookId": "one-hundred-years-of-solitude", "quantity": 1},
    ]


def test_bank_transfer_sends_an_iban_and_no_card(page: Page, shop: FakeOrchestrator) -> None:
    page.get_by_label("Bank transfer").check()
    expect(page.get_by_label("Card number")).to_be_hidden()
    press(page)
    expect(hook(page, "alert-success")).to_be_visible()
    body = shop.posted[0].body
    assert (body["paymentMethod"], body["bankAccount"]) == ("bankTransfer", {"iban": "EE382200221020145685"})
    assert "creditCard" not in body


def test_each_reason_is_shown_at_its_field_until_it_is_corrected(page: Page, shop: FakeOrchestrator) -> None:
    reasons = (
        ("card_number_invalid", "This is no card number.", "/creditCard/number"),
        ("card_brand_unknown", "We do not take this card.", "/creditCard/number"),
        ("quantity_invalid", "Order at least one copy.", "/items/1/quantity"),
        ("terms_not_accepted", "Accept the terms.", "/termsAndConditionsAccepted"),
        ("fraud_score", "We suspect fraud.", ""),
    )
    shop.checkout_responses = [(400, refusal("order_rejected", "This is no card number.", *reasons))]
    payment, address = (page.locator("details", has_text=name) for name in ("Payment", "Address"))
    expect(payment).not_to_have_attribute("open", "")
    press(page)
    expect(payment).to_have_attribute("open", "")
    expect(address).not_to_have_attribute("open", "")
    alert = hook(page, "alert-error")
    expect(alert).to_contain_text("Order Rejected")
    for _, message, _ in reasons:
        expect(alert).to_contain_text(message)
    expect(hook(page, "alert-success")).to_have_count(0)
    number = page.get_by_label("Card number")
    expect(number).to_have_attribute("aria-invalid", "true")
    expect(number).to_have_accessible_description("This is no card number. We do not take this card.")
    expect(page.get_by_label("Copies of The Great Gatsby")).to_have_accessible_description("Order at least one copy.")
    expect(hook(page, "terms-accepted")).to_have_accessible_description("Accept the terms.")
    expect(page.get_by_label("Copies of Pride and Prejudice")).not_to_have_attribute("aria-invalid", "true")
    alert.get_by_role("link", name="This is no card number.").click()
    expect(number).to_be_focused()
    number.fill("4242424242424242")
    expect(number).not_to_have_attribute("aria-invalid", "true")
    expect(number).to_have_accessible_description("")
    press(page)
    expect(hook(page, "alert-success")).to_be_visible()
    expect(alert).to_have_count(0)
    assert shop.posted[0].key != shop.posted[1].key


def test_rejected_order_shows_the_reason(page: Page, shop: FakeOrchestrator) -> None:
    shop.order_states = [rejected(("payment_declined", "Your bank declined the payment.", "/creditCard"))]
    shop.may_complete.set()
    press(page)
    alert = hook(page, "alert-error")
    expect(alert).to_contain_text("Order Rejected")
    expect(alert).to_contain_text("Your bank declined the payment.")
    expect(hook(page, "alert-success")).to_have_count(0)
    expect(hook(page, "suggested-books")).to_be_hidden()
    # The basket is kept, so that the customer can retry.
    expect(page.locator("#basket-count")).to_have_text("3")


def test_double_click_makes_one_order(page: Page, shop: FakeOrchestrator) -> None:
    hook(page, "submit-button").dblclick()
    page.evaluate("document.getElementById('checkout-form').requestSubmit()")
    expect(hook(page, "alert-success")).to_be_visible()
    assert len(shop.posted) == 1


def test_lost_response_is_recovered_by_the_idempotency_key(page: Page, shop: FakeOrchestrator) -> None:
    shop.hang_up = 1
    shop.may_complete.set()
    press(page)
    expect(hook(page, "alert-success")).to_contain_text("Order completed successfully!")
    expect(hook(page, "alert-error")).to_have_count(0)
    assert [posted.key for posted in shop.posted] == list(shop.arrived)


def test_changed_order_gets_a_new_idempotency_key(page: Page, shop: FakeOrchestrator) -> None:
    shop.checkout_responses = [(503, refusal("unavailable", "Try again."))]
    press(page)
    expect(hook(page, "alert-error")).to_contain_text("Nothing was ordered")
    page.get_by_label("Name", exact=True).fill("Grace Hopper")
    press(page)
    expect(hook(page, "alert-success")).to_be_visible()
    first, second = shop.posted
    assert first.key != second.key


def test_higher_total_needs_confirmation(page: Page, shop: FakeOrchestrator) -> None:
    shop.checkout_responses = [(409, {**refusal("total_raised", "More."), "totalCents": 9900})]
    press(page)
    expect(hook(page, "alert-error")).to_contain_text("Your total has changed from €30.97 to €99.00.")
    page.get_by_role("button", name="Order for €99.00").click()
    expect(hook(page, "alert-success")).to_be_visible()
    assert [posted.body["shownTotalCents"] for posted in shop.posted] == [3097, 9900]


def test_order_without_prices_has_no_shown_total(tab: Page, url: str, shop: FakeOrchestrator) -> None:
    shop.may_complete.set()
    tab.route(re.compile(r"/books\?"), lambda route: route.abort())
    tab.goto(url)
    expect(tab.locator("#total-note")).to_contain_text("not available")
    hook(tab, "terms-accepted").check()
    press(tab)
    expect(hook(tab, "alert-success")).to_contain_text("Order completed successfully!")
    assert "shownTotalCents" not in shop.posted[0].body


def test_tabs_share_one_basket_and_ordering_it_twice_needs_confirmation(
    page: Page, url: str, shop: FakeOrchestrator
) -> None:
    other = page.context.new_page()
    other.goto(url)
    other.get_by_role("button", name="One more copy of Pride and Prejudice").click()
    page.get_by_role("button", name="One more copy of Pride and Prejudice").click()
    expect(other.get_by_label("Copies of Pride and Prejudice")).to_have_value("3")
    press(page)
    expect(hook(page, "alert-success")).to_contain_text("Processing...")
    hook(other, "terms-accepted").check()
    press(other)
    expect(hook(other, "alert-error")).to_contain_text("You have already ordered these books")
    assert len(shop.posted) == 1
    # A book added while the order is pending stays in the basket of every tab.
    other.get_by_role("button", name="One more copy of The Great Gatsby").click()
    shop.may_complete.set()
    expect(hook(page, "alert-success")).to_contain_text("Order completed successfully!")
    for tab in (page, other):
        expect(tab.locator("#basket-count")).to_have_text("1")
        expect(tab.get_by_label("Copies of The Great Gatsby")).to_have_value("1")


def test_digits_are_enough_for_the_expiry_date_and_an_emptied_field_keeps_its_book(
    page: Page, shop: FakeOrchestrator
) -> None:
    copies = page.get_by_label("Copies of Pride and Prejudice")
    copies.fill("")
    copies.blur()
    expect(copies).to_have_value("1")
    page.get_by_label("Expires (MM/YY)").fill("1234")
    press(page)
    expect(hook(page, "alert-success")).to_be_visible()
    assert shop.posted[0].body["creditCard"]["expirationDate"] == "12/34"
    assert shop.posted[0].body["items"][0] == {"bookId": "pride-and-prejudice", "quantity": 1}


@pytest.mark.parametrize(
    ("status", "response", "text"),
    [
        (503, {**refusal("order_unconfirmed", "?"), "orderId": ORDER_ID}, "not confirmed"),
        (500, refusal("internal", "?"), "our side"),
        (400, refusal("bad_request", "The zip is too long.", ("x", "Too long.", "/billingAddress/zip")), "Too long."),
    ],
)
def test_other_failures_are_not_shown_as_rejections(
    page: Page, shop: FakeOrchestrator, status: int, response: dict[str, Any], text: str
) -> None:
    shop.checkout_responses = [(status, response)]
    shop.outcome_unavailable = True
    press(page)
    expect(hook(page, "alert-error")).to_contain_text(text)
    expect(hook(page, "alert-error")).not_to_contain_text("Rejected")
    expect(hook(page, "submit-button")).to_be_enabled()


def test_outage_is_shown_and_the_page_recovers(page: Page, shop: FakeOrchestrator) -> None:
    press(page)
    expect(hook(page, "alert-success")).to_contain_text("Processing...")
    shop.stop()
    expect(hook(page, "alert-success")).to_contain_text("The shop is temporarily unavailable. Your order is safe")
    expect(page.locator("#catalogue-status")).to_contain_text("temporarily unavailable")
    shop.may_complete.set()
    shop.stock["Harry Potter"] = 99
    shop.start()
    expect(hook(page, "alert-success")).to_contain_text("Order completed successfully!")
    expect(page.locator(".book").first).to_contain_text("99 in stock")
    expect(page.locator("#catalogue-status")).to_contain_text("titles")


# Not in CI: it reloads the page several times, for a rare condition.
@pytest.mark.slow
@pytest.mark.parametrize("lost", ["covers.js", "main.js", "style.css"])
def test_page_reloads_if_a_file_fails_to_load(tab: Page, url: str, lost: str) -> None:
    """Simulates a network change while the page is loading."""
    tab.route(f"**/{lost}", lambda route: route.abort("internetdisconnected"), times=1)
    with tab.expect_event("requestfailed", lambda request: request.url.endswith(lost)):
        tab.goto(url)
    expect(tab.locator("#basket-count")).to_have_text("3")
    expect(tab.locator("#basket-count")).to_have_css("border-radius", re.compile("[1-9]"))


def test_order_is_followed_after_the_page_is_loaded_again(page: Page, shop: FakeOrchestrator) -> None:
    press(page)
    expect(hook(page, "alert-success")).to_contain_text(ORDER_ID)
    page.reload()
    expect(hook(page, "alert-success")).to_contain_text("Processing...")
    expect(hook(page, "submit-button")).to_be_disabled()
    shop.order_states = [APPROVED]
    shop.may_complete.set()
    expect(hook(page, "alert-success")).to_contain_text("Order completed successfully!")
    # The confirmation survives a reload.
    page.reload()
    expect(hook(page, "alert-success")).to_contain_text("Order completed successfully!")
    expect(hook(page, "alert-success").get_by_role("listitem")).to_have_text(BOUGHT)
    assert len(shop.posted) == 1


def test_truncated_order_link_shows_not_found(tab: Page, url: str) -> None:
    page = load(tab, f"{url}#order={ORDER_ID[:-1]}")
    expect(page.locator("#earlier-orders")).to_contain_text("Order not found")
    expect(page.locator("#earlier-orders")).to_contain_text("check the link")
    page.get_by_role("button", name="OK, dismiss this order").click()
    expect(page.locator("#earlier-orders")).to_be_hidden()
    assert page.url == url


def test_stock_is_live_and_low_stock_is_shown(page: Page, shop: FakeOrchestrator) -> None:
    book = page.locator(".book", has=page.get_by_role("heading", name="The Great Gatsby", exact=True))
    expect(book).to_contain_text("150 in stock")
    shop.stock["The Great Gatsby"] = 1
    expect(book).to_contain_text("Only 1 left")
    expect(page.locator(".line", has_text="The Great Gatsby")).to_contain_text("Only 1 left")
    shop.stock["The Great Gatsby"] = 0
    expect(book.get_by_role("button", name="Add The Great Gatsby to the basket")).to_be_disabled()


def test_back_button_brings_the_form_back_as_it_was(page: Page, url: str) -> None:
    page.get_by_label("Name", exact=True).fill("Grace Hopper")
    page.get_by_label("Bank transfer").check()
    page.get_by_label("Express").check()
    page.goto(f"{url}healthz")
    page.go_back()
    expect(page.locator("summary", has_text="Customer")).to_contain_text("Grace Hopper, ada@example.com")
    expect(page.locator("summary", has_text="Payment")).to_contain_text("Bank transfer, •••• 5685")
    expect(page.locator("summary", has_text="Delivery")).to_contain_text("Express, €4.99")
    expect(page.locator("#total-shipping")).to_have_text("€4.99")
    page.locator("summary", has_text="Payment").click()
    expect(page.get_by_label("IBAN")).to_be_visible()
    expect(page.get_by_label("Card number")).to_be_hidden()


def test_basket_outlives_the_page(page: Page) -> None:
    page.get_by_role("button", name="Remove Pride and Prejudice").click()
    page.get_by_label("Copies of The Great Gatsby").fill("7")
    page.get_by_label("Copies of The Great Gatsby").blur()
    page.reload()
    expect(page.get_by_label("Copies of The Great Gatsby")).to_have_value("7")
    expect(page.get_by_label("Copies of Pride and Prejudice")).to_have_count(0)


def test_page_without_a_checkout_links_to_the_basket(page: Page, url: str, shop: FakeOrchestrator) -> None:
    shop.settings = ShopSettings(texts=Texts(terms="Be kind."))
    page.goto(f"{url}info/terms")
    page.keyboard.press("Tab")
    expect(page.get_by_role("link", name="Skip to content")).to_be_focused()
    page.get_by_role("link", name="Basket 3").click()
    expect(page.get_by_label("Copies of The Great Gatsby")).to_have_value("2")


# Not in CI: it takes many steps in a browser. In CI, shop/test_ordering.py orders by keyboard.
@pytest.mark.slow
def test_keyboard_alone_is_enough(tab: Page, url: str, shop: FakeOrchestrator) -> None:
    page = load(tab, url)
    # Unlike a click, a key press does not wait for the basket's links and the order button.
    expect(hook(page, "submit-button")).to_be_enabled()
    page.keyboard.press("Tab")
    expect(page.get_by_role("link", name="Skip to basket and checkout")).to_be_focused()
    page.keyboard.press("Enter")
    page.keyboard.press("Tab")
    expect(page.locator("#basket").get_by_role("link", name="Pride and Prejudice")).to_be_focused()
    page.keyboard.press("Tab")
    focused = page.evaluate("document.activeElement.getAttribute('aria-label')")
    assert focused == "Copies of Pride and Prejudice"
    hook(page, "terms-accepted").press("Space")
    page.get_by_label("Name", exact=True).press("Enter")
    expect(hook(page, "alert-success")).to_be_visible()
    assert len(shop.posted) == 1
    assert shop.posted[0].body["termsAndConditionsAccepted"] is True


def test_collapsed_section_shows_a_summary_and_opens_by_keyboard(page: Page) -> None:
    customer = page.locator("summary", has_text="Customer")
    expect(customer).to_contain_text("Ada Lovelace, ada@example.com")
    customer.press("Enter")
    page.get_by_label("Name", exact=True).fill("Grace Hopper")
    customer.press("Enter")
    expect(customer).to_contain_text("Grace Hopper, ada@example.com")
    expect(page.locator("details[open]")).to_have_count(0)
