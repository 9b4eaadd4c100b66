"""Runs the tests in virtual time, so that long waits finish instantly."""

from tests.support.virtual_time import VirtualTimeLoop


def pytest_asyncio_loop_factories() -> dict[str, type[VirtualTimeLoop]]:
    return {"virtual time": VirtualTimeLoop}
