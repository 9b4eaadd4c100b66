"""The catalogue's data file contains the books that existing clients of the REST API expect."""

import pytest

from utils.catalogue import load_catalogue

CONTRACT_STOCK = {
    "Book A": 100,
    "Book B": 75,
    "Book C": 50,
    "Book D": 25,
    "Book E": 10,
    "Book F": 1,
    "Harry Potter": 200,
    "The Great Gatsby": 150,
    "To Kill a Mockingbird": 120,
    "1984": 80,
    "Pride and Prejudice": 90,
}


def test_contract_books_have_the_stock_that_clients_expect() -> None:
    stock = {book.title: book.stock for book in load_catalogue()}
    assert {title: stock[title] for title in CONTRACT_STOCK} == CONTRACT_STOCK


@pytest.mark.parametrize("title", ["Clean Code", "Pragmatic Programmer", "Design Patterns", "Domain-Driven Design"])
def test_programming_books_of_the_contract_are_in_stock(title: str) -> None:
    assert next(book.stock for book in load_catalogue() if book.title == title) > 20


def test_the_catalogue_has_at_least_a_hundred_books_beyond_the_contract() -> None:
    assert len(load_catalogue()) >= len(CONTRACT_STOCK) + 4 + 105


@pytest.mark.parametrize("field", ["book_id", "title", "description"])
def test_the_field_is_unique_across_books(field: str) -> None:
    values = [getattr(book, field) for book in load_catalogue()]
    assert len(set(values)) == len(values)
