"""Tests the counter's script with a keyboard only, as a barcode scanner uses it."""

from collections.abc import Iterator

import pytest
from playwright.sync_api import Page, Route, expect

from tests.support.chromium import TIMEOUT_MS, launched_chromium, needs_chromium
from tests.unit.back_office.local_office import LocalOffice
from tests.unit.bookstore.test_books import HOBBIT, add
from utils.db_client.keys import stock_key

pytestmark = [pytest.mark.slow, needs_chromium]
UNKNOWN = "9780156027601"


@pytest.fixture
def page(office: LocalOffice) -> Iterator[Page]:
    add(office.shop, isbn=HOBBIT)
    with launched_chromium() as browser, office.in_browser(browser) as page:
        page.set_default_timeout(TIMEOUT_MS)
        page.goto("/office/counter/")
        expect(page.locator("#code")).to_be_focused()
        yield page


def test_scans_that_outrun_the_server_all_count_and_a_missed_one_stays_in_view(page: Page) -> None:
    held: list[Route] = []
    page.route("**/counter/", lambda route: held.append(route), times=1)  # noqa: PLW0108
    page.keyboard.type(f"{HOBBIT}\n{UNKNOWN}\n{HOBBIT}\n{HOBBIT}\n")
    while not held:
        page.wait_for_timeout(10)
    held[0].continue_()
    expect(page.get_by_role("status")).to_contain_text("2 in stock")
    expect(page.get_by_role("alert")).to_contain_text(f"were not confirmed: {UNKNOWN}")
    # A scan while Undo has the focus goes to the field, and its Enter does not press the button.
    page.get_by_role("button", name="Undo").first.focus()
    page.keyboard.type(f"{HOBBIT}\n")
    expect(page.get_by_role("status")).to_contain_text("1 in stock")
    expect(page.locator("#code")).to_be_focused()


def test_a_scan_whose_response_is_lost_can_be_repeated(page: Page, office: LocalOffice) -> None:
    def lose_response(route: Route) -> None:
        route.fetch(max_redirects=0)
        route.abort()

    page.route("**/counter/", lose_response, times=1)
    page.keyboard.type(f"{HOBBIT}\n")
    expect(page.locator("#code")).to_have_value(HOBBIT)
    page.keyboard.press("Enter")
    expect(page.get_by_text("had already been sent")).to_be_visible()
    assert office.database.value(stock_key("Kelp")) == 4
