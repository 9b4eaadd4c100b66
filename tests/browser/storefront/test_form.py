"""Tests the checkout form of a live shop, against a fake orchestrator that checks it with the real rules."""

import json
import re

import pytest
from msgspec.structs import replace
from playwright.sync_api import Page, expect

from tests.support.chromium import hook, needs_chromium, press, violations
from tests.support.frontend.fake_orchestrator import FakeOrchestrator
from tests.support.pseudo_locale import pseudo_locale, untranslated
from utils.domain.delivery import DeliveryOption
from utils.i18n.countries import CODES
from utils.settings.schema import OnCollection, Prepayment, ShopSettings, Stripe

pytestmark = needs_chromium

SETTINGS = ShopSettings(
    name="Quill",
    address="Torstraße 1\n10119 Berlin\nDeutschland",
    delivery=(
        DeliveryOption("Post", ("DE",), 290, time="1–2 <b>Tage</b>"),
        DeliveryOption("Post", ("AT", "FR"), 750, time="4–6 Tage"),
        DeliveryOption("Abholung", collect=True),
    ),
    stripe=Stripe(),
    prepayment=Prepayment("Quill", "GB82WEST12345698765432"),
    on_collection=OnCollection(),
)
BILLING = {"street": "Torstraße 9", "street2": "<i>Hinterhaus", "zip": "10119", "city": "Berlin", "state": ""}
SHIPPING = {"name": "Bob", "street": "Graben 1", "street2": "Top 3", "zip": "1010", "city": "Wien", "state": ""}


def basket_page(page: Page, url: str, width: int = 1280) -> Page:
    page.set_viewport_size({"width": width, "height": 900})
    basket = json.dumps({"lines": [{"bookId": "book-a", "title": "Book A", "quantity": 1}], "bought": []})
    page.add_init_script(f"localStorage['bookstore.basket'] ??= {json.dumps(basket)}")
    page.goto(f"{url}basket")
    return page


@pytest.fixture(autouse=True)
def live(shop: FakeOrchestrator) -> None:
    shop.settings = SETTINGS


def fill(page: Page, values: dict[str, str], prefix: str = "") -> None:
    for name, value in values.items():
        if name == "country":
            page.locator(f"#{prefix}{name}").select_option(value)
        else:
            page.locator(f"#{prefix}{name}").fill(value)


def marked(page: Page) -> list[str]:
    expect(hook(page, "alert-error")).to_be_visible()
    return [field.get_attribute("id") or "" for field in page.locator("[aria-invalid]").all()]


def test_all_mistakes_are_marked_together_and_nothing_is_ordered(tab: Page, url: str, shop: FakeOrchestrator) -> None:
    page = basket_page(tab, url)
    fill(page, {"contact": "ada@", "zip": "1011"})
    page.get_by_label("Country").select_option("DE")
    press(page)
    assert marked(page) == ["name", "contact", "street", "zip", "city", "terms"]
    expect(page.get_by_label("Postal code")).to_have_accessible_description(re.compile("26133"))
    assert (shop.posted, violations(page)) == ([], [])


def test_each_mistake_goes_when_it_is_corrected(tab: Page, url: str) -> None:
    page = basket_page(tab, url)
    press(page)
    left = marked(page)
    for name, value in {"city": "Berlin", "name": "Ada", "country": "DE", "contact": "ada@example.com"}.items():
        fill(page, {name: value})
        left.remove(name)
        assert marked(page) == left
        assert page.locator("#problem li a").evaluate_all("(links) => links.map(({ hash }) => hash.slice(1))") == left
    fill(page, BILLING)
    hook(page, "terms-accepted").check()
    assert page.locator("#problem *, .field-error:visible").count() == 0


def test_a_mistake_goes_when_another_field_corrects_it(tab: Page, url: str) -> None:
    page = basket_page(tab, url)
    fill(page, {"name": "Ada", "contact": "ada@example.com", "zip": "1010", "country": "DE"})
    page.locator("#ship-elsewhere").check()
    press(page)
    assert {"zip", "ship-street"} < set(marked(page))
    page.locator("#ship-elsewhere").click(click_count=2)
    assert marked(page) == ["street", "zip", "city", "terms"]
    fill(page, {"country": "AT"})
    assert marked(page) == ["street", "city", "terms"]
    page.get_by_label("Abholung").check()
    expect(page.locator("#problem li")).to_have_text([re.compile("terms")])


def test_both_countries_survive_a_change_of_mind_about_the_delivery_address(tab: Page, url: str) -> None:
    page = basket_page(tab, url)
    elsewhere = page.get_by_label("Ship to a different address")
    fill(page, BILLING | {"country": "DE"})
    elsewhere.check()
    fill(page, {"zip": "75001", "city": "Paris", "country": "FR"}, "ship-")
    elsewhere.click(click_count=2)
    assert page.input_value("#ship-country") == "FR"
    # The shop does not deliver to Italy.
    fill(page, {"country": "IT"})
    elsewhere.uncheck()
    page.reload()
    press(page)
    assert "country" in marked(page)
    elsewhere.check()
    assert "country" not in marked(page)
    assert [page.input_value(field) for field in ("#country", "#ship-city", "#ship-country")] == ["IT", "Paris", "FR"]


