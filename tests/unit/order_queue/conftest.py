"""Runs the tests in virtual time, so that long waits finish instantly, and offers both formats of the log."""

import pytest

from order_queue.shop import log_format, machine as shop_machine
from shop_rules.record.log_versions import LAST_FORMAT
from tests.support.virtual_time import VirtualTimeLoop


def pytest_asyncio_loop_factories() -> dict[str, type[VirtualTimeLoop]]:
    return {"virtual time": VirtualTimeLoop}


@pytest.fixture(params=[LAST_FORMAT, log_format.VERSION], ids="format {}".format)
def first_format(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> None:
    """Starts each new queue in this format. It decides whether background work logs old commands or today's."""
    monkeypatch.setattr(shop_machine, "LAST_FORMAT", request.param)
