"""What `bookstore books` writes into the shop."""

import argparse
from collections.abc import Mapping
from pathlib import Path

import pytest

from bookstore.cli import books
from utils.catalogue.details import BookDetails, encode
from utils.db_client.client import DatabaseClient, DatabaseEntry
from utils.db_client.keys import DETAILS_CHANGED, details_key, price_key, stock_key
from utils.rpc.errors import Unavailable, Unimplemented


class FakeDatabase(DatabaseClient):
    """Keeps what is written. While `is_dying`, it takes no single value; if `is_old`, it takes nothing else."""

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
    monkeypatch.setattr(books, "DatabaseClient", lambda _nodes: database)
    return database


def run(folder: Path, *arguments: str) -> None:
    parser = argparse.ArgumentParser()
    books.add_parser(parser.add_subparsers())
    books.run(folder, parser.parse_args(["books", "--nodes", "127.0.0.1:1", *arguments]))


def import_solaris(folder: Path) -> None:
    file = folder / "books.csv"
    file.write_text("Title,Price,Copies\nSolaris,12.50,5\n")
    run(folder, "import", str(file), "--yes")


def test_the_shop_learns_of_new_books_when_an_interrupted_import_is_repeated(
    tmp_path: Path, database: FakeDatabase
) -> None:
    database.is_dying = True
    with pytest.raises(SystemExit, match="the same command goes on"):
        import_solaris(tmp_path)
    assert details_key("Solaris") in database.values
    assert DETAILS_CHANGED not in database.values
    database.is_dying = False
    import_solaris(tmp_path)
    assert DETAILS_CHANGED in database.values


def test_books_are_imported_while_the_primary_is_not_upgraded_yet(tmp_path: Path, database: FakeDatabase) -> None:
    database.is_old = True
    import_solaris(tmp_path)
    written = {key: database.values[key] for key in (stock_key("Solaris"), price_key("Solaris"), DETAILS_CHANGED)}
    assert written == {stock_key("Solaris"): 5, price_key("Solaris"): 1250, DETAILS_CHANGED: 1}
    assert details_key("Solaris") in database.values


def test_a_title_is_shown_as_it_is_and_books_of_the_lab_are_not(
    tmp_path: Path, database: FakeDatabase, capsys: pytest.CaptureFixture[str]
) -> None:
    for title in ("Solaris [paperback] :books:", "Lab Edition 1a2b"):
        database.values |= {price_key(title): 1250, stock_key(title): 5}
    run(tmp_path, "list")
    shown = capsys.readouterr().out
    assert "Solaris [paperback] :books:" in shown
    assert "Lab Edition" not in shown


@pytest.mark.parametrize("words", ["J.R.R. Tolkien", "978-0-261-10221-7", "0-261-10221-4", "hobbit"])
def test_a_book_is_found_as_people_write_its_author_and_isbn(
    tmp_path: Path, database: FakeDatabase, capsys: pytest.CaptureFixture[str], words: str
) -> None:
    details = encode(BookDetails(author="J. R. R. Tolkien", isbn="9780261102217"))
    database.values |= {details_key("The Hobbit"): details, price_key("The Hobbit"): 1250, stock_key("The Hobbit"): 5}
    run(tmp_path, "list", words)
    assert "The Hobbit" in capsys.readouterr().out


def test_a_book_is_named_by_the_short_isbn_of_older_editions(tmp_path: Path, database: FakeDatabase) -> None:
    details = encode(BookDetails(isbn="9780261102217"))
    database.values |= {details_key("The Hobbit"): details, price_key("The Hobbit"): 1250, stock_key("The Hobbit"): 5}
    run(tmp_path, "edit", "0-261-10221-4", "--copies", "7")
    assert database.values[stock_key("The Hobbit")] == 7


def test_a_book_called_total_can_be_changed(tmp_path: Path, database: FakeDatabase) -> None:
    database.values |= {price_key("Total"): 1250, stock_key("Total"): 5}
    run(tmp_path, "edit", "Total", "--copies", "7")
    assert database.values[stock_key("Total")] == 7
