"""Tests editions, covers and each book's own page in a real browser."""

import io
import json

import msgspec
import pytest
from PIL import Image
from playwright.sync_api import Browser, Locator, Page, expect

from tests.browser.storefront.visit import opened
from tests.support.chromium import hook, needs_chromium, new_page, press, violations
from tests.support.frontend.fake_catalogue import BOOKS
from tests.support.frontend.fake_orchestrator import ORDER_ID, FakeOrchestrator
from utils.catalogue import CatalogueBook

pytestmark = needs_chromium

NEW = CatalogueBook(
    "own-new", "Kelp", "Mari Tamm", 2019, 2400, 9, ("sea",), "A first paragraph.\n\nA second one.",
    format="Hardcover", condition="New", publisher="Tide Press", isbn="9780340960196", cover="new",
)  # fmt: skip
USED = msgspec.structs.replace(
    NEW, book_id="own-used", key="Kelp [1]", format="Paperback", condition="Used", price_cents=650, cover="lost"
)


@pytest.fixture(autouse=True)
def editions(shop: FakeOrchestrator) -> None:
    shop.catalogue = [NEW, USED, *BOOKS]
    image = io.BytesIO()
    Image.new("RGB", (60, 80), "teal").save(image, "WEBP")
    shop.covers["/covers/new.webp"] = image.getvalue()


def card(page: Page, text: str) -> Locator:
    return page.locator(".book", has_text=text)


def with_storage(browser: Browser, url: str, **entries: object) -> Page:
    """Opens the storefront in a browser whose localStorage has these entries, under the page's prefix."""
    stored = [{"name": f"bookstore.{name}", "value": json.dumps(value)} for name, value in entries.items()]
    return opened(browser, url, storage_state={"origins": [{"origin": url.rstrip("/"), "localStorage": stored}]})


def test_two_items_with_one_title_are_told_apart_and_ordered_by_id(page: Page, shop: FakeOrchestrator) -> None:
    card(page, "Paperback, Used").get_by_role("button", name="Add Kelp (Paperback, Used) to the basket").click()
    card(page, "Hardcover, New").get_by_role("button").click()
    page.get_by_role("button", name="One more copy of Kelp (Paperback, Used)").click()
    expect(page.locator(".line", has_text="Paperback, Used")).to_contain_text("€13.00")
    expect(page.locator(".line", has_text="Hardcover, New")).to_contain_text("€24.00")
    press(page)
    expect(hook(page, "alert-success")).to_be_visible()
    ordered = shop.posted[0].body["items"][2:]
    assert ordered == [{"bookId": "own-used", "quantity": 2}, {"bookId": "own-new", "quantity": 1}]


def expect_generated(image: Locator, book_id: str) -> None:
    expect(image).to_have_attribute("src", f"/covers/generated/{book_id}.svg")
    expect(image).to_have_js_property("naturalWidth", 120)


def test_an_uploaded_cover_is_shown_and_a_lost_one_is_drawn(page: Page, url: str) -> None:
    expect(card(page, "Hardcover").locator(".cover img")).to_have_js_property("naturalWidth", 60)
    expect_generated(card(page, "Paperback").locator(".cover img"), "own-used")
    page.goto(f"{url}book/own-used")
    expect_generated(page.get_by_role("img", name="Cover of Kelp"), "own-used")


# Not in CI: only an earlier release saved a basket by title.
@pytest.mark.slow
def test_a_basket_saved_by_title_survives_a_corrected_title(browser: Browser, url: str, shop: FakeOrchestrator) -> None:
    shop.catalogue = [msgspec.structs.replace(NEW, key="Klep"), *BOOKS]
    lines = [{"title": "Klep", "quantity": 2}, {"title": "Necronomicon", "quantity": 1}]
    page = with_storage(browser, url, basket={"lines": lines, "bought": []})
    expect(page.locator(".line-title")).to_have_text(["Kelp", "Necronomicon"])
    expect(page.locator(".line-note")).to_have_text(["€24.00 each", "No longer available"])
    hook(page, "terms-accepted").check()
    press(page)
    expect(hook(page, "alert-success")).to_be_visible()
    assert shop.posted[0].body["items"] == [
        {"bookId": "own-new", "quantity": 2},
        {"name": "Necronomicon", "quantity": 1},
    ]
    page.context.close()


# Not in CI: only an earlier release saved an order by title.
@pytest.mark.slow
def test_a_pending_order_saved_by_title_takes_its_books_out_of_the_basket(
    browser: Browser, url: str, shop: FakeOrchestrator
) -> None:
    order = {"key": "k", "orderId": ORDER_ID, "items": [{"name": "Kelp", "quantity": 2}], "placedAt": 1}
    page = with_storage(browser, url, basket=[{"title": "Kelp", "quantity": 3}], **{"order.k": order})
    copies = page.get_by_label("Copies of Kelp (Hardcover, New)")
    expect(copies).to_have_value("3")
    shop.may_complete.set()
    expect(copies).to_have_value("1")
    assert shop.posted == []
    page.context.close()


