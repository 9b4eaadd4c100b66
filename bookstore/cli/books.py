"""`bookstore books`: brings books into the shop, and keeps them.

    python -m bookstore books import books.xlsx          # shows what would change
    python -m bookstore books import books.xlsx --yes
    python -m bookstore books list "lem"
    python -m bookstore books export all.csv
    python -m bookstore books edit "Solaris" --price 12.50 --copies 5
    python -m bookstore books remove "Solaris"

A file has a row for each book, and a row above them that names the columns: title, author, ISBN, price, copies, year,
subjects, description. docs/books.md says more.
"""

import argparse
import asyncio
import contextlib
import re
import sys
from collections.abc import Sequence
from pathlib import Path
from typing import Final

import msgspec
from rich.console import Console
from rich.progress import BarColumn, MofNCompleteColumn, Progress, TextColumn

from bookstore.cli.nodes import Commands, add_command, addressed_nodes
from bookstore.cli.table import table_of
from bookstore.shop.book_lists.changes import Change, Comparison, ShopBook, merged
from bookstore.shop.book_lists.files import write_books
from bookstore.shop.book_lists.problems import CellError, ListError
from bookstore.shop.book_lists.rows import BookRow, BookRows, read_isbn, read_rows
from bookstore.shop.book_lists.tables import FileTable, FileTables, read_tables
from bookstore.shop.catalogue import BOOKS_MAX, read_shop, write_changes
from utils.db_client.client import DatabaseClient
from utils.domain import spelling
from utils.observe.counters import BOOKS_WITHOUT_VECTOR
from utils.pb import introspection_pb2, introspection_pb2_grpc
from utils.rpc.channel import Channel
from utils.rpc.errors import ServiceError

TIMEOUT_S: Final = 10.0
PROGRESS_INTERVAL_S: Final = 1.0
# After an import, suggestions know within this time that there are new books.
NOTICED_S: Final = 5.0
SHOWN_MAX: Final = 20
LISTED_MAX: Final = 200
EDITED: Final = ("price", "copies", "author", "isbn", "year", "subjects", "description")

# Titles may contain :books: or [paperback], which are not for the console.
console = Console(soft_wrap=True, highlight=False, markup=False, emoji=False)


def add_parser(commands: Commands) -> None:
    actions = add_command(commands, "books", "import, list, export, edit and remove books", __doc__, run)
    taking = actions.add_parser("import", help="take the books of a file (CSV, TSV, Excel, JSON) into the shop")
    taking.add_argument("file", type=Path)
    taking.add_argument("--yes", action="store_true", help="take them; without it, this only shows what would change")
    taking.add_argument("--skip-problems", action="store_true", help="leave out the rows that have a problem")
    taking.add_argument("--sheet", help="the sheet of a workbook, if several have books")
    taking.add_argument("--encoding", help="the encoding of a text file, such as cp1252")
    listing = actions.add_parser("list", help="show the books that are sold")
    listing.add_argument("words", nargs="?", default="", help="only those with these words in title, author or ISBN")
    export = actions.add_parser("export", help="write all books to a file, which can be imported again")
    export.add_argument("file", type=Path, help="its name ends in .csv, .tsv, .xlsx or .json")
    edit = actions.add_parser("edit", help="change one book")
    edit.add_argument("book", help="title or ISBN")
    for name in EDITED:
        edit.add_argument(f"--{name}")
    actions.add_parser("progress", help="follow how search by meaning learns new books (--nodes: of suggestions)")
    remove = actions.add_parser("remove", help="no longer sell a book; orders still name it")
    remove.add_argument("book", help="title or ISBN")


def run(data_directory: Path, arguments: argparse.Namespace) -> None:
    """If the command fails, exits with a message."""
    try:
        # A wrong file is refused even if no bookstore runs.
        is_import = arguments.action == "import"
        rows = read_rows(read_tables(arguments.file, arguments.encoding), arguments.sheet) if is_import else None
        if arguments.action == "progress":
            asyncio.run(_show_progress(addressed_nodes(data_directory, arguments, "suggestions")[0]))
            return
        nodes = addressed_nodes(data_directory, arguments, "db_node")
        asyncio.run(_act(nodes, arguments, rows))
    except ListError as error:
        sys.exit(str(error))
    except ServiceError as error:
        sys.exit(f"{error.message} ({error.code}). Nothing is lost: the same command goes on where this one stopped.")


async def _act(nodes: Sequence[str], arguments: argparse.Namespace, rows: BookRows | None) -> None:
    async with contextlib.aclosing(DatabaseClient(nodes)) as database:
        shop = await read_shop(database)
        sold = [book for book in shop if not book.details.removed]
        match arguments.action:
            case "import":
                assert rows is not None
                await _import(database, shop, rows, arguments)
            case "list":
                _list(sold, arguments.words)
            case "export":
                write_books(sold, arguments.file)
                console.print(f"{len(sold):,} books are in {arguments.file}")
            case "edit":
                await _edit(database, _one(sold, arguments.book), arguments)
            case "remove":
                book = _one(sold, arguments.book)
                removed = msgspec.structs.replace(book.details, removed=True)
                await write_changes(database, [Change(book, msgspec.structs.replace(book, details=removed))])
                console.print(f"“{book.title}” is no longer sold.")


