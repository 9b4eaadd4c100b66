"""`bookstore books`: manages the shop's catalogue.

    python -m bookstore books import books.xlsx          # shows what would change
    python -m bookstore books import books.xlsx --yes
    python -m bookstore books list "lem"
    python -m bookstore books export all.csv
    python -m bookstore books edit "Solaris" --price 12.50 --copies 5
    python -m bookstore books remove "Solaris"

A file has one row per book, below a header row that names the columns: title, author, ISBN, price, copies, year,
subjects, description. See docs/books.md.
"""

import argparse
import sys
from collections.abc import Sequence
from pathlib import Path
from typing import Final

from rich.console import Console
from rich.progress import BarColumn, MofNCompleteColumn, Progress, TextColumn

from bookstore.cli.nodes import Commands, add_command, addressed_nodes, error_text, write_export
from bookstore.cli.table import table_of
from bookstore.shop import catalogue, imports
from bookstore.shop.book_lists.changes import Change, ShopBook
from bookstore.shop.book_lists.files import export_books
from bookstore.shop.connection import Shop
from bookstore.shop.errors import ShopError

SHOWN_MAX: Final = 20
LISTED_MAX: Final = 200
EDITABLE: Final = tuple(catalogue.BookFields.__annotations__)

# Rich must not interpret :books: or [paperback] in a title as an emoji or markup.
console = Console(soft_wrap=True, highlight=False, markup=False, emoji=False)


def add_parser(commands: Commands) -> None:
    actions = add_command(commands, "books", "import, list, export, edit and remove books", __doc__, run)
    importing = actions.add_parser("import", help="import books from a CSV, TSV, Excel or JSON file")
    importing.add_argument("file", type=Path)
    importing.add_argument("--yes", action="store_true", help="apply the changes instead of only previewing them")
    importing.add_argument("--skip-problems", action="store_true", help="skip the rows that have a problem")
    importing.add_argument("--sheet", help="the sheet of a workbook, if several contain books")
    importing.add_argument("--encoding", help="the encoding of a text file, such as cp1252")
    listing = actions.add_parser("list", help="list the books on sale")
    listing.add_argument("words", nargs="?", default="", help="only those with these words in title, author or ISBN")
    export = actions.add_parser("export", help="write all books to a file, which can be imported again")
    export.add_argument("file", type=Path, help="a name that ends in .csv, .tsv, .xlsx or .json")
    edit = actions.add_parser("edit", help="change one book")
    edit.add_argument("book", help="title or ISBN")
    for name in EDITABLE:
        edit.add_argument(f"--{name}")
    actions.add_parser("progress", help="watch semantic search index new books (--nodes: the suggestions service)")
    remove = actions.add_parser("remove", help="stop selling a book; existing orders are not affected")
    remove.add_argument("book", help="title or ISBN")


def run(data_directory: Path, arguments: argparse.Namespace) -> None:
    try:
        if arguments.action == "import":
            _import(data_directory, arguments)
        elif arguments.action == "progress":
            _show_indexing(addressed_nodes(data_directory, arguments, "suggestions")[0])
        else:
            with Shop(database_nodes=addressed_nodes(data_directory, arguments, "db_node")) as shop:
                _act(shop, arguments)
    except ShopError as error:
        sys.exit(error_text(error) + (". Nothing is lost: repeat the command to resume." if error.code else ""))


def _act(shop: Shop, arguments: argparse.Namespace) -> None:
    match arguments.action:
        case "list":
            _list(catalogue.list_books(shop), arguments.words)
        case "export":
            books = catalogue.list_books(shop)
            write_export(arguments.file, export_books(books, arguments.file.suffix))
            console.print(f"Exported {len(books):,} books to {arguments.file}")
        case "edit":
            fields = {name: value for name in EDITABLE if (value := getattr(arguments, name)) is not None}
            change = catalogue.edit_book(shop, arguments.book, **fields)
            is_changed = change.after != change.before
            console.print(_description(change) if is_changed else f"“{change.after.title}” is unchanged.")
        case "remove":
            console.print(f"“{catalogue.remove_book(shop, arguments.book).title}” is no longer sold.")


