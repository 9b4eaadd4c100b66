"""Checks a shop through its REST API alone. `pytest --base-url URL` runs these tests against a running shop."""

from typing import Any

import pytest

from tests.e2e.event_history import (
    FIRST_STEPS,
    HOSTS,
    acceptance,
    assert_in_causal_order,
    decided_attempt,
    trace,
    transaction,
)
from tests.support.waiting import eventually
from tests.support.whole_shop.customer import Customer, Json, codes_of
from tests.support.whole_shop.shop_http import exported
from utils.api.sample_order import expiration, order_body

pytestmark = pytest.mark.system


def test_an_approved_order_takes_its_copies_from_the_stock(customer: Customer) -> None:
    book = customer.in_stock()
    copies = min(2, book["stock"])
    order = customer.approved(lambda: customer.order(order_body((book["title"], copies))))
    assert order["confirmationCode"]
    assert customer.stock(book) == book["stock"] - copies


def test_books_are_suggested_with_an_order(customer: Customer) -> None:
    suggested = customer.order_with_suggestions()["suggestedBooks"]
    assert all({"bookId", "title", "author"} <= book.keys() for book in suggested)


def test_asynchronous_order_can_be_queried_as_soon_as_it_is_accepted(customer: Customer) -> None:
    def outcome(location: str) -> Json | None:
        response = customer.http.get(location)
        assert response.status_code == 200
        return None if response.json()["status"] == "PENDING" else response.json()

    def place() -> Json:
        body = order_body((customer.title(), 1))
        accepted = customer.http.post("/v2/checkout", json=body, headers={"Prefer": "respond-async"})
        assert accepted.status_code == 202
        assert accepted.json()["status"] == "PENDING"
        return eventually(lambda: outcome(accepted.headers["Location"]), "the order is completed")

    customer.approved(place)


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
def test_verification_rejects_with_its_reason(customer: Customer, changes: dict[str, Any], code: str) -> None:
    body = order_body((customer.title(), 1), **changes)
    response = customer.http.post("/checkout", json=body)
    assert response.status_code == 200, response.text
    assert response.json()["status"] == "Order Rejected"
    assert response.json()["suggestedBooks"] == []
    codes = [reason["code"] for reason in response.json()["reasons"]]
    assert any(code in found for found in codes), codes
    refused = customer.http.post("/v2/checkout", json=body)
    assert refused.status_code == 400
    assert refused.json()["error"]["code"] == "order_rejected"


def test_a_rejection_lists_every_reason(customer: Customer) -> None:
    body = order_body((customer.title(), 1), user={"name": "", "contact": ""}, termsAndConditionsAccepted=False)
    codes = {reason["code"] for reason in customer.order(body)["reasons"]}
    assert {"name_missing", "contact_missing", "terms_not_accepted"} <= codes


def test_order_beyond_the_stock_is_rejected_and_takes_nothing(customer: Customer) -> None:
    plentiful = customer.in_stock()
    # A large order would be rejected as fraud.
    scarce = customer.in_stock(scarcest=True, besides=plentiful)
    before = customer.stock(scarce), customer.stock(plentiful)
    body = order_body((scarce["title"], before[0] + 1), (plentiful["title"], 1))
    order = customer.unless_declined(lambda: customer.order(body))
    assert (order["status"], codes_of(order)) == ("Order Rejected", ["out_of_stock"])
    assert (customer.stock(scarce), customer.stock(plentiful)) == before
    assert trace(customer.http, order["orderId"])["deliveries"]["payment"] == "aborted"


def test_the_history_of_an_approved_order_covers_every_service(customer: Customer) -> None:
    order_id = customer.order_with_suggestions()["orderId"]
    events, history = exported(customer.http, order_id), trace(customer.http, order_id)
    assert {event.host for event in events} == HOSTS
    attempt = decided_attempt(history)
    assert_in_causal_order(
        events, *acceptance(events), *transaction(attempt, "prepared", "commit decided", "committed")
    )
    assert history["confirmationCode"] == customer.http.get(f"/v2/orders/{order_id}").json()["confirmationCode"]
    assert history["deliveries"] == {"database": "committed", "payment": "committed"}
    assert history["attempts"][-1]["votes"] == {"database": "commit", "payment": "commit"}
    clocks = customer.http.get(f"/v2/orders/{order_id}/clock").json()["events"]
    assert [each["clock"] for each in clocks] == [event.clock for event in events]


def test_the_history_of_a_declined_order_shows_who_voted_to_abort(customer: Customer) -> None:
    order_id = customer.declined()["orderId"]
    history = trace(customer.http, order_id)
    assert history["attempts"][-1]["votes"] == {"database": "commit", "payment": "abort"}
    assert [reason["code"] for reason in history["reasons"]] == ["payment_declined"]
    ending = transaction(decided_attempt(history), "declined", "reject decided", "aborted")
    events = exported(customer.http, order_id)
    assert_in_causal_order(events, *acceptance(events), *ending)


def test_the_history_of_a_rejected_order_stops_at_the_failed_verification(customer: Customer) -> None:
    body = order_body((customer.title(), 1))
    body["creditCard"]["expirationDate"] = "01/20"
    order_id = customer.order(body)["orderId"]
    history = trace(customer.http, order_id)
    assert (history["status"], history["pending"], history["attempts"]) == ("Order Rejected", [], [])
    events = exported(customer.http, order_id)
    assert_in_causal_order(events, *FIRST_STEPS[:4], [("order_queue", "rejection recorded")])
    assert {event.text[0] for event in events if event.host == "transaction_verification"} == {"A", "B"}


def test_an_unknown_order_has_no_history(customer: Customer) -> None:
    for kind in ("trace", "clock"):
        response = customer.http.get(f"/v2/orders/{'f' * 32}/{kind}")
        assert (response.status_code, response.json()["error"]["code"]) == (404, "order_not_found")
