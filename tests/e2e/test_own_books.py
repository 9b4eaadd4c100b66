"""A bookseller edits the catalogue while the bookstore is running, and customers still get the books they ordered."""

import csv
from pathlib import Path
from typing import Any

import httpx
import pytest

from bookstore.testing.running import RunningSystem
from tests.support.command import output_of
from tests.support.waiting import eventually
from utils.api.sample_order import order_body

pytestmark = pytest.mark.system

BOOKS = """SKU,Title,Author,ISBN,Condition,Price,Copies
U1,The Slat Ledger,Mara Quill,9781999900113,Fine,12.50,1
U2,The Slat Ledger,Mara Quill,9781999900113,Poor,4.00,1
M1,The Quiet Mill,Mara Quill,,,9.00,5
M2,Quiet Mill,Tom Fenwick,,,7.00,5
"""


def books(system: RunningSystem, *arguments: str) -> str:
    return output_of(system.data_directory, "books", *arguments)


def on_sale(http: httpx.Client, title: str) -> list[dict[str, Any]]:
    return [book for book in http.get("/books").json()["books"] if book["title"] == title]


def order(http: httpx.Client, **item: str) -> dict[str, Any]:
    response: dict[str, Any] = http.post("/checkout", json=order_body() | {"items": [{**item, "quantity": 1}]}).json()
    return response


def test_used_copies_a_corrected_title_and_a_removed_book_are_sold_as_the_bookseller_means(
    system: RunningSystem, http: httpx.Client, tmp_path: Path
) -> None:
    file = tmp_path / "books.csv"
    file.write_text(BOOKS)
    assert "4 new" in books(system, "import", str(file), "--yes")
    file.write_text(BOOKS.replace("Slat", "Salt"))
    assert "0 new, 2 changed" in books(system, "import", str(file), "--yes")
    eventually(lambda: len(on_sale(http, "The Salt Ledger")) == 2, "both copies have the corrected title")

    poor = next(book for book in on_sale(http, "The Salt Ledger") if book["condition"] == "Poor")
    assert poor["priceCents"] == 400
    assert order(http, bookId=poor["bookId"])["status"] == "Order Approved"
    assert order(http, name="The Quiet Mill")["status"] == "Order Approved"

    books(system, "remove", "The Quiet Mill")
    eventually(lambda: not on_sale(http, "The Quiet Mill"), "the removed book is no longer listed")
    assert order(http, name="The Quiet Mill")["status"] == "Order Rejected"

    books(system, "export", str(file))
    with file.open(encoding="utf-8-sig", newline="") as export:
        copies = {row["SKU"]: row["Copies"] for row in csv.DictReader(export) if row["SKU"]}
    assert copies == {"U1": "1", "U2": "0", "M2": "5"}

    file.write_text("SKU,On hand\nU2,1\nM2,4\n")
    counted = books(system, "import", str(file), "--yes")
    assert ("on hand 5 → 4" in counted, "1 changed, 1 unchanged" in counted) == (True, True)
    assert "1 on hand = 0 available + 1 committed" in books(system, "show", "U2")
