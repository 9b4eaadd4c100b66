"""Tests the storefront's layout at each screen size, in a real browser."""

import re
from typing import Any

import httpx
import pytest
from playwright.sync_api import Browser, Page, Route, expect

from tests.browser.storefront.visit import load, opened
from tests.support.chromium import hook, needs_chromium, new_page, press, violations
from tests.support.frontend.fake_orchestrator import FakeOrchestrator
from tests.support.logos import logo
from utils.settings.schema import Pause, ShopSettings, Stripe, Texts

pytestmark = needs_chromium


# Not in CI: it visits every field at each screen size.
@pytest.mark.slow
@pytest.mark.parametrize("height", [560, 600])
def test_total_never_covers_the_field_that_has_the_focus(
    browser: Browser, url: str, shop: FakeOrchestrator, height: int
) -> None:
    shop.recommended = ["Dune", "Jane Eyre", "Momo"]
    page = opened(browser, url, viewport={"width": 640, "height": height})
    expect(page.locator("#recommended")).to_be_visible()
    page.locator("#checkout").focus()
    places = """() => [document.activeElement, document.querySelector(".pay")]
        .map((element) => element.getBoundingClientRect())"""
    fields = 0
    while not hook(page, "terms-accepted").evaluate("(terms) => terms === document.activeElement"):
        page.keyboard.press("Tab")
        if page.evaluate("document.activeElement.matches('.fold-body :is(input, select)')"):
            fields += 1
            field, total = page.evaluate(places)
            assert field["bottom"] <= total["top"]
    assert fields == 14
    page.context.close()


# A script that records layout shifts.
WATCH_MOVES = """window.moved = [];
new PerformanceObserver((list) => moved.push(...list.getEntries().flatMap(({ sources }) =>
    sources.map(({ node }) => node?.id || node?.className || node?.nodeName))))
    .observe({ type: "layout-shift", buffered: true });
"""
# The browser reports a layout shift in the next frame.
MOVES = "new Promise((done) => requestAnimationFrame(() => requestAnimationFrame(() => done(moved))))"


# Not in CI: each case loads the page in a new browser context, and a layout shift stops no order.
@pytest.mark.slow
@pytest.mark.parametrize("width", [390, 1440])
def test_nothing_moves_while_books_and_prices_arrive(
    browser: Browser, url: str, shop: FakeOrchestrator, width: int
) -> None:
    shop.recommended = ["Dune", "Jane Eyre"]
    page = new_page(browser, viewport={"width": width, "height": 844})
    page.add_init_script(WATCH_MOVES)
    held: list[Route] = []
    is_released = False

    def hold(route: Route) -> None:
        if is_released:
            route.continue_()
        else:
            held.append(route)

    page.route(re.compile(r"/books\?"), hold)
    with page.expect_request(re.compile(r"/books\?")):
        page.goto(url)
    expect(page.locator("#total")).to_have_text("–")
    expect(hook(page, "submit-button")).to_have_text("Place order")
    expect(hook(page, "submit-button")).to_be_disabled()
    is_released = True
    for route in held:
        route.continue_()
    expect(page.locator("#total")).to_have_text("€30.97")
    expect(page.locator("#recommended")).to_be_visible()
    assert page.evaluate(MOVES) == []
    page.context.close()


# Not in CI: each case loads the page in a new browser context, and a layout shift stops no order.
@pytest.mark.slow
@pytest.mark.parametrize("width", [390, 1440])
def test_nothing_moves_while_the_page_itself_arrives(browser: Browser, url: str, width: int) -> None:
    page = new_page(browser, viewport={"width": width, "height": 844})
    page.goto(f"{url}healthz")
    page.evaluate(WATCH_MOVES)
    html = re.sub(r"<script.*?</script>", "", httpx.get(url, trust_env=False).text)
    # The parser may pause at any tag. Let the browser draw a frame at each tag on the screen, and after every line.
    page.evaluate(
        """async (pieces) => {
            for (const piece of pieces) {
                document.write(piece);
                const last = [...document.querySelectorAll("*")].at(-1);
                const isOnScreen = last?.checkVisibility() && last.getBoundingClientRect().top < innerHeight;
                if (isOnScreen || piece.startsWith("\\n")) {
                    await new Promise(requestAnimationFrame);
                }
            }
            document.close();
        }""",
        re.split(r"(?<=>)", html),
    )
    assert page.locator(".masthead").is_visible()
    assert page.evaluate(MOVES) == []
    page.context.close()


@pytest.mark.parametrize("width", [320, 768, 1366])
def test_nothing_is_cut_off_on_any_screen(tab: Page, url: str, width: int) -> None:
    tab.set_viewport_size({"width": width, "height": 800})
    page = load(tab, url)
    page.locator("#subjects").get_by_role("link", name="Programming").click()
    expect(page.locator("#active-filters")).to_be_visible()
    for title in ("Designing Data-Intensive Applications", "Structure and Interpretation of Computer Programs"):
        page.get_by_role("button", name=f"Add {title} to the basket").click()
    for scheme in ("light", "dark"):
        page.emulate_media(color_scheme=scheme)
        assert page.evaluate("document.documentElement.scrollWidth") <= width, scheme
        assert contrast_of_texts(page) >= 4.5, scheme


