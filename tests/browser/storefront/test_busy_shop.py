"""Tests the page while the shop refuses checkouts because it is overloaded."""

import pytest
from playwright.sync_api import Page, expect

from tests.support.chromium import hook, needs_chromium, press
from tests.support.frontend.fake_orchestrator import APPROVED, FakeOrchestrator, refusal

pytestmark = needs_chromium

BUSY = (503, refusal("overloaded", "Too busy."))


def test_a_refused_order_is_repeated_with_its_key_and_needs_no_poll(page: Page, shop: FakeOrchestrator) -> None:
    # A poll would find the order pending for ever.
    shop.checkout_responses = [BUSY, (200, APPROVED)]
    with page.expect_request("**/v2/checkout") as request:
        press(page)
    assert "wait=" in request.value.headers["prefer"]
    expect(hook(page, "alert-success")).to_contain_text("Order completed successfully!")
    first, second = shop.posted
    assert first == second


# Not in CI: it follows a long wait in a browser, for a rare condition.
@pytest.mark.slow
@pytest.mark.parametrize("edits_the_form", [False, True])
def test_the_customer_sees_the_wait_and_can_end_it(page: Page, shop: FakeOrchestrator, edits_the_form: bool) -> None:
    shop.checkout_responses = [BUSY]
    shop.retry_after_s = 500
    press(page)
    expect(hook(page, "alert-busy")).to_contain_text("Next attempt in 4")
    if edits_the_form:
        page.get_by_label("Name", exact=True).fill("Grace Hopper")
    else:
        page.get_by_role("button", name="Stop waiting").click()
    expect(hook(page, "alert-error")).to_contain_text("Nothing was ordered")
    expect(hook(page, "alert-busy")).to_have_count(0)
    expect(hook(page, "submit-button")).to_be_enabled()
    assert len(shop.posted) == 1
