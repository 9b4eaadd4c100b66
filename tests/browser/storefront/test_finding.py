"""Tests the lists' scripts and basket recommendations, including stale responses and an unavailable service."""

import re
import threading

from playwright.sync_api import Browser, Locator, Page, expect

from tests.browser.storefront.live_shop import SETTINGS
from tests.browser.storefront.visit import load
from tests.support.chromium import hook, needs_chromium, new_page, violations
from tests.support.frontend.fake_orchestrator import FakeOrchestrator
from tests.support.frontend.visit import order

pytestmark = needs_chromium


def search(page: Page) -> Locator:
    return page.get_by_role("searchbox")


def shown(page: Page) -> Locator:
    return page.locator(".book:visible h3")


def status(page: Page) -> Locator:
    return page.locator("#catalogue-status")


def recommended(page: Page) -> Locator:
    return page.locator("#recommended")


def type_without_a_pause(page: Page, text: str) -> None:
    """Types with a script in the page, because a busy machine can cause pauses between Playwright's keystrokes."""
    search(page).evaluate(
        """(field, text) => {
            for (const letter of text) {
                field.value += letter;
                field.dispatchEvent(new InputEvent("input", { bubbles: true }));
            }
        }""",
        text,
    )


def test_typing_searches_once_and_keeps_the_focus_and_the_checkout_form(page: Page, shop: FakeOrchestrator) -> None:
    shop.found["dune"] = ["Foundation"]
    page.evaluate("window.isSamePage = true")
    search(page).focus()
    type_without_a_pause(page, "dune")
    expect(shown(page)).to_have_text(["Dune", "Foundation"])
    expect(status(page)).to_have_text("1 found")
    with page.expect_response("**/?q=dune"):
        search(page).press("Enter")
    expect(page.locator("#results")).not_to_have_attribute("aria-busy", "true")
    expect(search(page)).to_be_focused()
    assert shop.searches == ["dune"]
    search(page).press("ArrowDown")
    expect(page.get_by_role("link", name="Dune")).to_be_focused()
    page.get_by_role("button", name="Add Foundation to the basket").click()
    expect(page.locator(".line-title")).to_have_text(["Pride and Prejudice", "The Great Gatsby", "Foundation"])
    expect(hook(page, "terms-accepted")).to_be_checked()
    assert page.evaluate("window.isSamePage")


def test_an_outdated_search_is_cancelled_and_a_failed_one_is_repeated(page: Page) -> None:
    page.route("**/?q=dune", lambda _: None)
    page.route("**/?q=eyre", lambda route: route.fulfill(status=503))
    with page.expect_request("**/?q=dune"):
        search(page).fill("dune")
    with page.expect_event("requestfailed", lambda request: request.url.endswith("q=dune")):
        search(page).fill("eyre")
    expect(status(page)).to_have_text("The shop is temporarily unavailable. Retrying…")
    expect(shown(page)).to_have_count(24)
    page.unroute("**/?q=eyre")
    expect(shown(page)).to_have_text(["Jane Eyre"])
    expect(status(page)).to_have_text("1 found")


def test_slow_similar_books_arrive_later_and_leave_the_focus_alone(page: Page, shop: FakeOrchestrator) -> None:
    shop.found["dune"] = ["Foundation"]
    shop.held["dune"] = threading.Event()
    search(page).fill("dune")
    expect(shown(page)).to_have_text(["Dune"])
    add = page.get_by_role("button", name="Add Dune to the basket")
    add.focus()
    shop.held["dune"].set()
    expect(shown(page)).to_have_text(["Dune", "Foundation"])
    expect(page.get_by_role("button", name="Add Foundation to the basket")).to_be_enabled()
    expect(add).to_be_focused()


def test_every_view_has_an_address_and_the_back_button_undoes_each_step(page: Page, url: str) -> None:
    search(page).fill("science")
    expect(page).to_have_title("Results for “science” – Bookstore")
    page.locator("#filters > summary").click()
    page.get_by_label("Highest price").fill("13")
    page.get_by_label("Highest price").press("Enter")
    expect(page.locator("#active-filters .chip")).to_have_text(["Up to €13.00"])
    expect(page.locator("#catalogue-heading")).to_be_focused()
    page.get_by_label("Sort by").focus()
    page.get_by_label("Sort by").select_option("price-desc")
    expect(shown(page).first).to_have_text("Dune")
    expect(page.locator("#results")).to_have_attribute("data-path", "/?q=science&max=13.00&sort=price-desc")
    expect(page).to_have_url(f"{url}?q=science&max=13.00&sort=price-desc")
    expect(page.get_by_label("Sort by")).to_be_focused()
    page.go_back()
    expect(page.get_by_label("Sort by")).to_have_value("relevance")
    page.go_back()
    page.go_back()
    expect(status(page)).to_have_text("40 titles")
    expect(search(page)).to_have_value("")
    page.go_forward()
    expect(search(page)).to_have_value("science")