def _import(data_directory: Path, arguments: argparse.Namespace) -> None:
    # Parse first, so that an invalid file is reported even if no shop is running.
    try:
        with arguments.file.open("rb") as file:
            rows = imports.read_list(file, sheet=arguments.sheet, encoding=arguments.encoding)
    except OSError as error:
        sys.exit(f"{arguments.file} cannot be read: {error.strerror}")
    with Shop(database_nodes=addressed_nodes(data_directory, arguments, "db_node")) as shop:
        preview = imports.preview_import(shop, rows)
        _show_preview(preview, is_encoding_guessed=rows.is_encoding_guessed)
        if preview.problems and not arguments.skip_problems:
            sys.exit("Nothing was changed. Correct these rows, or skip them with --skip-problems.")
        if arguments.yes:
            with _progress(disable=not preview.changes) as bar:
                task = bar.add_task("Books", total=len(preview.changes))
                imports.apply_import(
                    shop, preview, skip_problems=True, on_progress=lambda n: bar.update(task, completed=n)
                )
    if preview.changes:
        console.print(
            "Done. The storefront and keyword search show the changes within seconds. "
            "Semantic search indexes new books in the background: watch it with `books progress`."
            if arguments.yes
            else "Nothing was changed yet: add --yes to apply these changes."
        )


def _show_preview(preview: imports.ImportPreview, *, is_encoding_guessed: bool) -> None:
    for index, note in enumerate(preview.notes[:SHOWN_MAX]):
        # The warning about a guessed encoding is always the first note.
        console.print(f"{note} (--encoding)" if is_encoding_guessed and index == 0 else note)
    _print_first([_description(change) for change in preview.changes])
    new = sum(change.is_new for change in preview.changes)
    console.print(f"{new:,} new, {len(preview.changes) - new:,} changed, {preview.unchanged:,} unchanged.")
    if count := len(preview.problems):
        console.print("1 row has a problem:" if count == 1 else f"{count:,} rows have a problem:", style="red")
        _print_first(preview.problems)


def _print_first(lines: Sequence[object]) -> None:
    for line in lines[:SHOWN_MAX]:
        console.print(f"  {line}")
    if len(lines) > SHOWN_MAX:
        console.print(f"  and {len(lines) - SHOWN_MAX:,} more")


def _description(change: Change) -> str:
    after, before = change.after, change.before
    if before is None or before.details.removed:
        author = after.details.author or "an unknown author"
        return f"new: “{after.title}” by {author}, {_price(after)}, {after.copies} copies"
    values = [("price", _price(before), _price(after)), ("copies", str(before.copies), str(after.copies))]
    for name in ("author", "isbn", "year", "subjects", "description"):
        values += [(name, getattr(before.details, name), getattr(after.details, name))]
    parts = [
        f"new {name}" if name in ("subjects", "description") else f"{name} {old or 'none'} → {new or 'none'}"
        for name, old, new in values
        if old != new
    ]
    return f"changed: “{after.title}”: {', '.join(parts)}"


def _list(books: Sequence[ShopBook], words: str) -> None:
    found = catalogue.search(books, words)
    table = table_of("title", "author", "price", "copies", "ISBN", numbers=("price", "copies"))
    for book in found[:LISTED_MAX]:
        table.add_row(book.title, book.details.author, _price(book), str(book.copies), book.details.isbn)
    console.print(table)
    console.print(f"{len(found):,} of {len(books):,} books" + (f", the first {LISTED_MAX}" * (len(found) > LISTED_MAX)))


def _price(book: ShopBook) -> str:
    return f"€{book.price_cents / 100:,.2f}"


def _show_indexing(address: str) -> None:
    with Shop(suggestions_node=address) as shop, _progress() as bar:
        task = bar.add_task("Books", total=None)
        imports.wait_until_indexed(shop, lambda done, total: bar.update(task, completed=done, total=total or None))
    console.print("Semantic search has indexed every book.")


def _progress(*, disable: bool = False) -> Progress:
    columns = TextColumn("{task.description}"), BarColumn(), MofNCompleteColumn()
    return Progress(*columns, console=console, transient=True, disable=disable)
