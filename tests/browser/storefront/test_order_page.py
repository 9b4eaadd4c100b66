"""The scripts of an order's own page, which the real views render."""

import pytest
from playwright.sync_api import Browser, expect

from tests.support.chromium import needs_chromium, new_page, violations
from tests.support.orchestrator.customer_area import Customer

pytestmark = needs_chromium


@pytest.mark.parametrize("has_clipboard_api", [True, False], ids=["https", "http"])
def test_the_iban_and_the_reference_can_be_copied(browser: Browser, url: str, has_clipboard_api: bool) -> None:
    tab = new_page(browser, permissions=["clipboard-read", "clipboard-write"])
    customer = Customer().orders()
    html = customer.client.get(customer.path).text
    tab.route(f"**{customer.path}", lambda route: route.fulfill(content_type="text/html", body=html))
    if not has_clipboard_api:
        tab.add_init_script("delete Navigator.prototype.clipboard")
    tab.goto(url.rstrip("/") + customer.path)
    assert tab.locator("#order-state button").count() == 2
    for name, text in (("IBAN", "GB82WEST12345698765432"), ("Reference", customer.number)):
        tab.get_by_role("button", name=f"Copy {name}").click()
        expect(tab.get_by_role("button", name=f"Copied: {name}")).to_have_text("Copied")
        assert tab.evaluate("getSelection().isCollapsed") is has_clipboard_api
        tab.fill("#search", "")
        tab.press("#search", "ControlOrMeta+v")
        assert tab.input_value("#search") == text
    assert violations(tab, "#order-state") == []
    tab.context.close()
