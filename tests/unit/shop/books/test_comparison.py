"""Rows are matched to the catalogue by id, SKU, ISBN, or title and author. Importing an export changes nothing."""

import io
from collections.abc import Sequence
from typing import Any

import pytest
from hypothesis import given, settings, strategies as st
from msgspec.structs import replace

from bookstore.shop.book_lists.rows import BookRow, read_rows
from bookstore.shop.book_lists.tables import FileTable, FileTables, read_tables
from bookstore.shop.books.comparison import Comparison
from bookstore.shop.books.exports import export_books
from bookstore.shop.shop_book import BookChange, ShopBook
from tests.support.wording import Containing
from utils.catalogue.details import BookDetails

SOLARIS = ShopBook("Solaris", BookDetails("Stanisław Lem", 1961, ("space",), "A planet.", "9780156027601"), 1_250, 5)
EMMA = ShopBook("Emma", BookDetails("Jane Austen"), 700, 1)
POEMS = ShopBook("Poems", BookDetails("W. B. Yeats"), 900, 2)
SHOP = (SOLARIS, EMMA, POEMS)
ISBN = SOLARIS.details.isbn
USED = replace(SOLARIS, key="Solaris [0000000a]", copies=1).with_details(title="Solaris", sku="U1", condition="Good")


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
    assert change == BookChange(SOLARIS, replace(SOLARIS.with_details(counted=7), copies=7))


def test_an_author_may_be_written_in_another_way() -> None:
    (found,) = after(Comparison([row(title="solaris", author="Lem, Stanislaw", copies=5)], SHOP))
    assert found.title == "Solaris"


def test_a_book_with_the_title_of_another_one_is_sold_under_that_title_with_its_own_id() -> None:
    rows = [row(2, "Poems", "W. H. Auden", copies=1), row(3, "Poems", "Yeats, W.B.", copies=2)]
    first = Comparison(rows, SHOP)
    auden, yeats = after(first)
    assert (auden.title, yeats.title, yeats.book_id) == ("Poems", "Poems", POEMS.book_id)
    assert auden.book_id != yeats.book_id
    assert first.notes[0] == Containing("separate item", "“Poems” by W. B. Yeats")
    again = Comparison(rows, [SOLARIS, auden, yeats])
    assert (again.changes, again.unchanged, again.notes) == ([], 2, [])


def test_the_key_of_a_second_book_with_the_longest_title_is_not_too_long() -> None:
    books = after(Comparison([row(2, "x" * 200, "Ann", copies=1), row(3, "x" * 200, "Bob", copies=1)], ()))
    assert [(len(book.key), book.title) for book in books] == [(200, "x" * 200)] * 2


@pytest.mark.parametrize("key", ["Poems (W. H. Auden)", f"Poems ({ISBN})"])
def test_a_book_that_an_earlier_version_gave_a_longer_title_still_matches(key: str) -> None:
    stored = ShopBook(key, BookDetails("W. H. Auden", isbn=ISBN), 1_000, 2)
    (found,) = after(Comparison([row(2, "Poems", "W. H. Auden", ISBN, copies=9)], [POEMS, stored]))
    assert (found.key, found.copies) == (key, 9)


@pytest.mark.parametrize(
    ("shop", "cells", "matched"),
    [
        ([SOLARIS], {"sku": "S1"}, SOLARIS),
        ([SOLARIS], {"condition": "New", "format": "Paperback"}, SOLARIS),
        ([SOLARIS], {"condition": "Good"}, None),
        ([SOLARIS.with_details(sku="S1")], {"sku": "S2"}, None),
        ([SOLARIS.with_details(format="Hardcover")], {"format": "Paperback"}, None),
        ([SOLARIS.with_details(format="Hardcover")], {"format": "hardback"}, SOLARIS),
        ([USED], {"condition": "New"}, None),
        ([USED], {}, None),
        ([SOLARIS, USED], {}, SOLARIS),
        ([SOLARIS, USED], {"condition": "Used - Good"}, USED),
        ([SOLARIS, USED], {"sku": "u1", "condition": "Poor"}, USED),
        ([SOLARIS, USED], {"book_id": USED.book_id}, USED),
        ([SOLARIS, USED], {"sku": "U2", "condition": "Good"}, None),
        ([SOLARIS, USED], {"condition": "Neu"}, SOLARIS),
    ],
)
def test_a_different_sku_condition_or_format_is_a_different_item(
    shop: list[ShopBook], cells: dict[str, Any], matched: ShopBook | None
) -> None:
    (change,) = Comparison([BookRow(2, "Solaris", "", ISBN, 300, 2, **cells)], shop).changes
    assert (change.before and change.before.key, change.after.title) == (matched and matched.key, "Solaris")


