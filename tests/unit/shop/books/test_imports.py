"""An import is applied exactly once, and `bookstore books import` prints the changes that it makes."""

import contextlib
from collections.abc import Awaitable, Callable
from functools import partial
from pathlib import Path
from typing import Any

import pytest

from bookstore.shop import storage
from bookstore.shop.book_lists.rows import BookRow, BookRows
from bookstore.shop.books import catalogue, imports
from bookstore.shop.connection import Shop
from bookstore.shop.errors import InvalidInputError, RefusedError, UnavailableError
from tests.support.bookstore.local_database import (
    Fault,
    LocalDatabase,
    import_text,
    lose_request,
    lose_response,
    no_fault,
    preview,
    run,
    type_in_terminal,
)
from tests.support.wording import Containing
from utils.catalogue import load_catalogue
from utils.db_client.client import Operation
from utils.db_client.keys import DETAILS_CHANGED, details_key, stock_key
from utils.rpc.errors import PermissionDenied

pytestmark = pytest.mark.usefixtures("shop")
Output = pytest.CaptureFixture[str]
FIASCO = "Title,Price,Copies\nFiasco,12.50,5\n"
TWO_BOOKS = FIASCO + "Eden,9,5\n"
DELIVERY = "Title,Qty (received)\nFiasco,2\nEden,3\n"


@pytest.fixture
def file(tmp_path: Path) -> Path:
    (tmp_path / "books.csv").write_text(FIASCO)
    return tmp_path / "books.csv"


