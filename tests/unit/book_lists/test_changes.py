"""Rows are matched to the catalogue by ISBN, else by title and author. Importing an export changes nothing."""

import io
from collections.abc import Sequence

import msgspec
import pytest
from hypothesis import given, settings, strategies as st

from bookstore.shop.book_lists.changes import Change, Comparison, ShopBook
from bookstore.shop.book_lists.files import export_books
from bookstore.shop.book_lists.rows import BookRow, read_rows
from bookstore.shop.book_lists.tables import FileTable, FileTables, read_tables
from utils.catalogue.details import BookDetails

SOLARIS = ShopBook("Solaris", BookDetails("Stanisław Lem", 1961, ("space",), "A planet.", "9780156027601"), 1_250, 5)
EMMA = ShopBook("Emma", BookDetails("Jane Austen"), 700, 1)
POEMS = ShopBook("Poems", BookDetails("W. B. Yeats"), 900, 2)
SHOP = (SOLARIS, EMMA, POEMS)


def row(number: int = 2, title: str = "", author: str = "", isbn: str = "", copies: int | None = None) -> BookRow:
    return BookRow(number, title, author, isbn, price_cents=1_000 if author else None, copies=copies)


def after(changes: Comparison) -> list[ShopBook]:
    assert not changes.problems
    return [change.after for change in changes.changes]


@pytest.mark.parametrize(
    "known",
    [
        row(isbn="9780156027601", copies=7),
        row(title="SOLARIS", copies=7),
        row(title="Solaris", isbn="9780156027601", copies=7),
    ],
)
def test_restocking_needs_the_title_or_the_isbn(known: BookRow) -> None:
    (change,) = Comparison([known], SHOP).changes
    assert change == Change(SOLARIS, msgspec.structs.replace(SOLARIS, copies=7))


def test_an_author_may_be_written_in_another_way() -> None:
    (found,) = after(Comparison([row(title="solaris", author="Lem, Stanislaw", copies=5)], SHOP))
    assert found.title == "Solaris"


def test_a_book_with_the_title_of_another_one_is_sold_under_a_longer_title() -> None:
    rows = [row(2, "Poems", "W. H. Auden", copies=1), row(3, "Poems", "Yeats, W.B.", copies=2)]
    first = Comparison(rows, SHOP)
    assert [book.title for book in after(first)] == ["Poems (W. H. Auden)", "Poems"]
    assert "is sold as “Poems (W. H. Auden)”" in first.notes[0]
    again = Comparison(rows, [SOLARIS, *after(first)])
    assert (again.changes, again.unchanged, again.notes) == ([], 2, [])
    assert after(Comparison([row(title="POEMS", author="W. H. Auden", copies=1)], SHOP))[0].title != "POEMS"


def test_another_edition_is_another_book() -> None:
    (change,) = Comparison([row(title="Solaris", author="Stanisław Lem", isbn="9780571311576", copies=1)], SHOP).changes
    assert change.is_new
    assert change.after.title == "Solaris (Stanisław Lem)"


@pytest.mark.parametrize(
    ("rows", "message"),
    [
        ([row(title="Dune")], "is not in the shop, and a new book needs a price and copies"),
        ([BookRow(2, "Poems", "Yeats", copies=3)], "needs a price. The shop has “Poems” by W. B. Yeats"),
        ([row(title="Solaris", isbn="9780571311576", copies=1)], "by Stanisław Lem, ISBN 9780156027601"),
        ([row(isbn="9780441172719", author="Frank Herbert", copies=1)], "needs a title"),
        ([row(2, "Emma", copies=1), row(3, "emma", "Jane Austen", copies=2)], "is the same book as row 2"),
        (
            [row(2, "Dune", "Frank Herbert", copies=1), row(3, "Dune", "Frank Herbert", copies=1)],
            "the same book as row 2",
        ),
    ],
)
def test_a_rejected_row_is_reported_with_its_number(rows: Sequence[BookRow], message: str) -> None:
    (problem,) = Comparison(rows, SHOP).problems
    assert problem.row == rows[-1].row
    assert message in problem.message


def test_a_title_alone_does_not_choose_between_two_books() -> None:
    other = ShopBook("POEMS", BookDetails("W. H. Auden"), 900, 2)
    (problem,) = Comparison([row(title="poems", copies=1)], [*SHOP, other]).problems
    assert "“Poems” by W. B. Yeats or “POEMS” by W. H. Auden" in problem.message


def test_importing_a_removed_book_restores_it() -> None:
    removed = msgspec.structs.replace(EMMA, details=msgspec.structs.replace(EMMA.details, removed=True))
    (change,) = Comparison([row(title="Emma", copies=4)], [removed]).changes
    assert change.is_new
    assert change.after == msgspec.structs.replace(EMMA, copies=4)


texts = st.text(st.characters(codec="utf-8", exclude_categories=("Cs", "Cn", "Co")), max_size=20)
typed = st.tuples(texts, texts, texts, st.integers(-900, 2100).map(str), texts, st.integers(0, 10_000).map(str))


@pytest.mark.parametrize("ending", ["csv", "tsv", "xlsx", "json"])
@settings(max_examples=15)
@given(cells=st.lists(typed, max_size=5))
def test_importing_an_export_changes_nothing(ending: str, cells: list[tuple[str, ...]]) -> None:
    header = ("title", "author", "subjects", "year", "description", "copies", "price")
    known = ("Solaris", "Stanisław Lem", "space", "1961", "A planet.", "5")
    table = FileTable([header, *((*row, "12.50") for row in (known, *cells))])
    shop = [change.after for change in Comparison(read_rows(FileTables([table])).rows, ()).changes]
    found = read_rows(read_tables(io.BytesIO(export_books(shop, f".{ending}"))))
    compared = Comparison(found.rows, shop)
    assert [*found.problems, *compared.problems, *compared.changes] == []
    assert compared.unchanged == len(shop)


def test_a_text_that_looks_like_a_formula_stays_text() -> None:
    evil = msgspec.structs.replace(EMMA, key="=1+1")
    assert "\n'=1+1," in export_books([evil], ".csv").decode("utf-8-sig")
