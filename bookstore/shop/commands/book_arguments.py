"""The arguments of `bookstore books`. They are apart from the actions, so that an action imports only its own code."""

import argparse
import re
from pathlib import Path
from typing import Final

from bookstore.cli.nodes import Commands, parse_address, parse_addresses
from bookstore.shop.book_lists.value_meanings import VALUE_MEANINGS
from bookstore.shop.books.browsing import LOW_STOCK_COPIES
from bookstore.shop.books.catalogue import EDITABLE
from bookstore.shop.commands import book_stock
from bookstore.shop.commands.book_output import SHOWN_MAX
from utils.domain.movements import MovementKind

ADDING: Final = (MovementKind.DELIVERY, MovementKind.RETURN)
TAKING: Final = (MovementKind.SALE, MovementKind.LOSS)
VALUE_FLAGS: Final = {meaning: f"--{meaning.replace(' ', '-')}" for meaning in VALUE_MEANINGS}


def add_actions(command: argparse.ArgumentParser, actions: Commands) -> None:
    def add_action(name: str, summary: str) -> argparse.ArgumentParser:
        parser: argparse.ArgumentParser = actions.add_parser(name, help=summary, description=summary)
        parser.add_argument("book", help="id, SKU, ISBN or title")
        return parser

    _add_import(actions)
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
    kinds = [kind.value for kind in (*ADDING, *TAKING, MovementKind.CORRECTION)]
    stock.add_argument("--kind", choices=kinds, help="default: delivery for +, and sale for -")
    count = add_action("count", "record how many copies are in the shop, including those that orders hold")
    count.add_argument("on_hand", type=book_stock.parse_count, metavar="copies")
    add_action("remove", "stop selling a book; existing orders are not affected")
    add_action("restore", "put a removed book back on sale")
    _add_covers(actions)
    actions.add_parser("progress", help="watch semantic search index new books (--nodes: the suggestions service)")
    for name in ("import", "add", "edit", "stock", "count"):
        actions.choices[name].add_argument("--operator", help="who is changing the stock (default: your user name)")
    # The option may stand before the action, beside --nodes, or after it.
    users = [actions.choices[name] for name in ("import", "list", "show", "edit", "stock", "count")]
    for parser in (command, *users):
        default = argparse.SUPPRESS if parser in users else ()
        summary = "the order queue's nodes, which know the copies that orders hold; use it with --nodes"
        parser.add_argument("--queue-nodes", type=parse_addresses, default=default, metavar="HOST:PORT", help=summary)


def _add_import(actions: Commands) -> None:
    parser = actions.add_parser("import", help="import books from a CSV, TSV, Excel, JSON or ONIX 3 file")
    parser.add_argument("file", type=Path)
    for flag, summary in (
        ("--yes", "apply the changes instead of only previewing them"),
        ("--strict", "remember the answers in these options, so that a later file is checked against them"),
        ("--ignore-rest", "ignore the unknown columns, unless one may say that a book is not for sale"),
        ("--forget", "do not use the answers that are remembered for this header row"),
        ("--all", f"show all changes, notes and problems instead of the first {SHOWN_MAX}"),
        ("--skip-problems", "skip the rows that have a problem"),
        ("--again", "apply the copies even if the file was already imported, or a count looks outdated"),
        ("--restore", "put the removed books in the file back on sale"),
    ):
        parser.add_argument(flag, action="store_true", help=summary)
    for flag, metavar, summary in (
        ("--column", "FIELD=HEADER", 'read a field from this column, such as price="Our price"; repeatable'),
        ("--default", "FIELD=VALUE", "use this value if the file has none, such as copies=1; repeatable"),
        *(
            (flag, "HEADER=VALUE", f"a book with this value in this column is {meaning}; repeatable")
            for meaning, flag in VALUE_FLAGS.items()
        ),
    ):
        parser.add_argument(flag, action="append", default=[], type=_assignment, metavar=metavar, help=summary)
    parser.add_argument("--ignore", action="append", default=[], metavar="HEADER", help="ignore a column; repeatable")
    book_stock.add_counts_option(parser)
    delivery = parser.add_mutually_exclusive_group()
    delivery.add_argument("--corrects", metavar="ID", help="apply only the difference from this earlier delivery")
    summary = "add all the copies, even if the list resembles an earlier delivery"
    delivery.add_argument("--new-delivery", dest="corrects", action="store_const", const="", help=summary)
    parser.add_argument("--sheet", help="the sheet of a workbook, if several contain books")
    parser.add_argument("--encoding", help="the encoding of a text file, such as cp1252")


def _add_covers(actions: Commands) -> None:
    one = actions.add_parser("cover", help="set or clear the cover of one book")
    one.add_argument("book", help="id, SKU, ISBN or title")
    source = one.add_mutually_exclusive_group(required=True)
    source.add_argument("file", nargs="?", type=Path, help="a JPEG, PNG, WebP, GIF, TIFF, BMP or AVIF image")
    source.add_argument("--clear", action="store_true", help="show the generated cover again")
    many = actions.add_parser("covers", help="set covers from a folder of images named by ISBN or SKU")
    many.add_argument("folder", type=Path)
    many.add_argument("--yes", action="store_true", help="apply the changes instead of only previewing them")
    many.add_argument("--all", action="store_true", help=f"show all changes and problems, not the first {SHOWN_MAX}")
    for parser in (one, many):
        parser.add_argument(
            "--suggestions",
            type=parse_address,
            metavar="HOST:PORT",
            help="the suggestions service, which stores the images; required with --nodes",
        )


def _difference(text: str) -> int:
    if not re.fullmatch(r"[+-][0-9]{1,9}", text):
        raise argparse.ArgumentTypeError(f"{text!r} is not a difference such as +5 or -1; `edit --copies` sets a total")
    return int(text)


def _assignment(text: str) -> tuple[str, str]:
    field, sign, value = text.partition("=")
    if not sign or not field.strip():
        raise argparse.ArgumentTypeError(f"{text!r} must be a name, an equals sign and a value")
    return field.strip(), value
