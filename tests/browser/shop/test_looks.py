"""Checks for clipped content and accessibility (axe) violations at each screen size, in light and dark mode."""

import re
from collections.abc import Callable, Iterator

import pytest
from playwright.sync_api import Browser, Page, expect

from bookstore.testing.running import RunningSystem
from tests.support.chromium import needs_chromium, save_screenshot, violations
from tests.support.frontend.visit import expect_approved, expect_rejected, open_shop, order, shown_total

# Not in CI: axe is slow. In CI, tests/browser/storefront checks the appearance with a fake orchestrator.
pytestmark = [pytest.mark.not_in_ci, pytest.mark.system, needs_chromium]

SCREENS = {"desktop": (1440, 900), "phone": (390, 844)}


def initial_state(page: Page) -> None:
    """Leaves the page in its initial state."""


def everything_unfolded(page: Page) -> None:
    for part in page.locator("#filters > summary, .fold > summary").all():
        part.click()
    page.get_by_label("Bank transfer").check()


def empty_basket(page: Page) -> None:
    for remove in page.locator(".remove").all()[::-1]:
        remove.click()
    expect(page.get_by_text("Nothing here yet")).to_be_visible()


def search_without_match(page: Page) -> None:
    expect(page.locator("#recommended")).to_be_visible()
    page.get_by_role("searchbox").fill("football results")
    # The result depends on the search mode. Semantic search always finds some book. Full-text search, which is used
    # until the embeddings are ready, finds no book for this query.
    expect(page.locator("#catalogue-status")).to_have_text(
        re.compile("^No (results for|exact match for) “football results”")
    )


def approved(page: Page) -> None:
    order(page)
    expect_approved(page)


def rejected(page: Page) -> None:
    page.get_by_label("Name", exact=True).fill("")
    page.get_by_label("Card number").fill("4111 1111 1111 1112")
    page.get_by_label("Postal code").fill("SW1Y 4JH")
    order(page)
    expect_rejected(page, "your name")


def book_page(page: Page) -> None:
    page.locator("#book-list").get_by_role("link", name="Harry Potter", exact=True).click()
    expect(page.locator("#similar .book").first).to_be_visible()
    shown_total(page)


def unknown_book(page: Page) -> None:
    page.goto(f"{page.url}book/necronomicon")
    expect(page.get_by_role("heading", name="We cannot find this book")).to_be_visible()
    expect(page.locator("#total")).to_have_text(re.compile("€"))


STATES = (
    initial_state, everything_unfolded, empty_basket, search_without_match, approved, rejected, book_page, unknown_book,
)  # fmt: skip


@pytest.fixture(params=SCREENS)
def screen(request: pytest.FixtureRequest) -> str:
    return str(request.param)


@pytest.fixture
def page(browser: Browser, system: RunningSystem, screen: str) -> Iterator[Page]:
    width, height = SCREENS[screen]
    page = open_shop(
        browser,
        system,
        viewport={"width": width, "height": height},
        has_touch=screen == "phone",
        is_mobile=screen == "phone",
        reduced_motion="reduce",
    )
    yield page
    page.context.close()


@pytest.mark.parametrize("reach", STATES, ids=lambda state: state.__name__)
def test_every_state_fits_the_screen_and_is_accessible(page: Page, screen: str, reach: Callable[[Page], None]) -> None:
    reach(page)
    assert page.evaluate("document.documentElement.scrollWidth") <= SCREENS[screen][0]
    for scheme in ("light", "dark"):
        page.emulate_media(color_scheme=scheme)
        save_screenshot(page, f"{reach.__name__}-{screen}-{scheme}")
        assert violations(page) == []


@pytest.mark.parametrize("screen", ["phone"])
def test_axe_detects_a_deliberate_violation(page: Page) -> None:
    page.evaluate("document.documentElement.removeAttribute('lang')")
    assert violations(page) == ["html-has-lang: html"]
