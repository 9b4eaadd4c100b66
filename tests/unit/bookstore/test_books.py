"""Catalogue and import operations, and what `bookstore books` prints."""

import argparse
import io
from collections.abc import Iterator, Mapping
from pathlib import Path

import pytest

from bookstore.cli import books
from bookstore.shop import catalogue, connection, imports
from bookstore.shop.connection import Shop
from bookstore.shop.errors import InvalidInputError, NotFoundError, RefusedError, UnavailableError
from utils.db_client.client import DatabaseClient, DatabaseEntry
from utils.db_client.keys import DETAILS_CHANGED, details_key, price_key, stock_key
from utils.rpc.errors import Unavailable, Unimplemented

SOLARIS = "Title,Price,Copies\nSolaris,12.50,5\n"


class FakeDatabase(DatabaseClient):
    """An in-memory database. If `is_dying` is set, `write` fails. If `is_old` is set, `write_all` is unimplemented."""

    def __init__(self) -> None:
        self.values: dict[str, int | str] = {}
        self.is_dying = False
        self.is_old = False

    async def read_all(self, prefix: str, *, timeout_s: float) -> tuple[DatabaseEntry, ...]:
        return tuple(DatabaseEntry(key, value, 1) for key, value in self.values.items() if key.startswith(prefix))

    async def write_all(self, values: Mapping[str, int | str], *, timeout_s: float) -> None:
        if self.is_old:
            raise Unimplemented("WriteAll")
        self.values |= values

    async def write(self, key: str, value: int | str, *, expected_version: int | None = None, timeout_s: float) -> int:
        if self.is_dying:
            raise Unavailable("no node leads")
        self.values[key] = value
        return 1

    async def aclose(self) -> None:
        pass


@pytest.fixture
def database(monkeypatch: pytest.MonkeyPatch) -> FakeDatabase:
    database = FakeDatabase()
    monkeypatch.setattr(connection, "DatabaseClient", lambda _nodes, credentials: database)
    return database


@pytest.fixture
def shop(database: FakeDatabase) -> Iterator[Shop]:
    with Shop(database_nodes=["fake:1"]) as shop:
        yield shop


def run(folder: Path, *arguments: str) -> None:
    parser = argparse.ArgumentParser()
    books.add_parser(parser.add_subparsers())
    books.run(folder, parser.parse_args(["books", "--nodes", "fake:1", *arguments]))


def preview(shop: Shop, text: str) -> imports.ImportPreview:
    return imports.preview_import(shop, imports.read_list(io.BytesIO(text.encode())))


def test_repeating_an_interrupted_import_publishes_the_books(shop: Shop, database: FakeDatabase) -> None:
    database.is_dying = True
    with pytest.raises(UnavailableError):
        imports.apply_import(shop, preview(shop, SOLARIS))
    assert details_key("Solaris") in database.values
    assert DETAILS_CHANGED not in database.values
    database.is_dying = False
    imports.apply_import(shop, preview(shop, SOLARIS))
    assert DETAILS_CHANGED in database.values


def test_books_are_imported_while_the_primary_is_not_upgraded_yet(shop: Shop, database: FakeDatabase) -> None:
    database.is_old = True
    imports.apply_import(shop, preview(shop, SOLARIS))
    written = {key: database.values[key] for key in (stock_key("Solaris"), price_key("Solaris"), DETAILS_CHANGED)}
    assert written == {stock_key("Solaris"): 5, price_key("Solaris"): 1250, DETAILS_CHANGED: 1}
    assert details_key("Solaris") in database.values


def test_the_list_shows_titles_verbatim_and_hides_the_labs_books(
    tmp_path: Path, database: FakeDatabase, capsys: pytest.CaptureFixture[str]
) -> None:
    for title in ("Solaris [paperback] :books:", "Lab Edition 1a2b"):
        database.values |= {price_key(title): 1250, stock_key(title): 5}
    run(tmp_path, "list")
    shown = capsys.readouterr().out
    assert "Solaris [paperback] :books:" in shown
    assert "Lab Edition" not in shown


@pytest.mark.parametrize("words", ["J.R.R. Tolkien", "978-0-261-10221-7", "0-261-10221-4", "hobbit"])
def test_search_accepts_any_spelling_of_author_and_isbn(shop: Shop, words: str) -> None:
    book = catalogue.add_book(
        shop, "The Hobbit", price="12.50", copies="5", author="J. R. R. Tolkien", isbn="9780261102217"
    )
    assert catalogue.search(catalogue.list_books(shop), words) == [book]


def test_a_book_can_be_edited_by_its_isbn_10(shop: Shop, database: FakeDatabase) -> None:
    catalogue.add_book(shop, "The Hobbit", price="12.50", copies="5", isbn="9780261102217")
    catalogue.edit_book(shop, "0-261-10221-4", copies="7")
    assert database.values[stock_key("The Hobbit")] == 7


def test_a_book_called_total_can_be_added_and_edited(shop: Shop, database: FakeDatabase) -> None:
    catalogue.add_book(shop, "Total", price="12,50 €", copies="5")
    catalogue.edit_book(shop, "Total", copies="7")
    assert (database.values[price_key("Total")], database.values[stock_key("Total")]) == (1250, 7)


def test_invalid_duplicate_and_removed_books_raise_distinct_errors(shop: Shop) -> None:
    with pytest.raises(InvalidInputError, match="needs a price"):
        catalogue.add_book(shop, "Solaris", copies="5")
    catalogue.add_book(shop, "Solaris", price="12.50", copies="5")
    with pytest.raises(RefusedError, match="already sells"):
        catalogue.add_book(shop, "solaris", price="1", copies="1")
    with pytest.raises(InvalidInputError, match="price: “ask” is not a number"):
        catalogue.edit_book(shop, "Solaris", price="ask")
    assert catalogue.remove_book(shop, "Solaris").price_cents == 1250
    with pytest.raises(NotFoundError):
        catalogue.get_book(shop, "Solaris")


def test_an_import_with_problems_is_refused_unless_they_are_skipped(shop: Shop, database: FakeDatabase) -> None:
    planned, progress = preview(shop, SOLARIS + "Dune,ask,1\n"), []
    with pytest.raises(RefusedError):
        imports.apply_import(shop, planned)
    assert not database.values
    imports.apply_import(shop, planned, skip_problems=True, on_progress=progress.append)
    assert ([book.title for book in catalogue.list_books(shop)], progress) == (["Solaris"], [1])


def test_the_command_adds_hints_to_errors(tmp_path: Path, database: FakeDatabase) -> None:
    file = tmp_path / "books.csv"
    file.write_text(SOLARIS + "Brontë,1,1\n")
    with pytest.raises(SystemExit, match=r"specify its encoding \(--encoding\)"):
        run(tmp_path, "import", str(file), "--encoding", "ascii")
    with pytest.raises(SystemExit, match="cannot be written: No such file"):
        run(tmp_path, "export", str(tmp_path / "nowhere" / "books.csv"))
    database.is_dying = True
    with pytest.raises(SystemExit, match="repeat the command to resume"):
        run(tmp_path, "import", str(file), "--yes")


def test_an_edit_reports_a_description_that_is_the_word_none(
    tmp_path: Path, shop: Shop, capsys: pytest.CaptureFixture[str]
) -> None:
    catalogue.add_book(shop, "Solaris", price="12.50", copies="5")
    run(tmp_path, "edit", "Solaris", "--description", "none", "--copies", "0", "--year", "1961")
    assert capsys.readouterr().out == "changed: “Solaris”: copies 5 → 0, year none → 1961, new description\n"
