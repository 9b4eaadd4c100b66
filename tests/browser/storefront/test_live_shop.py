"""Tests the storefront of a shop with settings and real payment methods, against a fake orchestrator."""

import re
from typing import Any

import pytest
from msgspec.structs import replace
from playwright.sync_api import Page, Route, expect

from tests.browser.storefront.live_shop import (
    DUE,
    PAUSED,
    PAY_URL,
    SETTINGS,
    WITHDRAWN,
    add,
    billed,
    checkout_page,  # noqa: F401
    live,  # noqa: F401
    order_and_come_back,
    order_and_open_basket,
)
from tests.support.chromium import hook, needs_chromium, press, violations
from tests.support.frontend.fake_orchestrator import FakeOrchestrator, refusal, rejected
from tests.support.pseudo_locale import pseudo, pseudo_locale, untranslated
from utils.domain.order import PaymentMethod

pytestmark = needs_chromium

DEMONSTRATION = re.compile(r"Bookstore|Lovelace|4111|IBAN|cc-number|demo|test.data|simulat|€", re.IGNORECASE)
WATCH_BUTTON = """
window.totalsWhileEnabled = new Set();
new MutationObserver(() => {
    if (document.querySelector("#submit-button:enabled")) {
        totalsWhileEnabled.add(document.getElementById("total").textContent);
    }
}).observe(document, { subtree: true, childList: true, attributes: true });
"""


def test_live_shop_shows_its_own_details_and_never_the_demonstration(tab: Page, url: str) -> None:
    tab.route("**/shop", lambda route: route.abort())
    tab.goto(f"{url}basket")
    expect(tab.locator("main")).to_contain_text("temporarily unavailable")
    expect(hook(tab, "submit-button")).to_be_hidden()
    assert not DEMONSTRATION.search(tab.content())
    tab.unroute("**/shop")
    add(tab, url, "book-a")
    expect(tab.locator("#total")).to_have_text("£14.90")
    expect(hook(tab, "submit-button")).to_have_text("Order with obligation to pay")
    expect(tab.locator(".brand")).to_have_text(SETTINGS.name)
    expect(tab.locator("footer")).to_contain_text("Ludlow SY8 1AA")
    assert not DEMONSTRATION.search(tab.content())
    assert {field.input_value() for field in tab.locator("#folds :is(input:not([type]), select)").all()} == {""}
    tab.locator(".pay").get_by_role("link", name="Terms and conditions").click()
    expect(tab.locator("main p")).to_have_text(["We ship <i>quickly</i>.", "English law applies."])


@pytest.mark.parametrize(("width", "scheme"), [(390, "dark"), (1280, "light")])
def test_book_is_added_without_a_checkout_and_an_empty_form_shows_all_mistakes(
    tab: Page, url: str, shop: FakeOrchestrator, width: int, scheme: Any
) -> None:
    tab.set_viewport_size({"width": width, "height": 800})
    tab.emulate_media(color_scheme=scheme)
    requested = []
    tab.on("request", lambda request: requested.append(request.url))
    tab.goto(f"{url}book/book-a")
    tab.locator(".buy .add-button").click()
    expect(tab.locator("#added")).to_contain_text("“Book A”")
    expect(tab.locator("#bar-summary")).to_have_text("1 book · £12.00")
    expect(tab.locator("#delivery-terms")).to_contain_text("£18.00 more")
    assert [address for address in requested if re.search(r"/js/.*(checkout|form|bill)", address)] == []
    assert violations(tab) == []

    tab.locator("a[href='/basket']:visible").first.click()
    press(tab)
    expect(tab.locator("#problem")).to_be_focused()
    marked = tab.locator("[aria-invalid]").evaluate_all("(fields) => fields.map((field) => field.id)")
    assert {"name", "contact", "street", "city", "country", "terms"} <= set(marked)
    expect(tab.locator("#problem").get_by_role("link")).to_have_count(len(marked))
    assert shop.posted == []
    assert violations(tab) == []
    assert tab.evaluate("document.documentElement.scrollWidth") <= width


def test_basket_shows_the_cost_and_time_of_delivery_and_the_distance_to_free_delivery(page: Page) -> None:
    sums, distance = page.locator(".basket-sums"), page.locator("#free-delivery")
    expect(sums.locator("dd")).to_have_text(["£12.00", "£2.90"])
    expect(sums).to_contain_text("Post · 2–4 <i>days</i>")
    expect(distance).to_contain_text("£18.00 more")
    page.get_by_label("Copies of Book A").fill("3")
    page.get_by_label("Copies of Book A").blur()
    expect(sums.locator("dd")).to_have_text(["£36.00", "free"])
    expect(distance).to_contain_text("qualifies")
    page.get_by_label("Country").select_option("DE")
    expect(sums.locator("dd")).to_have_text(["£36.00", "£11.50"])
    expect(distance).to_be_hidden()


