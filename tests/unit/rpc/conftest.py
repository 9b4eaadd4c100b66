"""Runs the tests of batches, detours and slow peers in virtual time. Tests that use sockets need real time."""

import asyncio
from collections.abc import Callable

import pytest

from tests.support.virtual_time import VirtualTimeLoop


def pytest_asyncio_loop_factories(item: pytest.Item) -> dict[str, Callable[[], asyncio.AbstractEventLoop]]:
    if item.path.name in ("test_acknowledgements.py", "test_batching.py", "test_detours.py", "test_slow_peers.py"):
        return {"virtual time": VirtualTimeLoop}
    return {"real time": asyncio.new_event_loop}
