"""Tests search-as-you-type and basket recommendations, including stale responses and an unavailable service."""

import re
import threading

import msgspec
import pytest
from playwright.sync_api import Browser, Locator, Page, expect

from tests.support.chromium import needs_chromium
from tests.support.waiting import eventually
from tests.unit.frontend.fake_orchestrator import FakeOrchestrator
from tests.unit.frontend.visit import opened
from utils.catalogue import load_catalogue

pytestmark = [pytest.mark.slow, needs_chromium]


def search(page: Page) -> Locator:
    return page.get_by_role("searchbox")


def shown(page: Page) -> Locator:
    return page.locator(".book:visible h3")


def status(page: Page) -> Locator:
    return page.locator("#catalogue-status")


def recommended(page: Page) -> Locator:
    return page.locator("#recommended")


def test_semantic_matches_follow_exact_matches(page: Page, shop: FakeOrchestrator) -> None:
    shop.found["dune"] = ["Foundation", "Dune", "Neuromancer"]
    search(page).fill("dune")
    expect(shown(page)).to_have_text(["Dune", "Foundation", "Neuromancer"])
    expect(status(page)).to_have_text("1 found, then the closest")
    shop.found["galactic history"] = ["Foundation"]
    search(page).fill("galactic history")
    expect(shown(page)).to_have_text(["Foundation"])
    expect(status(page)).to_have_text("No exact match for “galactic history”. Closest first.")
    search(page).fill("")
    expect(shown(page).first).to_have_text("Harry Potter")
    expect(status(page)).to_have_text("40 titles")


def test_a_word_is_not_found_inside_another_word(page: Page, shop: FakeOrchestrator) -> None:
    search(page).fill("manc")
    expect(status(page)).to_have_text("No results for “manc”.")
    search(page).fill("neuromanc")
    expect(shown(page)).to_have_text(["Neuromancer"])


def test_full_text_matches_are_labelled(page: Page, shop: FakeOrchestrator) -> None:
    shop.found["mountain"] = ["The Hobbit"]
    shop.ranking = "full-text"
    search(page).fill("mountain")
    expect(status(page)).to_have_text("These books mention “mountain”, or a similar word.")


def test_a_book_is_found_by_its_isbn(page: Page, shop: FakeOrchestrator) -> None:
    shop.found["978-0-547-92822-7"] = ["The Hobbit"]
    shop.ranking = "full-text"
    search(page).fill("978-0-547-92822-7")
    expect(shown(page)).to_have_text(["The Hobbit"])
    expect(status(page)).to_have_text("1 found")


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


def test_search_is_debounced_and_stale_responses_are_ignored(page: Page, shop: FakeOrchestrator) -> None:
    shop.found |= {"spice": ["Dune"], "spices and ships": ["Neuromancer"]}
    shop.held["spice"] = threading.Event()
    type_without_a_pause(page, "spice")
    expect(status(page)).to_have_text("Searching…")
    eventually(lambda: "spice" in shop.searches, "the search reaches the shop")
    type_without_a_pause(page, "s and ships")
    expect(shown(page)).to_have_text(["Neuromancer"])
    shop.held["spice"].set()
    shop.found["ships"] = ["Foundation"]
    search(page).fill("ships")
    expect(shown(page)).to_have_text(["Foundation"])
    assert shop.searches == ["spice", "spices and ships", "ships"]


def test_an_outdated_query_is_cancelled(page: Page, shop: FakeOrchestrator) -> None:
    shop.held["spice"] = threading.Event()
    with page.expect_event("requestfailed", lambda request: "q=spice&" in request.url) as cancelled:
        with page.expect_request("**/books/search?q=spice&**"):
            search(page).fill("spice")
        search(page).fill("")
    assert cancelled.value.failure == "net::ERR_ABORTED"
    shop.held["spice"].set()


def test_search_falls_back_to_the_local_filter_and_says_so(page: Page, shop: FakeOrchestrator) -> None:
    shop.guide_unavailable = True
    search(page).fill("cyberpunk")
    expect(shown(page)).to_have_text(["Neuromancer"])
    expect(status(page)).to_have_text("1 found (Only titles, authors and subjects were searched.)")
    search(page).fill("galactic history")
    expect(status(page)).to_have_text(
        "No results for “galactic history”. (Only titles, authors and subjects were searched.)"
    )


