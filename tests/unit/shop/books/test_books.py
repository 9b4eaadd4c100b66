"""Tests the operations on single books, and what `bookstore books` prints for each operation."""

import pytest

from bookstore.shop.books import catalogue
from bookstore.shop.connection import Shop
from bookstore.shop.errors import InvalidInputError, NotFoundError, RefusedError, UnavailableError
from db_node.database_machine import Transact, Write
from db_node.remembered_requests import RequestId
from db_node.values import LoggedOperation
from tests.support.back_office.stocking import HOBBIT, add, after
from tests.support.bookstore.local_database import Fault, LocalDatabase, lose_request, lose_response, run
from utils.catalogue import load_catalogue
from utils.catalogue.details import BookDetails, own_book_id
from utils.db_client.keys import details_key, price_key, stock_key
from utils.domain.lab_orders import is_lab_key

pytestmark = pytest.mark.usefixtures("shop")
Output = pytest.CaptureFixture[str]


def test_the_list_shows_titles_verbatim_and_hides_the_labs_books(database: LocalDatabase, capsys: Output) -> None:
    for title in ("Solaris [paperback] :books:", "Lab Edition 1a2b"):
        database.seed(title)
    run("books", "list")
    shown = capsys.readouterr().out
    assert "Solaris [paperback] :books:" in shown
    assert "Lab Edition" not in shown


def test_a_book_with_a_title_like_the_labs_is_listed_and_gets_another_key(shop: Shop) -> None:
    book_id = add(shop, "Lab Edition 2024", price="15.00")
    [book] = [book for book in catalogue.list_books(shop) if book.book_id == book_id]
    assert is_lab_key(book.title)
    assert not is_lab_key(book.key)


def test_the_list_shows_what_tells_copies_apart_and_can_show_removed_books(shop: Shop, capsys: Output) -> None:
    used = add(shop, sku="U1", condition="Good")
    catalogue.remove_book(shop, add(shop, "Dulse"))
    run("books", "list")
    assert capsys.readouterr().out.splitlines()[1].split() == ["Kelp", "€12.50", "5", "U1", "Good", used]
    run("books", "list", "--removed")
    assert [line.split()[0] for line in capsys.readouterr().out.splitlines()] == ["title", "Dulse", "1"]


@pytest.mark.parametrize("words", ["J.R.R. Tolkien", "978-0-261-10221-7", "0-261-10221-4", "hobbit"])
def test_search_accepts_any_spelling_of_author_and_isbn(shop: Shop, words: str) -> None:
    book_id = add(shop, "A Hobbit", author="J. R. R. Tolkien", isbn=HOBBIT)
    assert [book.book_id for book in catalogue.search(catalogue.list_books(shop), words)] == [book_id]


@pytest.mark.parametrize("name", ["0-261-10221-4", "h-1", "a hobbit", "Hobb", own_book_id("A Hobbit")])
def test_a_book_is_edited_by_its_isbn_sku_title_or_id(shop: Shop, database: LocalDatabase, name: str) -> None:
    add(shop, "A Hobbit", isbn=HOBBIT, sku="H-1")
    catalogue.edit_book(shop, name, copies="7")
    assert database.value(stock_key("A Hobbit")) == 7


def test_a_book_called_total_can_be_added_and_edited(shop: Shop, database: LocalDatabase) -> None:
    add(shop, "Total", price="12,50 €")
    catalogue.edit_book(shop, "Total", copies="7")
    assert (database.value(price_key("Total")), database.value(stock_key("Total"))) == (1250, 7)


def test_invalid_duplicate_and_removed_books_raise_distinct_errors(shop: Shop) -> None:
    with pytest.raises(InvalidInputError, match="needs a price"):
        catalogue.add_book(shop, "Solaris", copies="5")
    add(shop, "Solaris")
    with pytest.raises(RefusedError, match="already sells"):
        catalogue.add_book(shop, "solaris", price="1", copies="1")
    with pytest.raises(InvalidInputError, match="price: “ask” is not a number"):
        catalogue.edit_book(shop, "Solaris", price="ask")
    assert catalogue.remove_book(shop, "Solaris").price_cents == 1250
    with pytest.raises(NotFoundError):
        catalogue.get_book(shop, "Solaris")