@pytest.mark.parametrize(
    ("width", "scheme", "logo_size", "accent"),
    [
        (320, "light", (600, 30), "#ffd400"),
        (390, "dark", (80, 240), "#000080"),
        (1280, "light", (500, 200), "#ffffff"),
        (1280, "dark", None, "#777777"),
    ],
)
def test_a_shop_s_own_face_fits_and_is_accessible(
    tab: Page, url: str, shop: FakeOrchestrator, *, width: int, scheme: Any, logo_size: Any, accent: str
) -> None:
    shop.settings = ShopSettings(
        name="Universitätsbuchhandlung und Antiquariat am Schlossplatz GmbH & Co. KG",
        email="bestellungen@universitaetsbuchhandlung-am-schlossplatz.example",
        opening_hours="Di–Fr 9–18 Uhr",
        texts=Texts(terms="Bedingungen.", about="Donaudampfschifffahrts" * 4),
        stripe=Stripe(),
        pause=Pause(active=True),
        logo=logo(*logo_size) if logo_size else b"",
        accent=accent,
    )
    tab.set_viewport_size({"width": width, "height": 800})
    tab.emulate_media(color_scheme=scheme)
    tab.goto(f"{url}info/about")
    expect(tab.get_by_role("banner").get_by_role("link", name=shop.settings.name)).to_be_in_viewport(ratio=1)
    expect(tab.get_by_role("link", name="Withdraw from contract here").first).to_be_in_viewport(ratio=1)
    assert tab.evaluate("document.documentElement.scrollWidth") <= width
    assert violations(tab) == []


def test_larger_text_is_larger_everywhere_and_fits(browser: Browser, url: str) -> None:
    page = opened(browser, url, viewport={"width": 360, "height": 740})
    sizes = """() => [...document.querySelectorAll("p, h1, h2, h3, label, dt, dd, button, input, .line-title")]
        .filter((element) => element.checkVisibility())
        .map((element) => parseFloat(getComputedStyle(element).fontSize))"""
    before = page.evaluate(sizes)
    # Simulate the browser's font size setting.
    page.evaluate("document.documentElement.style.fontSize = '150%'")
    after = page.evaluate(sizes)
    assert after == pytest.approx([1.5 * size for size in before])
    assert page.evaluate("document.documentElement.scrollWidth") <= 360
    skip_link = page.get_by_role("link", name="Skip to basket and checkout").bounding_box()
    assert skip_link
    assert skip_link["y"] + skip_link["height"] <= 0
    page.context.close()


# Not in CI: it checks a detail of the layout, which stops no order.
@pytest.mark.slow
def test_a_phone_scrolls_to_the_result_also_after_a_reload(page: Page, shop: FakeOrchestrator) -> None:
    result = hook(page, "alert-success")
    page.set_viewport_size({"width": 390, "height": 664})
    press(page)
    expect(result).to_be_in_viewport()
    page.evaluate("scrollTo(0, 0)")
    page.reload()
    expect(result).to_contain_text("Processing...")
    shop.may_complete.set()
    expect(result).to_contain_text("Order completed successfully!")
    expect(result).to_be_in_viewport(ratio=1)


# Not in CI: it checks a detail of the layout, which stops no order.
@pytest.mark.slow
def test_a_confirmation_that_is_taller_than_the_screen_shows_its_heading(page: Page, shop: FakeOrchestrator) -> None:
    page.set_viewport_size({"width": 390, "height": 664})
    page.locator("#book-list .add-button").evaluate_all("(buttons) => buttons.forEach((button) => button.click())")
    shop.may_complete.set()
    press(page)
    expect(hook(page, "suggested-books")).to_be_visible()
    expect(hook(page, "alert-success")).not_to_be_in_viewport(ratio=1)
    expect(page.get_by_text("Order completed successfully!")).to_be_in_viewport(ratio=1)


# Not in CI: it checks the colours under a rare setting.
@pytest.mark.slow
def test_buttons_are_visible_in_forced_colours_mode(page: Page) -> None:
    page.emulate_media(forced_colors="active")
    expect(hook(page, "submit-button")).to_have_css("border-style", "solid")
    page.locator("#subjects a").first.click()
    expect(page.locator("#active-filters .chip")).to_have_css("border-style", "solid")
    mark = "(option) => getComputedStyle(option, '::before').content"
    assert "✓" in page.locator(".option[aria-current]").evaluate(mark)
    assert "✓" not in page.locator(".option:not([aria-current])").first.evaluate(mark)


def test_number_of_copies_can_be_read(page: Page) -> None:
    copies = page.get_by_label("Copies of Pride and Prejudice")
    copies.fill("10000")
    copies.blur()
    assert copies.evaluate("(input) => input.scrollWidth <= input.clientWidth")
    badge = "document.querySelector('#basket-count')"
    assert page.evaluate(f"{badge}.scrollWidth <= {badge}.clientWidth")


def contrast_of_texts(page: Page) -> float:
    """Returns the lowest contrast ratio (WCAG 2.2, 1.4.3) between any plain text and its background."""
    least: float = page.evaluate(
        """() => {
            const parse = (color) => color.match(/[\\d.]+/g).map(Number);
            const light = ([r, g, b]) => [r, g, b].map((part) => part / 255)
                .map((part) => (part <= 0.04045 ? part / 12.92 : ((part + 0.055) / 1.055) ** 2.4))
                .reduce((sum, part, index) => sum + part * [0.2126, 0.7152, 0.0722][index], 0);
            const behind = (element) => {
                for (let at = element; at; at = at.parentElement) {
                    const color = parse(getComputedStyle(at).backgroundColor);
                    if (color[3] !== 0) return color;
                }
            };
            const texts = [...document.querySelectorAll(
                "p, h1, h2, h3, label, legend, dt, dd, button:enabled, .price, .stock, .line-note, .badge")]
                .filter((element) => element.checkVisibility() && element.textContent.trim());
            return Math.min(...texts.map((element) => {
                const [one, other] = [parse(getComputedStyle(element).color), behind(element)].map(light);
                return (Math.max(one, other) + 0.05) / (Math.min(one, other) + 0.05);
            }));
        }"""
    )
    return least
