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
import sys
from pathlib import Path

from bookstore.cli.nodes import Commands, add_command, addressed_nodes, error_text, operator_of
from bookstore.cli.terminal import echo
from bookstore.shop.books import candidates, catalogue, search_index, totals
from bookstore.shop.books.browsing import running_low
from bookstore.shop.books.catalogue import EDITABLE
from bookstore.shop.books.lookup import find_book
from bookstore.shop.commands import book_arguments, book_stock
from bookstore.shop.commands.book_output import LISTED_MAX, copies, print_book, print_books
from bookstore.shop.connection import Shop
from bookstore.shop.errors import InvalidInputError, ShopError, UnavailableError
from utils.domain.movements import MovementKind


def add_parser(commands: Commands) -> None:
    actions = add_command(commands, "books", __doc__, run)
    book_arguments.add_actions(commands.choices["books"], actions)


def run(data_directory: Path, arguments: argparse.Namespace) -> None:
    try:
        if arguments.action in ("import", "export", "cover", "covers"):
            from bookstore.shop.commands import book_files  # noqa: PLC0415 - slow, and the other actions do not need it

            book_files.run(data_directory, arguments)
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


def _show_indexing(address: str) -> None:
    from bookstore.shop.commands.progress import progress_bar  # noqa: PLC0415 - the other actions do not need rich

    with Shop(suggestions_node=address) as shop, progress_bar("Books") as show:
        search_index.wait_until_indexed(shop, show)
    echo("Semantic search has indexed every book.")


def _act(shop: Shop, arguments: argparse.Namespace) -> None:
    fields = {name: value for name in EDITABLE if (value := getattr(arguments, name, None)) is not None}
    match arguments.action:
        case "list":
            books, total = candidates.read_for_words(shop, arguments.words, removed=arguments.removed)
            books.sort(key=lambda book: book.title)
            found = catalogue.search(running_low(books) if arguments.low_stock else books, arguments.words)
            print_books(found, total, book_stock.levels_or_warn(shop, found[:LISTED_MAX]))
        case "show":
            book = catalogue.get_book(shop, arguments.book, include_removed=True)
            print_book(book)
            book_stock.print_stock(shop, book)
        case "add":
            book = catalogue.add_book(shop, arguments.title, operator=operator_of(arguments), **fields)
            echo(f"{book.describe()} is now on sale.")
        case "edit":
            book_stock.edit(shop, arguments, fields)
        case "count":
            book = find_book(candidates.read_for_name(shop, arguments.book).books, arguments.book)
            book_stock.count(shop, book, arguments.on_hand, operator_of(arguments))
        case "stock":
            _change_stock(shop, arguments)
        case "remove":
            echo(f"“{catalogue.remove_book(shop, arguments.book).title}” is no longer sold.")
        case "restore":
            book = catalogue.restore_book(shop, arguments.book)
            echo(f"“{book.title}” is on sale again, with {copies(book.copies)}.")


def _change_stock(shop: Shop, arguments: argparse.Namespace) -> None:
    difference, operator = arguments.difference, operator_of(arguments)
    kind = MovementKind(arguments.kind) if arguments.kind else None
    if kind in (book_arguments.TAKING if difference > 0 else book_arguments.ADDING):
        raise InvalidInputError(f"a {kind} {'takes' if difference > 0 else 'adds'} copies: write {-difference:+}")
    changed = catalogue.change_stock(
        shop, arguments.book, difference, reference=arguments.reference, kind=kind, operator=operator
    )
    book = changed.book
    if changed.is_repeat:
        echo(f"The change “{arguments.reference}” was already applied.")
    echo(f"“{book.title}” has {copies(book.copies)}.")
    book_stock.print_level(shop, book)
    if book.details.removed:
        echo("The book was removed: `books restore` puts it back on sale.")
