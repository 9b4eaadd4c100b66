"""Runs test_batching.py in virtual time. The other tests here need real time if they use sockets."""

import asyncio
from collections.abc import Callable

import pytest

from tests.unit.order_executor.virtual_time import VirtualTimeLoop


def pytest_asyncio_loop_factories(item: pytest.Item) -> dict[str, Callable[[], asyncio.AbstractEventLoop]]:
    if item.path.name == "test_batching.py":
        return {"virtual time": VirtualTimeLoop}
    return {"real time": asyncio.new_event_loop}
