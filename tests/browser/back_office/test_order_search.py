"""A search by name goes on through older orders by itself."""

import pytest
from msgspec.structs import replace
from playwright.sync_api import Browser, expect

from tests.support.back_office.local_office import LocalOffice
from tests.support.bookstore.local_queue import ADA
from tests.support.chromium import TIMEOUT_MS, needs_chromium
from utils.domain.order import Customer, PricedItem

pytestmark = needs_chromium
GRACE = replace(ADA, customer=Customer("Grace", "grace@example.com"))


def test_a_search_finds_old_customers_without_a_click(
    office: LocalOffice, browser: Browser, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("bookstore.shop.extensions.order_queue.fulfilment.fulfilment_servicer._LISTED_MAX", 2)
    monkeypatch.setattr("bookstore.shop.sales.orders._ADDRESSES_COMPARED_MAX", 2)
    oldest = office.queue.paid_order(delivery=GRACE)
    by_title = office.queue.order(items=(PricedItem("Alias Grace", 1, 2_500),))
    newer, *_ = (office.queue.order(delivery=delivery) for delivery in (GRACE, ADA, ADA, ADA))
    with office.in_browser(browser) as page:
        page.set_default_timeout(TIMEOUT_MS)
        page.goto("/office/orders/?q=grace")
        expect(page.get_by_role("rowheader")).to_have_text([newer, by_title, oldest])
        expect(page.get_by_role("progressbar")).to_be_hidden()
        page.get_by_role("button", name="Select all").click()
        expect(page.get_by_label(f"Select order {oldest}")).to_be_checked()

        page.route("**/*before=*", lambda _unanswered: None)
        page.goto("/office/orders/?q=nobody")
        expect(page.get_by_role("progressbar")).to_be_visible()
        expect(page.get_by_text("No orders found")).to_be_hidden()
        page.get_by_role("button", name="Stop searching").click()
        expect(page.get_by_role("link", name="Search older orders")).to_be_visible()

        page.route("**/*before=*", lambda route: route.fulfill(status=503))
        page.reload()
        expect(page.get_by_role("alert")).to_contain_text("interrupted")
        page.unroute("**/*before=*")
        page.get_by_role("link", name="Search older orders").click()
        expect(page.get_by_text("No orders found")).to_be_visible()