def test_a_book_s_page_shares_the_basket_and_follows_the_stock(page: Page, url: str, shop: FakeOrchestrator) -> None:
    shop.recommended = [USED.key, "Dune"]
    card(page, "Hardcover").get_by_role("link", name="Kelp").click()
    expect(page).to_have_url(f"{url}book/own-new")
    expect(page.locator(".about p")).to_have_text(["A first paragraph.", "A second one."])
    expect(page.locator("#similar h3")).to_have_text(["Dune"])
    page.get_by_role("button", name="Add to basket").click()
    expect(page.locator("#in-basket")).to_have_text("1 in your basket")
    page.locator(".editions").get_by_role("button", name="Add Kelp (Paperback, Used) to the basket").click()
    expect(page.locator("#total")).to_have_text("€61.47")
    assert violations(page) == []
    shop.catalogue = [USED, *BOOKS]
    shop.stock[USED.key] = 1
    expect(page.locator(".buy .stock")).to_have_text("No longer available")
    expect(page.get_by_role("button", name="Add to basket")).to_be_disabled()
    expect(page.locator(".editions .stock")).to_have_text("Only 1 left")
    page.go_back()
    expect(page.locator("#basket-count")).to_have_text("5")


def test_a_book_is_ordered_from_its_own_page(page: Page, url: str, shop: FakeOrchestrator) -> None:
    shop.may_complete.set()
    page.goto(f"{url}book/own-used")
    page.get_by_role("button", name="Add to basket").click()
    hook(page, "terms-accepted").check()
    press(page)
    expect(hook(page, "alert-success")).to_contain_text("Order completed successfully!")
    assert shop.posted[0].body["items"][-1] == {"bookId": "own-used", "quantity": 1}
    expect(page.locator("#in-basket")).to_be_empty()


# Not in CI: it loads many pages, and only navigates between them.
@pytest.mark.slow
def test_a_book_s_page_leads_back_to_the_search_and_to_a_new_one(page: Page) -> None:
    search, titles = page.get_by_role("searchbox"), page.locator("#book-list .book:visible h3")
    search.fill("cyberpunk")
    expect(titles).to_have_text(["Neuromancer"])
    for go_back in (page.go_back, page.get_by_role("link", name="Results for “cyberpunk”").click):
        page.get_by_role("link", name="Neuromancer").click()
        expect(page.get_by_role("heading", level=1)).to_have_text("Neuromancer")
        go_back()
        expect(search).to_have_value("cyberpunk")
        expect(titles).to_have_text(["Neuromancer"])
    page.get_by_role("link", name="Neuromancer").click()
    expect_generated(page.get_by_role("img", name="Cover of Neuromancer"), "neuromancer")
    search.fill("eyre")
    search.press("Enter")
    expect(titles).to_have_text(["Jane Eyre"])


# Not in CI: it loads many pages, and only navigates between them.
@pytest.mark.slow
def test_the_back_button_returns_to_the_same_place_in_the_list(page: Page) -> None:
    page.get_by_role("link", name="Next page").click()
    expect(page.get_by_role("link", name="Page 2")).to_have_attribute("aria-current", "page")
    last = page.locator("#book-list h3 a").last
    last.click()
    expect(page.locator("#book")).to_be_visible()
    page.go_back()
    expect(last).to_be_in_viewport()
    page.go_back()
    expect(page.get_by_role("link", name="Next page")).to_be_in_viewport()


def test_long_values_fit_a_phone_and_are_shown_without_scripts(
    browser: Browser, url: str, shop: FakeOrchestrator
) -> None:
    long = "W" * 200
    shop.catalogue = [msgspec.structs.replace(book, title=long, author=long, format=long) for book in (NEW, USED)]
    page = new_page(browser, viewport={"width": 320, "height": 800}, java_script_enabled=False)
    page.goto(f"{url}book/own-new")
    expect(page.get_by_role("heading", level=1)).to_have_text(long)
    expect(page.locator(".buy")).to_contain_text("€24.00")
    expect(page.get_by_role("img", name=f"Cover of {long}")).to_have_js_property("naturalWidth", 60)
    assert page.evaluate("document.documentElement.scrollWidth") <= 320
    page.get_by_role("link", name=long, exact=True).click()
    page.locator("#filters > summary").click()
    expect(page.locator(".book")).to_have_count(2)
    assert page.evaluate("document.documentElement.scrollWidth") <= 320
    page.context.close()


def edges(elements: Locator, side: str) -> list[float]:
    return list(elements.evaluate_all(f"all => all.map(each => each.getBoundingClientRect().{side})"))


# Not in CI: it checks a detail of the layout, which stops no order.
@pytest.mark.slow
@pytest.mark.parametrize("width", [660, 820, 1100, 1280, 1920])
def test_no_similar_book_is_alone_in_its_row(page: Page, url: str, shop: FakeOrchestrator, width: int) -> None:
    shop.recommended = [book.key for book in BOOKS[:4]]
    page.set_viewport_size({"width": width, "height": 900})
    page.goto(f"{url}book/own-new")
    expect(page.locator("#similar .book")).to_have_count(4)
    tops = edges(page.locator("#similar .book"), "top")
    assert tops[2] == tops[3]


def test_a_book_without_suggestions_has_no_list(page: Page, url: str, shop: FakeOrchestrator) -> None:
    shop.recommended = []
    page.goto(f"{url}book/own-new")
    expect(page.get_by_role("heading", name="Kelp", level=1)).to_be_visible()
    expect(page.locator("#similar")).to_be_hidden()


# Not in CI: it checks a detail of the layout, which stops no order.
@pytest.mark.slow
def test_cards_without_a_description_leave_no_room_for_one(page: Page, shop: FakeOrchestrator) -> None:
    shop.catalogue = [msgspec.structs.replace(book, description="") for book in BOOKS if len(book.title) < 12]
    page.reload()
    first = page.locator(".book").first
    [bottom], [top] = edges(first.locator(".byline"), "bottom"), edges(first.get_by_role("button"), "top")
    assert top - bottom < 50
