"""Runs the tests in virtual time, except those that use sockets."""

import asyncio
from collections.abc import Callable

import pytest

from tests.support.virtual_time import VirtualTimeLoop


def pytest_asyncio_loop_factories(item: pytest.Item) -> dict[str, Callable[[], asyncio.AbstractEventLoop]]:
    if item.path.name in ("test_client.py", "test_node.py"):
        return {"real time": asyncio.new_event_loop}
    return {"virtual time": VirtualTimeLoop}
