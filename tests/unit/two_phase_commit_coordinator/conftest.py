"""Gives each coordinator test a driver whose order has just been started."""

import pytest

from tests.unit.two_phase_commit_coordinator.driver import DB, PAYMENT, Driver, attempt
from utils.two_phase_commit.actions import SendPrepare


@pytest.fixture
def driver() -> Driver:
    driver = Driver()
    assert driver.coordinator.start() == [SendPrepare(DB, attempt()), SendPrepare(PAYMENT, attempt())]
    return driver
