"""Runs test_slow_links.py in virtual time. The other tests use threads or sockets, which need real time."""

import asyncio
from collections.abc import Callable

import pytest

from tests.support.virtual_time import VirtualTimeLoop


def pytest_asyncio_loop_factories(item: pytest.Item) -> dict[str, Callable[[], asyncio.AbstractEventLoop]]:
    if item.path.name == "test_slow_links.py":
        return {"virtual time": VirtualTimeLoop}
    return {"real time": asyncio.new_event_loop}