@pytest.mark.parametrize("route", [r"/books\?", "/quote$"], ids=["prices", "quote"])
def test_order_button_is_disabled_until_the_total_arrives_and_a_failure_is_shown(page: Page, route: str) -> None:
    page.add_init_script(WATCH_BUTTON)
    page.route(re.compile(route), lambda request: request.abort())
    page.reload()
    expect(page.locator("#total-note")).to_contain_text("not available")
    expect(hook(page, "submit-button")).to_be_disabled()
    page.unroute_all()
    expect(hook(page, "submit-button")).to_be_enabled()
    expect(page.locator("#total-note")).to_be_empty()
    assert page.evaluate("[...totalsWhileEnabled]") == ["£14.90"]


def test_clicks_and_edits_during_the_check_do_not_change_the_order(page: Page, shop: FakeOrchestrator) -> None:
    held: list[Route] = []
    page.route("**/v2/checkout/check", lambda route: held.append(route), times=1)  # noqa: PLW0108 - Playwright needs a function
    with page.expect_request("**/v2/checkout/check"):
        hook(page, "submit-button").dblclick()
    page.get_by_label("Name", exact=True).fill("Someone Else")
    hook(page, "submit-button").evaluate("(button) => button.dispatchEvent(new Event('click'))")
    held[0].continue_()
    page.wait_for_url(PAY_URL)
    assert [posted.body["user"]["name"] for posted in shop.posted] == ["Mary Webb"]


def test_enter_orders_only_on_the_order_button(page: Page, shop: FakeOrchestrator) -> None:
    button = hook(page, "submit-button")
    expect(button).to_be_enabled()
    for field in ("#street", "#terms"):
        page.locator(field).press("Enter")
        assert button.inner_text() == "Order with obligation to pay"
    page.locator("#street").fill("2 High St")
    expect(button).to_be_enabled()
    button.press("Enter")
    page.wait_for_url(PAY_URL)
    assert [posted.body["billingAddress"]["street"] for posted in shop.posted] == ["2 High St"]


def test_an_old_browser_gets_a_sentence_instead_of_buttons(tab: Page, url: str, shop: FakeOrchestrator) -> None:
    def as_unknown_property(route: Route) -> None:
        styles = route.fetch().text()
        route.fulfill(content_type="text/css", body=styles.replace("accent-color", "unknown-property"))

    shop.settings = replace(SETTINGS, locale="de-DE")
    sentence = tab.get_by_text("Ihr Browser ist zu alt")
    tab.goto(f"{url}book/book-a")
    expect(sentence).to_be_hidden()
    tab.route("**/style.css", as_unknown_property)
    tab.reload()
    expect(sentence).to_be_in_viewport()
    expect(tab.locator(".buy .add-button")).to_be_hidden()


def test_the_length_of_the_stock_text_does_not_move_the_add_button(tab: Page, url: str, shop: FakeOrchestrator) -> None:
    place_beside = """(offer, text) => {
        offer.querySelector(".stock").textContent = text;
        const { x, y } = offer.querySelector(".add-button").getBoundingClientRect();
        return [x, y];
    }"""
    shop.settings = replace(SETTINGS, locale="de-DE")
    for path, selector in (("", ".offer"), ("book/book-a", ".buy")):
        tab.goto(url + path)
        offer = tab.locator(selector).first
        for width in (390, 1280):
            tab.set_viewport_size({"width": width, "height": 800})
            assert offer.evaluate(place_beside, "9 auf Lager") == offer.evaluate(place_beside, "Nur noch 5 auf Lager")


