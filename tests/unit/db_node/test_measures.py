"""The stock metrics show only the books that the shop sells."""

from db_node.measures import BOOKS_SHOWN, lowest_stock, reserved
from tests.support.db_node.words import Database
from tests.support.two_phase_commit.builders import attempt
from utils.catalogue.details import BookDetails, encode


def test_the_lowest_stock_has_current_titles_and_no_removed_or_lab_books() -> None:
    db = Database()
    for number in range(BOOKS_SHOWN):
        db.write(f"stock:Lab Edition 3fa9, last copy {number}", 0)
    db.write("stock:Book C", 0)
    db.write("book:Book C", encode(BookDetails(removed=True)))
    db.write("book:Book B", encode(BookDetails(title="Corrected")))
    assert lowest_stock(db.keyspace) == [
        (2, {"book": "Book B", "title": "Corrected"}),
        (10, {"book": "Book A", "title": "Book A"}),
    ]


def test_reserved_copies_of_lab_books_do_not_count() -> None:
    db = Database()
    db.write("stock:Lab Edition 3fa9", 5)
    db.write("price:Lab Edition 3fa9", 1_500)
    db.prepare(attempt(), Book_A=2, Lab_Edition_3fa9=1)
    assert db.keyspace.reservations() == {"Book A": 2, "Lab Edition 3fa9": 1}
    assert reserved(db.keyspace) == 2
