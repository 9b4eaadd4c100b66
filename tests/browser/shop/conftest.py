"""Browser fixtures for the storefront tests."""

from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import TypeVar

import pytest
from playwright.sync_api import Browser, Page

from bookstore.testing.running import RunningSystem
from tests.support.fake_stripe import FakeStripe
from tests.support.frontend.visit import defects_of, open_shop
from tests.support.mail_server import MailServer

_T = TypeVar("_T")


@pytest.fixture
def page(browser: Browser, system: RunningSystem) -> Iterator[Page]:
    """Opens the storefront as a new customer, and fails the test on any script error."""
    page = open_shop(browser, system)
    defects = defects_of(page)
    yield page
    page.context.close()
    assert defects == []


@pytest.fixture
def stripe() -> Iterator[FakeStripe]:
    with FakeStripe() as stripe:
        yield stripe


@pytest.fixture
def mail() -> Iterator[MailServer]:
    with MailServer() as server:
        yield server


@pytest.fixture
def in_thread() -> Iterator[Callable[[Callable[[], _T]], _T]]:
    """Runs a function in another thread, because Playwright already runs an event loop in this one."""
    with ThreadPoolExecutor(1) as thread:
        yield lambda function: thread.submit(function).result()
