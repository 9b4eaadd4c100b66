"""Finds the table of books in a file, and its header row if it has one."""

import re
from collections.abc import Mapping, Sequence
from typing import Final

from bookstore.shop.book_lists.assignment import assign_columns
from bookstore.shop.book_lists.cells import FileTable, Row
from bookstore.shop.book_lists.columns import (
    COLUMNS_MAX,
    Header,
    filled_columns,
    find_heading,
    isbn_column,
    layout_columns,
)
from bookstore.shop.book_lists.headings import meaning_of
from bookstore.shop.book_lists.identifiers import is_isbn
from bookstore.shop.book_lists.layouts import IDENTIFIERS, field_of, find_layout
from bookstore.shop.book_lists.questions import Ask, refuse
from bookstore.shop.book_lists.texts import repair_mojibake, shown
from bookstore.shop.errors import InvalidInputError
from utils.domain import spelling

# The header may not be the first row, because a title or notes can come before it.
ROWS_SEARCHED: Final = 30
_HEADING_LENGTH_MAX: Final = 120
# Matches an amount or a code, even a damaged ISBN. A year or a date may be a heading.
_NUMBER: Final = re.compile(r"(?!(19|20)\d\d\b|\d\d?[./]\d\d?[./]\d)[^\w#]{0,2}\d[\d.,+ EX-]*\W{0,2}|.*\d{10}.*")


def find_table(
    tables: Sequence[FileTable],
    sheet: str | None,
    chosen: Mapping[str, str],
    defaults: Mapping[str, str],
    ask: Ask = refuse,
) -> tuple[FileTable, Header]:
    """Returns the table that contains the books, and its header. Raises InvalidInputError."""
    table, row, headings = locate_table(tables, sheet, chosen, defaults)
    return table, assign_columns(table, row, headings, chosen, defaults.keys(), ask=ask)


def locate_table(
    tables: Sequence[FileTable], sheet: str | None, chosen: Mapping[str, str], defaults: Mapping[str, str]
) -> tuple[FileTable, int, list[str]]:
    """Returns the table that contains the books, the number of its header row, and its headings."""
    if sheet is not None:
        tables = [table for table in tables if table.name.casefold() == sheet.casefold()]
        if not tables:
            raise InvalidInputError(f"there is no sheet {sheet!r}")
    found, failure = [], None
    for table in tables:
        try:
            found.append((*likely_header(table, chosen), table))
        except InvalidInputError as error:
            failure = error
    # A sheet with two known headings beats the others. One is enough if the user has supplied another field.
    least = 2 if defaults or any(chosen.values()) else 4
    tiers = ([each for each in found if each[0] >= (score, 1)] for score in (least, 1, 0))
    if not (best := next(filter(None, tiers), [])):
        raise failure or InvalidInputError("no header row found: the file is empty")
    (score, width), index, headings, table = max(best, key=lambda each: each[0])
    if failure and not score and width == 1:
        raise failure
    if table.name and len(best) > 1:
        names = ", ".join(table.name for *_, table in best)
        raise InvalidInputError(f"several sheets have books ({names}): choose one", argument="sheet")
    if len(headings) > COLUMNS_MAX:
        # A table that reaches a spreadsheet's last column has thousands of generated headings above empty cells.
        filled = {*range(COLUMNS_MAX), *filled_columns(table.rows[index + 1 :])}
        headings = [heading if at in filled else "" for at, heading in enumerate(headings)]
    return table, index + 1, headings


def likely_header(table: FileTable, chosen: Mapping[str, str] = {}) -> tuple[tuple[int, int], int, list[str]]:
    """Returns the score, the index and the headings of the row that looks most like a header, even an unusable one.

    If the table has no header, the headings are empty, and the index is that of the row before the first book. The
    score is 2 for each known heading or else 1 for a column of ISBNs, and then the table's width.
    """
    whole = [_headings(row) for row in table.rows[:ROWS_SEARCHED]] or [[]]
    rows = [row[:COLUMNS_MAX] for row in whole]
    # A position such as "#1" fits every row, so it cannot show which one is the header.
    named = {field: name for field, name in chosen.items() if not re.fullmatch(r"#\d+", name)}
    has_isbn = [any(map(is_isbn, row)) for row in rows]
    is_data = [found or any(map(_NUMBER.fullmatch, row)) for row, found in zip(rows, has_isbn, strict=True)]
    fields = [set() if found else _fields(row, named) for row, found in zip(rows, has_isbn, strict=True)]
    # Among books, one known word such as "Book" is just a value.
    known = [
        len(each) if each & IDENTIFIERS and (len(each) > 1 or named or not (is_data[at] or any(has_isbn[:at]))) else 0
        for at, each in enumerate(fields)
    ]
    widths = [sum(map(bool, row)) for row in rows]
    if any(known):
        index = known.index(max(known))
        return (2 * known[index], widths[index]), index, whole[index]
    # A line with few cells is a title or a note.
    starts = [index for index, width in enumerate(widths) if is_data[index] or 2 * width > max(widths)] or [0]
    index = max(starts, key=lambda at: not is_data[at] and len(fields[at]) > 1)
    index, headings = (index - 1, [""] * max(map(len, whole))) if is_data[index] else (index, whole[index])
    isbns = isbn_column(Header(0, headings, {}).unused(), rows[index + 1 :])
    return (int(isbns is not None), max(widths)), index, headings


def _headings(row: Row) -> list[str]:
    lines = (cell != "" and spelling.line(repair_mojibake(str(cell)[:_HEADING_LENGTH_MAX])) for cell in row)
    return [shown(line, _HEADING_LENGTH_MAX) if line else "" for line in lines]


def _fields(headings: Sequence[str], chosen: Mapping[str, str]) -> set[str]:
    """Returns the fields that the row would provide if it were the header.

    The result is empty if the row lacks a heading that the user chose.
    """
    if any(name and find_heading(headings, name) is None for name in chosen.values()):
        return set()
    roles = {meaning.role for heading in headings if (meaning := meaning_of(heading))}
    roles.update(layout_columns(find_layout(headings), headings))
    return set(map(field_of, roles)) | {field for field, name in chosen.items() if name}
