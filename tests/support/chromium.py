"""The page in Chromium, and the hooks by which tests of the page find what they press and read."""

import shutil
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any, Final

from playwright.sync_api import Browser, Locator, Page, expect, sync_playwright

from tests.support.needs import needs

_PROGRAMS: Final = ("chromium", "google-chrome", "/Applications/Google Chrome.app/Contents/MacOS/Google Chrome")
CHROMIUM: Final = next(filter(None, map(shutil.which, _PROGRAMS)), None)
needs_chromium = needs("chromium", is_there=bool(CHROMIUM), otherwise="neither Chromium nor Chrome is installed")

# For every action, and for whatever a page is expected to show. A machine that builds images meanwhile is very slow.
TIMEOUT_MS: Final = 180_000
expect.set_options(timeout=TIMEOUT_MS)


# Pictures are kept for people to look at.
SCREENSHOTS: Final = Path(__file__).resolve().parent.parent.parent / "build" / "screenshots"


@contextmanager
def launched_chromium(*arguments: str) -> Iterator[Browser]:
    """A browser; while it is open its event loop runs in this thread, so no other may."""
    with sync_playwright() as playwright:
        # Containers have little /dev/shm, and root has no sandbox.
        options = ["--no-sandbox", "--disable-dev-shm-usage", *arguments]
        browser = playwright.chromium.launch(executable_path=CHROMIUM, args=options, timeout=TIMEOUT_MS)
        yield browser
        browser.close()


def new_page(browser: Browser, **options: Any) -> Page:
    """Opens a page in a context of its own. Each of its actions may take as long as on a busy machine."""
    context = browser.new_context(**options)
    context.set_default_timeout(TIMEOUT_MS)
    return context.new_page()


def hook(page: Page, name: str) -> Locator:
    """An element by the name that the course's browser tests know."""
    return page.locator(f"[data-cy={name}]")


def press(page: Page) -> None:
    """Places the order."""
    hook(page, "submit-button").click()