@pytest.fixture
def _one_book_per_batch(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(storage, "_BATCH_BOOKS", 1)


def stock(shop: Shop) -> dict[str, int]:
    return {book.title: book.copies for book in catalogue.list_books(shop)}


@pytest.mark.usefixtures("_one_book_per_batch")
def test_repeating_an_interrupted_import_publishes_the_books(shop: Shop, database: LocalDatabase) -> None:
    database.faults = [no_fault, lose_request]
    with pytest.raises(UnavailableError):
        import_text(shop, TWO_BOOKS)
    assert database.value(details_key("Fiasco"))
    assert database.value(DETAILS_CHANGED) is None
    database.sell("Fiasco")
    assert import_text(shop, TWO_BOOKS).warnings == [Containing("interrupted", "resumes", "1 of 2 rows")]
    assert database.value(DETAILS_CHANGED) == 1
    assert stock(shop) == {"Eden": 5, "Fiasco": 4}


@pytest.mark.usefixtures("_one_book_per_batch")
@pytest.mark.parametrize("fault", [lose_request, lose_response])
def test_a_second_delivery_resumes_without_the_flag(shop: Shop, database: LocalDatabase, fault: Fault) -> None:
    import_text(shop, TWO_BOOKS)
    import_text(shop, DELIVERY)
    with pytest.raises(RefusedError, match="already imported"):
        import_text(shop, DELIVERY)
    database.faults = [no_fault, fault]
    with pytest.raises(UnavailableError, match="to resume, but without --again"):
        import_text(shop, DELIVERY, again=True)
    import_text(shop, DELIVERY)
    assert stock(shop) == {"Eden": 11, "Fiasco": 9}


@pytest.mark.parametrize("quantity", ["Copies", "Received"])
def test_a_list_that_release_2_0_imported_under_other_titles_is_a_repeat(
    shop: Shop, database: LocalDatabase, quantity: str
) -> None:
    import_text(shop, f'Title,Price,{quantity}\n"Tides, Vol. 2.0",9,3')
    database.sell("Tides, Vol. 2.0")
    with pytest.raises(RefusedError, match="already imported"):
        import_text(shop, f"Title,Volume,Price,{quantity}\nTides,2.0,9,3")
    assert stock(shop) == {"Tides, Vol. 2.0": 2}


def test_a_repeated_file_puts_sold_copies_back_only_with_a_flag(
    shop: Shop, database: LocalDatabase, file: Path, capsys: Output
) -> None:
    for _ in range(2):
        run("books", "import", file, "--yes")
    assert "0 new, 0 changed, 1 unchanged.\nThis list was already imported on 20" in capsys.readouterr().out
    database.sell("Fiasco", 2)
    with pytest.raises(SystemExit, match=r"already imported.* \(--again\)"):
        run("books", "import", file, "--yes")
    assert stock(shop) == {"Fiasco": 3}
    run("books", "import", file, "--yes", "--again")
    assert stock(shop) == {"Fiasco": 5}


def test_an_edited_old_file_changes_the_price_and_keeps_the_sale(shop: Shop, database: LocalDatabase) -> None:
    import_text(shop, FIASCO)
    database.sell("Fiasco")
    planned = import_text(shop, FIASCO.replace("12.50", "11"))
    assert "the stock of “Fiasco” stays at 4" in planned.notes[-1]
    assert [(book.price_cents, book.copies) for book in catalogue.list_books(shop)] == [(1_100, 4)]


def test_a_repeat_of_an_older_list_does_not_make_a_newer_count_look_new(shop: Shop, database: LocalDatabase) -> None:
    import_text(shop, FIASCO)
    import_text(shop, "Title,Copies\nFiasco,6\n")
    database.sell("Fiasco")
    import_text(shop, FIASCO)
    import_text(shop, "Title,Copies,Price\nFiasco,6,11\n")
    assert stock(shop) == {"Fiasco": 5}


def test_a_sale_between_the_preview_and_the_write_survives(shop: Shop, database: LocalDatabase) -> None:
    import_text(shop, FIASCO)
    planned = preview(shop, "Title,Copies\nFiasco,8\n")
    database.sell("Fiasco")
    imports.apply_import(shop, planned)
    assert stock(shop) == {"Fiasco": 7}


@pytest.mark.parametrize("text", [DELIVERY, "Title,Price,Copies\nWrack,1,1\n", "Title,Author\nEden,Lem\n"])
def test_an_outdated_preview_is_not_applied(shop: Shop, text: str) -> None:
    import_text(shop, TWO_BOOKS)
    planned = preview(shop, text)
    catalogue.edit_book(shop, "Eden", year="1959", copies="1", sku="E1")
    with pytest.raises(RefusedError, match=r"another command changed the catalogue.* repeat the command"):
        imports.apply_import(shop, planned)
    assert stock(shop) == {"Eden": 1, "Fiasco": 5}


def test_a_wrong_certificate_is_named_as_the_cause(shop: Shop, database: LocalDatabase) -> None:
    async def refuse(_: Callable[[], Awaitable[Any]]) -> None:
        raise PermissionDenied("Transact")

    database.faults = [refuse]
    with pytest.raises(RefusedError, match="the operator's certificate"):
        import_text(shop, FIASCO)


def test_an_import_with_problems_is_refused_unless_they_are_skipped(shop: Shop, database: LocalDatabase) -> None:
    planned, progress = preview(shop, FIASCO + "Dune,ask,1\n"), []
    with pytest.raises(RefusedError):
        imports.apply_import(shop, planned)
    assert not database.machine.keyspace.stored
    imports.apply_import(shop, planned, skip_problems=True, on_progress=progress.append)
    assert (stock(shop), progress) == ({"Fiasco": 5}, [1])


def test_samples_do_not_count_towards_the_limit(
    shop: Shop, database: LocalDatabase, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(catalogue, "BOOKS_MAX", 2)
    for sample in load_catalogue():
        database.seed(sample.key)
    import_text(shop, "Title,Price,Copies\nKelp,1,1\nDulse,1,1\n")
    with pytest.raises(RefusedError, match="limit of 2 books"):
        preview(shop, "Title,Price,Copies\nWrack,1,1\n")


def test_books_with_the_longest_texts_fit_into_transactions(shop: Shop) -> None:
    rows = [BookRow(n, f"{n:📚>200}", "📚" * 200, "", 100, 1, description="📚" * 2_000) for n in range(250)]
    imports.apply_import(shop, imports.preview_import(shop, BookRows(rows, [], [])))
    assert len(stock(shop)) == 250


def test_a_new_book_avoids_a_key_that_has_only_a_stock(shop: Shop, database: LocalDatabase) -> None:
    run("db", "set", "stock:Fiasco", 1)
    import_text(shop, FIASCO)
    assert (stock(shop), database.value(stock_key("Fiasco"))) == ({"Fiasco": 5}, 1)


def test_the_command_adds_hints_to_errors(file: Path, database: LocalDatabase) -> None:
    file.write_text(FIASCO + "Brontë,1,1\n")
    with pytest.raises(SystemExit, match=r"specify its encoding \(--encoding\)"):
        run("books", "import", file, "--encoding", "ascii")
    with pytest.raises(SystemExit, match="cannot be written: No such file"):
        run("books", "export", file.parent / "nowhere" / "books.csv")
    database.faults = [lose_request]
    with pytest.raises(SystemExit, match="repeat the command to resume"):
        run("books", "import", file, "--yes")


def test_the_preview_says_which_column_was_taken_for_each_field(file: Path, capsys: Output) -> None:
    file.write_text("Title,Price,What we ask\nFiasco,1,12.50\n")
    run("books", "import", file, "--column", "price=What we ask", "--default", "copies=1")
    shown = capsys.readouterr().out
    assert any(line.split()[0] == "price" and "What we ask" in line for line in shown.splitlines())
    assert "new: “Fiasco” by an unknown author, €12.50, 1 copy" in shown


VITRINE = "Title,Price,Copies,Vitrine,Bought\nFiasco,5,1,oui,2026-01-03\nEden,6,2,cave,2026-01-04\n"


def test_yes_alone_remembers_nothing(shop: Shop, file: Path) -> None:
    file.write_text(VITRINE)
    run("books", "import", file, "--yes", "--ignore", "Bought", "--ignore", "Vitrine")
    assert stock(shop) == {"Fiasco": 1, "Eden": 2}
    with pytest.raises(SystemExit, match="“Bought” has"):
        run("books", "import", file, "--strict")


def test_a_strict_import_needs_every_meaning_and_remembers_them(shop: Shop, file: Path) -> None:
    file.write_text(VITRINE)
    answers = ("--ignore", "bought", "--not-for-sale", "Vitrine=cave", "--for-sale", "Vitrine=oui")
    for given in (0, 2, 4):
        with pytest.raises(SystemExit, match="“Vitrine” has: oui · cave"):
            run("books", "import", file, "--strict", "--yes", *answers[:given])
    with pytest.raises(SystemExit, match="only one meaning"):
        run("books", "import", file, *answers, "--used", "Vitrine=oui")
    assert stock(shop) == {}
    run("books", "import", file, "--strict", "--yes", *answers)
    file.write_text(VITRINE.replace("Fiasco", "Solaris"))
    run("books", "import", file, "--yes")
    assert stock(shop) == {"Fiasco": 1, "Solaris": 1}
    with pytest.raises(SystemExit, match="“Vitrine” has"):
        run("books", "import", file, "--strict", "--forget")


def test_answers_that_are_too_long_to_remember_give_a_warning(shop: Shop, file: Path, capsys: Output) -> None:
    names = [f"{'x' * 100}{number}" for number in range(100)]
    file.write_text(f"Title,Price,Copies,{','.join(names)}\nFiasco,5,1{',abc' * len(names)}\n")
    run("books", "import", file, "--strict", "--yes", *(f"--ignore={name}" for name in names))
    assert "too long to be remembered" in capsys.readouterr().err
    assert stock(shop) == {"Fiasco": 1}
    with pytest.raises(SystemExit, match="What do these columns mean"):
        run("books", "import", file, "--strict")


@pytest.mark.parametrize(("last", "imported"), [("y\n", {"Fiasco": 1}), ("n\n", {}), ("", {})])
def test_a_terminal_asks_and_then_imports_on_request(
    shop: Shop, file: Path, monkeypatch: pytest.MonkeyPatch, last: str, imported: dict[str, int]
) -> None:
    file.write_text("Title,Price,RRP,Stück,Vitrine,A,B\nFiasco,5,7,1,oui,a,b\nEden,6,8,2,cave,a,b\n")
    type_in_terminal(monkeypatch, f"\n1\ncopies\nv\nf\nnot for sale\nr\n{last}")
    with contextlib.nullcontext() if last else pytest.raises(SystemExit, match="Nothing was changed"):
        run("books", "import", file)
    assert stock(shop) == imported
    with file.open("rb") as opened, contextlib.nullcontext() if imported else pytest.raises(InvalidInputError):
        assert imports.read_list(opened, recall=partial(imports.read_memory, shop)).rows[0].price_cents == 700


def test_choices_that_were_stored_in_the_first_format_still_apply(shop: Shop, file: Path) -> None:
    stored = '{"choices":{"ignored":["Bought"],"values":{"Vitrine":{"oui":"used","cave":"not for sale"}}},'
    key = "import:1:choices:df9c7a6bbcf53f083ec7619fa200d758"
    storage.transact(shop, [Operation(key, stored + '"seen":{"Bought":[1885708031]}}')], ())
    file.write_text(VITRINE)
    run("books", "import", file, "--strict", "--yes")
    assert [(book.title, book.details.condition) for book in catalogue.list_books(shop)] == [("Fiasco", "Used")]


def test_choices_that_are_too_long_to_store_do_not_stop_the_import(shop: Shop, file: Path) -> None:
    names = [f"{'Shelf mark ' * 9}{number}" for number in range(100)]
    file.write_text(f"Title,Price,Copies,{','.join(names)}\nFiasco,5,1{',a' * len(names)}")
    run("books", "import", file, "--strict", "--yes", *(f"--ignore={name}" for name in names))
    assert stock(shop) == {"Fiasco": 1}


def test_a_default_price_or_stock_applies_only_to_new_books(shop: Shop, file: Path) -> None:
    import_text(shop, FIASCO)
    file.write_text("Title,Author\nFiasco,Lem\nEden,Lem\n")
    run("books", "import", file, "--yes", "--default", "copies=0", "--default", "price=1")
    assert [(book.price_cents, book.copies) for book in catalogue.list_books(shop)] == [(100, 0), (1_250, 5)]


def test_the_preview_shows_withdrawals_and_restorations(shop: Shop, file: Path, capsys: Output) -> None:
    import_text(shop, TWO_BOOKS)
    catalogue.remove_book(shop, "Eden")
    file.write_text("Title,Status\nFiasco,Sold\nEden,For sale\n")
    run("books", "import", file, "--yes", "--restore")
    shown = capsys.readouterr().out
    assert "back on sale: “Eden”" in shown
    assert "withdrawn from sale: “Fiasco”" in shown
    assert stock(shop) == {"Eden": 5}


def test_the_preview_says_how_many_more_notes_changes_and_problems_there_are(file: Path, capsys: Output) -> None:
    rows = [*(f"Poems,Poet {n},1,1" for n in range(25)), *(f"Prose {n},,ask,1" for n in range(22))]
    file.write_text("\n".join(["Title,Author,Price,Copies", *rows]))
    run("books", "import", file, "--skip-problems")
    assert [line.strip() for line in capsys.readouterr().out.splitlines() if "more" in line] == [
        "and 4 more (--all shows all notes)",
        "and 5 more (--all shows all changes)",
        "and 2 more (--all shows all problems)",
    ]
    run("books", "import", file, "--skip-problems", "--all")
    assert capsys.readouterr().out.count("new: ") == 25


def test_a_delivery_is_recognised_in_another_order_and_with_further_columns(shop: Shop) -> None:
    import_text(shop, TWO_BOOKS)
    import_text(shop, DELIVERY)
    with pytest.raises(RefusedError, match="already imported"):
        import_text(shop, "Title,Qty (received),Language\nEden,3,Polish\nFiasco,2,Polish\n")
    assert stock(shop) == {"Eden": 8, "Fiasco": 7}


def test_a_book_that_is_added_with_a_new_sku_is_a_separate_item(shop: Shop) -> None:
    import_text(shop, FIASCO)
    catalogue.add_book(shop, "Fiasco", sku="U2", price="3", copies="1")
    books = catalogue.list_books(shop)
    assert {(book.details.sku, book.price_cents, book.copies) for book in books} == {("", 1_250, 5), ("U2", 300, 1)}


def test_the_title_of_a_removed_book_does_not_select_its_namesake(shop: Shop) -> None:
    import_text(shop, "Title,Author,SKU,Price,Copies\nPoems,Auden,A,5,1\nPoems,Yeats,Y,5,1\n")
    catalogue.remove_book(shop, "A")
    with pytest.raises(InvalidInputError, match="several books match “Poems”"):
        catalogue.remove_book(shop, "Poems")
