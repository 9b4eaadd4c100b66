"""`bookstore books`: manages the shop's catalogue.

    python -m bookstore books import books.xlsx          # shows what would change
    python -m bookstore books import books.xlsx --yes
    python -m bookstore books list "lem"
    python -m bookstore books export all.csv
    python -m bookstore books add "Solaris" --author "Stanisław Lem" --price 12.50 --copies 5
    python -m bookstore books edit "Solaris" --price 11 --location "Shelf 4"
    python -m bookstore books stock "Solaris" +5 --reference "delivery 1042"
    python -m bookstore books count "Solaris" 4          # the copies on hand, including those that orders hold
    python -m bookstore books remove "Solaris"

A book is named by its id, SKU, ISBN or title. For a remote shop, --nodes names the database's nodes, and --queue-nodes
those of the order queue. See docs/operate/command.md, and docs/shop/imports.md for the files.
"""

import argparse
import re
import sys
from pathlib import Path
from typing import Final

from bookstore.cli import book_import, book_stock, covers
from bookstore.cli.book_output import LISTED_MAX, console, copies, print_book, print_books, progress_bar
from bookstore.cli.nodes import (
    Commands,
    add_command,
    addressed_nodes,
    error_text,
    operator_of,
    parse_addresses,
    write_export,
)
from bookstore.shop.books import candidates, catalogue, imports, totals
from bookstore.shop.books.browsing import LOW_STOCK_COPIES, running_low
from bookstore.shop.books.catalogue import EDITABLE
from bookstore.shop.books.exports import export_books
from bookstore.shop.books.lookup import find_book
from bookstore.shop.connection import Shop
from bookstore.shop.errors import InvalidInputError, ShopError, UnavailableError
from utils.domain.movements import MovementKind

_ADDING: Final = (MovementKind.DELIVERY, MovementKind.RETURN)
_TAKING: Final = (MovementKind.SALE, MovementKind.LOSS)


def add_parser(commands: Commands) -> None:
    actions = add_command(commands, "books", __doc__, run)

    def add_action(name: str, summary: str) -> argparse.ArgumentParser:
        parser: argparse.ArgumentParser = actions.add_parser(name, help=summary, description=summary)
        parser.add_argument("book", help="id, SKU, ISBN or title")
        return parser

    book_import.add_action(actions)
    listing = actions.add_parser("list", help="list the books on sale")
    listing.add_argument("words", nargs="?", default="", help="words in the title, author, ISBN or SKU")
    listing.add_argument("--removed", action="store_true", help="list the removed books instead")
    listing.add_argument(
        "--low-stock", action="store_true", help=f"list only the new books with at most {LOW_STOCK_COPIES} copies"
    )
    export = actions.add_parser("export", help="write all books on sale to a file, which can be imported again")
    export.add_argument("file", type=Path, help="a name that ends in .csv, .tsv, .xlsx or .json")
    add_action("show", "show every attribute of one book, its orders and its latest movements")
    add = actions.add_parser("add", help="add one book")
    add.add_argument("title")
    edit = add_action("edit", "change one book; an empty value clears an optional attribute")
    edit.add_argument("--title")
    for name in EDITABLE:
        add.add_argument(f"--{name}", required=name in ("price", "copies"))
        edit.add_argument(f"--{name}")
    book_stock.add_counts_option(edit)
    stock = add_action("stock", "add or take copies, such as a delivery or a sale on another site")
    stock.add_argument("difference", type=_difference, help="a number with a sign, such as +5 or -1")
    stock.add_argument("--reference", default="", help="a delivery or receipt number, which makes a repeat harmless")
    kinds = [kind.value for kind in (*_ADDING, *_TAKING, MovementKind.CORRECTION)]
    stock.add_argument("--kind", choices=kinds, help="default: delivery for +, and sale for -")
    count = add_action("count", "record how many copies are in the shop, including those that orders hold")
    count.add_argument("on_hand", type=book_stock.parse_count, metavar="copies")
    add_action("remove", "stop selling a book; existing orders are not affected")
    add_action("restore", "put a removed book back on sale")
    covers.add_actions(actions)
    actions.add_parser("progress", help="watch semantic search index new books (--nodes: the suggestions service)")
    for name in ("import", "add", "edit", "stock", "count"):
        actions.choices[name].add_argument("--operator", help="who is changing the stock (default: your user name)")
    # The option may stand before the action, beside --nodes, or after it.
    users = [actions.choices[name] for name in ("import", "list", "show", "edit", "stock", "count")]
    for parser in (commands.choices["books"], *users):
        default = argparse.SUPPRESS if parser in users else ()
        summary = "the order queue's nodes, which know the copies that orders hold; use it with --nodes"
        parser.add_argument("--queue-nodes", type=parse_addresses, default=default, metavar="HOST:PORT", help=summary)