def test_an_edit_reports_a_description_that_is_the_word_none(shop: Shop, capsys: Output) -> None:
    add(shop, "Solaris")
    run("books", "edit", "Solaris", "--description", "none", "--copies", "0", "--year", "1961")
    assert capsys.readouterr().out == "changed: “Solaris”: copies 5 → 0, year none → 1961, new description\n"


def test_every_attribute_is_shown_and_every_optional_one_can_be_cleared(shop: Shop, capsys: Output) -> None:
    optional = {
        "author": "Ann Lee", "isbn": HOBBIT, "sku": "K-1", "format": "Paperback", "condition": "Good",
        "publisher": "Gull Press", "language": "English", "location": "Shelf 4", "year": "1999",
        "subjects": "sea; food", "description": "Seaweed.",
    }  # fmt: skip
    run("books", "add", "Kelp", "--price=3", "--copies=1", *(f"--{name}={text}" for name, text in optional.items()))
    assert capsys.readouterr().out.endswith(f"SKU K-1, id {own_book_id('Kelp')}) is now on sale.\n")
    run("books", "show", "K-1")
    shown = dict(line.split(maxsplit=1) for line in capsys.readouterr().out.splitlines())
    required = {"id": own_book_id("Kelp"), "title": "Kelp", "price": "€3.00", "copies": "1", "status": "on sale"}
    assert shown == required | optional
    run("books", "edit", "Kelp", *(f"--{name}=" for name in optional))
    assert catalogue.get_book(shop, "Kelp").details == BookDetails(counted=1)
    with pytest.raises(SystemExit, match="must have a value for title and price"):
        run("books", "edit", "Kelp", "--title=", "--price=")


def test_a_corrected_title_keeps_the_id_and_the_stock(shop: Shop, capsys: Output) -> None:
    book_id = add(shop, "The Slat Ledger")
    run("books", "edit", "The Slat Ledger", "--title", "The Salt Ledger")
    run("db", "take", "The Salt Ledger", 2)
    assert capsys.readouterr().out.splitlines() == [
        "changed: “The Slat Ledger”: title The Slat Ledger → The Salt Ledger",
        "3 copies of The Salt Ledger are left",
    ]
    assert [(book.title, book.book_id) for book in catalogue.list_books(shop)] == [("The Salt Ledger", book_id)]


def test_removing_a_book_twice_does_not_remove_another(shop: Shop) -> None:
    add(shop, "Kelp")
    add(shop, "Kelp Harvest")
    run("books", "remove", "Kelp")
    with pytest.raises(SystemExit, match="“Kelp” was already removed"):
        run("books", "remove", "Kelp")
    with pytest.raises(SystemExit, match="no book is called “Harvest”; these titles contain it:\n  “Kelp Harvest”"):
        run("books", "remove", "Harvest")
    assert catalogue.edit_book(shop, "kelp", price="1").after.title == "Kelp"
    assert [book.title for book in catalogue.list_books(shop)] == ["Kelp Harvest"]
    run("books", "restore", "Kelp")
    assert [book.title for book in catalogue.list_books(shop)] == ["Kelp", "Kelp Harvest"]


def test_an_ambiguous_name_gets_the_candidates_with_their_ids(shop: Shop) -> None:
    used, new = add(shop, isbn=HOBBIT, condition="Poor"), add(shop, isbn=HOBBIT)
    for name in ("Kelp", HOBBIT):
        with pytest.raises(InvalidInputError, match=f"Poor, ISBN {HOBBIT}, id {used}.*\n.*id {new}"):
            catalogue.remove_book(shop, name)


def test_a_sample_keeps_its_id_and_a_new_book_never_takes_its_key(shop: Shop, database: LocalDatabase) -> None:
    sample = load_catalogue()[0]
    own = add(shop, sample.title, author="Someone Else")
    for book in load_catalogue():
        database.seed(book.key)
    edited = catalogue.edit_book(shop, sample.book_id, title="Renamed").after
    assert (edited.book_id, edited.details.author) == (sample.book_id, sample.author)
    assert catalogue.get_book(shop, sample.title).book_id == own


