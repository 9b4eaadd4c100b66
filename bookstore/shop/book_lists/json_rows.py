"""Reads JSON and JSON Lines into rows."""

import json
import re
from decimal import Decimal
from typing import Any, Final

from bookstore.errors import InvalidInputError
from bookstore.shop.book_lists.cells import BrokenCell, Cell, Row, check_size

# The standard library's parser can return Decimal, which preserves a number's digits.
_DECODER: Final = json.JSONDecoder(parse_float=Decimal, parse_constant=str)
_SPACE: Final = re.compile(r"\s*")
_SURROGATE: Final = re.compile("[\ud800-\udfff]")


def json_rows(text: str) -> list[Row]:
    """Returns one row for each object, below a header row of the keys. Raises InvalidInputError."""
    try:
        books = _books(_values(text))
        names = list(dict.fromkeys(name for book in books for name in book))
        check_size(len(books), len(books) * len(names))
        # Replace each JSON object with its row in place, so that a large file is not held in memory twice.
        for index, book in enumerate(books):
            books[index] = [_cell(book.get(name)) for name in names]
    except (ValueError, ArithmeticError, RecursionError) as error:
        raise InvalidInputError(f"the file is not valid JSON: {error}") from error
    return [[str(_cell(name)) for name in names], *books]


def _values(text: str) -> list[Any]:
    values, position = [], 0
    while (space := _SPACE.match(text, position)) and space.end() < len(text):
        value, position = _DECODER.raw_decode(text, space.end())
        values.append(value)
        check_size(len(values), 0)
    return values


def _books(values: list[Any]) -> list[Any]:
    """Accepts a JSON array of books, an object that contains one such array, or one book after another."""
    found: list[Any] | dict[str, Any] = values[0] if len(values) == 1 else values
    if isinstance(found, dict):
        lists = [value for value in found.values() if isinstance(value, list) and _are_objects(value) and value]
        found = lists[0] if len(lists) == 1 else [found]
    if not _are_objects(found):
        raise InvalidInputError("the JSON should be a list of books, each an object with a title")
    return found


def _are_objects(values: list[Any]) -> bool:
    return all(isinstance(value, dict) for value in values)


def _cell(value: Any) -> Cell:
    match value:
        case str() if not value.isascii() and _SURROGATE.search(value):
            return BrokenCell(_SURROGATE.sub("\ufffd", value), "has half of a Unicode surrogate pair: type it again")
        case str() | Decimal():
            return value
        case None:
            return ""
        case bool():
            return str(value).lower()
        case int():
            return Decimal(value)
        case list():
            return _cell("; ".join(str(each.get("name", each) if isinstance(each, dict) else each) for each in value))
    return str(value)
