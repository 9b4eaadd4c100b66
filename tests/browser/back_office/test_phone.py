"""What a bookseller needs most is on a phone's first screen."""

from playwright.sync_api import Browser, ViewportSize

from tests.support.back_office.local_office import LocalOffice
from tests.support.back_office.selling import sell
from tests.support.back_office.stocking import HOBBIT, add
from tests.support.bookstore.local_executors import LocalExecutors
from tests.support.chromium import TIMEOUT_MS, needs_chromium, save_screenshot

pytestmark = needs_chromium

# What Safari's bars leave of an iPhone 13's screen.
PHONE = ViewportSize(width=390, height=664)
BOTTOM = "(element) => element.getBoundingClientRect().bottom + scrollY"


def test_the_first_order_is_on_the_first_screen(office: LocalOffice, browser: Browser) -> None:
    office.queue.paid_order()
    with office.in_browser(browser) as page:
        page.set_default_timeout(TIMEOUT_MS)
        page.set_viewport_size(PHONE)
        page.goto("/office/orders/?view=to-pack")
        save_screenshot(page, "phone-orders")
        assert page.locator("#selection tbody tr").first.evaluate(BOTTOM) <= PHONE["height"]


def test_the_cash_button_is_on_the_first_screen_also_after_a_sale(
    office: LocalOffice, executors: LocalExecutors, browser: Browser
) -> None:
    add(office.shop, isbn=HOBBIT)
    sell(office)
    with office.in_browser(browser) as page:
        page.set_default_timeout(TIMEOUT_MS)
        page.set_viewport_size(PHONE)
        page.goto("/office/counter/")
        page.locator("#code").press_sequentially(f"{HOBBIT}\n")
        bottom = page.get_by_role("button", name="Cash").evaluate(BOTTOM)
        save_screenshot(page, "phone-counter")
        assert bottom <= PHONE["height"]
