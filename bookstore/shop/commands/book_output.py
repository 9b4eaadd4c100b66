"""Prints books and the changes to books."""

import sys
from collections.abc import Callable, Mapping, Sequence
from typing import Final, TypeVar

from bookstore.cli.table import print_table, table_of
from bookstore.cli.terminal import echo
from bookstore.shop.books.catalogue import EDITABLE
from bookstore.shop.books.levels import Level
from bookstore.shop.shop_book import BookChange, ShopBook
from utils.text.money_text import display_amount

LISTED_MAX: Final = 200
SHOWN_MAX: Final = 20
NOT_APPLIED: Final = "Nothing was changed yet: add --yes to apply these changes."
_LONG_FIELDS: Final = ("subjects", "description")
_T = TypeVar("_T")


def print_book(book: ShopBook) -> None:
    status = "removed" if book.details.removed else "on sale"
    for name, text in {"id": book.book_id, **_fields(book), "cover": book.details.cover, "status": status}.items():
        if text:
            echo(f"{name:<12} {text}")


def print_books(found: Sequence[ShopBook], total: int, levels: Mapping[str, Level] | None = None) -> None:
    columns = ("title", "author", "price", "copies", "ISBN", "SKU", "format", "condition")
    # Scripts rely on the order of the other columns, and on the id being last.
    added = ("on hand", "committed") if levels else ()
    table = table_of(*columns, *added, "id", numbers=("price", "copies", *added))
    for book in found[:LISTED_MAX]:
        fields = _fields(book)
        numbers = (levels[book.key].on_hand, levels[book.key].committed) if levels else ()
        table.add_row(*(fields[column.lower()] for column in columns), *map(str, numbers), book.book_id)
    print_table(table)
    echo(f"{len(found):,} of {total:,} books" + (f", the first {LISTED_MAX}" * (len(found) > LISTED_MAX)))


def print_first(
    items: Sequence[_T], limit: int | None, name: str, describe: Callable[[_T], str] = str, *, indent: str = "  "
) -> None:
    shown = items[:limit]
    for item in shown:
        echo(indent + describe(item))
    if more := len(items) - len(shown):
        echo(f"{indent}and {more:,} more (--all shows all {name})")


def warn(text: str) -> None:
    print(text, file=sys.stderr)


def describe_change(change: BookChange, on_hand: Mapping[str, tuple[int, int]] = {}) -> str:
    """`on_hand` has the copies on hand before and after, by the key of each book that was counted."""
    before = change.before
    after = change.after
    if before is None:
        return f"new: {_offer(after)}"
    if change.is_new:
        return f"back on sale: {_offer(after)}"
    if change.is_withdrawal:
        return f"withdrawn from sale: {before.describe()}"
    differences = _differences(before, after, on_hand.get(after.key))
    return f"changed: “{before.title}”{_marks(before)}: {', '.join(differences)}"


def copies(count: int) -> str:
    return "1 copy" if count == 1 else f"{count:,} copies"


def _offer(book: ShopBook) -> str:
    author = book.details.author or "an unknown author"
    return f"“{book.title}”{_marks(book)} by {author}, {_price(book)}, {copies(book.copies)}"


def _differences(before: ShopBook, after: ShopBook, on_hand: tuple[int, int] | None) -> list[str]:
    old = _fields(before)
    new = _fields(after)
    if on_hand:
        # A count is shown as the copies on hand, instead of the available ones.
        del new["copies"]
        old["on hand"] = str(on_hand[0])
        new["on hand"] = str(on_hand[1])
    old["missing"] = str(before.missing)
    new["missing"] = str(after.missing)
    return [_difference(name, old[name], new[name]) for name in new if new[name] != old[name]]


def _difference(name: str, old: str, new: str) -> str:
    if name in _LONG_FIELDS:
        return f"new {name}" if new else f"no {name}"
    return f"{name} {old or 'none'} → {new or 'none'}"


def _fields(book: ShopBook) -> dict[str, str]:
    typed = book.as_typed() | {"price": _price(book)}
    return {name: typed[name] for name in ("title", *EDITABLE)}


def _marks(book: ShopBook) -> str:
    details = book.details
    marks = ", ".join(filter(None, (details.format, details.condition, details.sku and f"SKU {details.sku}")))
    return marks and f" ({marks})"


def _price(book: ShopBook) -> str:
    return display_amount(book.price_cents, book.currency)
