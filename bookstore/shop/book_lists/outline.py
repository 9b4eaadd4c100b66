"""Shows the sheets and columns of a file, so that a person can choose among them even if the file was refused."""

import contextlib
from collections.abc import Sequence

import msgspec

from bookstore.shop.book_lists import texts
from bookstore.shop.book_lists.cells import FileTables
from bookstore.shop.book_lists.columns import find_heading
from bookstore.shop.book_lists.headers import ROWS_SEARCHED, likely_header
from bookstore.shop.errors import InvalidInputError


class OutlineColumn(msgspec.Struct, frozen=True):
    """`name` selects the column in `imports.read_list`. `example` is one of its first values."""

    name: str
    heading: str
    example: str


class Outline(msgspec.Struct, frozen=True):
    sheets: Sequence[str] = ()
    columns: Sequence[OutlineColumn] = ()


def outline_of(tables: FileTables, sheet: str | None) -> Outline:
    """The columns are those of `sheet`, or else of the table that looks most like a list of books."""
    found = []
    for table in tables.tables:
        # A text file has a table for each possible separator, and most of those may be unreadable.
        with contextlib.suppress(InvalidInputError):
            if sheet is None or table.name.casefold() == sheet.casefold():
                score, index, headings = likely_header(table)
                found.append((score, headings, table.rows[index + 1 : ROWS_SEARCHED]))
    _, headings, body = max(found, key=lambda each: each[0], default=((0, 0), [], []))
    columns = []
    for index, heading in enumerate(headings):
        example = next(filter(None, (texts.plain(row[index]).strip() for row in body if index < len(row))), "")
        is_unique = headings.count(heading) == 1 and find_heading(headings, heading) == index
        if heading or example:
            columns.append(OutlineColumn(heading if is_unique else f"#{index + 1}", heading, example))
    return Outline([table.name for table in tables.tables if table.name], columns)
