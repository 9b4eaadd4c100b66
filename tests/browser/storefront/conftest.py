"""Fixtures that open the storefront in a real browser, against a fake orchestrator."""

from collections.abc import Iterator

import pytest
from playwright.sync_api import Browser, Page

from tests.browser.storefront.visit import opened
from tests.support.chromium import hook
from tests.unit.frontend.conftest import shop, url

__all__ = ["shop", "url"]


@pytest.fixture
def page(browser: Browser, url: str) -> Iterator[Page]:
    page = opened(browser, url)
    hook(page, "terms-accepted").check()
    defects: list[str] = []
    page.on("pageerror", lambda error: defects.append(str(error)))
    page.on("console", lambda message: defects.append(message.text) if "Content Security" in message.text else None)
    yield page
    page.context.close()
    assert defects == []
