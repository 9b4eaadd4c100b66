"""Fixtures that serve the storefront in front of a fake orchestrator."""

from collections.abc import Iterator

import pytest

from tests.support.frontend.fake_orchestrator import FakeOrchestrator
from tests.support.frontend.serving import served


@pytest.fixture
def shop() -> Iterator[FakeOrchestrator]:
    fake = FakeOrchestrator()
    fake.start()
    yield fake
    fake.stop()


@pytest.fixture
def url(shop: FakeOrchestrator) -> Iterator[str]:
    with served(shop.port) as server:
        yield f"http://127.0.0.1:{server.port}/"
