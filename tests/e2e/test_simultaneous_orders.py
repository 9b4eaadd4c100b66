"""Three scenarios of simultaneous orders. `pytest --base-url URL` runs them against a running shop.

The REST API cannot restock a book, so no scenario sells one out.
"""

import threading
from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.support.whole_shop.customer import Customer, Json, codes_of
from utils.api.sample_order import order_body

pytestmark = pytest.mark.system

APPROVED, REJECTED = "Order Approved", "Order Rejected"
FRAUDSTER = {"name": "Mallory Smith", "contact": "mallory.smith@suspicious.ru"}


def order_together(customer: Customer, bodies: list[Json]) -> list[Json]:
    """Sends all requests at the same moment, and returns their results. A declined payment is tried again."""
    together = threading.Barrier(len(bodies))

    def place(body: Json) -> Json:
        together.wait(60)
        return customer.unless_declined(lambda: customer.order(body))

    with ThreadPoolExecutor(len(bodies)) as buyers:
        return list(buyers.map(place, bodies))


def copies_sold(customer: Customer, books: list[Json]) -> list[int]:
    return [book["stock"] - customer.stock(book) for book in books]


def test_simultaneous_orders_for_different_books_are_all_approved(customer: Customer) -> None:
    books = customer.several_in_stock(4, copies_min=2)

    orders = order_together(customer, [order_body((book["title"], 1)) for book in books])

    assert [order["status"] for order in orders] == [APPROVED] * 4
    assert len({order["orderId"] for order in orders}) == 4
    assert copies_sold(customer, books) == [1, 1, 1, 1]


def test_only_the_fraudulent_ones_among_simultaneous_orders_are_rejected(customer: Customer) -> None:
    books = customer.several_in_stock(2, copies_min=2)
    honest = [order_body((book["title"], 1)) for book in books]
    fraudulent = [order_body((book["title"], 1), user=FRAUDSTER) for book in books]

    orders = order_together(customer, [*honest, *fraudulent])

    outcomes = [(order["status"], codes_of(order)) for order in orders]
    assert outcomes == [(APPROVED, [])] * 2 + [(REJECTED, ["fraud_suspicious_contact"])] * 2
    assert copies_sold(customer, books) == [1, 1]


def test_only_one_of_simultaneous_orders_for_the_same_last_copies_is_approved(customer: Customer) -> None:
    # The scarcest book needs the smallest orders. A large one would be rejected as fraud.
    (book,) = customer.several_in_stock(1, copies_min=3, scarcest=True)
    # Each buyer wants just over half of the copies. So there are enough for only one of them, and some remain.
    wanted = book["stock"] // 2 + 1

    orders = order_together(customer, [order_body((book["title"], wanted))] * 4)

    outcomes = sorted((order["status"], codes_of(order)) for order in orders)
    assert outcomes == [(APPROVED, [])] + [(REJECTED, ["out_of_stock"])] * 3
    assert copies_sold(customer, [book]) == [wanted]
