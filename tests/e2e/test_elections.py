"""The guarantees also hold when the executors use leader rotation or the Bully election."""

import json
import os
import signal
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import httpx
import pytest

from bookstore.launcher.system import BULLY_EXECUTORS
from bookstore.testing.running import RunningSystem
from tests.support.shop import executor_leader
from tests.support.waiting import eventually
from tests.support.whole_shop.customers_log import CustomersLog
from tests.support.whole_shop.shop_http import shop_http
from utils.cluster.topology import PAYMENT, nodes_of

# Not in CI: each test needs a shop of its own, with an election method that is off by default.
pytestmark = [pytest.mark.not_in_ci, pytest.mark.system]

ORDERS = 40
STAYING_ON = ("rotation postponed: orders are slow", "leadership was not handed over")


@contextmanager
def running(directory: Path, **settings: str) -> Iterator[tuple[RunningSystem, httpx.Client]]:
    payments = {"PAYMENT_CARD_SUCCESS_RATE": "1"}
    with (
        RunningSystem(directory, {**payments, **settings}) as system,
        shop_http(system) as http,
    ):
        yield system, http


def executors_events(system: RunningSystem) -> list[dict[str, Any]]:
    logs = (system.data_directory / "logs").glob("order_executor_*.log")
    return [json.loads(line) for log in logs for line in log.read_text().splitlines() if line.startswith("{")]


def test_leadership_rotates_after_every_order(tmp_path: Path) -> None:
    with running(tmp_path, LEADERSHIP_ROTATION="every:1") as (system, http):
        log = CustomersLog(system)
        log.order(http, ORDERS)
        log.check(http)
    events = executors_events(system)
    orders_by_epoch = Counter(event["epoch"] for event in events if event["event"] == "decided")
    # On a busy machine, a leader may have to stay on, and then says so.
    stayed_on = {event["epoch"] for event in events if event["event"] in STAYING_ON}
    assert orders_by_epoch.total() == ORDERS
    assert {orders for epoch, orders in orders_by_epoch.items() if epoch not in stayed_on} == {1}
    assert len(orders_by_epoch) > ORDERS / 2, "staying on must be the exception"


def test_bully_the_highest_leads_is_killed_and_leads_again(tmp_path: Path) -> None:
    next_highest, highest = nodes_of("order_executor", BULLY_EXECUTORS)[-2:]
    with running(tmp_path, EXECUTOR_ELECTION="bully") as (system, http):
        log, (first, epoch) = CustomersLog(system), executor_leader(system)
        assert first == highest
        # No order can complete while the payment service is paused, so every order is in flight when the leader fails.
        os.kill(payment := system.pid(PAYMENT), signal.SIGSTOP)
        try:
            log.order(http, ORDERS)
            # Pause the leader instead of killing it, because the supervisor would restart a killed leader before the
            # other executors noticed the failure.
            os.kill(pid := system.pid(highest), signal.SIGSTOP)
            eventually(lambda: executor_leader(system) > (next_highest, epoch), "the next highest leads")
        finally:
            os.kill(payment, signal.SIGCONT)
        log.check(http)
        os.kill(pid, signal.SIGKILL)
        eventually(lambda: executor_leader(system)[0] == highest, "the highest leads again after its restart")
        log.order(http, 4)
        log.check(http)
        assert executor_leader(system)[1] >= epoch + 2