def test_a_phone_without_scripts_searches_filters_and_sorts(browser: Browser, url: str) -> None:
    page = new_page(browser, viewport={"width": 390, "height": 844}, java_script_enabled=False)
    page.goto(url)
    search(page).fill("classic")
    search(page).press("Enter")
    expect(page).to_have_url(f"{url}?q=classic")
    expect(page.locator("#filter-author")).to_be_hidden()
    page.locator("#filters > summary").click()
    page.locator("#filter-stock").get_by_role("link").click()
    expect(page).to_have_url(f"{url}?q=classic&stock=1")
    page.get_by_label("Sort by").select_option("title")
    page.get_by_role("button", name="Sort").click()
    expect(page).to_have_url(f"{url}?q=classic&stock=1&sort=title")
    page.context.close()


def test_a_wide_list_has_its_filters_beside_it(tab: Page, url: str, shop: FakeOrchestrator) -> None:
    shop.settings = SETTINGS
    tab.set_viewport_size({"width": 1280, "height": 800})
    page = load(tab, url)
    subject = page.locator("#filter-subject").get_by_role("link", name="Science fiction")
    subject.click()
    expect(subject).to_have_attribute("aria-current", "true")
    expect(subject).to_be_focused()
    assert violations(page) == []


def test_recommendations_follow_the_basket_and_exclude_its_books(page: Page, shop: FakeOrchestrator) -> None:
    expect(recommended(page)).to_be_hidden()
    shop.recommended = ["Dune", "Foundation", "Jane Eyre", "1984"]
    page.get_by_role("button", name="Remove Pride and Prejudice").click()
    titles = recommended(page).locator("strong")
    expect(titles).to_have_text(["Dune", "Foundation", "Jane Eyre"])
    expect(recommended(page).locator(".reason")).to_have_text(["On a similar topic"] * 3)
    recommended(page).get_by_role("button", name="Add Foundation to the basket").click()
    expect(titles).to_have_text(["Dune", "Jane Eyre", "1984"])
    # The clicked button is gone, so the keyboard focus moves to another recommendation.
    expect(recommended(page).get_by_role("button").first).to_be_focused()
    expect(page.locator(".line-title")).to_have_text(["The Great Gatsby", "Foundation"])
    # Changing a quantity does not change the books, so no new recommendations are requested.
    page.get_by_role("button", name="One more copy of Foundation").click()
    for title in ("The Great Gatsby", "Foundation"):
        page.get_by_role("button", name=f"Remove {title}").click()
    expect(recommended(page)).to_be_hidden()
    assert shop.baskets[-3:] == [["the-great-gatsby"], ["the-great-gatsby", "foundation"], ["foundation"]]


def test_fillers_have_their_own_heading_before_and_after_the_order(page: Page, shop: FakeOrchestrator) -> None:
    shop.recommended, shop.reasons_max = ["Dune", "Foundation"], 1
    page.get_by_role("button", name="Remove Pride and Prejudice").click()
    expected = ["Recommended for you", "Dune", "Also in the shop", "Foundation"]
    expect(recommended(page).locator("h2:visible, strong")).to_have_text(expected)
    shop.may_complete.set()
    order(page)
    expect(hook(page, "suggested-books").locator("h2:visible, strong")).to_have_text(expected)


def test_unavailable_recommendations_leave_no_gap_and_recover(tab: Page, url: str, shop: FakeOrchestrator) -> None:
    shop.guide_unavailable = True
    shop.recommended = ["Dune"]
    page = load(tab, url)
    expect(page.locator("#total-books")).to_have_text(re.compile("€"))
    expect(recommended(page)).to_be_hidden()
    shop.guide_unavailable = False
    expect(recommended(page)).to_contain_text("Dune")


def test_a_rejected_order_leaves_the_recommendations_for_its_basket(page: Page, shop: FakeOrchestrator) -> None:
    shop.recommended = ["Dune"]
    page.get_by_role("button", name="Remove Pride and Prejudice").click()
    expect(recommended(page)).to_contain_text("Dune")
    expect(page.locator("#recommendations")).to_be_hidden()
