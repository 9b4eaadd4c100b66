"""Fixtures that open the storefront in a real browser, against a fake orchestrator."""

import functools
from collections.abc import Iterator
from contextlib import ExitStack
from typing import Any
from unittest import mock

import pytest
from playwright.sync_api import Browser, Page
from starlette.responses import Response
from starlette.staticfiles import StaticFiles

from bookstore.launcher.ports import reserve_ports
from frontend import server
from tests.browser.storefront.visit import load
from tests.support.chromium import SharedContext, hook
from tests.support.frontend.fake_orchestrator import FakeOrchestrator
from tests.support.frontend.serving import served
from tests.support.frontend.visit import defects_of

# The context and its cache last as long as their browser.
_context_of = functools.lru_cache(maxsize=1)(SharedContext)


class _CachedFiles(StaticFiles):
    """Lets the browser keep the scripts and styles. Revalidating them takes a third of a test's CPU time."""

    def file_response(self, *arguments: Any, **options: Any) -> Response:
        response = super().file_response(*arguments, **options)
        response.headers["Cache-Control"] = "max-age=3600"
        return response


@pytest.fixture(scope="session")
def orchestrator_port() -> int:
    return reserve_ports(1)[0]


@pytest.fixture(scope="session")
def page_url(orchestrator_port: int) -> Iterator[str]:
    """The server has no state, and the browser's cache needs the same address in every test."""
    with ExitStack() as stack:
        with mock.patch.object(server, "StaticFiles", _CachedFiles):
            running = stack.enter_context(served(orchestrator_port))
        yield f"http://127.0.0.1:{running.port}/"


@pytest.fixture
def shop(orchestrator_port: int) -> Iterator[FakeOrchestrator]:
    fake = FakeOrchestrator(port=orchestrator_port)
    fake.start()
    yield fake
    fake.stop()


@pytest.fixture
def url(page_url: str, shop: FakeOrchestrator) -> str:
    """The storefront, in front of this test's own fake orchestrator."""
    return page_url


@pytest.fixture
def shared_context(browser: Browser) -> SharedContext:
    return _context_of(browser)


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