def test_a_delivery_of_new_books_leaves_a_used_copy_alone() -> None:
    delivery = BookRow(2, "Solaris", isbn=ISBN, price_cents=1_800, copies_added=5)
    (change,) = Comparison([delivery], [USED.with_details(sku="")]).changes
    new = change.after
    assert (change.before, new.details.condition, new.price_cents, new.copies) == (None, "", 1_800, 5)


@pytest.mark.parametrize("cells", [{"copies_added": 1}, {"copies": 6}, {"price_cents": 1_800}])
def test_a_row_that_would_offer_a_used_copy_as_new_needs_its_condition(cells: dict[str, Any]) -> None:
    compared = Comparison([BookRow(2, isbn=ISBN, **cells)], [USED])
    assert compared.changes == []
    assert "condition or SKU" in compared.problems[0].message


@pytest.mark.parametrize("cells", [{"copies": 0}, {"for_sale": False, "price_cents": 300}])
def test_a_list_without_conditions_can_take_a_used_copy_off_sale(cells: dict[str, Any]) -> None:
    (change,) = Comparison([BookRow(2, isbn=ISBN, **cells)], [USED]).changes
    assert change.before == USED


@pytest.mark.parametrize("isbn", [ISBN, ""])
@pytest.mark.parametrize("price_cents", [1_200, USED.price_cents])
def test_a_stock_list_without_conditions_does_not_offer_a_used_copy_twice(isbn: str, price_cents: int) -> None:
    (book,) = Comparison([BookRow(2, "Solaris", "", isbn, price_cents, 1)], [USED]).listed_books()
    assert (book.key, book.details.condition, book.price_cents, book.copies) == (USED.key, "Good", price_cents, 1)


@pytest.mark.parametrize(
    ("used", "price_cents", "defaulted"),
    [
        (USED, 1_800, ()),
        (USED, 1_200, ("copies",)),
        (replace(USED, copies=0), 1_200, ()),
        (USED.with_details(removed=True), 1_200, ()),
    ],
)
def test_a_row_that_could_be_the_used_copy_or_a_new_one_needs_its_condition(
    used: ShopBook, price_cents: int, defaulted: tuple[str, ...]
) -> None:
    compared = Comparison([BookRow(2, "Solaris", "", ISBN, price_cents, 1, defaulted=defaulted)], [used])
    assert compared.changes == []
    assert "could be a new copy, or “Solaris”" in compared.problems[0].message


def test_a_row_without_a_condition_means_the_new_copy_although_only_the_used_one_has_its_isbn() -> None:
    (book,) = after(Comparison([BookRow(2, "Solaris", "", ISBN, 1_200, 1)], [USED, SOLARIS.with_details(isbn="")]))
    assert book.key == SOLARIS.key


def test_a_copy_whose_condition_was_overwritten_with_sold_goes_off_sale() -> None:
    rows = [BookRow(2, "Solaris", condition="Sold", for_sale=False), BookRow(3, "Emma", condition="New")]
    assert USED.with_details(removed=True) in after(Comparison(rows, [USED, EMMA]))


def test_only_one_row_can_give_its_sku_to_a_book_without_one() -> None:
    rows = [BookRow(2, "Solaris", "", ISBN, 300, 1, sku=sku) for sku in ("S1", "S2")]
    assert [change.is_new for change in Comparison(rows, SHOP).changes] == [False, True]


@pytest.mark.parametrize(
    "cells", [{"title": "Eden"}, {"isbn": "9780571311576"}, {"title": "Emma", "book_id": EMMA.book_id}]
)
def test_the_sku_of_another_book_is_refused(cells: dict[str, Any]) -> None:
    (problem,) = Comparison([BookRow(2, sku="U1", **cells)], [EMMA, USED]).problems
    assert "has the SKU of “Solaris”" in problem.message


@pytest.mark.parametrize(
    ("stored", "stated", "result"),
    [
        ("The Slat Ledger", "The Salt Ledger", "The Salt Ledger"),
        ("Dnue", "Dune", "Dune"),
        ("The Salt Ledger", "THE SALT LEDGER", "The Salt Ledger"),
        ("The Salt Ledger", "Salt Ledger, The", "The Salt Ledger"),
        ("The Salt Ledger: A Novel", "The Salt Ledger", "The Salt Ledger: A Novel"),
        ("The Salt Ledger", "The Salt Ledger (Harbour, #1)", "The Salt Ledger"),
        ("The Salt Ledger, Book 1", "The Salt Ledger, Book 2", None),
        ("The Salt Ledger II", "The Salt Ledger III", None),
        ("The Salt Ledger: Part A", "The Salt Ledger: Part B", None),
        ("Programming in C", "Programming in C#", None),
        ("Dune", "Dune Messiah", None),
    ],
)
def test_a_known_isbn_corrects_a_typo_and_refuses_another_title(stored: str, stated: str, result: str | None) -> None:
    compared = Comparison([row(title=stated, isbn=ISBN, copies=9)], [replace(SOLARIS, key=stored)])
    assert [change.after.title for change in compared.changes] == ([result] if result else [])
    assert [stored in problem.message for problem in compared.problems] == ([] if result else [True])