def run(data_directory: Path, arguments: argparse.Namespace) -> None:
    try:
        if arguments.action == "import":
            book_import.run(data_directory, arguments)
        elif arguments.action in ("cover", "covers"):
            covers.run(data_directory, arguments)
        elif arguments.action == "progress":
            _show_indexing(",".join(addressed_nodes(data_directory, arguments, "suggestions")))
        else:
            nodes = addressed_nodes(data_directory, arguments, "db_node")
            with Shop(database_nodes=nodes, queue_nodes=book_stock.queue_nodes(data_directory, arguments)) as shop:
                _act(shop, arguments)
    except ShopError as error:
        # It is not always safe to repeat an import or a stock change, so those commands give their own advice.
        has_advice = arguments.action in ("import", "stock") or isinstance(error, totals.LevelsUnavailableError)
        can_repeat = isinstance(error, UnavailableError) and not has_advice
        sys.exit(error_text(error) + (". Nothing is lost: repeat the command." if can_repeat else ""))


def _act(shop: Shop, arguments: argparse.Namespace) -> None:
    fields = {name: value for name in EDITABLE if (value := getattr(arguments, name, None)) is not None}
    match arguments.action:
        case "list":
            books = catalogue.list_books(shop, include_removed=True)
            books = [book for book in books if book.details.removed == arguments.removed]
            found = catalogue.search(running_low(books) if arguments.low_stock else books, arguments.words)
            print_books(found, len(books), book_stock.levels_or_warn(shop, found[:LISTED_MAX]))
        case "export":
            books = catalogue.list_books(shop)
            write_export(arguments.file, export_books(books, arguments.file.suffix))
            imports.record_export(shop)
            console.print(f"Exported {len(books):,} books to {arguments.file}")
        case "show":
            book = catalogue.get_book(shop, arguments.book, include_removed=True)
            print_book(book)
            book_stock.print_stock(shop, book)
        case "add":
            book = catalogue.add_book(shop, arguments.title, operator=operator_of(arguments), **fields)
            console.print(f"{book.describe()} is now on sale.")
        case "edit":
            book_stock.edit(shop, arguments, fields)
        case "count":
            book = find_book(candidates.read_for_name(shop, arguments.book).books, arguments.book)
            book_stock.count(shop, book, arguments.on_hand, operator_of(arguments))
        case "stock":
            _change_stock(shop, arguments)
        case "remove":
            console.print(f"“{catalogue.remove_book(shop, arguments.book).title}” is no longer sold.")
        case "restore":
            book = catalogue.restore_book(shop, arguments.book)
            console.print(f"“{book.title}” is on sale again, with {copies(book.copies)}.")


def _change_stock(shop: Shop, arguments: argparse.Namespace) -> None:
    difference, operator = arguments.difference, operator_of(arguments)
    kind = MovementKind(arguments.kind) if arguments.kind else None
    if kind in (_TAKING if difference > 0 else _ADDING):
        raise InvalidInputError(f"a {kind} {'takes' if difference > 0 else 'adds'} copies: write {-difference:+}")
    changed = catalogue.change_stock(
        shop, arguments.book, difference, reference=arguments.reference, kind=kind, operator=operator
    )
    book = changed.book
    if changed.is_repeat:
        console.print(f"The change “{arguments.reference}” was already applied.")
    console.print(f"“{book.title}” has {copies(book.copies)}.")
    book_stock.print_level(shop, book)
    if book.details.removed:
        console.print("The book was removed: `books restore` puts it back on sale.")


def _difference(text: str) -> int:
    if not re.fullmatch(r"[+-][0-9]{1,9}", text):
        raise argparse.ArgumentTypeError(f"{text!r} is not a difference such as +5 or -1; `edit --copies` sets a total")
    return int(text)


def _show_indexing(address: str) -> None:
    with Shop(suggestions_node=address) as shop, progress_bar("Books") as show:
        imports.wait_until_indexed(shop, show)
    console.print("Semantic search has indexed every book.")
