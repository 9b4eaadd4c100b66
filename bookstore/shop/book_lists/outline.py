"""Shows the sheets and columns of a file, so that a person can choose among them even if the file was refused."""

import contextlib
from collections.abc import Sequence
from typing import Final

import msgspec

from bookstore.shop.book_lists.cells import FileTables, Row
from bookstore.shop.book_lists.columns import Column, Header, selector, texts_of
from bookstore.shop.book_lists.headers import ROWS_SEARCHED, likely_header
from bookstore.shop.book_lists.layouts import field_of
from bookstore.shop.errors import InvalidInputError

_ROWS_SAMPLED: Final = 1_000
# These roles belong to a field, but do not hold its value.
_HELPERS: Final = ("tracker", "barcode_kind", "sale_starts", "sale_ends")


class OutlineColumn(msgspec.Struct, frozen=True):
    """`name` selects the column in `imports.read_list`. `example` has its first values, with " · " between them."""

    name: str
    heading: str
    example: str
    # The field or other role that the column is read as: "" if it is unused, and None if the file is refused.
    field: str | None = None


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
    return Outline([table.name for table in tables.tables if table.name], describe(Header(0, headings, {}), body))


def describe(header: Header, rows: Sequence[Row]) -> list[OutlineColumn]:
    fields = {
        column.index: role if role in _HELPERS else field_of(role)
        for role, each in reversed([*header.columns.items()])
        for column in each
    }
    body, columns = rows[header.row : header.row + _ROWS_SAMPLED], []
    for index, heading in enumerate(header.headings):
        values = list(dict.fromkeys(filter(None, texts_of(Column(index, heading), body))))
        example = " · ".join(value if len(value) <= 30 else f"{value[:29]}…" for value in values[:3])
        if heading or example:
            field = fields.get(index, "") if header.columns else None
            columns.append(OutlineColumn(selector(header.headings, index), heading, example, field))
    return columns
