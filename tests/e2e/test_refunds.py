"""Refunds on a running system while its processes are paused and killed."""

import asyncio
import os
import signal
import subprocess
import sys
from typing import Any

import httpx
import psycopg
import pytest

from bookstore.launcher.postgres import database_url
from bookstore.launcher.system import DB_NODES, POSTGRES
from bookstore.testing.running import RunningSystem
from tests.support.command import bookstore
from tests.support.shop import bank_transfer_body, leader, refunds, stock
from tests.support.waiting import eventually
from utils.api.sample_order import order_body
from utils.cluster.topology import PAYMENT

pytestmark = pytest.mark.system

TITLE = "Harry Potter"
REASON = "Returned unopened."
REFUND = ("orders", "refund", "--reason", REASON, "--operator", "ada", "--wait", "120")


def run_refund(system: RunningSystem, order_id: str, *more: str) -> tuple[int, str, str]:
    done = bookstore(system.data_directory, *REFUND, order_id, *more)
    return done.returncode, done.stdout, done.stderr


def refund(system: RunningSystem, order_id: str, *more: str) -> "subprocess.Popen[str]":
    """Starts `orders refund` as a subprocess.

    The subprocess gets the default SIGINT handler. If the tests run in the background, it would otherwise ignore
    SIGINT.
    """
    return subprocess.Popen(
        [sys.executable, "-m", "bookstore", "--data-dir", str(system.data_directory), *REFUND, order_id, *more],
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        text=True,
        preexec_fn=lambda: signal.signal(signal.SIGINT, signal.SIG_DFL),  # noqa: PLW1509
    )


def wait_for(process: "subprocess.Popen[str]") -> tuple[int, str, str]:
    output, stderr = process.communicate(timeout=150)
    return process.returncode, output, stderr


def approved(http: httpx.Client, copies: int = 1) -> str:
    response = http.post("/checkout", json=order_body((TITLE, copies))).json()
    assert response["status"] == "Order Approved", response
    order_id: str = response["orderId"]
    return order_id


def refund_status(http: httpx.Client, order_id: str) -> dict[str, Any]:
    refund: dict[str, Any] = http.get(f"/v2/orders/{order_id}").json().get("refund", {})
    return refund


def row(system: RunningSystem, order_id: str) -> Any:
    with psycopg.connect(database_url(system.data_directory, system.state.process(POSTGRES).port)) as connection:
        query = "SELECT state, refund->>'operator', refund->>'refund_code' FROM order_records WHERE order_id = %s"
        return connection.execute(query, (order_id,)).fetchone()


def test_a_refund_is_carried_out_once_though_the_executors_leader_dies_twice(
    system: RunningSystem, http: httpx.Client
) -> None:
    before = stock(system)[TITLE]
    order_id = approved(http, copies=3)
    assert stock(system)[TITLE] == before - 3
    paused = [system.pid(node) for node in (PAYMENT, *DB_NODES)]
    for pid in paused:
        os.kill(pid, signal.SIGSTOP)
    process = refund(system, order_id)
    try:
        eventually(
            lambda: refund_status(http, order_id).get("status") == "REQUESTED", "the queue has stored the request"
        )
        # Kill the executors' leader twice: once before the payment is refunded, and again before the copies are
        # restocked.
        os.kill(system.pid(leader(system, "order_executor")), signal.SIGKILL)
        os.kill(paused[0], signal.SIGCONT)
        eventually(lambda: order_id in refunds(system), "payment refunds")
        os.kill(system.pid(leader(system, "order_executor")), signal.SIGKILL)
    finally:
        for pid in paused:
            os.kill(pid, signal.SIGCONT)
    status, output, stderr = wait_for(process)
    assert (status, stderr) == (0, "")
    code = refunds(system)[order_id]
    assert f"done, {code}" in output
    assert refund_status(http, order_id)["status"] == "REFUNDED"
    assert (refund_status(http, order_id)["reason"], refund_status(http, order_id)["refundCode"]) == (REASON, code)
    assert stock(system)[TITLE] == before
    eventually(lambda: bool(row(system, order_id) == ("approved", "ada", code)), "PostgreSQL has the refund")
    # A second refund by another operator has no effect.
    assert run_refund(system, order_id, "--operator", "bob", "--no-restock") == (0, output, "")
    assert (stock(system)[TITLE], refunds(system)[order_id]) == (before, code)
    trace = http.get(f"/v2/orders/{order_id}/trace").json()
    happened = [(each["host"], each["event"]) for each in trace["events"]][-4:]
    assert happened == [
        ("order_queue", "refund requested"),
        ("payment", "refunded"),
        ("database", "restocked"),
        ("order_queue", "refunded"),
    ]
    assert (trace["status"], trace["pending"]) == ("Order Approved", [])


def test_a_refund_without_restocking_completes_after_the_command_is_interrupted(
    system: RunningSystem, http: httpx.Client
) -> None:
    before = stock(system)[TITLE]
    order_id = approved(http)
    payment = system.pid(PAYMENT)
    os.kill(payment, signal.SIGSTOP)
    process = refund(system, order_id, "--no-restock")
    try:
        eventually(
            lambda: refund_status(http, order_id).get("status") == "REQUESTED", "the queue has stored the request"
        )
        process.send_signal(signal.SIGINT)
        status, _, stderr = wait_for(process)
        assert (status, stderr.count("\n")) == (1, 1)
        assert "in the background" in stderr
        shown = bookstore(system.data_directory, "orders", "show", order_id)
        assert shown.returncode == 0
        assert "the copies are lost; not done yet" in shown.stdout
        assert "Traceback" not in shown.stderr
    finally:
        os.kill(payment, signal.SIGCONT)
    eventually(lambda: refund_status(http, order_id)["status"] == "REFUNDED", "the refund completes in the background")
    assert stock(system)[TITLE] == before - 1


def test_a_refused_refund_prints_a_one_line_error(system: RunningSystem, http: httpx.Client) -> None:
    rejected = http.post("/checkout", json=bank_transfer_body((TITLE, 1))).json()["orderId"]
    number = bookstore(system.data_directory, "orders", "show", rejected).stdout.split("order number ")[1].split()[0]
    before = stock(system), refunds(system)
    for order_id, facts in (
        (rejected, (number, "rejected", "(failed_precondition)")),
        ("f" * 32, ("f" * 32, "(not_found)")),
        ("42", ("order_id", "32", "(invalid_argument)")),
    ):
        status, output, stderr = run_refund(system, order_id)
        assert (status, output, stderr.count("\n")) == (1, "", 1)
        assert all(fact in stderr for fact in facts), stderr
    assert (stock(system), refunds(system)) == before


async def test_concurrent_requests_by_two_operators_refund_once(system: RunningSystem, http: httpx.Client) -> None:
    before = stock(system)[TITLE]
    order_id = approved(http)
    processes = [refund(system, order_id, "--operator", name) for name in ("ada", "bob")]
    (first, output, _), (second, other, _) = await asyncio.gather(
        *(asyncio.to_thread(wait_for, one) for one in processes)
    )
    assert (first, second) == (0, 0)
    assert output == other
    assert stock(system)[TITLE] == before
