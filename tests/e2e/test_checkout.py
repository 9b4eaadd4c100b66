"""End-to-end checkout: what an order stores and costs inside the shop. test_smoke.py has the customer's view."""

import functools
import operator
import subprocess
import sys
from collections import Counter

import httpx
import psycopg
import pytest

from benchmarks.costs import calls_served
from bookstore.launcher.postgres import database_url
from bookstore.launcher.system import POSTGRES
from bookstore.testing.running import RunningSystem
from tests.support.command import output_of
from tests.support.shop import captures, settled_log_lengths
from tests.support.waiting import eventually
from utils.api.sample_order import order_body

pytestmark = pytest.mark.system


def test_order_is_approved_and_payment_and_record_agree(system: RunningSystem, http: httpx.Client) -> None:
    response = http.post("/checkout", json=order_body(("Book B", 2), shippingMethod="Express"))
    assert response.status_code == 200
    result = response.json()
    assert result["status"] == "Order Approved"
    assert result["confirmationCode"]
    price = next(book["priceCents"] for book in http.get("/books").json()["books"] if book["title"] == "Book B")
    assert captures(system)[result["orderId"]] == 2 * price + 499

    def recorded() -> bool:
        with psycopg.connect(database_url(system.data_directory, system.state.process(POSTGRES).port)) as connection:
            try:
                row = connection.execute(
                    "SELECT state, amount_cents FROM order_records WHERE order_id = %s", (result["orderId"],)
                ).fetchone()
            except psycopg.errors.UndefinedTable:
                return False  # The table does not exist until the first record is written.
        return row is not None and (row[0].lower(), row[1]) == ("approved", 2 * price + 499)

    eventually(recorded, "the order's record is in PostgreSQL")


def test_an_orders_number_finds_its_logs_but_gives_a_visitor_nothing(system: RunningSystem, http: httpx.Client) -> None:
    order = http.post("/checkout", json=order_body(("Book A", 1))).json()
    number = order["orderNumber"]
    lines = output_of(system.data_directory, "logs", "--order", number)
    assert order["orderId"][:8] in lines
    assert f"order_number={number}" in lines
    assert http.get(f"/v2/orders/{order['orderId']}/trace").json()["orderNumber"] == number
    for method, path in (("GET", ""), ("GET", "/trace"), ("GET", "/clock"), ("POST", "/cancel")):
        assert http.request(method, f"/v2/orders/{number}{path}").status_code == 404


def test_pytest_with_a_base_url_orders_from_that_shop(system: RunningSystem, pytestconfig: pytest.Config) -> None:
    before = len(captures(system))
    command = [sys.executable, "-m", "pytest", "--base-url", system.orchestrator_url, "-k", "same_key or last_copy"]
    output = subprocess.check_output(command, cwd=pytestconfig.rootpath, text=True)
    assert " 1 passed" in output
    assert len(captures(system)) == before + 1


def test_a_lone_order_needs_no_more_calls_and_log_entries(system: RunningSystem, http: httpx.Client) -> None:
    # The customer waits for these 14 calls and 5 log entries.
    budget = Counter(VerifyTransaction=1, DetectFraud=1, SuggestBooks=1, Notify=4)
    budget.update(Enqueue=1, Dequeue=1, Prepare=2, Decide=2, Complete=1, order_queue=2, order_executor=1, db_node=2)
    # The final clocks, and the marks that the order is fully acknowledged and in PostgreSQL, follow the response.
    budget.update(Forget=3, order_executor=1, order_queue=1)
    # The test's own calls, and the polls that are so frequent that on a slow machine every order would meet one.
    unrelated = ("GetCounters", "Check", "GetStatus", "GetRaftStatus", "ReadAll", "ReadChanges")
    excesses: list[Counter[str]] = []

    def excess_of_every_order() -> Counter[str]:
        return functools.reduce(operator.and_, excesses)

    def order_once_more() -> bool:
        lengths, calls = settled_log_lengths(system), calls_served(system)
        assert http.post("/checkout", json=order_body(("Harry Potter", 1))).json()["status"] == "Order Approved"
        cost = (calls_served(system) - calls) + (settled_log_lengths(system) - lengths)
        for method in unrelated:
            del cost[method]
        assert {"Enqueue", "db_node"} <= cost.keys(), "the order was not counted"
        excesses.append(cost - budget)
        return not excess_of_every_order()

    # Other polls and retries add to some orders. Only the order's own work adds to all of them.
    eventually(order_once_more, lambda: f"every order exceeds its budget by {dict(excess_of_every_order())}")
