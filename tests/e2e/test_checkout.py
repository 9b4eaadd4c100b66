"""End-to-end checkout: an order is approved, or rejected with a reason for the customer."""

import functools
import json
import operator
from collections import Counter
from typing import Any

import httpx
import psycopg
import pytest

from benchmarks.costs import calls_served
from bookstore.launcher.postgres import database_url
from bookstore.launcher.system import POSTGRES
from bookstore.testing.running import RunningSystem
from bookstore.testing.shop_client import expiration, order_body
from tests.e2e.shop_http import order_with_suggestions
from tests.support.shop import captures, settled_log_lengths
from tests.support.waiting import eventually

pytestmark = pytest.mark.system


def stock_of(http: httpx.Client, title: str) -> int:
    response = http.get(f"/api/database/stock/{title}")
    assert response.status_code == 200
    stock: int = response.json()["stock"]
    return stock


def test_order_is_approved_and_stock_payment_and_record_agree(system: RunningSystem, http: httpx.Client) -> None:
    before = stock_of(http, "Book B")
    response = http.post("/checkout", json=order_body(("Book B", 2), shippingMethod="Express"))
    assert response.status_code == 200
    result = response.json()
    assert result["status"] == "Order Approved"
    assert result["confirmationCode"]
    assert stock_of(http, "Book B") == before - 2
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


def test_books_are_suggested_with_an_order(system: RunningSystem, http: httpx.Client) -> None:
    suggested = order_with_suggestions(system, http, "Book B")["suggestedBooks"]
    assert all({"bookId", "title", "author"} <= book.keys() for book in suggested)


def test_checkout_accepts_text_plain_and_the_terms_accepted_alias(http: httpx.Client) -> None:
    body = order_body(("Book A", 1), ("Book B", 2))
    body["termsAccepted"] = body.pop("termsAndConditionsAccepted")
    response = http.post(
        "/checkout",
        content=json.dumps(body),
        headers={"Content-Type": "text/plain;charset=UTF-8", "Origin": "http://localhost:8080"},
    )
    assert response.json()["status"] == "Order Approved"


@pytest.mark.parametrize(
    ("changes", "code"),
    [
        ({"items": []}, "items_missing"),
        ({"items": [{"name": "No Such Book", "quantity": 1}]}, "book_unknown"),
        ({"user": {"name": "", "contact": "ada@example.com"}}, "name_missing"),
        ({"user": {"name": "Ada", "contact": ""}}, "contact_missing"),
        ({"user": {"name": "Ada", "contact": "ada@suspicious.ru"}}, "fraud"),
        ({"termsAndConditionsAccepted": False}, "terms_not_accepted"),
        ({"creditCard": {"number": "4111111111111112", "expirationDate": expiration(1), "cvv": "123"}}, "card_number"),
        ({"creditCard": {"number": "4111111111111111", "expirationDate": "01/20", "cvv": "123"}}, "card_expired"),
        ({"creditCard": {"number": "4111111111111111", "expirationDate": expiration(1), "cvv": "12"}}, "cvv"),
    ],
    ids=lambda value: value if isinstance(value, str) else "",
)
def test_verification_rejects_with_its_reason(http: httpx.Client, changes: dict[str, Any], code: str) -> None:
    body = order_body(("Book A", 1), **changes)
    response = http.post("/checkout", json=body)
    assert response.status_code == 200, response.text
    assert response.json()["status"] == "Order Rejected"
    assert response.json()["suggestedBooks"] == []
    codes = [reason["code"] for reason in response.json()["reasons"]]
    assert any(code in found for found in codes), codes
    refused = http.post("/v2/checkout", json=body)
    assert refused.status_code == 400
    assert refused.json()["error"]["code"] == "order_rejected"


def test_a_rejection_lists_every_reason(http: httpx.Client) -> None:
    body = order_body(("Book A", 1), user={"name": "", "contact": ""}, termsAndConditionsAccepted=False)
    codes = {reason["code"] for reason in http.post("/checkout", json=body).json()["reasons"]}
    assert {"name_missing", "contact_missing", "terms_not_accepted"} <= codes


def test_order_beyond_the_stock_is_rejected_and_takes_nothing(system: RunningSystem, http: httpx.Client) -> None:
    before = stock_of(http, "Book E")
    result = http.post("/checkout", json=order_body(("Book E", before + 1), ("Book D", 1))).json()
    assert result["status"] == "Order Rejected"
    assert [reason["code"] for reason in result["reasons"]] == ["out_of_stock"]
    assert stock_of(http, "Book E") == before
    assert result["orderId"] not in captures(system)


def test_asynchronous_order_can_be_queried_as_soon_as_it_is_accepted(http: httpx.Client) -> None:
    accepted = http.post("/v2/checkout", json=order_body(("1984", 1)), headers={"Prefer": "respond-async"})
    assert accepted.status_code == 202
    assert accepted.json()["status"] == "PENDING"
    location = accepted.headers["Location"]

    def is_approved() -> bool:
        response = http.get(location)
        assert response.status_code == 200
        return bool(response.json()["status"] == "Order Approved")

    eventually(is_approved, "the order is approved")


def test_a_lone_order_needs_no_more_calls_and_log_entries(system: RunningSystem, http: httpx.Client) -> None:
    # The customer waits for these 14 calls and 5 log entries.
    budget = Counter(VerifyTransaction=1, DetectFraud=1, SuggestBooks=1, Notify=4)
    budget.update(Enqueue=1, Dequeue=1, Prepare=2, Decide=2, Complete=1, order_queue=2, order_executor=1, db_node=2)
    # The final clocks, and the marks that the order is fully acknowledged and in PostgreSQL, follow the response.
    budget.update(Forget=3, order_executor=1, order_queue=1)
    # The test's own calls, and the polls that are so frequent that on a slow machine every order would meet one.
    unrelated = ("GetCounters", "Check", "GetDatabaseStatus", "GetRaftStatus", "ReadAll", "ReadChanges")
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