def test_basket_mistakes_and_bill_are_translated(page: Page, shop: FakeOrchestrator) -> None:
    data = "Book Post Courier Collection days Quill Ltd WEST Vereinigtes Deutschland Frankreich Juli"
    with pseudo_locale() as locale:
        shop.settings = replace(SETTINGS, locale=locale)
        shop.order_states = [billed("prepayment", settings=shop.settings)]
        page.reload()
        press(page)
        expect(hook(page, "alert-error")).to_contain_text(pseudo("Please check your details"))
        assert untranslated(page.locator("main").inner_text(), data) == []
        hook(page, "terms-accepted").check()
        order_and_open_basket(page)
        expect(hook(page, "bill")).to_contain_text(pseudo("Your order is awaiting payment"))
        assert untranslated(page.locator("main").inner_text(), data) == []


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
    expect(page.locator("#payment-hint")).to_contain_text("another method")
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
    page.get_by_label("Courier").check()
    page.get_by_label("Ship to a different address").check()
    expect(page.locator("#delivery-fold").get_by_label("Country")).to_have_value("GB")
    expect(page.locator("#country")).to_have_value("GB")
    page.locator("#country").select_option(label="Canada")
    page.locator("#zip").fill("K1A 0B1")
    for part, value in {"name": "Jan Roth", "street": "Ring 1", "zip": "50667", "city": "Köln"}.items():
        page.locator(f"#ship-{part}").fill(value)
    country = page.locator("#ship-country")
    expect(country.locator("option")).to_have_text(["Choose…", "United Kingdom", "France", "Germany"])
    expect(page.locator("#total")).to_have_text("£21.00")
    held: list[Route] = []
    page.route("**/quote", lambda route: held.append(route), times=1)  # noqa: PLW0108 - Playwright needs a function
    with page.expect_request("**/quote"):
        country.select_option("FR")
    expect(hook(page, "submit-button")).to_be_disabled()
    country.select_option("DE")
    expect(page.locator("#total-note")).to_have_text("Includes £1.28 tax (7%).")
    held[0].continue_()
    expect(page.get_by_label("Courier")).to_be_disabled()
    expect(page.get_by_label("Courier")).to_be_hidden()
    expect(page.get_by_role("radio", name="Post")).to_be_checked()
    expect(page.locator("#total-note")).to_have_text("Includes £1.28 tax (7%).")
    reason = ("field_invalid", "The street is missing.", "/shippingAddress/street")
    shop.checkout_responses = [(400, refusal("request_invalid", "No.", reason))]
    press(page)
    expect(page.locator("#ship-street")).to_have_accessible_description("The street is missing.")
    (body,) = (posted.body for posted in shop.posted)
    assert (body["shownTotalCents"], body["shownCurrency"], body["billingAddress"]["country"]) == (1950, "GBP", "CA")
    assert (body["shippingAddress"]["name"], body["shippingAddress"]["country"]) == ("Jan Roth", "DE")


def test_a_customer_who_has_lost_the_last_copy_sees_the_orders_number(page: Page, shop: FakeOrchestrator) -> None:
    shop.order_states = [rejected(("out_of_stock", "Book A is sold out.", "/items/0")) | {"orderNumber": "001-041"}]
    press(page)
    expect(hook(page, "alert-error").locator("code")).to_have_text("001-041")
    page.get_by_role("button", name="Remove Book A").click()
    expect(page.get_by_role("status").filter(has_text="removed")).to_have_text("“Book A” was removed from your basket.")


def test_collection_needs_no_address_and_says_where_and_when(page: Page, shop: FakeOrchestrator) -> None:
    shop.order_states = [billed("onCollection")]
    expect(page.get_by_label("Pay on collection")).to_be_disabled()
    page.get_by_role("radio", name="Collection free").check()
    page.get_by_label("Pay on collection").check()
    expect(page.get_by_label("Street")).to_be_hidden()
    expect(page.locator(".totals dt")).to_have_text(["Books", "Collection", "Total"])
    order_and_open_basket(page)
    expect(hook(page, "bill")).to_contain_text(re.compile(r"collect.*1 July 2099.*£14\.90"))
    expect(hook(page, "bill").locator("dd")).to_contain_text("4 Mill Lane")
    body = shop.posted[0].body
    assert (body["paymentMethod"], body["shownTotalCents"]) == ("onCollection", 1200)
    assert not body.keys() & {"billingAddress", "creditCard", "bankAccount"}


def test_a_pause_replaces_the_checkout_and_keeps_the_basket(page: Page, shop: FakeOrchestrator) -> None:
    shop.settings = PAUSED
    shop.checkout_responses = [(409, refusal("orders_paused", PAUSED.pause_notice))]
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


def test_an_unpaid_order_is_not_given_up_for_one_that_a_pause_would_refuse(
    page: Page, url: str, shop: FakeOrchestrator
) -> None:
    order_and_come_back(page)
    add(page, url, "book-a")
    hook(page, "terms-accepted").check()
    press(page)
    shop.settings, shop.cancelled = PAUSED, WITHDRAWN
    page.get_by_role("button", name="Replace my unpaid order").click()
    expect(hook(page, "alert-error")).to_contain_text("paused")
    expect(page.get_by_role("link", name="Pay now")).to_be_visible()
    assert shop.order_states == [DUE]
