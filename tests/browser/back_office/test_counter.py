"""Tests the counter's script with a keyboard only, as a barcode scanner uses it."""

from collections.abc import Iterator

import pytest
from playwright.sync_api import Browser, Page, expect

from tests.support.back_office.local_office import LocalOffice
from tests.support.back_office.selling import scan, sell
from tests.support.back_office.stocking import HOBBIT, add
from tests.support.bookstore.local_executors import LocalExecutors
from tests.support.chromium import TIMEOUT_MS, needs_chromium
from utils.db_client.keys import stock_key
from utils.domain.order_number import order_number

pytestmark = needs_chromium
UNKNOWN = "9780156027601"


@pytest.fixture
def page(office: LocalOffice, executors: LocalExecutors, browser: Browser) -> Iterator[Page]:
    add(office.shop, isbn=HOBBIT)
    with office.in_browser(browser) as page:
        page.set_default_timeout(TIMEOUT_MS)
        page.goto("/office/counter/")
        expect(page.locator("#code")).to_be_focused()
        yield page


def sees(page: Page, *texts: str) -> None:
    expect(page.locator("#scan")).to_have_attribute("aria-busy", "false", timeout=TIMEOUT_MS)
    for text in texts:
        expect(page.get_by_role("main")).to_contain_text(text)


def replace_next_fetch(page: Page, body: str) -> None:
    """The body can use `url` and `options`. A new route of Playwright can miss a request that follows immediately."""
    once = f"async (url, options) => {{ window.fetch = real; {body} }}"
    page.evaluate(f"() => {{ const real = window.fetch; window.fetch = {once}; }}")


def type_ahead(page: Page, path: str, text: str) -> None:
    """Types the whole text before its first request, which must be for the path, reaches the server."""
    replace_next_fetch(page, "await new Promise((go) => { window.held = { url, go }; }); return fetch(url, options);")
    page.keyboard.type(text)
    assert page.evaluate("() => { const { url, go } = held; delete window.held; go(); return url; }").endswith(path)


def tab(page: Page, times: int) -> None:
    for _ in range(times):
        page.keyboard.press("Tab")


def test_scans_that_outrun_the_server_all_count_and_a_missed_one_stays_in_view(page: Page) -> None:
    type_ahead(page, "/counter/", f"{HOBBIT}\n{UNKNOWN}\n{HOBBIT}\n{HOBBIT}\n")
    sees(page, "Basket: 3 copies", f"were not confirmed: {UNKNOWN}")
    # A scan while Cash has the focus goes to the field, and its Enter does not press the button.
    page.get_by_role("button", name="Cash").focus()
    page.keyboard.type(f"{HOBBIT}\n")
    sees(page, "Basket: 4 copies")
    expect(page.locator("#code")).to_be_focused()


def test_a_scan_whose_response_is_lost_can_be_repeated(page: Page) -> None:
    replace_next_fetch(page, "await fetch(url, { ...options, redirect: 'manual' }); throw new TypeError('lost');")
    page.keyboard.type(f"{HOBBIT}\n")
    expect(page.locator("#code")).to_have_value(HOBBIT)
    page.keyboard.press("Enter")
    sees(page, "Basket: 1 copy")


def test_no_scan_is_lost_during_a_payment_and_none_hides_its_outcome(page: Page, office: LocalOffice) -> None:
    page.keyboard.type(f"{HOBBIT}\n")
    sees(page, "Total €12.50")
    tab(page, 2)
    page.keyboard.type(f"20{HOBBIT}\n")
    sees(page, "Total €25.00")
    tab(page, 3)
    type_ahead(page, "/payment", f"\n{HOBBIT}\n")
    sees(page, "The cash is €5.00 short", "Total €37.50")
    tab(page, 2)
    page.keyboard.type("40")
    tab(page, 1)
    type_ahead(page, "/payment", f"\n{HOBBIT}\n")
    sees(page, "change due €2.50", "Sold 3 copies", "Basket: 1 copy")
    expect(page.get_by_role("alert")).to_have_count(0)
    expect(page.get_by_label("Cash received")).to_have_value("")
    assert office.database.value(stock_key("Kelp")) == 2


def test_two_quick_returns_both_show_their_amounts(page: Page, office: LocalOffice, executors: LocalExecutors) -> None:
    add(office.shop, "Emma", sku="E-1", price="4")
    scan(office, "E-1")
    sell(office)
    page.goto(f"/office/counter/?mode=return&code={order_number(executors.records[0].position)}")
    page.locator("[name=line]").evaluate_all("buttons => buttons.forEach((button) => button.click())")
    sees(page, "Pay back €4.00 in cash", "Pay back €12.50 in cash")
