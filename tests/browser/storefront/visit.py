"""Opens the storefront for tests that use a fake orchestrator."""

from typing import Any

from playwright.sync_api import Browser, Page, expect

from tests.support.chromium import new_page


def opened(browser: Browser, url: str, **options: Any) -> Page:
    """Opens the storefront in a new context with these options. The `tab` fixture is cheaper."""
    return load(new_page(browser, **options), url)


def load(page: Page, url: str) -> Page:
    """Opens the storefront and waits until its scripts show the basket."""
    page.goto(url)
    expect(page.locator(".book").first).to_be_visible()
    expect(page.locator("#bar-action")).not_to_be_empty()
    return page
