"""Places orders in a browser against the real system. Some are approved, and some are accepted but then rejected."""

import re
from collections.abc import Callable
from typing import Any

import pytest
from playwright.sync_api import Browser, Page, expect

from bookstore.testing.running import RunningSystem
from tests.support.chromium import hook, needs_chromium
from tests.support.frontend.visit import (
    expect_approved,
    expect_rejected,
    open_shop,
    order,
    shown_stock,
    shown_total,
    wait_for_scripts,
)
from tests.support.shop import captures, stock

pytestmark = [pytest.mark.system, needs_chromium]

TABS_MAX = 60
# These pages always list the books that the tests order. The home page may not, because other tests add books.
GATSBY = "/?q=gatsby"
SAMPLERS = "/?subject=sampler"


def test_order_is_approved_with_confirmation_and_books_to_read_next(
    page: Page, system: RunningSystem, in_thread: Callable[..., Any]
) -> None:
    page.goto(system.page_url + GATSBY)
    wait_for_scripts(page)
    before = shown_stock(page, "The Great Gatsby")
    total = shown_total(page)
    order(page)
    order_id = expect_approved(page)
    success = hook(page, "alert-success")
    code = in_thread(lambda: captures(system))[order_id]
    expect(success).to_contain_text(f"{total} paid")
    assert total == f"€{code / 100:.2f}"
    expect(success.locator("code")).to_have_text(re.compile(r"^\d{3,}-\d{3}$"))
    suggested = hook(page, "suggested-books")
    expect(suggested).to_contain_text("Recommended for you")
    for book in suggested.locator("li").all():
        expect(book.locator("strong")).not_to_be_empty()
        expect(book.locator("span")).not_to_be_empty()
    assert suggested.locator("li").count() >= 1
    expect(page.locator("#basket-count")).to_have_text("0")
    expect(page.locator(".book", has=page.get_by_role("heading", name="The Great Gatsby", exact=True))).to_contain_text(
        f"{before - 2} in stock"
    )


def test_order_beyond_the_stock_is_rejected_and_takes_nothing(
    browser: Browser, system: RunningSystem, in_thread: Callable[..., Any]
) -> None:
    before = in_thread(lambda: stock(system))["Book E"]
    page = open_shop(browser, system, {"Book E": before + 1, "Book D": 1}, path=SAMPLERS)
    expect(page.locator(".line", has_text="Book E")).to_contain_text(f"Only {before} left")
    order(page)
    expect_rejected(page, f"{before} of {before + 1} copies of “Book E”")
    assert in_thread(lambda: stock(system))["Book E"] == before
    # The basket is kept, so the customer can retry with the quantity that is in stock.
    page.get_by_role("button", name="One copy fewer of Book E").click()
    order(page)
    expect_approved(page)
    expect(page.locator(".book", has=page.get_by_role("heading", name="Book E", exact=True))).to_contain_text(
        "Sold out"
    )
    expect(page.get_by_role("button", name="Add Book E to the basket")).to_be_disabled()
    page.context.close()


def test_declined_bank_transfer_is_reported_and_a_card_can_pay_instead(
    page: Page, system: RunningSystem, in_thread: Callable[..., Any]
) -> None:
    before = in_thread(lambda: captures(system))
    page.get_by_label("Bank transfer").check()
    order(page)
    expect_rejected(page, "declined")
    assert in_thread(lambda: captures(system)) == before
    page.get_by_label("Card", exact=True).check()
    order(page)
    order_id = expect_approved(page)
    assert in_thread(lambda: captures(system)).keys() - before.keys() == {order_id}


def test_keyboard_alone_is_enough_and_the_focus_is_always_visible(page: Page) -> None:
    def tab_to(identifier: str) -> None:
        for _ in range(TABS_MAX):
            page.keyboard.press("Tab")
            focused = page.evaluate(
                """() => {
                    const { outlineStyle, outlineWidth } = getComputedStyle(document.activeElement);
                    return [document.activeElement.id, outlineStyle !== "none" && parseFloat(outlineWidth) >= 2];
                }"""
            )
            assert focused[1], f"the focus on {focused[0] or 'an element'} cannot be seen"
            if focused[0] == identifier:
                return
        pytest.fail(f"{identifier} is not reached by {TABS_MAX} tabs")

    page.keyboard.press("Tab")
    expect(page.get_by_role("link", name="Skip to basket and checkout")).to_be_focused()
    page.keyboard.press("Enter")
    tab_to("name")
    page.keyboard.press("ControlOrMeta+A")
    page.keyboard.type("Grace Hopper")
    tab_to("card-number")
    page.keyboard.type("4111111111111112")
    tab_to("terms")
    page.keyboard.press("Space")
    tab_to("submit-button")
    page.keyboard.press("Enter")
    # The error box gets the focus and links to the invalid field. Pressing Enter in that field resubmits the order.
    expect_rejected(page, "valid card number")
    expect(page.locator("#problem")).to_be_focused()
    page.keyboard.press("Tab")
    page.keyboard.press("Enter")
    expect(page.get_by_label("Card number")).to_be_focused()
    page.keyboard.press("ControlOrMeta+A")
    page.keyboard.type("4111 1111-1111 1111")
    page.keyboard.press("Enter")
    expect_approved(page)


# Not in CI: it needs two browser contexts. In CI, storefront/test_page.py checks the live stock.
@pytest.mark.slow
def test_two_visitors_see_the_same_stock(browser: Browser, page: Page, system: RunningSystem) -> None:
    other = open_shop(browser, system, {"1984": 3})
    before = shown_stock(page, "1984")
    order(other)
    expect_approved(other)
    expect(page.locator(".book", has=page.get_by_role("heading", name="1984", exact=True))).to_contain_text(
        f"{before - 3} in stock"
    )
    other.context.close()
