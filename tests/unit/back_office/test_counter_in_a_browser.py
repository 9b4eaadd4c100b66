"""Tests the counter's script with a keyboard only, as a barcode scanner uses it."""

from collections.abc import Iterator

import pytest
from playwright.sync_api import Page, Route, expect

from tests.support.chromium import TIMEOUT_MS, launched_chromium, needs_chromium
from tests.unit.back_office.local_office import LocalOffice
from tests.unit.bookstore.local_executors import LocalExecutors
from tests.unit.bookstore.test_books import HOBBIT, add
from utils.db_client.keys import stock_key

pytestmark = [pytest.mark.slow, needs_chromium]
UNKNOWN = "9780156027601"


@pytest.fixture
def page(office: LocalOffice, executors: LocalExecutors) -> Iterator[Page]:
    add(office.shop, isbn=HOBBIT)
    with launched_chromium() as browser, office.in_browser(browser) as page:
        page.set_default_timeout(TIMEOUT_MS)
        page.goto("/office/counter/")
        expect(page.locator("#code")).to_be_focused()
        yield page


def sees(page: Page, *texts: str) -> None:
    expect(page.locator("#scan")).to_have_attribute("aria-busy", "false", timeout=TIMEOUT_MS)
    for text in texts:
        expect(page.get_by_role("main")).to_contain_text(text)


def type_ahead(page: Page, url: str, text: str) -> None:
    """Types the whole text before the first request for the URL reaches the server."""
    held: list[Route] = []
    page.route(url, lambda route: held.append(route), times=1)  # noqa: PLW0108
    page.keyboard.type(text)
    while not held:
        page.wait_for_timeout(10)
    held[0].continue_()


def tab(page: Page, times: int) -> None:
    for _ in range(times):
        page.keyboard.press("Tab")


def test_scans_that_outrun_the_server_all_count_and_a_missed_one_stays_in_view(page: Page) -> None:
    type_ahead(page, "**/counter/", f"{HOBBIT}\n{UNKNOWN}\n{HOBBIT}\n{HOBBIT}\n")
    sees(page, "Basket: 3 copies", f"were not confirmed: {UNKNOWN}")
    # A scan while Cash has the focus goes to the field, and its Enter does not press the button.
    page.get_by_role("button", name="Cash").focus()
    page.keyboard.type(f"{HOBBIT}\n")
    sees(page, "Basket: 4 copies")
    expect(page.locator("#code")).to_be_focused()


def test_a_scan_whose_response_is_lost_can_be_repeated(page: Page) -> None:
    def lose_response(route: Route) -> None:
        route.fetch(max_redirects=0)
        route.abort()

    page.route("**/counter/", lose_response, times=1)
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
    type_ahead(page, "**/payment", f"\n{HOBBIT}\n")
    sees(page, "The cash is €5.00 short", "Total €37.50")
    tab(page, 2)
    page.keyboard.type("40")
    tab(page, 1)
    type_ahead(page, "**/payment", f"\n{HOBBIT}\n")
    sees(page, "change due €2.50", "Sold 3 copies", "Basket: 1 copy")
    expect(page.get_by_role("alert")).to_have_count(0)
    expect(page.get_by_label("Cash received")).to_have_value("")
    assert office.database.value(stock_key("Kelp")) == 2