def test_a_country_s_own_option_is_preselected_when_autofill_sets_it(
    tab: Page, url: str, shop: FakeOrchestrator
) -> None:
    own = DeliveryOption("Inland", ("DE",), 300), DeliveryOption("Luftpost", ("AU",), 2500)
    shop.settings = replace(SETTINGS, delivery=(DeliveryOption("Welt", (), 900), *own))
    page = basket_page(tab, url)
    expect(hook(page, "submit-button")).to_be_enabled()
    assert page.inner_text("#total-shipping") == "€3.00"
    country = page.locator("select[autocomplete='billing country']")
    assert sorted(country.evaluate("(list) => [...list].map(({ value }) => value)")) == ["", *sorted(CODES)]
    autofill = "(list, code) => { list.value = code; list.dispatchEvent(new Event('change', { bubbles: true })); }"
    for code, price in (("JP", "€9.00"), ("AU", "€25.00")):
        country.evaluate(autofill, code)
        expect(page.locator("#total-shipping")).to_have_text(price)


def test_the_country_comes_first_and_selects_a_delivery_option_that_serves_it(
    tab: Page, url: str, shop: FakeOrchestrator
) -> None:
    options = DeliveryOption("Inland", ("DE",), 290), DeliveryOption("Welt", (), 1500), SETTINGS.delivery[2]
    shop.settings = replace(SETTINGS, delivery=(*options, DeliveryOption("Nachbarn", ("AT",), 750)))
    page = basket_page(tab, url)
    selected = page.locator("#shipping-methods :checked")
    expect(page.locator("#delivery-fold :is(input, select)").first).to_have_id("country")
    for country, option in (("Austria", "Nachbarn"), ("Japan", "Welt"), ("Germany", "Inland")):
        page.get_by_label("Country").select_option(label=country)
        expect(selected).to_have_value(option)
    fill(page, {"name": "Ada", "contact": "ada@example.com", **BILLING, "street": "", "country": ""})
    hook(page, "terms-accepted").check()
    press(page)
    mistakes = hook(page, "alert-error").get_by_role("listitem")
    expect(mistakes).to_contain_text(["Tell us the country", "Enter the street"])
    assert marked(page) == ["country", "street"]
    expect(selected).to_have_value("Inland")


def test_without_the_check_only_the_terms_hold_an_order_back(tab: Page, url: str, shop: FakeOrchestrator) -> None:
    shop.check_unavailable = True
    page = basket_page(tab, url)
    press(page)
    assert marked(page) == ["terms"]
    hook(page, "terms-accepted").check()
    press(page)
    expect(hook(page, "alert-success")).to_be_visible()


def test_both_addresses_survive_a_reload_and_the_delivery_time_follows_the_destination(
    tab: Page, url: str, shop: FakeOrchestrator
) -> None:
    page = basket_page(tab, url)
    post = page.locator("#shipping-methods label").first
    expect(post).to_contain_text("1–2 <b>Tage</b>")
    page.get_by_label("Ship to a different address").check()
    fill(page, {"name": "Ada", "contact": "ada@example.com", **BILLING, "country": "DE"})
    fill(page, SHIPPING, "ship-")
    page.locator("#ship-country").select_option("AT")
    page.reload()
    expect(post).to_contain_text("4–6 Tage")
    expect(page.locator("#ship-street2")).to_have_attribute("autocomplete", "shipping address-line2")
    hook(page, "terms-accepted").check()
    press(page)
    expect(hook(page, "alert-success")).to_be_visible()
    [order] = shop.posted
    assert shop.checked == [order.body]
    assert order.body["billingAddress"] == BILLING | {"country": "DE"}
    assert order.body["shippingAddress"] == SHIPPING | {"country": "AT"}


def test_the_form_and_its_mistakes_are_translated(tab: Page, url: str, shop: FakeOrchestrator) -> None:
    with pseudo_locale() as locale:
        shop.settings = replace(SETTINGS, locale=locale)
        page = basket_page(tab, url, width=390)
        page.locator("#ship-elsewhere").check()
        press(page)
        assert {"name", "contact", "street", "ship-street", "terms"} <= set(marked(page))
        shown = page.locator("#folds").aria_snapshot()
        roles = "heading level text textbox paragraph radiogroup radio checked disabled checkbox group combobox"
        data = f"Post Abholung Tage {' '.join(page.locator('option:not(:first-child)').all_inner_texts())}"
        assert "Deutschland" in data
        assert untranslated(shown, roles, "option selected invalid link url ship country", data) == []
        assert page.evaluate("document.documentElement.scrollWidth") <= 390
