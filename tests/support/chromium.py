"""Launches Chromium and locates page elements by their `data-cy` hooks."""

import shutil
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any, Final

from axe_playwright_python.base import AXE_SCRIPT
from playwright.sync_api import Browser, Locator, Page, expect, sync_playwright

from tests.support.needs import needs

# The headless shell is the same engine without the browser's own interface, and needs half the CPU time.
_PROGRAMS: Final = (
    "chromium-headless-shell",
    "chromium",
    "google-chrome",
    "/Applications/Google Chrome.app/Contents/MacOS/Google Chrome",
)
CHROMIUM: Final = next(filter(None, map(shutil.which, _PROGRAMS)), None)
needs_chromium = needs("chromium", is_there=bool(CHROMIUM), otherwise="neither Chromium nor Chrome is installed")

# The timeout of every action and assertion. The timeout is long because the machine may be building images
# concurrently.
TIMEOUT_MS: Final = 180_000
expect.set_options(timeout=TIMEOUT_MS)


# Screenshots are saved for manual review.
SCREENSHOTS: Final = Path(__file__).resolve().parent.parent.parent / "build" / "screenshots"


@contextmanager
def launched_chromium(*arguments: str) -> Iterator[Browser]:
    """Yields a browser.

    Meanwhile, no other event loop can run in this thread, because Playwright's loop occupies it.
    """
    with sync_playwright() as playwright:
        # Containers have a small /dev/shm, and Chromium's sandbox does not work as root.
        options = ["--no-sandbox", "--disable-dev-shm-usage", *arguments]
        browser = playwright.chromium.launch(executable_path=CHROMIUM, args=options, timeout=TIMEOUT_MS)
        yield browser
        browser.close()


def new_page(browser: Browser, **options: Any) -> Page:
    """Opens a page in a new browser context, with TIMEOUT_MS as the timeout of its actions."""
    context = browser.new_context(**options)
    context.set_default_timeout(TIMEOUT_MS)
    return context.new_page()


def violations(page: Page, within: str | None = None) -> list[str]:
    """Returns the rule and location of each accessibility violation that axe finds."""
    if not page.evaluate("'axe' in window"):
        page.evaluate(AXE_SCRIPT)
    return page.evaluate(
        """async (within) => (await axe.run(within ?? document, { reporter: "no-passes" })).violations
            .map(({ id, nodes }) => `${id}: ${nodes.flatMap(({ target }) => target).join(", ")}`)""",
        within,
    )


def hook(page: Page, name: str) -> Locator:
    """Locates an element by its `data-cy` attribute, as the course's browser tests do."""
    return page.locator(f"[data-cy={name}]")


def follow(link: Locator) -> None:
    """Clicks a link, and waits for its page. Text that is entered before the styles have loaded can get lost."""
    link.click()
    link.page.wait_for_load_state()


def press(page: Page) -> None:
    """Clicks the submit button, which places the order."""
    hook(page, "submit-button").click()
