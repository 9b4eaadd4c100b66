"""A bookseller's actions in the back office, and the checks that every page must pass."""

from typing import Final

from playwright.sync_api import Browser, Locator, ViewportSize, expect

from tests.support.chromium import TIMEOUT_MS, follow, new_page, save_screenshot, violations
from tests.support.frontend.visit import defects_of
from tests.support.waiting import eventually

DESKTOP: Final = ViewportSize(width=1280, height=800)
PHONE: Final = ViewportSize(width=375, height=740)
# Without escaping, this leaves an attribute or a text area, and creates an element that `look` finds.
MARKUP: Final = "\"'></textarea><u data-typed>"


class Bookseller:
    def __init__(self, browser: Browser) -> None:
        self.page = new_page(browser, viewport=DESKTOP)
        self.page.on("dialog", lambda dialog: dialog.accept())
        self.defects = defects_of(self.page)

    def open(self, entry: str, *links: str) -> None:
        """Opens an entry of the menu, and follows links from there."""
        follow(self.page.get_by_role("navigation", name="Main").get_by_role("link", name=entry))
        for link in links:
            self.follow(link)

    def follow(self, link: str) -> None:
        follow(self.main.get_by_role("link", name=link, exact=True).first)

    def fill(self, values: dict[str, str], within: Locator | None = None) -> None:
        """Fills in fields by their labels."""
        self.page.wait_for_load_state()
        for label, value in values.items():
            (within or self.main).get_by_label(label, exact=True).fill(value)

    def press(self, button: str, then: str) -> None:
        self.page.wait_for_load_state()
        self.main.get_by_role("button", name=button, exact=True).click()
        self.sees(then)

    def sees(self, *texts: str) -> None:
        for text in texts:
            expect(self.main).to_contain_text(text, use_inner_text=True)

    def reloads_until(self, *texts: str) -> None:
        """Waits for what the shop does in the background. Today also omits a part that is slow to load."""

        def is_shown() -> bool:
            shown = self.main.inner_text()
            if not (has_all := all(text in shown for text in texts)):
                self.page.reload()
            return has_all

        eventually(is_shown, f"the page shows {texts}", TIMEOUT_MS / 1_000, pause_s_max=0.5)

    def look(self, name: str) -> None:
        """Checks the page on both screens, and saves a screenshot. The other screen is checked in dark mode."""
        page = self.page
        page.wait_for_load_state()
        own = page.viewport_size
        assert own is not None
        self.defects += [f"{name}: typed markup became an element"] * page.locator("[data-typed]").count()
        for size in (PHONE if own == DESKTOP else DESKTOP, own):
            page.set_viewport_size(size)
            page.emulate_media(color_scheme="light" if size == own else "dark")
            where = f"{name} at {size['width']} px"
            self.defects += [f"{where}: {violation}" for violation in violations(page)]
            if page.evaluate("document.documentElement.scrollWidth") > size["width"]:
                self.defects.append(f"{where}: the page is wider than the screen")
        save_screenshot(page, f"office-{name}", full_page=True)

    @property
    def main(self) -> Locator:
        return self.page.get_by_role("main")


def marked(*labels: str) -> dict[str, str]:
    """Returns a value with markup for each field."""
    return {label: f"{label} {MARKUP}" for label in labels}
