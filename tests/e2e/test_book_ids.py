"""The orchestrator picks up changes from the real database as books are added, renamed and removed."""

from typing import Any

import httpx
import pytest

from bookstore.testing.running import RunningSystem
from bookstore.testing.shop_client import RPC_TIMEOUT_S, database_of, order_body, runtime, with_channel
from shop_rules.catalogue.details import BookDetails, encode, own_book_id
from tests.support.waiting import eventually
from utils.db_client.keys import DETAILS_CHANGED, details_key, price_key, stock_key

pytestmark = [pytest.mark.not_in_ci, pytest.mark.system]

KEY = "The Silent Wier"


def test_a_book_is_sold_by_its_id_from_its_import_until_its_removal(system: RunningSystem, http: httpx.Client) -> None:
    def write(details: BookDetails, others: dict[str, int]) -> None:
        values: dict[str, int | str] = {details_key(KEY): encode(details), DETAILS_CHANGED: 1, **others}
        runtime().run(
            with_channel(lambda: database_of(system), lambda db: db.write_all(values, timeout_s=RPC_TIMEOUT_S))
        )

    def order(**item: str) -> Any:
        return http.post("/checkout", json=order_body() | {"items": [{"quantity": 1, **item}]}).json()

    book_id = own_book_id(KEY)
    write(BookDetails(), {price_key(KEY): 700, stock_key(KEY): 5})
    assert order(bookId=book_id)["status"] == "Order Approved"
    write(BookDetails(title="The Silent Weir"), {})
    assert order(name="The Silent Weir")["status"] == "Order Approved"
    eventually(lambda: http.get(f"/books/{book_id}").json()["stock"] == 3, "both sales are listed")
    write(BookDetails(title="The Silent Weir", removed=True), {})
    eventually(lambda: http.get(f"/books/{book_id}").status_code == 404, "the book is no longer listed")
    assert order(bookId=book_id)["reasons"][0]["message"] == "We do not sell a book called “The Silent Weir”."