def test_keyboard_leads_from_the_search_to_the_books_and_stays_there(page: Page, shop: FakeOrchestrator) -> None:
    shop.found["dune"] = ["Foundation"]
    shop.held["dune"] = threading.Event()
    search(page).fill("dune")
    expect(shown(page)).to_have_text(["Dune"])
    search(page).press("ArrowDown")
    add = page.get_by_role("button", name="Add Dune to the basket")
    expect(add).to_be_focused()
    shop.held["dune"].set()
    expect(shown(page)).to_have_text(["Dune", "Foundation"])
    expect(add).to_be_focused()
    expect(status(page)).to_have_attribute("role", "status")


def test_searches_have_addresses_and_the_back_button_undoes_each_one(page: Page, url: str) -> None:
    type_without_a_pause(page, "jane eyre")
    expect(page).to_have_url(f"{url}?q=jane+eyre")
    subject = page.locator("#subjects").get_by_role("button", name="science fiction")
    subject.click()
    expect(page).to_have_url(f"{url}?q=science+fiction")
    page.reload()
    expect(subject).to_have_attribute("aria-pressed", "true")
    expect(page).to_have_title("science fiction – Bookstore")
    page.go_back()
    expect(search(page)).to_have_value("jane eyre")
    expect(shown(page)).to_have_text(["Jane Eyre"])
    page.go_back()
    expect(page).to_have_url(url)
    expect(shown(page)).to_have_count(24)


def test_recommendations_follow_the_basket_and_exclude_its_books(page: Page, shop: FakeOrchestrator) -> None:
    expect(recommended(page)).to_be_hidden()
    shop.recommended = ["Dune", "Foundation", "Jane Eyre", "1984"]
    page.get_by_role("button", name="Remove Book A").click()
    titles = recommended(page).locator("strong")
    expect(titles).to_have_text(["Dune", "Foundation", "Jane Eyre"])
    recommended(page).get_by_role("button", name="Add Foundation to the basket").click()
    expect(titles).to_have_text(["Dune", "Jane Eyre", "1984"])
    # The clicked button is gone, so the keyboard focus moves to another recommendation.
    expect(recommended(page).get_by_role("button").first).to_be_focused()
    expect(page.locator(".line-title")).to_have_text(["Book B", "Foundation"])
    # Changing a quantity does not change the books, so no new recommendations are requested.
    page.get_by_role("button", name="One more copy of Foundation").click()
    for title in ("Book B", "Foundation"):
        page.get_by_role("button", name=f"Remove {title}").click()
    expect(recommended(page)).to_be_hidden()
    assert shop.baskets[-3:] == [["book-b"], ["book-b", "foundation"], ["foundation"]]


def test_unavailable_recommendations_leave_no_gap_and_recover(
    browser: Browser, url: str, shop: FakeOrchestrator
) -> None:
    shop.guide_unavailable = True
    shop.recommended = ["Dune"]
    page = opened(browser, url)
    expect(page.locator("#total-books")).to_have_text(re.compile("€"))
    expect(recommended(page)).to_be_hidden()
    shop.guide_unavailable = False
    expect(recommended(page)).to_contain_text("Dune")
    page.context.close()


def test_a_rejected_order_leaves_the_recommendations_for_its_basket(page: Page, shop: FakeOrchestrator) -> None:
    shop.recommended = ["Dune"]
    page.get_by_role("button", name="Remove Book A").click()
    expect(recommended(page)).to_contain_text("Dune")
    expect(page.locator("#recommendations")).to_be_hidden()


def test_a_large_shop_is_shown_in_parts_and_searched_as_a_whole(
    browser: Browser, shop: FakeOrchestrator, url: str
) -> None:
    first, *_, last = load_catalogue()
    own = [msgspec.structs.replace(first, title=f"Volume {number}", book_id=f"v-{number}") for number in range(450)]
    shop.catalogue = [*own, last]
    shop.found["the last one"] = [last.title]
    page = opened(browser, url)
    cards = page.locator("#book-list li")
    expect(status(page)).to_have_text("451 titles")
    expect(cards).to_have_count(200)
    more = page.get_by_role("button", name="Show more of 451 books")
    more.click()
    expect(page.locator("#book-list li:visible")).to_have_count(200)
    more.click()
    expect(page.locator("#book-list li:visible")).to_have_count(400)
    page.get_by_role("searchbox").fill("the last one")
    expect(page.locator("#book-list li:visible h3")).to_have_text([last.title])
    page.get_by_role("button", name=f"Add {last.title} to the basket").click()
    expect(page.locator(".line", has_text=last.title)).to_contain_text("€")
    page.context.close()
