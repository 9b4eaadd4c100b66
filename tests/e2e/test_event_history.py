"""An order's event history in the logs, and while the executors fail. test_smoke.py has the other cases."""

import asyncio
import contextlib
import os
import re
import signal
import subprocess
import sys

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
from utils.clocks.history import VERIFYING_HOSTS
from utils.cluster.topology import PAYMENT
from utils.two_phase_commit.io.in_doubt import list_in_doubt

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


def command(system: RunningSystem, *arguments: str) -> subprocess.CompletedProcess[str]:
    words = [sys.executable, "-m", "bookstore", "--data-dir", str(system.data_directory), *arguments]
    return subprocess.run(words, capture_output=True, text=True, check=False)


def test_the_logs_show_the_clock_of_each_event_after_verification(system: RunningSystem, http: httpx.Client) -> None:
    order_id = http.post("/v2/checkout", json=order_body(("Clean Code", 1))).json()["orderId"]
    eventually(lambda: is_completed(http, order_id), "the order completes")
    events = trace(http, order_id)["events"]
    expected = [event["storedClock"] for event in events if event["host"] not in VERIFYING_HOSTS]
    assert len(expected) >= 8

    def has_every_clock() -> bool:
        printed = re.findall(r"=\{(orchestrator=[^}]*)\}", command(system, "logs", "--order", order_id).stdout)
        clocks = [{host: int(count) for host, count in re.findall(r"(\w+)=(\d+)", each)} for each in printed]
        return all(clock in clocks for clock in expected)

    eventually(has_every_clock, "the services have written their logs")


def test_an_order_in_doubt_is_shown_while_payment_and_the_executors_are_paused(
    system: RunningSystem, http: httpx.Client
) -> None:
    with contextlib.ExitStack() as paused:

        def pause(name: str) -> None:
            os.kill(system.pid(name), signal.SIGSTOP)
            paused.callback(os.kill, system.pid(name), signal.SIGCONT)

        executors = system.state.nodes("order_executor")
        pause(PAYMENT)
        order_id = http.post("/v2/checkout", json=order_body(("Clean Code", 2))).json()["orderId"]

        def is_held() -> bool:
            return bool(asyncio.run(list_in_doubt(system.state.addresses("db_node"), timeout_s=5)))

        eventually(is_held, "the database votes")
        for executor in executors:
            pause(executor)
        history = trace(http, order_id)
        listed = command(system, "orders", "in-doubt")
    assert history["attempts"][-1]["state"] == "unknown"
    assert [part["part"] for part in history["missing"]] == ["order_executor", "payment"]
    assert re.search(rf"{history['orderNumber']} +{order_id} +database +\d+\.\d+ .* 2 × Clean Code", listed.stdout)
    assert (listed.returncode, "payment did not respond" in listed.stderr) == (1, True)
    eventually(lambda: is_completed(http, order_id), "the order completes")
    assert trace(http, order_id)["status"] == "Order Approved"