def test_an_sku_stays_unique_even_if_two_commands_assign_it_concurrently(shop: Shop, database: LocalDatabase) -> None:
    add(shop, "Kelp")
    add(shop, "Dulse")
    rival = (LoggedOperation(details_key("Dulse"), '{"sku":"s1"}'), LoggedOperation("books:identities", 1))
    database.faults = [after(lambda: database.apply(Transact(rival, RequestId("rival", 1))))]
    with pytest.raises(RefusedError, match="that SKU belongs to “Dulse”"):
        catalogue.edit_book(shop, "Kelp", sku="S1")


def test_a_cover_does_not_undo_an_edit_that_came_after_the_book_was_read(shop: Shop) -> None:
    book = catalogue.get_book(shop, add(shop))
    catalogue.edit_book(shop, "Kelp", author="Ann Lee")
    catalogue.set_covers(shop, [(book, "c0ffee")])
    details = catalogue.get_book(shop, "Kelp").details
    assert (details.author, details.cover) == ("Ann Lee", "c0ffee")


def test_details_from_a_newer_version_are_not_overwritten(shop: Shop, database: LocalDatabase) -> None:
    database.seed("Kelp")
    database.apply(Write(details_key("Kelp"), '{"version":99}', None, RequestId("newer", 1)))
    with pytest.raises(RefusedError, match="use the newest version"):
        catalogue.edit_book(shop, "Kelp", author="Ann Lee")


def test_a_sale_during_an_edit_of_the_copies_survives(shop: Shop, database: LocalDatabase) -> None:
    add(shop)
    database.faults = [after(lambda: database.sell("Kelp"))]
    catalogue.edit_book(shop, "Kelp", copies="8")
    assert database.value(stock_key("Kelp")) == 7


def test_the_stock_changes_by_a_difference_but_not_below_the_reserved_copies(
    shop: Shop, database: LocalDatabase, capsys: Output
) -> None:
    add(shop, isbn=HOBBIT)
    run("books", "stock", HOBBIT, "+5")
    run("books", "stock", HOBBIT, "-1")
    assert capsys.readouterr().out == "“Kelp” has 10 copies.\n“Kelp” has 9 copies.\n"
    database.reserve("Kelp", 2)
    with pytest.raises(SystemExit, match="9 in stock, of which orders have reserved 2"):
        run("books", "stock", "Kelp", "-8")
    with pytest.raises(SystemExit, match="a book can have 10,000"):
        run("books", "stock", "Kelp", "+9999")
    with pytest.raises(SystemExit):
        run("books", "stock", "Kelp", "5")
    assert "is not a difference such as +5 or -1" in capsys.readouterr().err
    with pytest.raises(SystemExit, match="the number of copies must be from 1"):
        run("db", "take", "Kelp", -5)


@pytest.mark.parametrize("fault", [lose_request, lose_response])
def test_a_change_with_a_reference_is_applied_once_per_book(shop: Shop, database: LocalDatabase, fault: Fault) -> None:
    add(shop, "Kelp")
    add(shop, "Dulse")
    database.faults = [fault]
    with pytest.raises(UnavailableError, match="Repeat it with the same reference"):
        catalogue.change_stock(shop, "Kelp", 5, reference="note 7")
    for title in ("Kelp", "Kelp", "Dulse"):
        assert catalogue.change_stock(shop, title, 5, reference="note 7").book.copies == 10
    with pytest.raises(RefusedError, match=r"“note 7” has already changed the stock of “Kelp” by \+5"):
        catalogue.change_stock(shop, "Kelp", 6, reference="note 7")


def test_an_unknown_outcome_without_a_reference_says_how_to_retry(shop: Shop, database: LocalDatabase) -> None:
    add(shop)
    database.faults = [lose_response]
    with pytest.raises(SystemExit, match=r"may have been applied. The stock was 5: check it .* \(--reference\)"):
        run("books", "stock", "Kelp", "+5")
