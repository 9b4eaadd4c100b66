"""Fixtures that open the storefront in a real browser, against a fake orchestrator."""

from collections.abc import Iterator
from contextlib import closing

import pytest
from playwright.sync_api import Browser, Page

from tests.browser.shop.visit import defects_of
from tests.browser.storefront.visit import load
from tests.support.chromium import SharedContext, hook
from tests.unit.frontend.conftest import shop, url

__all__ = ["shop", "url"]


@pytest.fixture(scope="module")
def shared_context(browser: Browser) -> Iterator[SharedContext]:
    with closing(SharedContext(browser)) as context:
        yield context


@pytest.fixture
def tab(shared_context: SharedContext, url: str) -> Iterator[Page]:
    """The blank tab of a new customer. A script error in it fails the test."""
    with shared_context.tab(url) as page:
        defects = defects_of(page)
        yield page
    assert defects == []


@pytest.fixture
def page(tab: Page, url: str) -> Page:
    hook(load(tab, url), "terms-accepted").check()
    return tab