def test_a_row_with_the_id_may_change_the_title_completely() -> None:
    (book,) = after(Comparison([BookRow(2, "Persuasion", book_id=EMMA.book_id)], SHOP))
    assert (book.title, book.book_id) == ("Persuasion", EMMA.book_id)


@pytest.mark.parametrize("isbn", [ISBN, ""])
def test_an_old_list_neither_undoes_a_correction_nor_adds_the_book_again(isbn: str) -> None:
    corrected = replace(SOLARIS, key="Solrais").with_details(title="Solaris")
    (book,) = after(Comparison([row(title="Solrais", isbn=isbn, copies=9)], [corrected]))
    assert (book.key, book.title) == ("Solrais", "Solaris")


def test_the_export_of_another_shop_gives_each_book_its_own_row_again() -> None:
    rows = [
        BookRow(2, b.title, "", ISBN, 300, 1, book_id=b.book_id, condition=b.details.condition) for b in (USED, SOLARIS)
    ]
    again = Comparison(rows, after(Comparison(rows, ())))
    assert (again.problems, again.unchanged) == ([], 2)


def test_another_edition_is_another_book() -> None:
    (change,) = Comparison([row(title="Solaris", author="Stanisław Lem", isbn="9780571311576", copies=1)], SHOP).changes
    assert change.is_new
    assert change.after.title == "Solaris"


@pytest.mark.parametrize(
    ("rows", "message"),
    [
        ([BookRow(2, "Eden", isbn=ISBN)], "has the ISBN of “Solaris” by Stanisław Lem"),
        ([BookRow(2, "Emma", copies_added=-2)], "would leave -1 copies"),
        ([row(title="Dune")], "is not in the shop, and a new book needs a price and copies"),
        ([BookRow(2, "Poems", "Yeats", copies=3)], "needs a price. The shop has “Poems” by W. B. Yeats"),
        ([row(title="Solaris", isbn="9780571311576", copies=1)], "by Stanisław Lem (ISBN 9780156027601"),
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
    assert (
        f"“Poems” by W. B. Yeats (id {POEMS.book_id}) or “POEMS” by W. H. Auden (id {other.book_id})" in problem.message
    )


@pytest.mark.parametrize(("for_sale", "restore"), [(None, False), (True, False), (None, True)])
def test_only_the_flag_restores_a_removed_book(for_sale: bool | None, restore: bool) -> None:
    rows = [BookRow(2, "Emma", price_cents=800, for_sale=for_sale)]
    compared = Comparison(rows, [EMMA.with_details(removed=True)], restore=restore)
    stays_removed = not restore
    assert after(compared) == [replace(EMMA.with_details(removed=stays_removed), price_cents=800)]
    assert compared.notes == [Containing("Row 2", "“Emma”", "removed", "--restore")] * stays_removed


def test_a_row_that_is_not_for_sale_withdraws_its_book_unless_another_row_offers_it() -> None:
    sold = [BookRow(2, title, price_cents=100, copies=1, for_sale=False) for title in ("Emma", "Poems", "Dune")]
    compared = Comparison([*sold, row(5, "Poems", copies=2)], SHOP)
    assert after(compared) == [EMMA.with_details(removed=True)]
    assert compared.notes == [Containing("2 rows", "left out", "“for sale”")]


@pytest.mark.parametrize(
    ("cell", "exported", "again", "copies"),
    [(7, 7, False, 5), (7, 7, True, 5), (9, 5, False, 9), (9, 7, False, None), (9, 7, True, 9)],
)
def test_an_export_sets_the_stock_only_if_the_cell_was_edited_and_nothing_was_sold_since(
    cell: int, exported: int, again: bool, copies: int | None
) -> None:
    rows = [BookRow(2, "Solaris", price_cents=1, copies=cell, copies_exported=exported)]
    compared = Comparison(rows, SHOP, again=again)
    assert [change.after.copies for change in compared.changes] == ([copies] if copies else [])
    assert ["from 7 to 5 since the export" in each.message for each in compared.problems] == [True] * (not copies)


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
    evil = replace(EMMA, key="=1+1")
    assert "\n'=1+1," in export_books([evil], ".csv").decode("utf-8-sig")


def test_a_default_fills_gaps_but_keeps_the_values_of_a_known_book() -> None:
    defaults = {"copies": "0", "price": "1.00", "year": "2000", "language": "English"}
    rows = read_rows(read_tables(io.BytesIO(b"Title,Author\nSolaris,\nKelp,Mara Quill")), defaults=defaults).rows
    known, new = after(Comparison(rows, SHOP))
    assert known == SOLARIS.with_details(language="English")
    assert (new.copies, new.price_cents, new.details.year) == (0, 100, 2000)
