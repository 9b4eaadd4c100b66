"""The parts of `bookstore books` that show and count the copies on hand. docs/shop/stock.md defines the terms."""

import argparse
import contextlib
import os
import secrets
import sys
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any, Final

from msgspec.structs import replace

from bookstore.cli.nodes import addressed_nodes, is_remote, operator_of
from bookstore.cli.terminal import echo
from bookstore.operation.dates import in_utc
from bookstore.shop.book_lists.counts import Counts
from bookstore.shop.books import catalogue, levels, movements, stock, totals
from bookstore.shop.books.levels import Level
from bookstore.shop.commands.book_output import copies, describe_change, warn
from bookstore.shop.connection import Shop
from bookstore.shop.errors import InvalidInputError, ShopError
from bookstore.shop.shop_book import BookChange, ShopBook

_MOVEMENTS_SHOWN: Final = 10
ANSWERS: Final = (
    "Add --counts on-hand if you counted every copy in the shop, including those that orders hold, or "
    "--counts available if you left those out."
)


def add_counts_option(parser: argparse.ArgumentParser) -> None:
    summary = "whether a quantity includes the copies that orders hold (on-hand) or not (available)"
    parser.add_argument("--counts", choices=list(map(str, Counts)), help=summary)


def queue_nodes(data_directory: Path, arguments: argparse.Namespace) -> Sequence[str]:
    """Returns no addresses for a remote shop of which only the database is known."""
    if arguments.queue_nodes or arguments.nodes or (is_remote() and not os.environ.get("ORDER_QUEUE")):
        return list(arguments.queue_nodes)
    return addressed_nodes(data_directory, arguments, "order_queue")


def levels_or_warn(shop: Shop, books: Sequence[ShopBook]) -> dict[str, Level]:
    if not shop.has_queue:
        warn("Only the available copies are shown: the copies on hand need --queue-nodes.")
        return {}
    try:
        return levels.recent_levels(shop, books, timeout_s=levels.DISPLAY_TIMEOUT_S)
    except ShopError as error:
        warn(f"Only the available copies are shown, because the order queue or PostgreSQL is unavailable: {error}")
        return {}


def print_stock(shop: Shop, book: ShopBook) -> None:
    if not (level := levels_or_warn(shop, [book]).get(book.key)):
        return
    echo(f"{'stock':<12} {level}")
    try:
        for holder in levels.holders(shop, book.key, book.missing) if level.committed else ():
            missing = f", {holder.missing:,} missing" if holder.missing else ""
            number = holder.record.number
            echo(f"{'held by':<12} order {number}: {copies(holder.copies)}{missing}")
        for line in movements.list_movements(shop, book)[:_MOVEMENTS_SHOWN]:
            echo(f"{'movement':<12} {_describe_movement(line)}")
    except ShopError as error:
        warn(f"The book's orders and movements cannot be listed now: {error}")


def print_level(shop: Shop, book: ShopBook) -> None:
    """Adds the copies on hand to a report of the available copies, if the two differ."""
    level = levels_or_warn(shop, [book]).get(book.key) if shop.has_queue else None
    if level and (level.committed or level.missing):
        echo(f"{level}. {levels.claims(shop, book)}".rstrip(), style="red" if level.missing else None)


def count(shop: Shop, book: ShopBook, on_hand: int, author: str) -> None:
    totals.require_queue(shop)
    on_hand_now = totals.read_levels(shop, [book], are_plain=False)[book.key].on_hand
    seen = replace(stock.Baseline.of(book), copies=on_hand_now)
    _save_count(shop, book, on_hand, seen, author)


def edit(shop: Shop, arguments: argparse.Namespace, fields: Mapping[str, Any]) -> None:
    """Edits a book. If its copies could mean either, exits with the question before anything is changed."""
    name, author, seen = arguments.book, operator_of(arguments), None
    total = _read_copies(fields["copies"]) if "copies" in fields else None
    if total is not None and arguments.counts == Counts.ON_HAND:
        totals.require_queue(shop)
        book = catalogue.get_book(shop, name, include_removed=True)
        baseline = stock.count_baseline(shop, book)
        others = {field: value for field, value in fields.items() if field != "copies"}
        if others or arguments.title is not None:
            _print_edit(catalogue.edit_book(shop, book.book_id, title=arguments.title, operator=author, **others))
        _save_count(shop, book, total, baseline, author)
        return
    if total is not None and not arguments.counts and shop.has_queue:
        book = catalogue.get_book(shop, name, include_removed=True)
        found = totals.read_levels(shop, [book], are_plain=True)
        if found[book.key].committed or found[book.key].missing:
            (question,) = totals.describe_unclear(shop, [book], {book.key: total}, found)
            sys.exit(f"{question}\nNothing was changed. {ANSWERS}")
        # If an order takes a copy from now on, the edit is refused instead of putting that copy back.
        seen = replace(book, copies=found[book.key].available).as_typed()
    _print_edit(catalogue.edit_book(shop, name, title=arguments.title, seen=seen, operator=author, **fields))
    if total is not None and not arguments.counts and not shop.has_queue:
        warn(totals.QUEUE_UNKNOWN)


def parse_count(text: str) -> int:
    with contextlib.suppress(InvalidInputError):
        if (total := _read_copies(text)) is not None:
            return total
    raise argparse.ArgumentTypeError(f"{text!r} is not a number of copies; `stock` adds or takes copies")


def _read_copies(text: str) -> int | None:
    from bookstore.shop.book_lists.rows import read_fields  # noqa: PLC0415 - slow, and most actions read no total

    return read_fields({"copies": text}).copies


def _save_count(shop: Shop, book: ShopBook, on_hand: int, seen: stock.Baseline, author: str) -> None:
    request_id = secrets.token_hex(16)
    changed = stock.set_stock(shop, book.book_id, on_hand, seen, request_id=request_id, is_count=True, operator=author)
    book = changed or book
    change = f"on hand {seen.copies:,} → {on_hand:,}" if seen.copies != on_hand else f"{on_hand:,} on hand, as recorded"
    echo(f"“{book.title}”: {change}, {book.copies:,} available.")
    if claims := levels.claims(shop, book):
        echo(claims, style="red" if book.missing else None)


def _print_edit(change: BookChange) -> None:
    is_changed = change.after != change.before
    echo(describe_change(change) if is_changed else f"“{change.after.title}” is unchanged.")


def _describe_movement(line: movements.MovementLine) -> str:
    at = in_utc(line.at_ms) if line.at_ms else "time unknown"
    order = f"order {line.order.number}" if line.order else ""
    return f"{at:<20}  {line.kind:<10} {line.difference:>+5}  {', '.join(filter(None, (line.author, order)))}".rstrip()
