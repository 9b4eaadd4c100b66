"""An order's event history survives a failover of the executors' leader. test_smoke.py has the other cases."""

import os
import signal

import httpx
import pytest

from bookstore.testing.running import RunningSystem
from tests.e2e.event_history import (
    HOSTS,
    acceptance,
    assert_in_causal_order,
    decided_attempt,
    trace,
    transaction,
)
from tests.support.shop import leader
from tests.support.waiting import eventually
from tests.support.whole_shop.shop_http import exported
from utils.api.sample_order import order_body
from utils.cluster.topology import PAYMENT

pytestmark = pytest.mark.system


def is_completed(http: httpx.Client, order_id: str) -> bool:
    return bool(trace(http, order_id)["status"] != "PENDING")


def test_the_history_shows_both_attempts_after_the_executor_leader_is_killed(
    system: RunningSystem, http: httpx.Client
) -> None:
    payment = system.pid(PAYMENT)
    # While the payment service is paused, only the database votes, so the two-phase commit cannot finish.
    os.kill(payment, signal.SIGSTOP)
    try:
        order_id = http.post("/v2/checkout", json=order_body(("Clean Code", 1))).json()["orderId"]

        def is_half_prepared() -> bool:
            return any(each["votes"] == {"database": "commit"} for each in trace(http, order_id)["attempts"])

        eventually(is_half_prepared, "the database votes")
        in_flight = trace(http, order_id)
        assert [part["part"] for part in in_flight["missing"]] == ["payment"]
        assert in_flight["queue"]["claim"]["executor"] == leader(system, "order_executor")
        [first] = in_flight["attempts"]
        assert first["state"] == "under way"
        assert http.get(f"/v2/orders/{order_id}/clock", params={"format": "shiviz"}).status_code == 503
        os.kill(system.pid(leader(system, "order_executor")), signal.SIGKILL)
    finally:
        os.kill(payment, signal.SIGCONT)
    eventually(lambda: is_completed(http, order_id), "the next leader completes the order")
    history, events = trace(http, order_id), exported(http, order_id)
    assert history["status"] == "Order Approved"
    assert history["decision"]["attempt"]["epoch"] > first["epoch"]
    abandoned = f"{first['epoch']}.{first['number']}"
    assert [each["state"] for each in history["attempts"]][:1] == ["given up"]
    assert f"the beginning of attempt {abandoned}: only its leader knew of it" in history["unrecorded"]
    ending = transaction(decided_attempt(history), "prepared", "commit decided", "committed")
    assert_in_causal_order(events, *acceptance(events), *ending)
    first_vote = [("database", f"prepared (attempt {abandoned})")]
    second_vote = [("database", f"prepared (attempt {decided_attempt(history)})")]
    assert_in_causal_order(events, acceptance(events)[-1], first_vote, second_vote, *ending[2:])
    assert {event.host for event in events} >= HOSTS - {"suggestions"}