async def _import(
    database: DatabaseClient, shop: Sequence[ShopBook], rows: BookRows, arguments: argparse.Namespace
) -> None:
    compared = Comparison(rows.rows, shop)
    problems = sorted((*rows.problems, *compared.problems), key=lambda problem: problem.row)
    new = sum(change.is_new for change in compared.changes)
    if len(shop) + sum(change.before is None for change in compared.changes) > BOOKS_MAX:
        raise ListError(f"a shop has at most {BOOKS_MAX:,} books, and with this file it would have more")
    for note in (*rows.notes, *compared.notes)[:SHOWN_MAX]:
        console.print(note)
    _print_first([_description(change) for change in compared.changes])
    console.print(f"{new:,} new, {len(compared.changes) - new:,} changed, {compared.unchanged:,} unchanged.")
    if problems:
        count = "1 row has" if len(problems) == 1 else f"{len(problems):,} rows have"
        console.print(f"{count} a problem:", style="red")
        _print_first(problems)
        if not arguments.skip_problems:
            sys.exit("Nothing was changed. Correct these rows, or leave them out with --skip-problems.")
    if not arguments.yes:
        if compared.changes:
            console.print("Nothing was changed yet: add --yes to take this into the shop.")
        return
    if not compared.changes:
        # An earlier import may have written all books, and ended before it told the shop.
        await write_changes(database, [])
        return
    with _progress() as progress:
        task = progress.add_task("Books", total=len(compared.changes))
        await write_changes(database, compared.changes, lambda done: progress.advance(task, done))
    console.print(
        "Done. The page shows them in a few seconds, and search finds their words. "
        "Search by meaning learns new books in the background: `books progress` follows it."
    )


def _print_first(lines: Sequence[object]) -> None:
    for line in lines[:SHOWN_MAX]:
        console.print(f"  {line}")
    if len(lines) > SHOWN_MAX:
        console.print(f"  and {len(lines) - SHOWN_MAX:,} more")


def _description(change: Change) -> str:
    after, before = change.after, change.before
    if before is None or before.details.removed:
        return f"new: “{after.title}” by {after.details.author or 'nobody'}, {_price(after)}, {after.copies} copies"
    parts = [
        f"{name} {old} → {new}"
        for name, old, new in (
            ("price", _price(before), _price(after)),
            ("copies", before.copies, after.copies),
            *(
                (name, getattr(before.details, name) or "none", getattr(after.details, name) or "none")
                for name in ("author", "isbn", "year")
            ),
        )
        if old != new
    ]
    parts += [
        f"another {name}"
        for name in ("subjects", "description")
        if getattr(before.details, name) != getattr(after.details, name)
    ]
    return f"changed: “{after.title}”: {', '.join(parts)}"


def _list(books: Sequence[ShopBook], words: str) -> None:
    isbn = _isbn(words)
    # J.R.R. is also J. R. R.
    wanted = [isbn] if isbn else re.split(r"[\s.-]+", spelling.without_accents(words).casefold())
    found = [book for book in books if all(word in _searchable(book) for word in wanted)]
    table = table_of("title", "author", "price", "copies", "ISBN", numbers=("price", "copies"))
    for book in found[:LISTED_MAX]:
        table.add_row(book.title, book.details.author, _price(book), str(book.copies), book.details.isbn)
    console.print(table)
    console.print(f"{len(found):,} of {len(books):,} books" + (f", the first {LISTED_MAX}" * (len(found) > LISTED_MAX)))


def _searchable(book: ShopBook) -> str:
    return spelling.without_accents(f"{book.title} {book.details.author} {book.details.isbn}").casefold()


async def _edit(database: DatabaseClient, book: ShopBook, arguments: argparse.Namespace) -> None:
    """Reads what was typed like a file with one row. Raises ListError."""
    typed = {name: value for name in EDITED if (value := getattr(arguments, name)) is not None}
    # Not its own title: a row that begins with “Total” is no book.
    table = FileTable([["title", *typed], ["any", *typed.values()]])
    read = read_rows(FileTables([table])) if typed else BookRows([BookRow(1)], [], [])
    if read.problems:
        raise ListError("; ".join(f"{problem.column}: {problem.message}" for problem in read.problems))
    after = merged(book, read.rows[0])
    if after == book:
        console.print(f"“{book.title}” stays as it is.")
        return
    await write_changes(database, [Change(book, after)])
    console.print(_description(Change(book, after)))


def _one(books: Sequence[ShopBook], text: str) -> ShopBook:
    """Returns the book with this title or ISBN. Raises ListError."""
    isbn = _isbn(text)
    found = [book for book in books if text == book.title or isbn == book.details.isbn]
    found = found or [book for book in books if spelling.key(text) in spelling.key(book.title)]
    if len(found) != 1:
        titles = ", ".join(f"“{book.title}”" for book in found[:SHOWN_MAX])
        raise ListError(f"several books are called like that: {titles}" if found else f"no book is called “{text}”")
    return found[0]


def _isbn(text: str) -> str | None:
    try:
        return read_isbn(text)
    except CellError:
        return None


def _price(book: ShopBook) -> str:
    return f"€{book.price_cents / 100:,.2f}"


async def _show_progress(address: str) -> None:
    """Returns when every book has its vector. Raises ServiceError."""
    loop = asyncio.get_running_loop()
    sure_at = loop.time() + NOTICED_S
    total = 0
    async with contextlib.aclosing(Channel(address)) as channel:
        stub = introspection_pb2_grpc.IntrospectionServiceStub(channel)  # type: ignore[arg-type]
        with _progress() as progress:
            task = progress.add_task("Books", total=None)
            while True:
                answer = await stub.GetCounters(introspection_pb2.GetCountersRequest(), timeout=TIMEOUT_S)
                left = int(answer.counters.get(BOOKS_WITHOUT_VECTOR, 0))
                if not left and (total or loop.time() >= sure_at):
                    break
                total = max(total, left)
                progress.update(task, total=total or None, completed=total - left)
                await asyncio.sleep(PROGRESS_INTERVAL_S)
    console.print("Search by meaning knows every book.")


def _progress() -> Progress:
    return Progress(
        TextColumn("{task.description}"), BarColumn(), MofNCompleteColumn(), console=console, transient=True
    )
