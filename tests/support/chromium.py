"""Launches Chromium and locates page elements by their `data-cy` hooks."""

import base64
import logging
import os
import shutil
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any, Final

from axe_playwright_python.base import AXE_SCRIPT
from playwright.sync_api import Browser, Locator, Page, Request, expect, sync_playwright

from tests.support.docker_interfaces import interfaces_without_address
from tests.support.needs import needs
from tests.support.waiting import eventually

_log = logging.getLogger(__name__)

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

SCREENSHOTS: Final = Path(__file__).resolve().parents[2] / "build" / "screenshots"
SAVES_SCREENSHOTS: Final = bool(os.environ.get("SCREENSHOTS"))

# Loads a cover only once it is on the screen, because the others take a fifth of a page's CPU time. A screenshot of a
# whole page needs them, and so does a benchmark. This replaces Playwright's own option, which declares a mouse.
_LAZY_IMAGES: Final = (
    "--blink-settings=primaryHoverType=2,availableHoverTypes=2,primaryPointerType=4,availablePointerTypes=4,"
    "lazyLoadingImageMarginPxUnknown=0,lazyLoadingImageMarginPxOffline=0,lazyLoadingImageMarginPx4G=0"
)
# Without the first two options, each new tab starts a process for its blank page.
LOW_CPU_OPTIONS: Final = (
    "--renderer-process-limit=1",
    "--disable-site-isolation-trials",
    *(() if SAVES_SCREENSHOTS else (_LAZY_IMAGES,)),
)


@contextmanager
def launched_chromium(*arguments: str) -> Iterator[Browser]:
    """Yields a browser.

    Meanwhile, no other event loop can run in this thread, because Playwright's loop occupies it.
    """
    with sync_playwright() as playwright:
        # Containers have a small /dev/shm, and Chromium's sandbox does not work as root.
        options = ["--no-sandbox", "--disable-dev-shm-usage", *arguments]
        # The tabs of one context and host share a renderer, which SharedContext keeps running.
        options.append("--process-per-site")
        # The user's proxy does not know the host names that tests map to loopback.
        options.append("--no-proxy-server")
        browser = playwright.chromium.launch(executable_path=CHROMIUM, args=options, timeout=TIMEOUT_MS)
        yield browser
        browser.close()


def new_page(browser: Browser, **options: Any) -> Page:
    """Opens a page in a new browser context, with TIMEOUT_MS as the timeout of its actions."""
    # Chromium aborts its requests whenever the host gains an address.
    eventually(lambda: not interfaces_without_address(), "Docker's new interfaces have their IPv6 addresses")
    context = browser.new_context(**options)
    context.set_default_timeout(TIMEOUT_MS)
    context.on("requestfailed", _warn_of_network_change)
    return context.new_page()


def _warn_of_network_change(request: Request) -> None:
    """A page that has lost a script never starts, and its test would show only a timeout."""
    if request.failure == "net::ERR_NETWORK_CHANGED":
        _log.error(
            "Chromium aborted %s, because the host's network changed. Did a container start or stop?", request.url
        )


class SharedContext:
    """A browser context that tests of pages on 127.0.0.1 use in turn, so that they share a warm renderer.

    A test that needs options, permissions, a clock or init scripts for its whole context uses `new_page` instead.
    """

    def __init__(self, browser: Browser) -> None:
        # This idle tab keeps the renderer running between tests.
        self._idle = new_page(browser)
        self._idle.route("**", lambda route: route.fulfill(content_type="text/html", body="<p>Idle"))
        self._idle.goto("http://127.0.0.1/")
        self._context = self._idle.context
        self._devtools = self._context.new_cdp_session(self._idle)

    @contextmanager
    def tab(self, url: str) -> Iterator[Page]:
        """Yields a blank tab, with no cookies and nothing stored for the origin of `url`. Only the cache is kept.

        Afterwards, it closes every tab that the test opened and removes the test's routes.
        """
        self._context.clear_cookies()
        self._devtools.send("Storage.clearDataForOrigin", {"origin": url.rstrip("/"), "storageTypes": "all"})
        try:
            yield self._context.new_page()
        finally:
            for page in self._context.pages:
                if page is not self._idle:
                    page.close()
            self._context.unroute_all(behavior="ignoreErrors")


@contextmanager
def fake_page(browser: Browser, url: str, text: str) -> Iterator[None]:
    """Responds to `url` in every tab. Unlike Playwright's routes, this does not turn off the browser's cache."""
    devtools = browser.new_browser_cdp_session()
    response = {"responseCode": 200, "body": base64.b64encode(text.encode()).decode()}
    devtools.on(
        "Fetch.requestPaused",
        lambda paused: devtools.send("Fetch.fulfillRequest", {"requestId": paused["requestId"], **response}),
    )
    devtools.send("Fetch.enable", {"patterns": [{"urlPattern": url}]})
    try:
        yield
    finally:
        devtools.detach()


def violations(page: Page, within: str | None = None, *, contrast: bool = True) -> list[str]:
    """Returns the rule and location of each accessibility violation that axe finds.

    The contrast takes most of the time, so leave it out if these texts were already checked in these colours.
    """
    if not page.evaluate("'axe' in window"):
        page.evaluate(AXE_SCRIPT)
    return page.evaluate(
        """async ([within, options]) => (await axe.run(within ?? document, options)).violations
            .map(({ id, nodes }) => `${id}: ${nodes.flatMap(({ target }) => target).join(", ")}`)""",
        [within, {"reporter": "no-passes", "rules": {"color-contrast": {"enabled": contrast}}}],
    )


def save_screenshot(shown: Page | Locator, name: str, **options: Any) -> None:
    """Saves a picture for a person to review, if SCREENSHOTS is set. No test reads it."""
    if SAVES_SCREENSHOTS:
        # Hiding the caret needs an inline style, which the pages' Content-Security-Policy reports.
        shown.screenshot(path=SCREENSHOTS / f"{name}.png", caret="initial", **options)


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
